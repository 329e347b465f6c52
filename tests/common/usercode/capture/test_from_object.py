"""What travels with a class, and what is refused by name."""

from __future__ import annotations

import collections as c
import contextlib
import linecache
import math
import sys
import threading
import types
from bisect import bisect
from typing import Any

import pytest

from gostore.clusters.user_class_validation import checked_policy
from gostore.common.errors import PolicyError
from gostore.common.policy_slots import SLOTS, PolicySource, Slot, declare_slot
from gostore.common.usercode.capture.from_object import policy_source
from gostore.common.usercode.runtime.loader import load_policy

SALT = b"salt"
TABLE = {"a": [1, 2.5, float("inf")], "b": (None, True)}
HANDLE = threading.Lock()


def helper(value: int) -> int:
    return deeper(value) + 1


def deeper(value: int) -> int:
    return value * FACTOR


FACTOR = 3


class Base:
    def base(self) -> str:
        return "base"


class Everything(Base):
    """Uses one thing of every kind."""

    table = TABLE

    def owners(self, key: bytes, other: UnknownAnnotation = None) -> list[Any]:  # type: ignore[name-defined]  # noqa: F821
        found: UnknownAnnotation = [helper(2), math.floor(2.5), bisect([1, 2], 1), c.Counter("aa")["a"]]  # type: ignore[name-defined]  # noqa: F821
        return [*found, SALT, self.base(), self.table["a"][2]]


@pytest.fixture(autouse=True)
def _slot() -> Any:
    slot = Slot("tested", ("owners",), lambda cls: None)
    declare_slot(slot)
    yield
    del SLOTS["tested"]


def elsewhere(policy: PolicySource) -> type:
    """As a node gets it: from the wire, with nothing around it."""
    return load_policy("tested", PolicySource.from_wire(policy.to_wire()))


def test_a_class_takes_along_what_it_uses() -> None:
    cls = elsewhere(policy_source(Everything))
    assert cls().owners(b"") == [7, 2, 1, 2, b"salt", "base", math.inf]
    assert cls is not Everything


def test_a_class_made_in_a_function_takes_its_variables() -> None:
    step = 4

    class Closed:
        def owners(self) -> int:
            return step + helper(1)

    assert elsewhere(policy_source(Closed))().owners() == 8


def test_unknown_name_is_named() -> None:
    class Wrong:
        def owners(self) -> Any:
            return misspelt  # type: ignore[name-defined]  # noqa: F821

    with pytest.raises(PolicyError, match="Wrong uses 'misspelt', which is not defined"):
        policy_source(Wrong)


def test_a_forgotten_self_is_named() -> None:
    class Wrong:
        def owners(self) -> Any:
            return count()  # type: ignore[name-defined]  # noqa: F821

        def count(self) -> int:
            return 1

    with pytest.raises(PolicyError, match="define it before the class, or write self.count"):
        policy_source(Wrong)


COUNTED = """
from dataclasses import dataclass, field
from typing import TypedDict

count = 3

class Message(TypedDict):
    size: int

@dataclass(slots=True)
class Counting:
    names: list = field(default_factory=list)
    size: int = field(init=False)
    more: int = field(default=1, compare=False)
    for number in range(2):
        steps = number
        steps += 1

    def __post_init__(self):
        self.size = 4

    def owners(self, key):
        global count, latest
        count += self.size
        latest = Message(size=self.more)

    def read(self):
        return latest["size"]
"""


def test_globals_that_a_class_sets_and_fields_in_slots_travel(monkeypatch: pytest.MonkeyPatch) -> None:
    here = notebook_cell(COUNTED, monkeypatch)["Counting"]
    here.steps = 9  # set by a loop before
    cls = elsewhere(policy_source(here))
    made = cls()
    made.owners(b"")
    assert (cls.owners.__globals__["count"], made.read(), made.steps) == (7, 1, 9)


def test_what_cannot_travel_is_named_with_its_type() -> None:
    class Wrong:
        def owners(self) -> Any:
            return HANDLE

    with pytest.raises(PolicyError, match="Wrong uses 'HANDLE', a lock, which cannot be sent"):
        policy_source(Wrong)


def test_module_that_only_we_have_is_named(monkeypatch: pytest.MonkeyPatch) -> None:
    secret = types.ModuleType("secret_module")
    monkeypatch.setitem(sys.modules, "secret_module", secret)

    class Wrong:
        def owners(self) -> Any:
            return secret.answer

    with pytest.raises(PolicyError, match="'secret' of the module 'secret_module', which the nodes cannot import"):
        policy_source(Wrong)


