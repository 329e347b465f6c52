"""A wrong first guess gets advice, and that advice works when it is run."""

import asyncio
import fnmatch
import importlib
import inspect
import json
import pathlib
import re
import subprocess
import sys

import click
import pytest
from click.testing import CliRunner

import gostore as gs
from gostore.cli import guessed_commands, main
from gostore.common import errors, member_guesses

SMALL = {"db": {"shards": 1}}


class Constant:
    def __init__(self, me, k=0):
        self.k = k

    def on_request(self, request):
        return self.k


@pytest.fixture
def cluster():
    with gs.simulate(1, **SMALL) as running:
        running.db.create_container_sync("c")
        running.db.set_sync("c", "k", 7)
        yield running


def advice(kind, code, pattern, /, **names):
    """Return the part of the error of ``code`` that the group of ``pattern`` matches."""
    with pytest.raises(kind) as raised:
        eval(code, {"gs": gs, "Constant": Constant, **names})
    text = " ".join([str(raised.value), *getattr(raised.value, "__notes__", ())])
    found = re.search(pattern, text)
    assert found, text
    return found[1]


def follow(code, **names):
    """Run advice that is one call, through its blocking form."""
    return eval(code.replace("(", "_sync(", 1), names)


@pytest.mark.parametrize(
    ("owner", "guess", "use"),
    [
        ("cluster", "stats_sync", "'n1' in {}()"),
        ("cluster", "now", "{} > 0"),
        ("cluster", "close_sync", "{}() or cluster.nodes['n1'].life == 'stopped'"),
        ("cluster", "leader_sync", "{}() == 'n1'"),
        ("cluster", "members_sync", "list({}()) == ['n1']"),
        ("cluster", "crash_sync", "{}('n1') or cluster.nodes['n1'].life == 'killed'"),
        ("cluster", "get_sync", "{}('c', 'k') == 7"),
        ("cluster.db", "incr_sync", "{}('c', 'k', 1) and cluster.db.get_sync('c', 'k') == 8"),
        ("cluster.nodes['n1']", "crash_sync", "{}() or cluster.nodes['n1'].life == 'killed'"),
        ("cluster.nodes['n1']", "power_cut_sync", "{}('n1') or cluster.nodes['n1'].life == 'killed'"),
        ("cluster.faults", "drop", "{}_sync(0.5).kind == 'loss'"),
        ("cluster", "step_sync", "{}(5) or cluster.time_s > 5"),
        ("cluster", "run_until_sync", "{}(lambda cluster: cluster.time_s > 5)"),
        ("cluster.db", "contains_sync", "{}('c', 'k')"),
        ("cluster.db", "values_sync", "{}('c') == [('k', 7)]"),
        ("cluster.db", "create_sync", "{}('d') or 'd' in cluster.db.containers_sync()"),
        ("cluster.fs", "info_sync", "{}('/')['directory']"),
        ("cluster.cls", "status_sync", "{}()['n1'] == 'online'"),
        ("cluster.events", "to_pandas", "len({}()) == len(cluster.events)"),
        ("cluster.events", "filter", "{}(nodes=['n1'])"),
        ("gs.algorithms", "BFS", "{} is gs.algorithms.BreadthFirstSearch"),
    ],
)
def test_a_guessed_member_leads_to_one_that_does_the_job(cluster, owner, guess, use):
    meant = advice(AttributeError, f"{owner}.{guess}", r"did you mean ([\w.]+)", cluster=cluster)
    assert eval(use.format(meant if meant.startswith("cluster.") else f"{owner}.{meant}"))


