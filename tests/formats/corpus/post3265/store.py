"""Programs that use the store: its reports, its view, its events, faults, policies, REST and the command line."""

import functools
import hashlib
import http.client
import json
import subprocess
import sys
import tempfile
import urllib.parse
from contextlib import closing, contextmanager
from pathlib import Path

import gostore as gs
from gostore.services.db.raft import RaftReplication

CONTENT = b"0123456789" * 3000


def paths_in(value, prefix=""):
    """Return the paths of all keys in nested dictionaries and lists."""
    paths = set()
    if isinstance(value, dict):
        for key, part in value.items():
            paths.add(f"{prefix}{key}")
            paths |= paths_in(part, f"{prefix}{key}.")
    elif isinstance(value, list):
        for part in value:
            paths |= paths_in(part, prefix)
    return paths


@contextmanager
def filled(nodes=5, replication="raft", **options):
    with gs.simulate(nodes, seed=1, db={"shards": 4, "replication": replication}, **options) as cluster:
        cluster.watch_sync("fs", "db")
        cluster.wait_settled_sync()
        cluster.fs.write_sync("/docs/a.txt", CONTENT)
        cluster.db.create_container_sync("bank")
        cluster.db.set_sync("bank", "alice", 100)
        cluster.wait_settled_sync()
        yield cluster


def contents(cluster):
    return cluster.fs.read_sync("/docs/a.txt") == CONTENT, cluster.db.get_sync("bank", "alice")


def program_keys_of_reports():
    with filled() as cluster:
        reports = {
            "snapshot": cluster.snapshot_sync(),
            "statistics": cluster.statistics_sync()["n1"],
            "locate": cluster.locate_sync("alice"),
            "locate_file": cluster.locate_file_sync("/docs/a.txt"),
            "stat": cluster.fs.stat_sync("/docs/a.txt"),
            "shards": cluster.db.shards_sync(),
            "check": cluster.fs.check_sync(),
            "scrub": cluster.fs.scrub_sync(),
            "collect": cluster.fs.collect_sync(),
        }
    return sorted(paths_in(reports))


def program_snapshot():
    with filled() as cluster:
        snapshot = cluster.snapshot_sync()
    return (
        [snapshot[key] for key in ("version", "world", "epoch", "replicas", "shards", "placement", "replication")],
        [(node["name"], node["state"], node["chunks"], node["shards_held"]) for node in snapshot["nodes"]],
        [(group["name"], group["kind"], group["state"], sorted(group["voters"])) for group in snapshot["groups"]],
        snapshot["repair"]["missing"],
        hashlib.sha256(json.dumps(snapshot["arcs"]).encode()).hexdigest(),
    )


def program_lookups_on_the_ring():
    with filled(7) as cluster:
        places = [cluster.locate_sync(key) for key in ("alice", "bob", "/docs/a.txt")]
        chunks = cluster.locate_file_sync("/docs/a.txt")["chunks"]
    return [(one["token"], one["owners"]) for one in places + chunks], sorted(chunks[0]["held"])


def program_graph():
    with filled() as cluster:
        graphs = [cluster.graph(), cluster.graph(plain=True)]
    return [(type(graph).__name__, list(graph), sorted(graph.edges)) for graph in graphs]


def program_keys_of_the_graph():
    with filled() as cluster:
        graph = cluster.graph()
    return sorted(paths_in({"graph": graph.graph, "node": graph.nodes["n1"], "edge": graph.edges["n1", "n2"]}))


def program_settles_after_a_crash_and_a_join():
    with filled() as cluster:
        cluster.faults.kill_sync("n4")
        cluster.wait_state_sync("n4", "offline")
        cluster.wait_settled_sync()
        during = contents(cluster), cluster.fs.lost_sync()
        cluster.faults.restart_sync("n4")
        cluster.add_node_sync()
        cluster.wait_settled_sync()
        checked = cluster.fs.check_sync()
        return during, contents(cluster), list(cluster.nodes), checked["lost"], checked["under_replicated"]


def program_faults_add_up_and_heal():
    with filled() as cluster:
        first = cluster.faults.loss_sync(0.1)
        cluster.faults.loss_sync(0.2)
        cluster.faults.partition_sync(["n1", "n2", "n3", "n4"], ["n5"])
        counts = [len(cluster.faults.active)]
        cluster.faults.heal_sync(first)
        counts.append(len(cluster.faults.active))
        cluster.faults.heal_sync()
        cluster.wait_settled_sync()
        return counts, contents(cluster), str(cluster.try_write_sync("n1"))


def program_keys_of_events():
    with filled() as cluster:
        kinds = ("fs_write", "chunk_stored", "commit", "member", "master", "view")
        return sorted(paths_in({kind: dict(cluster.events.of_kind(kind)[0].data) for kind in kinds}))


def program_one_write_is_one_commit():
    def commits(cluster):
        return sum(node["db"]["commits"] for node in cluster.statistics_sync().values())

    with filled() as cluster:
        before = commits(cluster)
        cluster.db.set_sync("bank", "bob", 1)
        stored = sorted(event.node for event in cluster.events.of_kind("chunk_stored"))
        return commits(cluster) - before, stored, len(cluster.history)


