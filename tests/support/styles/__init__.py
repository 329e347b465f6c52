"""Three term projects in ten styles of Python, each correct and with its classic bug.

A model wrote them from the manual, without seeing the source of the fault search.
"""

from importlib import import_module

import gostore as gs

from .projects import PROJECTS, setup

STYLES = (
    "datetimes",
    "from_imports",
    "data_classes",
    "pydantic_models",
    "numpy_generators",
    "logged",
    "tenacity_retries",
    "task_groups",
    "injected_clocks",
    "several_modules",
)


def _load(style, project):
    module = import_module(f".{style}", __name__)
    services = [module.Bank] if project == "payments" else []
    return getattr(module, project), {"services": services, "db": {"shards": 1}}


def search(style, project, *, buggy=False, seeds=1, **options):
    """Return the result of `gs.search_faults` for one program."""
    program, settings = _load(style, project)

    async def workload(cluster):
        await program(cluster, buggy)

    return gs.search_faults(3, workload, PROJECTS[project], setup=setup, seeds=seeds, **(settings | options))