def test_no_class_and_no_source_are_refused() -> None:
    with pytest.raises(PolicyError, match="give the class itself, e.g. Everything"):
        policy_source(Everything())  # type: ignore[arg-type]
    namespace: dict[str, Any] = {"__name__": "__main__"}
    exec("class Typed:\n    def owners(self): pass", namespace)
    with pytest.raises(PolicyError, match="source of Typed cannot be found"):
        policy_source(namespace["Typed"])


def notebook_cell(source: str, monkeypatch: pytest.MonkeyPatch) -> dict[str, Any]:
    """Run text as a notebook does: in ``__main__``, which has no file, its lines known to linecache."""
    main = types.ModuleType("__main__")
    monkeypatch.setitem(sys.modules, "__main__", main)
    name = "/tmp/ipykernel_1/42.py"
    monkeypatch.setitem(linecache.cache, name, (len(source), None, source.splitlines(keepends=True), name))
    exec(compile(source, name, "exec"), main.__dict__)
    return main.__dict__


CELL = """import hashlib
from dataclasses import dataclass

@dataclass
class Span:
    start: int

def digest(key):
    return hashlib.sha256(key).hexdigest()

# a comment

class MyRing:
    def owners(self, key):
        return Span(3).start, digest(key)[:4]

    def wrong(self):
        return 1 / 0
"""


def test_a_notebook_cell_travels(monkeypatch: pytest.MonkeyPatch) -> None:
    cls = notebook_cell(CELL, monkeypatch)["MyRing"]
    policy = policy_source(cls)
    assert elsewhere(policy)().owners(b"") == (3, "e3b0")
    assert policy.first_line == 13


@pytest.mark.parametrize(("cell", "why"), [
    ("def helper():\n    return 1 +\n", "the cell that defines it has an error in line 2: invalid syntax"),
    ("1 / 0\ndef helper(): return 1\n", "the cell that defines it has ended with an error before"),
    ("", "define it before the class"),
])  # fmt: skip
def test_a_helper_that_is_missing_leads_to_its_cell(monkeypatch: pytest.MonkeyPatch, cell: str, why: str) -> None:
    cells = {"/tmp/ipykernel_1/41.py": (len(cell), None, cell.splitlines(True), "41.py")}
    monkeypatch.setattr(linecache, "cache", cells)  # The cells of earlier tests may define a `helper` too.
    cls = notebook_cell("class Mine:\n    def owners(self): return helper()\n", monkeypatch)["Mine"]
    with pytest.raises(PolicyError, match=f"Mine uses 'helper', which is not defined; {why}"):
        policy_source(cls)


def test_errors_name_the_line_of_the_students_cell(monkeypatch: pytest.MonkeyPatch) -> None:
    cls = notebook_cell(CELL, monkeypatch)["MyRing"]
    monkeypatch.setitem(SLOTS, "tested", Slot("tested", (), lambda cls: cls().wrong()))
    with pytest.raises(PolicyError) as caught:
        elsewhere(policy_source(cls))
    assert caught.value.message.endswith(
        "MyRing, line 18: ZeroDivisionError: division by zero\n    18 |         return 1 / 0"
    )


def test_an_error_in_a_helper_shows_its_text(monkeypatch: pytest.MonkeyPatch) -> None:
    cls = notebook_cell(CELL, monkeypatch)["MyRing"]
    monkeypatch.setitem(SLOTS, "tested", Slot("tested", (), lambda cls: cls().owners(1)))
    with pytest.raises(PolicyError) as caught:
        elsewhere(policy_source(cls))
    assert "in code that it uses: TypeError" in caught.value.message
    assert "|     return hashlib.sha256(key).hexdigest()" in caught.value.message


def test_a_method_that_was_added_has_no_line_of_the_class(monkeypatch: pytest.MonkeyPatch) -> None:
    added = "def later(self):\n    return self.wrong()\n\nMyRing.later = later\n"
    source = policy_source(notebook_cell(CELL + added, monkeypatch)["MyRing"])
    lines = [line.strip() for line in source.source.splitlines()]
    assert source.place(lines.index("return 1 / 0") + 1) == "line 18"
    assert source.place(lines.index("return self.wrong()") + 1) == ""


class _TooFar:
    def __init__(self, nodes, replicas, tokens_per_node):  # type: ignore[no-untyped-def]
        self.names = sorted(nodes)

    def owners(self, key):  # type: ignore[no-untyped-def]
        return self.names[len(self.names) + 5]