@pytest.mark.parametrize(
    ("guess", "holds"),
    [
        ("db.update", "db.get_sync('c', 'user') == {'name': 'Al', 'age': 4}"),
        ("fs.read_text", "result == 'text'"),
        ("fs.isdir", "result is False"),
        ("fs.write_sync(path, content, append=True)", "fs.read_sync(path) == b'text!'"),
        ("node.db", "result == {'name': 'Al', 'age': 3}"),
        ("node.fs", "result == b'text'"),
        ("node.members", "result['members'] == {'n1': 'online'}"),
        ("cluster.messages", "type(result) is int"),
        ("db.count", "result == 2"),
        ("cluster.size", "result == 1"),
        ("cluster.ring", "len(result) > 0"),
    ],
)
def test_a_recipe_does_what_the_guess_was_meant_to_do(cluster, guess, holds):
    cluster.db.set_sync("c", "user", {"name": "Al", "age": 3})
    cluster.fs.write_sync("/a", "text")
    names = {"cluster": cluster, "db": cluster.db, "fs": cluster.fs, "node": cluster.nodes["n1"]}
    names |= {"container": "c", "key": "user", "value": 4, "field": "age", "path": "/a", "content": "!"}
    code = advice((AttributeError, TypeError), guess, r"(?:use|call:) (.*?)(?:\. [A-Z]|$)", **names)
    exec(f"async def advised(): return {code}", names)
    result = cluster.run(names["advised"]())
    names["result"] = cluster.run(result) if inspect.iscoroutine(result) else result
    assert eval(holds, names)


def test_the_advice_for_waiting_works_in_a_simulation():
    with gs.simulate(3, **SMALL) as cluster:
        cluster.db.create_container_sync("c")
        cluster.faults.kill_sync("n3")
        follow(advice(AttributeError, "cls.wait_for", "use (.*)", cls=cluster.cls), cluster=cluster, name="n3")
        assert cluster.cls.members_sync()["n3"] == "offline"
        cluster.faults.kill_sync("n2")
        code = advice(TypeError, "db.get_sync('c', 'k', timeout=2)", r"(asyncio.*?\)) .* cluster.run", db=cluster.db)
        with pytest.raises(TimeoutError):
            cluster.run(eval(code, {"asyncio": asyncio, "call": cluster.db.get("c", "k"), "seconds": 2}))


def test_advice_for_the_store_is_given_only_where_it_applies(cluster):
    assert "put_tree" not in advice(TypeError, "db.delete_sync('c', 'k', recursive=True)", "(.*)", db=cluster.db)
    assert "wait_for" not in advice(TypeError, "db.transaction(timeout=3)", "(.*)", db=cluster.db)
    with gs.simulate(Constant, 1) as other:
        assert "cluster.cls" not in advice(AttributeError, "node.members", "(.*)", node=other.nodes["n1"])
        assert advice(TypeError, "c.ask_sync('n1', 'read', retries=2)", r"did you mean '(\w+)'", c=other) == "retry"


def test_a_dictionary_of_parameters_is_led_to_a_role():
    code = advice(gs.ConfigError, "gs.simulate(Constant, 1, params={'k': 4})", r"(gs.role\(.*?\))")
    with gs.simulate(eval(code, {"gs": gs, "TheClass": Constant, "params": {"k": 4}}), 1) as cluster:
        assert cluster.ask_sync("n1", "read") == 4


def test_the_advice_for_a_verdict_and_for_channels_works():
    def never_twice(nodes):
        return "twice" if nodes["n2"].count > 1 else None

    class Once:
        count = 0

        def on_start(self):
            if self.me.name == "n1":
                self.me.send("n2", "hello")

        def on_message(self, sender, message):
            self.count += 1

    result = gs.explore(Once, 2, always=never_twice)
    assert eval(advice(AttributeError, "result.ok", r"use (.*?),", result=result)) is False
    channels = advice(TypeError, "gs.explore(Constant, duplicates=False)", r"channels='(\w+)' does none")
    assert gs.explore(Once, 2, always=never_twice, channels=channels)


