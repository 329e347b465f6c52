"""A module whose cached bytecode comes from another compiler, as after an upgrade of Python."""

import importlib.util
import os
import py_compile
import sys

import pytest

import gostore as gs
from gostore.core.errors import PolicyError

SOURCE = """
class Doubler:
    def on_request(self, request):
        assert request.args
        request.reply(2 * request.args[0])
"""
SECOND_NS = 10**9
WRITTEN_NS = 1_700_000_000 * SECOND_NS


def date(file, time_ns):
    os.utime(file, ns=(time_ns, time_ns))


@pytest.fixture
def module(tmp_path, monkeypatch):
    """The other compiler is imitated by one that omits the assertion."""
    file = tmp_path / "doubler.py"
    file.write_text(SOURCE)
    date(file, WRITTEN_NS)
    spec = importlib.util.spec_from_file_location("doubler", file)
    py_compile.compile(file, spec.cached, optimize=1, invalidation_mode=py_compile.PycInvalidationMode.TIMESTAMP)
    date(spec.cached, WRITTEN_NS + SECOND_NS // 4)
    module = importlib.util.module_from_spec(spec)
    monkeypatch.setitem(sys.modules, "doubler", module)
    spec.loader.exec_module(module)
    return module


def test_an_unchanged_file_is_accepted(module):
    with gs.simulate(module.Doubler, 1) as cluster:
        assert cluster.ask_sync("n1", "double", 4) == 8


@pytest.mark.parametrize("is_cached_again", [False, True])
def test_an_edit_of_the_same_size_in_the_same_second_is_refused(module, tmp_path, is_cached_again):
    file = tmp_path / "doubler.py"
    file.write_text(SOURCE.replace("2 *", "3 *"))
    date(file, WRITTEN_NS + SECOND_NS // 2)
    if is_cached_again:
        py_compile.compile(file)
    with pytest.raises(PolicyError, match="has changed since your program loaded it"):
        gs.simulate(module.Doubler, 1)
