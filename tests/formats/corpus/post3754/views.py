"""Programs that use views, stills, films and graphs."""

import tempfile
from contextlib import closing, contextmanager
from pathlib import Path

import networkx as nx

import gostore as gs


class Flood:
    parent = hops = None

    def on_start(self):
        if self.me.label == 0:
            self.on_message(None, 0)

    def on_message(self, sender, hops):
        if self.hops is None:
            self.parent, self.hops = sender, hops
            for peer in self.me.peers:
                self.me.send(peer, hops + 1)


@contextmanager
def flood():
    with (
        gs.simulate(Flood, nx.cycle_graph(4), latency=1, seed=1) as cluster,
        closing(cluster.view(color="hops", edges="parent")) as view,
    ):
        view.caption("n0 tells its neighbours.")
        view.step(1.5)
        cluster.faults.kill_sync("n2")
        view.caption("")
        view.step(5)
        yield view


@contextmanager
def store():
    with gs.simulate(3, seed=1, db={"shards": 2}) as cluster:
        cluster.db.create_container_sync("bank")
        cluster.db.set_sync("bank", "bob", 4711)
        cluster.fs.write_sync("/film", bytes(100_000))
        cluster.wait_settled_sync()
        yield cluster


def program_headlines_and_files():
    with flood() as view, closing(view.film()) as film, tempfile.TemporaryDirectory() as folder:
        files = [Path(folder, name) for name in ("run.html", "run.svg")]
        for file in files:
            view.save(file)
        return film.headlines, [file.read_bytes()[:4] for file in files]


def program_pictures_after_the_end():
    with flood() as view:
        pass
    return isinstance(view.still(), str), "<img" in view.still(), "n3" in view.svg()


def program_followed_key():
    with store() as cluster, closing(cluster.view()) as view:
        view.show_key("bob", container="bank")
        view.step(1)
        before_s = cluster.time_s
        return "<img" in view.still(), "bob" in view.svg(), sorted(view.graph()), cluster.time_s == before_s


def program_keys_of_the_graphs():
    keys = set()
    with store() as cluster:
        for kind in ("ring", "replicas", "gossip"):
            graph = cluster.graph(kind)
            keys |= {f"{kind} with {len(graph)} vertices", *(f"{kind} {key}" for key in graph.graph)}
            keys |= {f"{kind} vertex {key}" for data in graph.nodes.values() for key in data}
            keys |= {f"{kind} edge {key}" for data in graph.edges.values() for key in data}
    return sorted(keys)


def program_view_of_a_graph():
    sizes = []
    with closing(gs.GraphView(nx.path_graph(3))) as view:
        view.observe(lambda change: sizes.append(len(change["new"])), "graph")
        view.graph = nx.path_graph(["ann", "bob"])
        return "<img" in view.still(), "ann" in view.svg(), sizes


def program_live_graph_of_replicas():
    with store() as cluster, closing(cluster.view("replicas")) as view:
        cluster.fs.write_sync("/note", b"x")
        cluster.wait_settled_sync()
        view.refresh()
        return sorted(view.graph), view.error


def program_fault_between_two_updates():
    running = set()

    def draw(cluster):
        running.add(len(cluster.instances()))
        return nx.empty_graph(list(cluster.instances()))

    with gs.simulate(Flood, nx.cycle_graph(4), seed=1) as cluster, closing(cluster.view(draw, update_s=5)):
        cluster.faults.kill_sync("n2")
        cluster.sleep_sync(2)
        cluster.faults.restart_sync("n2")
        cluster.sleep_sync(2)
    return sorted(running)