def test_a_list_of_groups_and_a_dictionary_as_content_get_their_remedies():
    with gs.simulate(Constant, 2) as cluster:
        names = {"faults": cluster.faults, "groups": [["n1"], ["n2"]]}
        follow("faults." + advice(gs.BadRequest, "faults.partition_sync(groups)", r"use (.*?\))", **names), **names)
        assert "[['n1'], ['n2']]" in repr(cluster.faults)
        store = advice(AttributeError, "cluster.fs", "use (.*)", cluster=cluster)
    with eval(store.replace(")", ", **SMALL)")) as cluster:
        code = advice(gs.BadRequest, "fs.write_sync('/a', [1])", r"pass (.*?\))", fs=cluster.fs)
        cluster.fs.write_sync("/a", eval(code, {"json": json, "content": [1]}))
        assert cluster.fs.read_sync("/a") == b"[1]"


def answer_of_node(statement, folder):
    """Return the reply or the failure of a node that runs ``statement``, which may assign to ``result``."""
    body = ["result, name, value, text, message, seconds = 'done', 'a', 1, 'a', 'a', 1", statement]
    body += ["if not request.answered: return repr(result)"]
    lines = ["class Guesser:", "  def on_timer(self, name): pass", "  def on_message(self, sender, message): pass"]
    lines += ["  def on_request(self, request):", *(f"    {line}" for line in body)]
    name = f"guesser_{len(list(folder.iterdir()))}"
    (folder / f"{name}.py").write_text("\n".join(lines) + "\n")
    importlib.invalidate_caches()
    with gs.simulate(importlib.import_module(name).Guesser, 2) as cluster:
        try:
            return cluster.ask_sync("n1", "read", 5)
        except gs.GoStoreError as error:
            return str(error)
        finally:
            del sys.modules[name]


@pytest.mark.parametrize(
    "guess",
    [f"self.me.{words[0]}" for words in member_guesses.ME_RECIPES]
    + [f"request.{words[0]}" for words in member_guesses.REQUEST_RECIPES],
)
def test_the_advice_for_a_guess_inside_a_node_runs(guess, tmp_path, monkeypatch):
    monkeypatch.syspath_prepend(tmp_path)
    code = re.search(r"has no attribute .*?, use (.*)", answer_of_node(guess, tmp_path))[1]
    assert answer_of_node(code, tmp_path) in ("'done'", 1)


@pytest.mark.parametrize("guess", ["start", "run", "put", "fs upload", "db put", "db create", "db keys"])
def test_a_guessed_command_leads_to_one_that_exists(guess):
    refusal = CliRunner().invoke(main, guess.split())
    assert refusal.exit_code == 2
    advised = re.findall(r"`gostore (.*?)`", refusal.output)
    assert advised
    for command in advised:
        assert CliRunner().invoke(main, [*command.split(), "--help"]).exit_code == 0


def test_no_guessed_command_hides_a_real_one():
    for guesses in guessed_commands._ADVICE:
        for first, *rest in map(str.split, guesses):
            assert rest[0] not in main.commands[first].commands if rest else first not in main.commands


def test_the_advice_for_an_upload_stores_the_content_of_the_file(cluster, tmp_path):
    (tmp_path / "a").write_text("content")
    code = advice(AttributeError, "fs.upload", r"(fs\.write.*)", fs=cluster.fs)
    follow(code, fs=cluster.fs, pathlib=pathlib, path="/a", file=str(tmp_path / "a"))
    assert cluster.fs.read_sync("/a") == b"content"
    code = advice(AttributeError, "fs.replicas", r"use (.*)", fs=cluster.fs)
    assert "n1" in str(follow(code, cluster=cluster, path="/a"))


def test_the_advice_for_is_alive_is_false_after_a_kill(cluster):
    node = cluster.nodes["n1"]
    code = advice(AttributeError, "node.is_alive", "use (.*)", node=node)
    assert eval(code)
    node.kill_sync()
    assert not eval(code)


def test_the_advice_for_a_directory_and_for_a_pattern_works(cluster, tmp_path):
    (tmp_path / "a.txt").write_text("content")
    names = {"fs": cluster.fs, "source": tmp_path, "path": "/d", "pattern": "*.txt", "fnmatch": fnmatch}
    follow(advice(gs.BadRequest, "fs.write_sync(path, source)", r"use (.*?\))", **names), **names)
    assert eval(advice(AttributeError, "fs.glob", "use (.*)", **names), names) == ["a.txt"]


