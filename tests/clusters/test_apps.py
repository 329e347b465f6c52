"""Apps: a user's processes beside the store, with the same code in a simulation and on real processes."""

import asyncio
import json
import os
import signal
import subprocess
import sys
from dataclasses import dataclass
from enum import Enum
from random import Random

import psutil
import pytest

import gostore as gs
from gostore.common.errors import BadRequest, ConfigError, NotSupported, PolicyError
from gostore.store.config import NodeConfig
from tests.support.apps import TTL_S, Holder, Registrant, registered, wait_for
from tests.support.seeds import in_tiers

SMALL = {"db": {"shards": 2}}
REAL = pytest.param(gs.launch, id="real", marks=[pytest.mark.processes, pytest.mark.slow])
both = pytest.mark.parametrize("start", [pytest.param(gs.simulate, id="simulated"), REAL])


class Mood(Enum):
    CALM = 1


@dataclass
class Plan:
    steps: tuple


@gs.service("echo")
class Echo:
    def __init__(self, node, greeting="hello"):
        self.node = node
        self.greeting = greeting

    @gs.remote
    async def greet(self):
        return f"{self.greeting} from {self.node.name}"

    @gs.remote
    async def ask(self, other):
        return await self.node.call(other, "greet", service="echo")

    @gs.remote
    async def forward(self, other):
        self.node.redirect(other)
        return self.node.name

    @gs.remote
    async def remember(self, value):
        before = self.node.saved
        await self.node.save(value)
        return before

    @gs.remote
    async def members(self):
        return self.node.members


class Shouter(Echo):
    @gs.remote
    async def greet(self):
        return "HELLO"


@gs.service("typed")
class Typed:
    def __init__(self, node, mood, plan, names):
        self.is_intact = mood is Mood.CALM and plan == Plan((1, 2)) and names == {"ada"}

    def on_start(self):
        pass


@gs.service("fragile")
class Fragile:
    """Fails where the key ``fails`` of its parameters, or of the database, says."""

    def __init__(self, node, fails=""):
        self.node = node
        self.fails = fails
        if fails == "init":
            raise KeyError("in init")

    async def on_start(self):
        await self.node.db.create_container("plan")
        fails = self.fails or await self.node.db.get("plan", "fails", default="")
        if fails == "late":
            await asyncio.sleep(2)
        if fails in ("start", "late"):
            raise KeyError("in on_start")
        if fails == "task":
            self.node.start(self.work())

    async def work(self):
        raise KeyError("in a task")


@gs.service("polite")
class Polite:
    async def on_start(self):
        await self.node.db.create_container("log")
        self.node.start(self.follow())

    async def follow(self):
        async with self.node.db.watch("log", prefix="") as watch:
            async for _ in watch:
                pass

    async def on_stop(self):
        await self.node.db.set("log", self.node.name, "goodbye")


def descendants():
    return {child.pid for child in psutil.Process().children(recursive=True) if child.status() != psutil.STATUS_ZOMBIE}


@both
def test_calls_reach_apps_by_name(start):
    apps = {"client": Echo, "server": gs.role(Echo, 2, greeting="hi"), "loud": Shouter}
    with start(3, apps=apps, **SMALL) as cluster:
        assert cluster.apps == {"client": "client", "server1": "server", "server2": "server", "loud": "loud"}
        assert cluster.call_sync("client", "echo", "ask", "server2") == "hi from server2"
        assert cluster.call_sync("server1", "echo", "ask", "client") == "hello from client"
        assert cluster.call_sync("client", "echo", "ask", "loud") == "HELLO"
        assert cluster.call_sync("client", "echo", "forward", "server1") == "server1"
        assert isinstance(cluster.service_objects_sync("echo")["loud"], Shouter)
        assert set(cluster.attributes_sync()) >= set(cluster.apps)
        assert {event.node for event in cluster.events.of_kind("node_started") if "app" in event.data} == {
            *cluster.apps
        }
        assert sorted(cluster.cls.members_sync()) == ["n1", "n2", "n3"]
        assert [node["name"] for node in cluster.snapshot_sync()["nodes"]] == ["n1", "n2", "n3"]
        assert "3 of 3 nodes and 4 of 4 apps running" in repr(cluster)
        with pytest.raises(BadRequest, match="no member"):
            cluster.call_sync("client", "echo", "members")
        with pytest.raises(BadRequest, match="stores nothing"):
            cluster.fs.read_sync("/file", via="client")
        with pytest.raises(BadRequest, match="is an app"):
            cluster.wait_state_sync("client", "offline")


