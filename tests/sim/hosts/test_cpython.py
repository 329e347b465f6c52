"""A layout of CPython's objects that differs from the expected one is refused before anything is written."""

from __future__ import annotations

import sys

import pytest

from gostore.core.errors import NotSupported
from gostore.sim.hosts import cpython


@pytest.mark.parametrize("word", [0, 1, 2])
def test_a_built_in_function_with_an_unexpected_field_is_refused(monkeypatch, word):
    fields = (cpython._WORD * 5)(*cpython._builtin_fields(len))
    fields[word] = cpython._builtin_fields(sys.getsizeof)[word]
    monkeypatch.setattr(cpython, "_object_words", lambda thing, count: fields)
    with pytest.raises(NotSupported, match="built-in functions"):
        cpython.redirection(len, print)


def test_a_class_method_with_an_unknown_calling_convention_is_refused():
    with pytest.raises(NotSupported, match="the arguments of fromkeys"):
        cpython.class_method_redirection(dict.fromkeys, print, print)


def test_the_thread_state_is_refused_if_its_sentinel_is_elsewhere(monkeypatch):
    find_words = cpython._thread_local_words.__wrapped__
    offset, count = find_words()
    monkeypatch.setattr(cpython, "_sentinel_addresses", lambda local: [])
    if count == 1:  # this version has no sentinel
        assert find_words() == (offset, 1)
    else:
        with pytest.raises(NotSupported, match="threads"):
            find_words()