def test_a_parameter_of_the_class_is_led_to_a_role():
    code = advice(gs.ConfigError, "gs.simulate(Constant, 1, k=4)", r"(gs.role\(.*?\))")
    with gs.simulate(eval(code.replace("...", "4")), 1) as cluster:
        assert cluster.ask_sync("n1", "read") == 4


@pytest.mark.parametrize("path", ["/a", "/a.txt"])
def test_a_dictionary_of_files_is_written(cluster, path):
    cluster.fs.write_many_sync({path: b"content"})
    assert cluster.fs.read_sync(path) == b"content"


def test_the_recipes_of_the_database_work(cluster):
    names = {"cluster": cluster, "db": cluster.db, "container": "c", "key": "k", "value": 8}
    assert follow(advice(AttributeError, "db.owner", "use (.*)", **names), **names)["owners"] == ["n1"]
    names["version"] = cluster.db.get_versioned_sync("c", "k")[1]
    follow(advice(AttributeError, "db.cas", "use (.*)", **names), **names)
    assert cluster.db.get_sync("c", "k") == 8


@pytest.mark.parametrize(
    ("call", "guess"),
    [
        ("cluster.wait_settled_sync({}=10)", "timeout"),
        ("cluster.faults.loss_sync({}=0.1)", "rate"),
        ("cluster.faults.delay_sync({}=0.1)", "seconds"),
        ("cluster.db.lock('a', {}=5)", "ttl"),
        ("list(cluster.db.scan_sync('c', {}='k'))", "prefx"),
        ("cluster.db.get_sync('c', 'k', {}='n1')", "node"),
        ("gs.assumes({}='fifo')", "channel"),
        ("gs.Host('app:main', {}=['-v'])", "args"),
        ("gs.Host('app:main', {}=dict(ID='1'))", "environment"),
        ("gs.Specification(Constant, {}=lambda nodes: None)", "invariant"),
        ("gs.Specification(Constant).replace({}=1)", "crash"),
        ("gs.GraphView(cluster.graph(), {}='a').close()", "titel"),
        ("gs.ClusterView(cluster, {}=True).close()", "docked"),
        ("cluster.space_time({}=0)", "since"),
    ],
)
def test_a_guessed_keyword_leads_to_one_that_is_accepted(cluster, call, guess):
    eval(call.format(advice(TypeError, call.format(guess), r"did you mean '(\w+)'", cluster=cluster)))


def test_a_guessed_keyword_of_a_replay_leads_to_the_right_one():
    def never(nodes):
        return "wrong"

    token = gs.explore(Constant, 1, ask={"n1": ["read"]}, always=never).token
    meant = advice(TypeError, "gs.replay(token, Constant, invariant=None)", r"did you mean '(\w+)'", token=token)
    assert gs.replay(token, Constant, **{meant: never}).outcome == "violated"


def test_surplus_arguments_get_the_form_of_the_call(cluster):
    usage = advice(TypeError, "cluster.locate_sync('c', 'k')", "The call is (.*)", cluster=cluster)
    assert follow("cluster." + usage.replace("...", "'c'"), cluster=cluster, key="k")["owners"] == ["n1"]


@pytest.mark.parametrize("default", [0, None, []])
def test_a_default_by_position_leads_to_the_keyword(cluster, default):
    keyword = advice(gs.GoStoreError, f"db.get_sync('c', 'k', {default})", r"(default=.*)\.", db=cluster.db)
    assert eval(f"cluster.db.get_sync('c', 'absent', {keyword})") == default


@pytest.mark.parametrize("guess", ["replication_factor", "replication", "replicas"])
def test_a_guessed_setting_leads_to_its_section(guess):
    setting = advice(gs.ConfigError, f"gs.launch({guess}=2)", r"did you mean (.*)\?").replace("...", "2")
    with eval(f"gs.simulate(3, {setting}, **SMALL)") as cluster:
        assert len(cluster.locate_sync("k")["owners"]) == 2