def program_keys_of_the_picture():
    with filled() as cluster, closing(cluster.view()) as view:
        view.step(0.5)
        picture = view.picture
        return sorted({*picture, *paths_in({key: picture[key] for key in ("story", "nodes", "ticker", "clock")})})


def program_methods_of_the_view():
    with filled() as cluster, closing(cluster.view()) as view, tempfile.TemporaryDirectory() as folder:
        marked = []
        for show, arguments in ((view.show_key, ["alice"]), (view.show_file, ["/docs/a.txt"]), (view.show_nothing, [])):
            show(*arguments)
            view.step(0.3)
            marked.append(view.picture["mark"] is not None)
        followed = [str(one).splitlines()[0] for one in (view.follow_write("/b"), view.follow_rumour("n5"))]
        view.save(Path(folder, "film.html"))
        return marked, followed, list(view.graph()), "<svg" in view.svg(), Path(folder, "film.html").exists()


class Rendezvous:
    def __init__(self, nodes, replicas, tokens_per_node):
        self.nodes = list(nodes)
        self.replicas = replicas

    def owners(self, key):
        return tuple(sorted(self.nodes, key=lambda node: hashlib.sha256(node.encode() + key).digest())[: self.replicas])


class UnconfirmedReads(RaftReplication):
    async def read_barrier(self, deadline_s):
        if self.role != "primary":
            await super().read_barrier(deadline_s)


def program_installed_placement():
    with filled() as cluster:
        cluster.install_sync("placement", Rendezvous)
        cluster.wait_settled_sync()
        return contents(cluster), cluster.locate_sync("alice")["owners"], cluster.snapshot_sync()["placement"]


def program_replication_policies():
    results = []
    own = {"policies": {"replication": UnconfirmedReads}}
    for options in ({"replication": "primary_backup"}, {"replication": "quorum"}, own):
        with filled(**options) as cluster:
            results.append((contents(cluster), cluster.snapshot_sync()["replication"]))
    return results


def command(*arguments):
    """Return the exit status of a command, and its last line."""
    program = [sys.executable, "-c", "from gostore.cli import main; main()"]
    done = subprocess.run([*program, *arguments], capture_output=True, text=True, check=False)
    return done.returncode, done.stdout.splitlines()[-1]


REQUESTS = [
    ("PUT", "/a?type=text/plain", b"one"),
    ("PUT", "/a?part=head", b'{"keep": 3}'),
    ("PUT", "/a?part=data&off=end", b" two"),
    ("POST", "/b?copy=/a", b""),
    ("PUT", "/c?overwrite=1&cache_buster=7", CONTENT),
    ("GET", "/c?part=place", None),
    ("POST", "/c?move=/b&overwrite=1", b""),
    ("PUT", "/d?part=directory", b""),
    ("DELETE", "/d?recursive=1", None),
    ("DELETE", "/a?part=versions&keep=1", None),
    ("GET", "/b", None),
    ("GET", "/c", None),
    ("GET", "/c?part=head", None),
    ("GET", "/?part=metrics", None),
]


@functools.cache
def real_answers():
    """Return the status of each request to real processes, the bodies, and the result of ``gostore status``."""
    statuses = []
    bodies = {}
    with tempfile.TemporaryDirectory() as folder, gs.launch(3, path=folder) as cluster:
        headers = {"Authorization": f"Bearer {command('token', '--at', folder)[1]}"}
        address = urllib.parse.urlsplit(cluster.rest_url_sync()).netloc
        for method, target, body in REQUESTS:
            with closing(http.client.HTTPConnection(address, timeout=120)) as connection:
                connection.request(method, target, body, headers)
                response = connection.getresponse()
                statuses.append(response.status)
                bodies[target] = response.read().decode()
        cluster.wait_settled_sync()
        return statuses, bodies, command("status", "--at", folder, "--json")


def program_rest_and_status():
    statuses, bodies, (exit_status, _) = real_answers()
    return statuses, bodies["/c"], exit_status


def program_keys_of_rest_and_status():
    _, bodies, (_, status) = real_answers()
    answers = {target: json.loads(bodies[target]) for target in ("/b", "/c?part=head", "/c?part=place")}
    metrics = {line.split()[2] for line in bodies["/?part=metrics"].splitlines() if line.startswith("# TYPE")}
    return sorted(paths_in({**answers, "status": json.loads(status)}) | metrics)


def program_faults_and_verdicts_of_seeds():
    results = []
    for options in (["--faults", "full"], ["--faults", "network"]):
        _, line = command("sim", "--seeds", "2", "--seconds", "4", "--shards", "2", "--shrink", "0", "--json", *options)
        result = json.loads(line)
        faults = sorted(kind for kind in result["coverage"] if kind.startswith("fault_"))
        results.append((result["outcome"], faults))
    return results
