"""A layout of CPython's objects that differs from the expected one is refused before anything is written."""

from __future__ import annotations

import datetime
import sys
from types import MethodType

import pytest

from gostore.common.errors import NotSupported
from gostore.sim.hosts import cpython


@pytest.mark.parametrize("word", [0, 1, 2])
def test_a_built_in_function_with_an_unexpected_field_is_refused(monkeypatch, word):
    fields = (cpython._WORD * 5)(*cpython._builtin_fields(len))
    fields[word] = cpython._builtin_fields(sys.getsizeof)[word]
    monkeypatch.setattr(cpython, "_object_words", lambda thing, count: fields)
    with pytest.raises(NotSupported, match="built-in functions"):
        cpython.redirection(len, print)


def test_a_method_whose_function_is_elsewhere_is_refused(monkeypatch):
    monkeypatch.setattr(cpython, "_object_words", lambda thing, count: (cpython._WORD * count)())
    with pytest.raises(NotSupported, match="layout of methods"):
        cpython.redirection(MethodType(lambda self: None, object()), print)


def test_a_class_whose_flags_are_elsewhere_is_refused(monkeypatch):
    flags = datetime.date.__flags__
    monkeypatch.setattr(cpython, "_TP_FLAGS_WORD", cpython._TP_FLAGS_WORD + 1)
    with pytest.raises(NotSupported, match="layout of classes"):
        cpython.assignment(datetime.date, "marker", 1).apply()
    assert datetime.date.__flags__ == flags
    assert not hasattr(datetime.date, "marker")


def test_a_class_whose_allocator_is_elsewhere_is_refused(monkeypatch):
    monkeypatch.setattr(cpython, "_TP_ALLOC_WORD", cpython._TP_ALLOC_WORD + 1)
    with pytest.raises(NotSupported, match="layout of classes"):
        cpython.AllocationHook(print, print)


class TwoFields:
    __slots__ = ("first", "second")


@pytest.mark.parametrize("thread_id", [0, 12345], ids=["ambiguous", "absent"])
def test_a_thread_id_is_replaced_only_if_exactly_one_field_holds_it(thread_id):
    thing = TwoFields()  # an empty slot holds 0
    with cpython.thread_id_replaced(thing, thread_id, 1):
        words = list(cpython._object_words(thing, 2))
    assert words == [0, 0]


def test_a_class_method_with_an_unknown_calling_convention_is_refused():
    with pytest.raises(NotSupported, match="the arguments of fromkeys"):
        cpython.class_method_redirection(dict.fromkeys, print, print)


def test_the_thread_state_is_refused_if_its_sentinel_is_elsewhere(monkeypatch):
    find_offset = cpython._thread_local_offset.__wrapped__
    assert find_offset() > 0
    monkeypatch.setattr(cpython, "_sentinel_addresses", lambda local: [])
    with pytest.raises(NotSupported, match="threads"):
        find_offset()