@both
def test_a_service_on_a_node_calls_an_app_that_has_never_used_the_store(start):
    with start(3, services=[Shouter], apps={"quiet": Echo}, **SMALL) as cluster:
        assert cluster.call_sync("n2", "echo", "ask", "quiet") == "hello from quiet"
        cluster.faults.restart_sync("n2")

        async def is_reached(cluster):
            try:
                return bool(await cluster.call("n2", "echo", "ask", "quiet"))
            except gs.GoStoreError:
                return False

        cluster.eventually_sync(is_reached, within_s=30)


@both
def test_parameters_keep_their_types_and_need_no_default(start):
    with start(1, apps={"typed": gs.role(Typed, mood=Mood.CALM, plan=Plan((1, 2)), names={"ada"})}, **SMALL) as cluster:
        assert cluster.service_objects_sync()["typed"].is_intact


@both
def test_an_app_keeps_its_saved_value_until_its_disk_is_lost(start):
    with start(1, apps={"echo": Echo}, **SMALL) as cluster:
        cluster.call_sync("echo", "echo", "remember", 1)
        cluster.faults.restart_sync("echo")
        assert cluster.call_sync("echo", "echo", "remember", 2) == 1
        cluster.faults.lose_disk_sync("echo")
        cluster.faults.restart_sync("echo")
        assert cluster.call_sync("echo", "echo", "remember", 3) is None

        def incarnations():
            return [
                event.data["incarnation"] for event in cluster.events.of_kind("node_started") if "app" in event.data
            ]

        cluster.eventually_sync(lambda _: incarnations()[-1] == 3)
        assert incarnations()[0] == 1  # Diagrams take a higher number for a restart.


@both
def test_apps_are_added_at_the_same_time_and_all_know_each_other(start):
    async def scenario(cluster):
        await cluster.faults.pause("first")
        added = await asyncio.gather(*(cluster.add_node(role="echo") for _ in range(3)), cluster.add_node("echo7"))
        assert [node.name for node in added] == ["echo1", "echo2", "echo3", "echo7"]
        for caller, callee in (("echo1", "echo7"), ("echo7", "echo1"), ("echo2", "echo3")):
            assert await cluster.call(caller, "echo", "ask", callee) == f"hello from {callee}"
        await cluster.faults.resume("first")

        async def is_told(cluster):
            try:
                return bool(await cluster.call("first", "echo", "ask", "echo7"))
            except gs.GoStoreError:
                return False

        await cluster.eventually(is_told, within_s=30)
        assert (await cluster.add_node()).name == "n2"

    with start(1, apps={"first": Echo, "echo": gs.role(Echo, 0)}, **SMALL) as cluster:
        cluster.run(scenario(cluster))


@both
def test_a_removed_app_stops_gracefully_and_its_name_is_free_again(start):
    with start(1, apps={"polite": gs.role(Polite, 2), "worker": Registrant}, **SMALL) as cluster:
        cluster.remove_node_sync("polite1")
        cluster.faults.stop_sync("polite2")
        assert dict(cluster.db.scan_sync("log")) == {"polite1": "goodbye", "polite2": "goodbye"}
        assert cluster.node_failures() == []  # The cancelled watches are no failures.
        cluster.remove_node_sync("polite2")
        cluster.remove_node_sync("worker")
        assert cluster.apps == {}
        with pytest.raises(BadRequest, match="last node"):
            cluster.remove_node_sync("n1")
        cluster.run(wait_for(cluster, registered, []))
        cluster.add_node_sync("worker")
        cluster.run(wait_for(cluster, registered, ["worker"]))


