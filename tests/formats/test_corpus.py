"""Programs for each release with a library give the results that their own release computed.

The files in ``corpus`` are never edited. ``write_corpus.py`` adds those of a release.
"""

from __future__ import annotations

import ast
import functools
import json
import pkgutil
import warnings
from typing import NamedTuple

import pytest

from gostore.compat.log_members import IN_ADMISSION
from gostore.protocol.later_names import TABLE
from gostore.usercode.protocol_code import CALLBACKS
from tests.formats.releases import COMMITS, NO_HISTORY, ROOT, git, has_commit
from tests.formats.write_corpus import CORPUS, LIBRARY, bases_of, own_members, programs_in


class ManualQuote(NamedTuple):
    """Words on a page of the program's own release that contradict the stored result."""

    page: str
    words: str


class Disproof(NamedTuple):
    """What the stored result claims, and the fact that makes this claim false."""

    claim: str
    fact: str


class Change(NamedTuple):
    """The present result of a program, and why it is not the stored one."""

    result: str
    reason: ManualQuote | Disproof | str
    warning: str = ""
    """A part of the warning that the program must get."""


CORRECTED: dict[str, Change] = {
    "post3754/interface/place_of_a_warning": Change(
        "['interface.py']",
        Disproof("graph_cluster.py has an attribute to rename", "the attribute and the call are in interface.py"),
    ),
    "post3754/searches/calendar_clock": Change(
        "'passed'",
        Disproof("less than 30 s pass during cluster.sleep(30)", "30 s pass, as on a real cluster"),
    ),
    "post3754/store/half_of_many_writes": Change(
        "(('IsADirectory', False), True)",
        ManualQuote("docs/reference/api-store.md", "If it is true, the call has had no effect, and never will."),
    ),
    "post3904/searches/successive_dates": Change(
        "('holds', True)",
        Disproof("no time passes between two readings of datetime.now()", "time passes, as in a real program"),
    ),
    "post3904/searches/comparison_of_one_run": Change(
        "[None, None]",
        ManualQuote(
            "docs/protocols/experiments.md",
            "With too few runs, a plot says which intervals are missing, and `gs.compare` sets `agrees` to None.",
        ),
    ),
}
"""The programs whose stored result was wrong, each with the evidence. A result that is merely better is a break."""

BREAKS: dict[str, Change] = {
    "post2572/families/bellman_ford_lengths": Change("([], [0, 1, 3])", "the sender's length counts", "lengths"),
    "post2572/families/inherited_example": Change("'violated'", "the verdict names the inherited problem"),
    "post2572/logs/byzantine_primary": Change("False", "commands are signed", "dropped messages of n1 as ill-formed"),
    "post3754/store/handlers_of_an_outage": Change("'no effect'", "a definite timeout is also an Unavailable"),
}
"""The programs that the next release has broken. A repair would break that release's programs, so the change stays."""

CHANGED_MEMBERS: dict[str, str] = {
    "post2572/pbft.Prepare.__init__": "the messages of post3022 have digests and signatures",
    "post2572/pbft.Prepare.assignment": "the messages of post3022 have digests and signatures",
    "post2572/pbft.Commit.__init__": "the messages of post3022 have digests and signatures",
    "post2572/pbft.Commit.assignment": "the messages of post3022 have digests and signatures",
    "post2572/pbft.Checkpoint.__init__": "the messages of post3022 have digests and signatures",
    "post2572/pbft.Checkpoint.commands": "the messages of post3022 have digests and signatures",
    "post2572/pbft.ViewChange.__init__": "the messages of post3022 have digests and signatures",
    "post2572/pbft.ViewChange.accepted": "the messages of post3022 have digests and signatures",
    "post2572/pbft.ViewChange.low": "the messages of post3022 have digests and signatures",
    "post2572/pbft.NewView.__init__": "the messages of post3022 have digests and signatures",
    "post2572/pbft.NewView.replicas": "the messages of post3022 have digests and signatures",
    "post2572/pbft.PBFT.reliable": "an instance has a stand-in with the method broadcast",
    "post2572/streamlet.Vote.__init__": "the messages of post3022 have digests and signatures",
    "post2572/streamlet.Vote.block": "the messages of post3022 have digests and signatures",
    "post2572/streamlet.Streamlet.tally": "it has an optional parameter, which an override need not take",
    "post3265/admission.Window.is_overloaded": "it was inside the private _admission, and only delayed a warning",
    "post3265/delay_control.DelayControl.delayed": "it was inside the private _admission, and only delayed a warning",
}
"""The members that are gone or have other parameters, as "release/module.Class.member", each with the reason."""

RELEASES = list(COMMITS)

STORED = {
    f"{file.parent.name}/{file.stem}/{name}": result
    for file in sorted(CORPUS.glob("*/*.py"))
    for name, result in json.loads(file.with_suffix(".json").read_text("utf-8")).items()
}


