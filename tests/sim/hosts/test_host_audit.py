"""No host changes the real machine, however it obtained a function."""

import _io
import asyncio
import os
import sqlite3
import sys
from contextlib import suppress

import pytest

import gostore as gs
from gostore.sim.errors import DeterminismError

# No patch can reach a function inside a tuple.
CALLS = {
    "os.remove": (os.remove, "real"),
    "os.rename": (os.replace, "real", "other"),
    "os.mkdir": (os.mkdir, "other"),
    "os.truncate": (os.truncate, "real", 0),
    "os.chmod": (os.chmod, "real", 0),
    "os.link": (os.link, "real", "other"),
    "os.system": (os.system, "echo > real"),
    "open": (_io.FileIO, "real", "w"),
    "sqlite3.connect": (sqlite3.connect, "other"),
}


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

    with pytest.raises(DeterminismError, match=rf"{name}\("), gs.simulate_hosts({"a": main}) as cluster:
        cluster.run(asyncio.sleep(1))


def test_a_shared_module_cannot_write_a_file_while_a_host_imports_it(tmp_path, monkeypatch):
    (tmp_path / "writes_at_import.py").write_text('open("real", "w").close()')
    monkeypatch.syspath_prepend(tmp_path)

    async def main():
        import writes_at_import  # noqa: F401

    with pytest.raises(DeterminismError, match=r"open\('real'"), gs.simulate_hosts({"a": main}):
        pass
    assert "writes_at_import" not in sys.modules
