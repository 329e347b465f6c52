"""Hosts share no variable, however their programs are passed, and lose them in a crash."""

import argparse
import asyncio
import configparser
import functools
import itertools
import operator
import os
import socket
import threading
from builtins import frozendict
from dataclasses import dataclass, field

import pytest

import gostore as gs
from gostore.common.errors import ConfigError

starts = []
count = 0
numbers = itertools.count(1)
lock = threading.Lock()


@dataclass
class Log:
    lines: list = field(default_factory=list)
    of_class = []  # noqa: RUF012
    by_string = 0

    def add(self):
        self.lines.append(1)
        return len(self.lines)


log = Log()


def in_a_list():
    starts.append(1)
    return len(starts)


def in_a_number():
    global count  # noqa: PLW0603
    count += 1
    return count


def in_a_new_global():
    global made  # noqa: PLW0603
    made = globals().get("made", 0) + 1
    return made


def in_a_class():
    log.of_class.append(1)
    return len(Log.of_class)


def in_a_default(seen=[]):  # noqa: B006
    seen.append(1)
    return len(seen)


def in_a_closure():
    total = 0

    def step():
        nonlocal total
        total += 1
        return total

    return step


def through_a_method(append=starts.append):
    append(1)
    return len(starts)


cached = functools.lru_cache(0)(in_a_list)
options = argparse.Namespace(starts=0)


@functools.cache
def singleton():
    return Log()


def in_options():
    options.starts += 1
    return options.starts


def by_a_string():
    setattr(Log, "by_string", getattr(Log, "by_string", 0) + 1)  # noqa: B010
    return Log.by_string


def in_the_environment():
    os.environ["STARTS"] = os.environ.get("STARTS", "") + "1"
    return len(os.environ["STARTS"])


HANDLERS = {"step": in_a_list}
STEPS = {
    "list": in_a_list,
    "number": in_a_number,
    "new global": in_a_new_global,
    "class attribute": in_a_class,
    "default": in_a_default,
    "closure": in_a_closure(),
    "bound method": Log().add,
    "built-in method": through_a_method,
    "object": lambda: log.add(),  # noqa: PLW0108
    "partial": functools.partial(Log.add, Log()),
    "counter": lambda: next(numbers),
    "lock": lambda: int(lock.acquire(blocking=False)),
    "table of handlers": lambda: HANDLERS["step"](),  # noqa: PLW0108
    "object of a library": cached,
    "cache": lambda: singleton().add(),
    "options": in_options,
    "setattr": by_a_string,
    "environment": in_the_environment,
}


@pytest.mark.parametrize("wrap", [lambda main: main, gs.Host], ids=["function", "Host"])
@pytest.mark.parametrize("kind", STEPS)
def test_each_start_begins_with_the_values_of_the_surrounding_program(kind, wrap):
    step, seen = STEPS[kind], []

    async def main():
        await asyncio.sleep(0.001)
        seen.append((socket.gethostname(), step()))

    with gs.simulate_hosts({"a": wrap(main), "b": wrap(main)}, shared=[seen]) as cluster:
        cluster.faults.restart_sync("a")
    assert sorted(seen) == [("a", 1), ("a", 1), ("b", 1)]
    originals = [globals().get(name) for name in ("starts", "count", "log", "made")]  # A direct read is refused.
    assert (originals, vars(Log)["of_class"]) == ([[], 0, Log(), None], [])


def test_a_cache_that_a_library_refers_to_is_the_same_for_the_program():
    seen = []
    registered = operator.methodcaller("__call__", singleton)

    async def main():
        seen.append(registered(lambda function: function is singleton))

    with gs.simulate_hosts({"a": main}, shared=[seen]):
        assert seen == [True]


def test_a_process_keeps_its_values_while_others_run():
    seen = []

    async def main():
        for _ in range(3):
            seen.append(in_a_number())
            await asyncio.sleep(1)

    with gs.simulate_hosts({"a": main, "b": main}, shared=[seen]) as cluster:
        cluster.sleep_sync(5)
    assert seen == [1, 1, 2, 2, 3, 3]


@pytest.mark.parametrize("shared", [starts.copy, [1], "starts"])
def test_shared_needs_a_list_of_objects(shared):
    with pytest.raises(ConfigError, match="shared"):
        gs.simulate_hosts({"a": functools.partial(asyncio.sleep, 0)}, shared=shared)


async def starts_once():
    in_a_list()


async def wait(cluster):
    await asyncio.sleep(1)


async def has_started_at_most_once(cluster):
    assert len(starts) <= 1


def test_a_search_whose_check_reads_a_hosts_variable_is_inconclusive():
    found = gs.search_faults({"a": starts_once, "b": starts_once}, wait, has_started_at_most_once, seeds=1)
    assert (found.outcome, "reads starts" in found.reason) == ("inconclusive", True)


def test_so_is_one_that_reads_a_module_which_the_hosts_import_anew(tmp_path, monkeypatch):
    (tmp_path / "counting_host.py").write_text("lives = []\nasync def main():\n    lives.append(1)\n")
    monkeypatch.syspath_prepend(tmp_path)
    import counting_host

    async def check(cluster):
        assert not counting_host.lives

    assert "reads lives" in gs.search_faults({"a": gs.Host("counting_host:main")}, wait, check, seeds=1).reason


@pytest.mark.parametrize(
    ("make", "bump"),
    [
        (lambda: frozendict(a=[]), lambda it: it["a"].append(1) or len(it["a"])),
        (lambda: iter([1, 2]), next),
        (configparser.ConfigParser, lambda it: it.add_section(str(len(it))) or len(it.sections())),
    ],
    ids=["frozendict", "iterator", "parser"],
)
def test_hosts_do_not_share_other_objects_of_the_standard_library(make, bump):
    value = make()

    async def main():
        print(bump(value))

    with gs.simulate_hosts({"a": main, "b": main}) as cluster:
        cluster.sleep_sync(1)
        assert [cluster.log_of(host, 1) for host in "ab"] == [["1"], ["1"]]