class _Twice(_TooFar):
    def owners(self, key):  # type: ignore[no-untyped-def]
        return (self.names[0], self.names[0])


@pytest.mark.parametrize(("cls", "part"), [(_TooFar, "self.names[len(self.names) + 5]"), (_Twice, "twice")])
def test_a_policy_that_does_not_fit_is_refused_before_anything_runs(cls: type, part: str) -> None:
    import gostore as gs

    with pytest.raises(PolicyError) as caught:
        gs.launch(2, placement=cls)
    assert part in caught.value.message


class LineLoop:
    """Loops that stand on one line, which Python 3.11 does not trace as lines."""

    def __init__(self, nodes: Any, replicas: int, tokens_per_node: int) -> None:
        pass

    def owners(self, key: bytes) -> Any:
        # fmt: off
        while True: pass  # noqa: E701
        # fmt: on


class ComprehensionLoop(LineLoop):
    def owners(self, key: bytes) -> Any:
        return [None for _ in iter(int, 1)]


class RetryLoop(LineLoop):
    """Goes on after every error."""

    def owners(self, key: bytes) -> Any:
        while True:
            try:
                return self.names[0]  # type: ignore[attr-defined]
            except Exception:
                continue


class StubbornLoop(LineLoop):
    """Goes on whatever happens, and keeps it."""

    def owners(self, key: bytes) -> Any:
        while True:
            try:
                self.wait()
            except BaseException as error:
                self.last = error

    def wait(self) -> None:
        while True:
            with contextlib.suppress(BaseException):
                self.last = None


@pytest.mark.slow_for("StubbornLoop")
@pytest.mark.parametrize("cls", [LineLoop, ComprehensionLoop, RetryLoop, StubbornLoop])
def test_an_endless_loop_is_an_error_that_shows_it(cls: type) -> None:
    with pytest.raises(PolicyError, match=r"line \d+: EndlessLoop: this code does not end"):
        checked_policy("placement", cls)


def test_a_class_that_exec_made_takes_no_other_text_along(monkeypatch: pytest.MonkeyPatch) -> None:
    names: dict[str, Any] = {"__name__": __name__}
    exec("class Made:\n    def owners(self): pass", names)
    for _ in range(2):
        with pytest.raises(PolicyError, match="the source of Made cannot be found; define it .*, not by exec"):
            policy_source(names["Made"])
        monkeypatch.setattr(sys.modules[__name__], "Made", names["Made"], raising=False)


class NoOwners:
    def __init__(self, *args: Any) -> None:
        pass

    def owners(self, key: bytes) -> list[str]:
        return []


class Divides(NoOwners):
    def owners(self, key: bytes) -> list[str]:
        return [str(1 // len(key[:0]))]


@pytest.mark.parametrize(("cls", "cause"), [(NoOwners, type(None)), (Divides, ZeroDivisionError)])
def test_only_an_error_of_the_class_is_shown_below_what_is_wrong(cls: type, cause: type) -> None:
    with pytest.raises(PolicyError, match=f"{cls.__name__}") as caught:
        checked_policy("placement", cls)
    assert type(caught.value.__cause__) is cause


def test_a_named_tuple_keeps_its_fields_if_the_name_of_its_base_is_gone() -> None:
    from typing import NamedTuple

    class Vote(NamedTuple):
        term: int
        voter: str = "n1"

    class Voter:
        def vote(self) -> Any:
            return Vote(term=3)

    scope: dict[str, Any] = {}
    exec(policy_source(Voter).source, scope)
    assert scope["Voter"]().vote()._asdict() == {"term": 3, "voter": "n1"}


def test_a_class_may_assign_a_variable_of_its_factory() -> None:
    calls = 10

    class Counting:
        def count(self) -> tuple[int, int]:
            own = 0

            def add() -> None:
                nonlocal calls
                nonlocal own
                calls += 1
                own += 1

            add()
            return calls, own

    names: dict[str, Any] = {}
    exec(policy_source(Counting).source, names)
    assert [names["Counting"]().count() for _ in range(2)] == [(11, 1), (12, 1)]
    assert calls == 10


def test_such_a_variable_is_refused_if_a_helper_would_not_see_the_assignment() -> None:
    calls = 0

    def so_far() -> int:
        return calls

    class Counting:
        def count(self) -> int:
            nonlocal calls
            calls += 1
            return so_far()

    with pytest.raises(PolicyError, match="'calls' of an enclosing function, which so_far uses too"):
        policy_source(Counting)
