"""No host changes the real machine, however it obtained a function."""

import _io
import asyncio
import contextlib
import gc
import io
import os
import shelve
import sqlite3
import sys
import threading
import time
import weakref
from contextlib import closing, suppress
from dbm import dumb

import pytest

import gostore as gs
from gostore.sim.hosts.cpython import unpatched
from gostore.sim.machines.errors import DeterminismError

SIMULATED = {
    "os.remove": (os.remove, "real"),
    "os.rename": (os.replace, "real", "other"),
    "os.mkdir": (os.mkdir, "other"),
    "os.truncate": (os.truncate, "real", 0),
    "os.chmod": (os.chmod, "real", 0),
    "sqlite3.connect": (lambda name, connect=sqlite3.connect: connect(name).close(), "other"),
}
CALLS = {
    "os.link": (os.link, "real", "other"),
    "os.system": (os.system, "echo > real"),
    "open": (_io.FileIO, "real", "w"),
    "os.pipe": (os.pipe,),
    "os.remove": (unpatched(os.remove), "real"),
}
if hasattr(os, "mkfifo"):
    CALLS["os.mkfifo"] = (os.mkfifo, "other")


@pytest.fixture(autouse=True)
def unchanged_directory(tmp_path, monkeypatch):
    (directory := tmp_path / "data").mkdir()
    (directory / "real").write_text("real")
    monkeypatch.chdir(directory)
    yield
    assert {path.name: path.read_text() for path in directory.iterdir()} == {"real": "real"}


@pytest.mark.parametrize("name", CALLS)
def test_an_original_function_is_refused_by_name_even_if_the_program_catches_the_error(name):
    async def main():
        function, *args = CALLS[name]
        with suppress(Exception):
            await asyncio.to_thread(function, *args)

    with pytest.raises(DeterminismError, match=rf"^{name}"), gs.simulate_hosts({"a": main}) as cluster:
        cluster.run(asyncio.sleep(1))


def test_a_shared_module_cannot_write_a_file_while_a_host_imports_it(tmp_path, monkeypatch):
    (tmp_path / "writes_at_import.py").write_text('open("real", "w").close()')
    monkeypatch.syspath_prepend(tmp_path)

    async def main():
        import writes_at_import  # noqa: F401

    with pytest.raises(DeterminismError, match=r"open\('real'"), gs.simulate_hosts({"a": main}):
        pass
    assert "writes_at_import" not in sys.modules


@pytest.mark.parametrize("name", SIMULATED)
def test_a_captured_function_changes_the_disk_of_the_host(name):
    states = []

    def main():
        function, *args = SIMULATED[name]
        states.append({entry.name: entry.stat() for entry in os.scandir()})
        function(*args)
        states.append({entry.name: entry.stat() for entry in os.scandir()})

    with gs.simulate_hosts({"a": gs.Host(main)}, shared=[states]):
        assert states[0] != states[1]


@pytest.mark.parametrize(
    "write", [lambda file: print("x", file=file), lambda file: os.write(file.fileno(), b"x"), lambda f: f.truncate(0)]
)
def test_a_file_that_was_opened_beforehand_cannot_be_changed(write):
    with open("real", "a") as file, pytest.raises(DeterminismError, match="real file"):
        gs.simulate_hosts({"a": gs.Host(lambda: write(file))}).start_sync()


@pytest.mark.parametrize("same_thread", [False, True])
def test_a_database_that_was_opened_beforehand_cannot_be_changed(tmp_path, same_thread):
    with closing(sqlite3.connect(tmp_path / "db", check_same_thread=same_thread)) as db:
        with pytest.raises(DeterminismError, match="real file"):
            gs.simulate_hosts({"a": gs.Host(lambda: db.execute("create table t (x)"))}).start_sync()
        assert not db.execute("select * from sqlite_master").fetchall()


@pytest.mark.parametrize("method", ["to_parquet", "to_feather"])
def test_a_known_extension_writes_no_real_file(method):
    import pandas as pd

    write = getattr(pd.DataFrame({"a": [1]}), method)
    with suppress(DeterminismError), gs.simulate_hosts({"a": gs.Host(lambda: write("real"))}) as cluster:
        assert cluster.state_of("a") == "stopped"


class SharedLockFile:
    def __del__(self):
        os.remove("real")