def test_a_plain_class_is_led_to_the_calls_that_take_it():
    with eval(advice(gs.ConfigError, "gs.run(Constant)", r"use (gs.simulate.*?);")) as cluster:
        code = advice(AttributeError, "node.request", r"(cluster.ask.*)", node=cluster.nodes["n1"])
        assert follow(code, cluster=cluster, kind="read", args=()) == 0
    code = advice(TypeError, "gs.find_bugs(Constant, ask={})", r"(gs.Specification\(.*?\))")
    names = {"gs": gs, "TheClass": Constant, "nodes": 1}
    specification = eval(code.replace("...", "{'n1': [('write', 1), 'read']}, check='register'"), names)
    assert gs.find_bugs(specification, runs=5, jobs=1).outcome == "violated"


def test_errors_are_found_without_replacing_the_names_of_a_program(cluster):
    with pytest.raises(gs.NotFound):
        cluster.fs.read_sync("/absent")
    public = {name for name, value in vars(errors).items() if isinstance(value, type) and name[0] != "_"}
    kinds = {name for name in public if issubclass(getattr(errors, name), (gs.GoStoreError, Warning))}
    assert {name for name in kinds if not hasattr(gs, name)} == set()
    assert "Timeout" not in gs.__all__


def test_an_empty_history_says_how_to_record(cluster):
    assert "record=True" in str(gs.check(cluster.history, "key_value"))
    cluster.load_sync(None, "ycsb-a", clients=1, count=10, keys=2, record=True)
    assert gs.check(cluster.history, "register")


def test_the_injector_displays_the_faults_that_are_active():
    with gs.simulate(Constant, 3) as cluster:
        faults = cluster.faults
        loss = faults.loss_sync(0.5)
        faults.kill_sync("n2")
        faults.slow_disk_sync("n3", 2)
        assert repr(faults) == f"<faults: {loss}; n2 killed; slow_disk('n3', sync_s=2)>"
        faults.heal_sync()
        faults.restart_sync("n2")
        faults.slow_disk_sync("n3", 0)
        assert repr(faults) == "<faults: none>"
    assert repr(faults) == "<faults: none>"


@pytest.mark.processes
def test_a_launched_cluster_is_reached_by_itself_and_by_its_path(tmp_path):
    place = advice(gs.ConfigError, "gs.launch(data_dir='d')", r"pass (\w+)=")
    count = advice(gs.ConfigError, "gs.launch(n=1)", r"did you mean (\w+)")
    with gs.launch(**{place: tmp_path / "d", count: 1}, **SMALL) as cluster, gs.connect(cluster) as client:
        assert cluster.path == tmp_path / "d"
        command = [sys.executable, "-m", "gostore", "db", "set", "--at", cluster.path, "bank", "bob", "30"]
        refusal = subprocess.run(command, capture_output=True, text=True, check=False).stderr
        subprocess.run([*command, re.search(r"--\w+", refusal)[0]], check=True)
        assert client.db.get_sync("bank", "bob") == 30
        assert repr(client.faults) == "<faults: none>"


def test_a_simulation_cannot_be_connected_to(cluster):
    with pytest.raises(TypeError, match="directly"):
        gs.connect(cluster)


def test_help_begins_with_up_and_demo_and_cuts_off_no_description():
    groups = [name for name, command in main.commands.items() if isinstance(command, click.Group)]
    texts = [CliRunner().invoke(main, [*name.split(), "--help"]).output for name in ("", *groups)]
    listed = re.findall(r"(?m)^  ([a-z][\w-]*)  ", texts[0])
    assert listed[:2] == ["up", "demo"]
    assert sorted(listed) == sorted(main.commands)
    assert re.findall(r"(?m)^ .*\.\.\.$", "".join(texts)) == []