@pytest.mark.parametrize(
    ("apps", "error", "words"),
    [
        ([Echo], ConfigError, "mapping of roles"),
        ({"n": gs.role(Echo, 2)}, ConfigError, "a node of the store"),
        ({"n2": Echo}, ConfigError, "a node of the store"),
        ({"plan": Plan}, PolicyError, "the app 'plan'.*not a service"),
        ({"echo": gs.role(Echo, greting="hi")}, PolicyError, "the app 'echo'.*greting"),
        ({"typed": Typed}, PolicyError, "the app 'typed'.*__init__"),
        ({"polite": gs.role(Polite, speed=1)}, PolicyError, "the app 'polite'.*no __init__"),
        ({"echo": gs.role(Echo, greeting=print)}, ConfigError, "the app 'echo'.*greeting cannot be sent"),
        ({"echo": gs.role(Echo, 5000)}, ConfigError, "5,000 exceed"),
    ],
)
def test_an_unusable_role_is_refused_by_its_name(apps, error, words):
    with pytest.raises(error, match=words):
        gs.simulate(3, apps=apps)


def test_other_clusters_and_settings_refuse_apps():
    with pytest.raises(NotSupported, match="dask workers"):
        gs.launch(3, apps={"echo": Echo}, on=object())
    with pytest.raises(ConfigError, match="apps"):
        gs.simulate(gs.algorithms.Raft, 3, apps={"echo": Echo})
    with pytest.raises(ConfigError, match="did you mean apps"):
        gs.simulate(3, app={"echo": Echo})
    with pytest.raises(ConfigError, match="no such setting"):
        NodeConfig.from_dict({"name": "n1", "secret": "s" * 16, "data_dir": "d", "app": {}})


def test_add_node_refuses_what_no_app_can_be():
    with gs.simulate(1, apps={"echo": Echo}, **SMALL) as cluster:
        for name, settings, words in [
            (None, {"role": "worker"}, "the roles are echo"),
            ("other", {"role": "echo"}, "named after its role"),
            ("echo2", {"greeting": "hi"}, "gs.role"),
        ]:
            with pytest.raises(BadRequest, match=words):
                cluster.add_node_sync(name, **settings)
        assert list(cluster.nodes) == ["n1", "echo"]
    with gs.simulate(1, **SMALL) as cluster, pytest.raises(BadRequest, match="apps="):
        cluster.add_node_sync(role="worker")


@both
@pytest.mark.parametrize("fails", ["init", "start"])
def test_a_failed_start_names_the_app_and_its_line_and_leaves_no_process(start, fails):
    before = descendants()
    with pytest.raises(ConfigError, match=r"(?s)^bad\b.*Fragile, line.*raise KeyError"):
        start(1, apps={"good": Echo, "bad": gs.role(Fragile, fails=fails)}, **SMALL).start_sync()
    assert descendants() <= before


@both
def test_an_added_or_restarted_app_that_fails_to_start_raises(start):
    with start(1, apps={"app": gs.role(Fragile, 1)}, **SMALL) as cluster:
        cluster.db.set_sync("plan", "fails", "start")
        before = descendants()
        with pytest.raises(ConfigError, match=r"(?s)^app2\b.*in on_start"):
            cluster.add_node_sync(role="app")
        assert list(cluster.nodes) == ["n1", "app1"]
        assert descendants() == before
        with pytest.raises(ConfigError, match=r"(?s)^app1\b.*in on_start"):
            cluster.faults.restart_sync("app1")
        cluster.db.delete_sync("plan", "fails")
        assert cluster.add_node_sync(role="app").state == "running"
        cluster.node_failures()


@both
def test_a_later_exception_is_a_node_failure_and_one_in_on_start_ends_the_app(start):
    apps = {"late": gs.role(Fragile, fails="late"), "busy": gs.role(Fragile, fails="task")}
    with start(1, apps=apps, **SMALL) as cluster:
        cluster.eventually_sync(
            lambda cluster: cluster.nodes["late"].state == "crashed" and bool(cluster.node_failures())
        )
        busy, late = sorted(cluster.node_failures())
        assert busy.startswith("busy failed in fragile.work")
        assert late.startswith("late failed in fragile.on_start")
        assert cluster.nodes["busy"].state == "running"


