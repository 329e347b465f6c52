"""Programs that use the three graphs of the store, and the plain text of stills."""

import tempfile
from contextlib import closing, contextmanager
from pathlib import Path

import ipywidgets
import networkx as nx

import gostore as gs

KINDS = ("ring", "replicas", "gossip")


@contextmanager
def store(nodes=5):
    with gs.simulate(nodes, seed=1, db={"shards": 4}) as cluster:
        cluster.db.create_container_sync("bank")
        cluster.db.set_sync("bank", "bob", 8)
        cluster.fs.write_sync("/film", bytes(3_000_000))
        cluster.fs.write_sync("/photo", bytes(100_000))
        cluster.fs.write_sync("/note", b"x")
        cluster.wait_settled_sync()
        yield cluster


def text_of(view):
    return repr(view.still())


def texts_around(action, kind):
    with store() as cluster, closing(cluster.view(kind)) as view:
        texts = [text_of(view)]
        action(cluster)
        cluster.wait_settled_sync()
        view.refresh()
        return [*texts, text_of(view)]


def kill(cluster):
    cluster.faults.kill_sync("n2")
    cluster.sleep_sync(40)


def program_stills_around_a_join():
    return [texts_around(lambda cluster: cluster.add_node_sync(), kind) for kind in KINDS]


def program_stills_around_a_crash():
    return [texts_around(kill, kind) for kind in KINDS]


def program_graphs_of_the_views():
    facts = []
    with store() as cluster:
        for kind in KINDS:
            with closing(cluster.view(kind)) as view:
                view.refresh()
                graph = view.graph
                has_places = all("pos" in data for data in graph.nodes.values())
                facts.append((type(graph).__name__, len(graph), graph.number_of_edges(), has_places, view.error))
    return facts


def program_keys_of_the_views_graphs():
    keys = set()
    with store() as cluster:
        for kind in KINDS:
            with closing(cluster.view(kind)) as view:
                view.refresh()
                keys |= {f"{kind} {key}" for key in view.graph.graph}
                keys |= {f"{kind} vertex {key}" for data in view.graph.nodes.values() for key in data}
                keys |= {f"{kind} edge {key}" for data in view.graph.edges.values() for key in data}
    return sorted(keys)


def program_general_drawings():
    with store() as cluster:
        views = [
            cluster.view("gossip", layout="spring"),
            cluster.view(lambda cluster: cluster.graph("replicas")),
            gs.GraphView(cluster.graph("ring")),
            gs.GraphView(nx.path_graph(3)),
        ]
        facts = [(text_of(view), len(view.picture["nodes"]), len(view.picture["links"])) for view in views]
        for view in views:
            view.close()
    return facts


def program_followed_things():
    with store() as cluster, closing(cluster.view()) as view, closing(cluster.view("ring")) as ring:
        texts = [text_of(view)]
        view.show_key("bob", container="bank")
        view.step(1)
        texts.append(text_of(view))
        view.show_file("/photo")
        view.step(1)
        ring.show_key("dave")
        return [*texts, text_of(view), text_of(ring)]


def program_rumour_during_a_partition():
    with store() as cluster:
        cluster.faults.partition_sync(["n1", "n2", "n3"], ["n4", "n5"])
        cluster.sleep_sync(20)
        rumour = cluster.follow_rumour()
        return str(rumour).splitlines()[0]


def program_saved_graphs():
    with store() as cluster, tempfile.TemporaryDirectory() as folder:
        starts = []
        for kind in KINDS:
            with closing(cluster.view(kind)) as view:
                for suffix in ("svg", "png", "pdf"):
                    view.save(Path(folder, f"{kind}.{suffix}"))
                    starts.append(Path(folder, f"{kind}.{suffix}").read_bytes()[:4])
        return starts


def program_view_that_is_held_after_its_still():
    with store(3) as cluster, closing(cluster.view()) as view:
        box = ipywidgets.HBox([view])
        first = text_of(view)
        cluster.faults.kill_sync("n3")
        view.step(10)
        return first, text_of(view), box.children == (view,), isinstance(view.still(), str)
