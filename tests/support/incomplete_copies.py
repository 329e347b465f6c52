"""Reads the result of a copy of a tree that must fail for some entries."""

import pytest

import gostore as gs


def incomplete(copy, *arguments, **options):
    """Call ``copy``, which must raise ``IncompleteCopy``, and return the report in that error."""
    with pytest.raises(gs.IncompleteCopy) as raised:
        copy(*arguments, **options)
    return raised.value.details["report"]
