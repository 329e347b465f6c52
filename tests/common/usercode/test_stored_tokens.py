"""A token of 0.3.0.post4572 still identifies a class whose source now has more of its dependencies."""

import subprocess
import sys

import pytest

PROGRAM = """\
import collections.abc, dataclasses, sys
from fractions import Fraction
import gostore as gs

@dataclasses.dataclass(frozen=True)
class Ping:
    number: int
    share: Fraction | None = None

class Pong: ...

LIMITS = frozendict(first=1)
MARKS = {"none": object()}

class Node:
    got: int = 0

    def on_request(self, request: gs.Request) -> None:
        self.me.send("n2", Ping(LIMITS["first"] + isinstance(MARKS, collections.abc.Sized)))

    def on_message(self, sender: str, message: Ping | Pong):
        self.got = message.number

def is_quiet(nodes):
    return all(node.got == 0 for node in nodes.values())

print(gs.replay(sys.argv[1], Node, always=is_quiet).reproduced)
"""

TOKEN = (
    "gx1.eNqbzbQ0J7-4uHJJfl5y6sqkosS85IzMvPSJE6csyjNkWJh4nJnpCuOEA5OmLC9KLSxNLS5hYGCYsjw3tbg4MT2VcRKQty2z"
    "OL6wNDO1RCElP7VYIS-_RCEjPydlWWJOeWJlcRPQmA2mZsZGZonmpilJFmkWFoZJi_KMMMQaV2bmlSUWZSbmlayAmQgAXy08uw"
)


@pytest.mark.processes
@pytest.mark.parametrize(("first", "is_same"), [("first=1", True), ("first=2", False)])
def test_a_token_of_an_annotated_class_replays_unless_the_class_has_changed(tmp_path, first, is_same):
    script = tmp_path / "program.py"
    script.write_text(PROGRAM.replace("first=1", first), encoding="utf-8")
    done = subprocess.run([sys.executable, script, TOKEN], capture_output=True, text=True, check=False)
    assert done.stdout == "True\n" if is_same else "made for another Node" in done.stderr, done.stderr


WITH_ALIAS = """\
import gostore as gs, sys
type Num = int | float
class P:
    v = 0
    def on_start(self):
        self.v = 1 if isinstance(1, Num.__value__) else 2
def inv(nodes): return all(n.v != 1 for n in nodes.values())
print(gs.replay(sys.argv[1], P, always=inv).reproduced)
"""

ALIAS_TOKEN = (
    "gx1.eNqbzbQ0J7-4uHJJfl5y6sqkosS85IzMvPQJByZszMwrU0jJTy1WyMsvUcjIz0lZlphTnlhZ3LQoz3BDcoqBYYp5cmpioqW5pXFi0qI8Iwyx"
    "xpVAIxKLMhPzShYDWQBv9ytW"
)


@pytest.mark.processes
def test_a_token_of_a_class_that_uses_a_type_alias_replays(tmp_path):
    script = tmp_path / "program.py"
    script.write_text(WITH_ALIAS, encoding="utf-8")
    done = subprocess.run([sys.executable, script, ALIAS_TOKEN], capture_output=True, text=True, check=False)
    assert done.stdout == "True\n", done.stderr