async def holdings(cluster):
    """Return each app's state, the locks that it holds and awaits, and the keys of its leases."""
    found = {}
    for app in (await cluster.snapshot())["apps"]:
        assert app["has_all_holdings"]
        locks = [(lock["name"], lock["is_holder"]) for lock in app["locks"]]
        found[app["name"]] = app["state"], locks, [key for lease in app["leases"] for key in lease["keys"]]
    return found


@both
def test_a_snapshot_shows_what_an_app_holds_until_the_store_takes_it_away(start):
    async def scenario(cluster):
        holder = ("running", [("a/b", True)], [])
        await wait_for(cluster, holdings, {"holder1": holder, "worker": ("running", [], ["alive/worker"])})
        await cluster.add_node(role="holder")
        await cluster.db.lease(60)  # The test's own lease belongs to no app.
        await cluster.faults.isolate("worker")
        expected = {"holder1": holder, "worker": ("cut off", [], []), "holder2": ("running", [("a/b", False)], [])}
        await wait_for(cluster, holdings, expected)
        await cluster.faults.pause("holder1")
        assert (await holdings(cluster))["holder1"] == ("paused", [("a/b", True)], [])
        await wait_for(cluster, holdings, expected | {"holder1": ("paused", [], []), "holder2": holder})
        await cluster.faults.resume("holder1")  # It still believes that it holds the lock.
        await wait_for(cluster, holdings, expected | {"holder1": ("running", [], []), "holder2": holder})

    with start(3, apps={"holder": gs.role(Holder, 1, name="a/b", ttl_s=5), "worker": Registrant}, **SMALL) as cluster:
        cluster.run(scenario(cluster))


def test_holdings_are_not_claimed_to_be_complete_while_a_shard_is_unreadable():
    with gs.simulate(1, apps={"worker": Registrant}, **SMALL) as cluster:
        cluster.faults.kill_sync("n1")
        assert not cluster.snapshot_sync()["apps"][0]["has_all_holdings"]


def test_looking_at_apps_does_not_change_a_run():
    def trace(looks):
        with gs.simulate(3, seed=2, apps={"worker": gs.role(Registrant, 2), "holder": Holder}, **SMALL) as cluster:
            for _ in range(3):
                cluster.sleep_sync(0.3)
                for _ in range(looks):
                    cluster.snapshot_sync()
            return cluster.sim.trace.sha256

    assert trace(0) == trace(2)


@pytest.mark.slow
@pytest.mark.parametrize(("start", "count"), [(gs.simulate, 300), pytest.param(gs.launch, 30, marks=REAL.marks)])
def test_many_apps_start_and_each_takes_a_lease(start, count):
    with start(3, apps={"worker": gs.role(Registrant, count)}, **SMALL) as cluster:
        cluster.db.create_container_sync("alive")
        cluster.run(wait_for(cluster, registered, sorted(f"worker{number + 1}" for number in range(count))))


APP_FAULTS = ("kill", "stop", "power_cut", "lose_disk", "pause", "isolate", "restart", "remove")


