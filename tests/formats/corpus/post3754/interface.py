"""Programs that use import paths, pickles, stored sweeps, introspection and the command line.

The release itself has written the files in ``saved``.
"""

import copy
import inspect
import json
import pickle
import pkgutil
import shutil
import subprocess
import sys
import tempfile
import warnings
from pathlib import Path

from gostore.sim.loop import Processor
from gostore.sim.net import NetConfig

import gostore as gs
from gostore.cli import main

SAVED = Path(__file__).with_name("saved")


class Counter:
    total = 0

    def on_request(self, request):
        self.total += 1
        return self.total


def error_of(function, *args, **keywords):
    try:
        function(*args, **keywords)
    except Exception as error:
        return type(error).__name__
    return None


def program_documented_paths():
    paths = (
        "protocol_cluster.SimProtocolCluster",
        "host_cluster.SimHostCluster",
        "fault_search.FaultSearchResult",
        "store_search_result.StoreSearchResult",
        "determinism_check.DeterminismResult",
        "base.SimulatedCluster",
    )
    classes = [pkgutil.resolve_name(f"gostore.sim.{path}") for path in paths]
    with gs.simulate(Counter, 1, seed=1) as cluster:
        return [(cls.__name__, isinstance(cluster, cls)) for cls in classes]


def program_modules_as_attributes():
    script = """
Timeout = 5
from gostore import *
import gostore as gs
gs.simulate(3, seed=1)
print(Timeout, gs.sim.net.NetConfig().retransmit_s, gs.sim.loop.Processor().byte_s)
from gostore.sim.errors import *
from gostore.sim import links
print(SimulationError.__name__, links.Link.__name__)
"""
    done = subprocess.run([sys.executable, "-W", "error", "-c", script], capture_output=True, text=True, check=False)
    return done.stdout, done.stderr


def program_pickled_settings():
    net, processor, error = pickle.loads((SAVED / "settings.pickle").read_bytes())
    with gs.simulate(Counter, 1, seed=1, net=net, processor=processor) as cluster:
        answer = cluster.ask_sync("n1", "add")
    return net == NetConfig(retransmit_s=0.1), processor, answer, type(error).__name__, error.definite


FAST_RETRIES = NetConfig(retransmit_s=0.1)


def study(seed, processor):
    return {"sum": seed + processor.callback_s + FAST_RETRIES.retransmit_s + NetConfig().split}


def sweep_into(file):
    return gs.sweep(study, processor=[Processor(), Processor(callback_s=1)], seeds=1, jobs=1, file=file)


def program_stored_sweep():
    with tempfile.TemporaryDirectory() as folder:
        table = sweep_into(shutil.copy(SAVED / "rows.jsonl", folder))
    return table.attrs["reused"], [round(value, 3) for value in table["sum"]]


def program_introspection():
    with gs.simulate(Counter, 2, seed=1) as cluster:
        functions = (gs.connect, cluster.graph, cluster.delivered, cluster.instances, cluster.stop, cluster.ask)
        kinds = [(one.__name__, inspect.iscoroutinefunction(one), bool(one.__doc__)) for one in functions]
        members = [hasattr(one, "put") for one in (cluster, cluster.faults, cluster.nodes["n1"])]
        name = copy.copy(cluster.nodes["n1"]).name
    return kinds, members, name, pickle.loads(pickle.dumps(gs.connect)) is gs.connect


def program_own_attribute_of_a_cluster():
    with gs.simulate(Counter, 1, seed=1) as cluster:
        cluster.title = "first"
        return cluster.title, getattr(cluster, "leader", None), cluster.ask_sync("n1", "add")


def program_wrong_calls():
    with gs.simulate(Counter, 1, seed=1) as cluster:
        return [
            error_of(gs.simulate, 3, replicas=2),
            error_of(gs.simulate, 3, loss=0),
            error_of(gs.simulate, 3, unheard_of=1),
            error_of(gs.simulate, Counter, 3, loss=0),
            error_of(gs.simulate, Counter, 3, crashes=1),
            error_of(gs.connect, 5),
            error_of(cluster.graph, edge="parent"),
            error_of(cluster.ask_sync),
            error_of(lambda: cluster.faults.freeze),
            error_of(lambda: cluster.db),
        ]


class Shadowing:
    def on_start(self):
        self.label = self.state = self.name = "mine"


def program_place_of_a_warning():
    with gs.simulate(Shadowing, 2, seed=1) as cluster, warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always")
        cluster.graph()
    return sorted({Path(one.filename).name for one in caught if one.category is RuntimeWarning})


def flags_of(command, path):
    yield from (f"{path} {flag}" for parameter in command.params for flag in parameter.opts)
    for name, below in sorted(getattr(command, "commands", {}).items()):
        yield from flags_of(below, f"{path} {name}".strip())


def program_keys_of_the_command_line():
    return list(flags_of(main, ""))


def program_keys_of_a_command_report():
    with tempfile.TemporaryDirectory() as folder:
        command = [sys.executable, "-c", "from gostore.cli import main; main()", "materials", folder, "--json"]
        done = subprocess.run(command, capture_output=True, check=True)
    return sorted(json.loads(done.stdout.splitlines()[-1]))