def test_finalizers_of_a_host_never_run_on_the_real_disk():
    started = []

    def main():
        class LockFile:
            def __del__(self):
                os.remove("real")

        garbage, shared = LockFile(), SharedLockFile()
        garbage.cycle, shared.cycle = garbage, shared
        weakref.finalize(garbage, os.remove, "real")
        del garbage
        started.append(True)
        time.sleep(100)

    with gs.simulate_hosts({"a": gs.Host(main)}, shared=[started]) as cluster:
        gc.collect()
    del cluster
    gc.collect()
    assert started


class SlottedLockFile:
    __slots__ = ()

    def __del__(self):
        os.remove("real")


class Spool(io.RawIOBase):
    def close(self):
        os.remove("real")


def locked():
    try:
        yield
    finally:
        os.remove("real")


def started_generator():
    generator = locked()
    next(generator)
    return generator


def with_library_finalizer():
    thing = threading.Event()
    weakref.finalize(thing, contextlib.ExitStack.close, stack := contextlib.ExitStack())
    stack.callback(os.remove, "real")
    return thing


def subclass_of_the_host():
    class Own(SharedLockFile):
        pass

    return Own()


CLEANING = {
    "class": SharedLockFile,
    "slots": SlottedLockFile,
    "without init": lambda: object.__new__(SharedLockFile),
    "subclass": subclass_of_the_host,
    "stream": Spool,
    "generator": started_generator,
    "weakref.finalize": with_library_finalizer,
}


@pytest.mark.parametrize("kind", CLEANING)
def test_an_object_in_a_global_variable_is_finalized_only_by_its_own_process(kind):
    kept, exists = [], []

    async def main():
        kept.clear()  # after a restart, these are the objects of the previous process
        kept.extend(CLEANING[kind]() for _ in range(4))
        exists.append("real" in os.listdir())
        await asyncio.sleep(10)
        kept.pop()
        exists.append("real" in os.listdir())

    with gs.simulate_hosts({"a": main}, shared=[kept, exists]) as cluster:
        cluster.faults.kill_sync("a")
        cluster.faults.restart_sync("a")
        kept.pop()
        cluster.sleep_sync(20)
    kept.clear()
    assert exists == [True, True, False]


def test_the_test_code_neither_finalizes_an_object_of_a_host_nor_loses_its_own_finalizers():
    kept, finalized = [], []

    class Noted:
        def __init__(self, name):
            self.name = name

        def __del__(self):
            finalized.append(self.name)

    async def main():
        kept.extend([Noted("host"), Noted("host")])

    async def replace():
        kept[-1] = Noted("test code")

    kept.append(Noted("outside"))
    with gs.simulate_hosts({"a": main}, shared=[kept, finalized]) as cluster:
        cluster.run(replace())
    kept.clear()
    assert sorted(finalized) == ["outside", "test code"]


def test_an_object_of_the_test_code_is_finalized_at_the_address_of_a_former_object_of_a_host():
    finalized = []

    class Noted:
        def __del__(self):
            finalized.append(id(self))

    class Unnoted:
        pass

    async def main():
        for thing in [Noted() for _ in range(1000)]:
            thing.__class__ = Unnoted  # It is freed without a finalizer.

    async def create():
        return len([Noted() for _ in range(1000)])

    with gs.simulate_hosts({"a": main}, shared=[finalized]) as cluster:
        created = cluster.run(create())
    assert len(finalized) == created


def test_a_run_stops_if_the_finalizer_of_a_new_object_cannot_be_confined(monkeypatch):
    class Finalized:
        def __del__(self):
            pass

    def fail(cls):
        raise MemoryError("no room for the wrapper")

    async def main():
        Finalized()

    monkeypatch.setattr("gostore.sim.hosts.finalizers._wrap_finalizer", fail)
    with pytest.raises(MemoryError, match="no room for the wrapper"), gs.simulate_hosts({"a": main}):
        pass


def test_a_shelf_that_a_host_leaves_open_creates_no_real_file():
    async def main():
        with shelve.Shelf(dumb.open("accounts")) as accounts:
            accounts["bob"] = 5
            await asyncio.sleep(3600)

    with gs.simulate_hosts({"a": main}) as cluster:
        cluster.sleep_sync(1)
    del cluster
    gc.collect()
    assert os.listdir() == ["real"]