async def fail_apps(cluster, rng):
    """Let every app fail in some way, and assert that neither the store nor another client notices."""
    faults = cluster.faults
    apps = list(cluster.apps)
    await wait_for(cluster, registered, apps)
    epoch = await cluster.cls.epoch()
    leases = {app["name"]: app["leases"][0]["id"] for app in (await cluster.snapshot())["apps"]}

    async def fail(app, kind):
        await cluster.sleep(rng.uniform(0, 2))
        # A simulated app's lease says until when its last acknowledged renewal has secured it.
        lease = cluster.instances()[app].lease
        assert lease.id == leases[app]
        await (cluster.remove_node(app) if kind == "remove" else getattr(faults, kind)(app))
        failed_s = cluster.time_s
        with pytest.raises(gs.LeaseExpired):  # noqa: PT012
            while cluster.time_s < failed_s + 2 * TTL_S:
                await cluster.db.find_lease(lease.id)
                await cluster.sleep(0.02)
        if kind in ("stop", "remove"):
            assert cluster.time_s < failed_s + TTL_S / 2, f"{kind} has left the lease to expire"
        else:
            assert cluster.time_s >= lease._safe_until_s > failed_s + TTL_S / 2, f"{kind} has ended the lease early"

    async def disturb(app):
        await faults.skew(app, rng.uniform(-60, 60))
        await faults.duplicate(0.3, source=app)
        await faults.reorder(0.3, target=app)
        await faults.slow_disk(app, 1.0)

    async def use_store():
        while not failing.done():
            await cluster.db.add("counts", "calls", 1)
            await cluster.fs.write("/file", b"x")
            assert (await cluster.snapshot())["health"]["state"] == "healthy"
            await cluster.sleep(0.25)

    await cluster.db.create_container("counts")
    await disturb(rng.choice(apps))
    failing = asyncio.gather(*map(fail, apps, rng.sample(APP_FAULTS, len(apps))))
    await asyncio.gather(failing, use_store())
    await faults.heal()
    await cluster.random_faults(6, ["kill", "power_cut", "pause", "stop"], max_down={"worker": len(apps)})
    await wait_for(cluster, registered, list(cluster.apps))
    await cluster.wait_settled()
    assert await cluster.cls.epoch() == epoch
    assert not cluster.events.of_kind("suspect")


@pytest.mark.parametrize("seed", in_tiers([0, 99], 10, 100))
def test_the_store_and_its_other_clients_do_not_notice_the_failures_of_apps(seed):
    with gs.simulate(3, seed=seed, apps={"worker": gs.role(Registrant, len(APP_FAULTS))}, **SMALL) as cluster:
        cluster.run(fail_apps(cluster, Random(seed)))


def test_random_faults_leave_the_store_a_majority_and_may_stop_all_apps():
    with gs.simulate(3, apps={"echo": gs.role(Echo, 2)}, **SMALL) as cluster:
        most = {"n": 0, "echo": 0}
        for seed in range(30):
            steps = cluster.draw_faults(Random(seed), 60, ["kill"], None, ())
            for step in steps:
                down = [one.arguments["node"] for one in steps if one.at_s <= step.at_s < one.until_s]
                most = {role: max(most[role], sum(name.startswith(role) for name in down)) for role in most}
    assert most == {"n": 1, "echo": 2}


@pytest.mark.processes
@pytest.mark.slow
def test_a_directory_records_no_app_but_keeps_what_the_apps_have_saved(tmp_path):
    with gs.launch(1, path=tmp_path / "plain", **SMALL):
        plain = json.loads((tmp_path / "plain" / "cluster.json").read_text())
    path = tmp_path / "store"
    with gs.launch(1, path=path, apps={"echo": Echo, "polite": Polite}, **SMALL) as cluster:
        cluster.call_sync("echo", "echo", "remember", 1)
    record = json.loads((path / "cluster.json").read_text())
    assert (list(record), list(record["nodes"]), record["settings"]) == (list(plain), ["n1"], plain["settings"])
    with gs.launch(path=path) as cluster:
        assert list(cluster.nodes) == ["n1"]
        assert cluster.db.get_sync("log", "polite") == "goodbye"  # The apps have stopped before the store.
    with gs.launch(path=path, apps={"echo": Echo}) as cluster:
        assert cluster.call_sync("echo", "echo", "remember", 2) == 1


OWNER = """
import time
import gostore as gs
from tests.support.apps import Registrant

cluster = gs.launch(1, apps={"worker": gs.role(Registrant, 2)}, db={"shards": 1}).start_sync()
cluster.faults.pause_sync("worker1")
print(*cluster.pids(), flush=True)
time.sleep(600)
"""


@pytest.mark.processes
@pytest.mark.slow
def test_apps_end_with_the_program_that_has_launched_them(request):
    with subprocess.Popen([sys.executable, "-c", OWNER], stdout=subprocess.PIPE, cwd=request.config.rootpath) as owner:
        processes = [psutil.Process(int(pid)) for pid in owner.stdout.readline().split()]
        os.kill(owner.pid, signal.SIGKILL)
    assert len(processes) == 3
    assert psutil.wait_procs(processes, timeout=60)[1] == []