@pytest.mark.parametrize("program", STORED)
def test_a_program_keeps_its_result(program):
    file, _, name = program.rpartition("/")
    expected = (CORRECTED | BREAKS).get(program, Change(STORED[program], ""))
    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always")
        result = programs_in(CORPUS / f"{file}.py")[name]()
    if name.startswith("keys_of_"):
        assert set(ast.literal_eval(expected.result)) - set(result) == set()
    else:
        assert repr(result) == expected.result
    assert expected.warning in " ".join(str(warning.message) for warning in caught)


def test_each_listed_change_is_one():
    assert all(change.result != STORED[program] for program, change in (CORRECTED | BREAKS).items())


@pytest.mark.parametrize("program", CORRECTED)
def test_a_correction_quotes_the_released_manual_or_disproves_the_result(program):
    reason, commit = CORRECTED[program].reason, COMMITS[program.partition("/")[0]]
    assert isinstance(reason, ManualQuote | Disproof)
    assert all(reason)
    if isinstance(reason, ManualQuote):
        if not has_commit(ROOT, commit):
            pytest.skip(NO_HISTORY)
        assert reason.words in git(ROOT, "show", f"{commit}:{reason.page}").decode()


def test_no_program_of_the_last_release_is_broken():
    """Such a break can still be repaired, because no release has had it."""
    assert [name for name in (*BREAKS, *CHANGED_MEMBERS) if name.startswith(f"{RELEASES[-1]}/")] == []


@functools.cache
def released_classes(release):
    return json.loads((CORPUS / release / "members.json").read_text("utf-8"))


def released_members(release, path):
    """Return the class that defined each member of a released class, with the member's signature."""
    classes = released_classes(release)
    owners = [owner for owner in reversed([path, *classes[path]["bases"]]) if owner in classes]  # no private base
    return {name: (owner, signature) for owner in owners for name, signature in classes[owner]["members"].items()}


def present_members(path):
    try:
        cls = pkgutil.resolve_name(f"{LIBRARY}.{path}")
    except AttributeError:
        return {}
    bases = bases_of(cls) or [cls]  # It may have moved out of the library.
    return {name: signature for base in reversed(bases) for name, signature in own_members(base).items()}


def is_compatible(name, released, present):
    """A constructor may gain defaults and optional parameters. A method may not, because its overrides lack them."""
    if name != "__init__" or present is None:
        return released == present
    old = [part for part in released[1:-1].split(", ") if not part.startswith("**")]
    new = present[1:-1].split(", ")
    is_kept = len(new) >= len(old) and all(
        one in (now, now.partition("=")[0]) for one, now in zip(old, new, strict=False)
    )
    return is_kept and all("=" in part or part.startswith("*") for part in new[len(old) :])


@pytest.mark.parametrize("release", RELEASES)
def test_members_signatures_and_fields_stay(release):
    changed = set()
    for path in released_classes(release):
        present = present_members(path)
        for name, (owner, signature) in released_members(release, path).items():
            is_bridged = release == "post3022" and name not in present and has_private(path, name)
            if not is_bridged and not is_compatible(name, signature, present.get(name)):
                changed.add(f"{release}/{owner}.{name}" if present else f"{release}/{path}")
    assert sorted(changed) == sorted(member for member in CHANGED_MEMBERS if member.startswith(f"{release}/"))


def has_private(path, name):
    """Return whether a class has the member ``_name``, to which the nodes connect a subclass's ``name``.

    A log also forwards the members that have moved into its ``_admission``.
    """
    present = present_members(path)
    return f"_{name}" in present or ("_admission" in present and name in IN_ADMISSION)


def test_a_new_member_of_a_released_class_is_private():
    added = set()
    for path in released_classes(RELEASES[-1]):
        releases = [release for release in RELEASES if path in released_classes(release)]
        known = {name for release in releases for name in released_members(release, path)}
        if "me" in known:  # a message may gain an optional field
            added |= {f"{path}.{name}" for name in present_members(path).keys() - known if not name.startswith("_")}
    assert sorted(added) == []


def later_names():
    """Return the members that post3022 added to each protocol class of post2572, except for callbacks and examples."""
    table = {}
    for path in sorted(released_classes("post2572").keys() & released_classes("post3022").keys()):
        first = released_members("post2572", path)
        second = released_members("post3022", path)
        added = sorted(name for name in second.keys() - first - CALLBACKS.keys() if not name.startswith("example"))
        if "me" in first:
            methods = [name for name in added if second[name][1]]
            table[path] = {"methods": methods, "attributes": [name for name in added if name not in methods]}
    return table


def test_the_table_of_later_names_is_the_difference_of_the_first_two_releases():
    assert json.loads(TABLE.read_text("utf-8")) == later_names()
