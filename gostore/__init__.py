"""GoStore: learn, teach and research distributed systems from a notebook.

``import gostore as gs``, then ``gs.launch(5)`` for a cluster of real processes. Every other module is imported on
first use.
"""

from gostore.system import stdlib_shadowing

stdlib_shadowing.install()

from typing import TYPE_CHECKING  # noqa: E402 - after stdlib_shadowing.install()

from gostore import compat  # noqa: E402 - after stdlib_shadowing.install()

compat.install()

from gostore.system.browser import IN_TAB  # noqa: E402 - after compat.install()
from gostore.system.help_text import install_in_notebook  # noqa: E402 - after compat.install()
from gostore.system.lazy import lazy  # noqa: E402 - after compat.install()

if TYPE_CHECKING:
    from gostore import algorithms, figures, problems
    from gostore.callable_packages import check, lab
    from gostore.check.specification import Specification
    from gostore.cluster import HashRing
    from gostore.core.errors import AlreadyExists as AlreadyExists
    from gostore.core.errors import BadRequest as BadRequest
    from gostore.core.errors import ConfigError as ConfigError
    from gostore.core.errors import Conflict as Conflict
    from gostore.core.errors import Fenced as Fenced
    from gostore.core.errors import GoStoreError
    from gostore.core.errors import LeaseExpired as LeaseExpired
    from gostore.core.errors import NotEmpty as NotEmpty
    from gostore.core.errors import NotFound as NotFound
    from gostore.core.errors import NotSupported as NotSupported
    from gostore.core.errors import PreconditionFailed as PreconditionFailed
    from gostore.core.errors import RequestFailed as RequestFailed
    from gostore.core.errors import Timeout as Timeout
    from gostore.core.errors import TooLarge as TooLarge
    from gostore.core.errors import Unavailable as Unavailable
    from gostore.core.errors import Unreachable as Unreachable
    from gostore.core.errors import WrongType as WrongType
    from gostore.demonstration.playing import demo
    from gostore.demonstration.rules import rules
    from gostore.experiments.sweeps.compare import compare
    from gostore.experiments.sweeps.plot import plot
    from gostore.experiments.sweeps.run import rerun, sweep
    from gostore.explore import explore
    from gostore.explore.bugs import find_bugs
    from gostore.launch import launch
    from gostore.launch.classroom import classroom
    from gostore.launch.classroom_join import join
    from gostore.play import play
    from gostore.problems.declaration import solved_problem, solves
    from gostore.problems.problem import Problem, goal, safety
    from gostore.problems.solved_run import run
    from gostore.programs.program import program
    from gostore.protocol.assumptions import assumes
    from gostore.protocol.futures import Future
    from gostore.protocol.me import Me, Request
    from gostore.protocol.presentation import shows
    from gostore.protocol.roles import role
    from gostore.protocol.values import printed_length
    from gostore.replay import replay
    from gostore.services.user.decorators import remote, service
    from gostore.sim import simulate
    from gostore.sim.hosts.cluster import simulate_hosts
    from gostore.sim.hosts.program import Host
    from gostore.sim.protocol.determinism_check import check_determinism
    from gostore.sim.search.fault_search import search_faults
    from gostore.system.version import __version__ as __version__
    from gostore.testbed.connect import connect
    from gostore.usercode.runtime.step_limit import call_with_own_limit
    from gostore.viz import ClusterView, GraphView, predict
    from gostore.workloads.run import workload

__all__ = [
    "ClusterView",
    "Future",
    "GoStoreError",
    "GraphView",
    "HashRing",
    "Host",
    "Me",
    "Problem",
    "Request",
    "Specification",
    "algorithms",
    "assumes",
    "call_with_own_limit",
    "check",
    "check_determinism",
    "classroom",
    "compare",
    "connect",
    "demo",
    "explore",
    "figures",
    "find_bugs",
    "goal",
    "join",
    "lab",
    "launch",
    "play",
    "plot",
    "predict",
    "printed_length",
    "problems",
    "program",
    "remote",
    "replay",
    "rerun",
    "role",
    "rules",
    "run",
    "safety",
    "search_faults",
    "service",
    "shows",
    "simulate",
    "simulate_hosts",
    "solved_problem",
    "solves",
    "sweep",
    "workload",
]

# The module that defines each name.
_HOMES = {
    "__version__": "gostore.system.version",
    "algorithms": "gostore.algorithms",
    "assumes": "gostore.protocol.assumptions",
    "problems": "gostore.problems",
    "figures": "gostore.figures",
    "solves": "gostore.problems.declaration",
    "Problem": "gostore.problems.problem",
    "safety": "gostore.problems.problem",
    "goal": "gostore.problems.problem",
    "run": "gostore.problems.solved_run",
    "shows": "gostore.protocol.presentation",
    "demo": "gostore.demonstration.playing",
    "rules": "gostore.demonstration.rules",
    "launch": "gostore.launch",
    "classroom": "gostore.launch.classroom",
    "join": "gostore.launch.classroom_join",
    "simulate": "gostore.sim",
    "Host": "gostore.sim.hosts.program",
    "search_faults": "gostore.sim.search.fault_search",
    "simulate_hosts": "gostore.sim.hosts.cluster",
    "check_determinism": "gostore.sim.protocol.determinism_check",
    "check": "gostore.check",
    "explore": "gostore.explore",
    "find_bugs": "gostore.explore.bugs",
    "play": "gostore.play",
    "program": "gostore.programs.program",
    "Future": "gostore.protocol.futures",
    "Me": "gostore.protocol.me",
    "Request": "gostore.protocol.me",
    "printed_length": "gostore.protocol.values",
    "call_with_own_limit": "gostore.usercode.runtime.step_limit",
    "solved_problem": "gostore.problems.declaration",
    "role": "gostore.protocol.roles",
    "lab": "gostore.lab",
    "replay": "gostore.replay",
    "sweep": "gostore.experiments.sweeps.run",
    "rerun": "gostore.experiments.sweeps.run",
    "compare": "gostore.experiments.sweeps.compare",
    "plot": "gostore.experiments.sweeps.plot",
    "connect": "gostore.testbed.connect",
    "ClusterView": "gostore.viz",
    "GraphView": "gostore.viz",
    "predict": "gostore.viz",
    "Specification": "gostore.check.specification",
    "HashRing": "gostore.cluster",
    "GoStoreError": "gostore.core.errors",
    "remote": "gostore.services.user.decorators",
    "service": "gostore.services.user.decorators",
    "workload": "gostore.workloads.run",
}

# These are not in __all__, because `from gostore import *` would replace a program's own `Timeout` or `Conflict`.
_COMMON_ERRORS = (
    "AlreadyExists", "BadRequest", "ConfigError", "Conflict", "Fenced", "LeaseExpired", "NotEmpty", "NotFound",
    "NotSupported", "PreconditionFailed", "RequestFailed", "Timeout", "TooLarge", "Unavailable", "Unreachable",
    "WrongType",
)  # fmt: skip
_HOMES |= dict.fromkeys(_COMMON_ERRORS, "gostore.core.errors")

if IN_TAB:
    _HOMES |= dict.fromkeys(
        ("classroom", "compare", "connect", "join", "program", "rerun", "sweep", "workload"),
        "gostore.system.browser_stubs",
    )

__getattr__, __dir__ = lazy(__name__, _HOMES, extra="notebook")

install_in_notebook()
