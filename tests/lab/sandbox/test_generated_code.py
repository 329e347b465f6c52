"""Dataclasses and named tuples in a sandbox share their compiled code, and nothing else."""

from contextlib import closing

from gostore.lab.sandbox.client import SandboxProcess
from gostore.lab.submissions import extract_class_source

SOURCE = """
from collections import namedtuple
from dataclasses import dataclass

def define(default):
    @dataclass(frozen=True)
    class Vote:
        term: int = default

    return Vote, namedtuple("Entry", "term", defaults=[default])

class Twice:
    def compare(self):
        (vote, entry), (other_vote, other_entry) = define(1), define(2)
        return {
            "defaults": [vote().term, entry().term, other_vote().term, other_entry().term],
            "equal": [vote(3) == vote(3), vote(3) == other_vote(3)],
            "shared": [
                vote.__init__.__code__ is other_vote.__init__.__code__,
                entry.__new__.__code__ is other_entry.__new__.__code__,
            ],
        }
"""


def test_classes_with_the_same_fields_are_compiled_once_and_stay_distinct():
    with closing(SandboxProcess(extract_class_source(SOURCE, "Twice"))) as student:
        result = student.new().compare()
    assert result == {"defaults": [1, 1, 2, 2], "equal": [True, False], "shared": [True, True]}
