"""Keeps the tokens and recordings of the library's entries valid from one release to the next.

A token identifies a class by the hash of its captured source, which for an entry of ``gs.algorithms`` includes the
entry's text. A new docstring would thus invalidate all of its tokens. The hash is therefore taken of the source with
the text that the entry had when it was first released, which ``compat/released_entries.zip`` holds. A table of hashes
would not do, because the same source also has the user's parameters, roles and classes.

The source of a subclass or of a layer's owner only imports the entry. In every case, an entry's *behaviour* can thus
change under an unchanged hash; :mod:`gostore.compat.entry_corrections` lists these changes.
"""

from __future__ import annotations

import contextlib
import functools
import itertools
import re
import sys
import zipfile
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from typing import Final, NamedTuple, Self

from gostore import algorithms
from gostore.compat.entry_corrections import CORRECTIONS, FIRST_LIBRARY_RELEASE
from gostore.core.errors import BadRequest
from gostore.core.policy_slots import PolicySource
from gostore.explore.model.global_state import Rules, ViolationFound
from gostore.explore.model.step import StepKind
from gostore.explore.walk import TokenStep, Walk
from gostore.protocol.class_loading import Program, Runnable
from gostore.system.package_root import PACKAGE_ROOT
from gostore.usercode import module_bundle
from gostore.usercode.declarations import ASSUMPTIONS
from gostore.usercode.imported_code import imported_code
from gostore.usercode.module_bundle import BundledModule
from gostore.usercode.protocol_code import LIBRARY
from gostore.usercode.runtime.loader import ROLE

ARCHIVE: Final = PACKAGE_ROOT / "compat" / "released_entries.zip"
"""One member for each entry, named like the entry, with its captured source."""

GHS_MEMBER: Final = "GHS.module"
"""The member of the archive with the text of the module of GHS; see :func:`released_text_with_ghs`."""

_ASSIGNED_ASSUMPTIONS: Final = re.compile(rf"^\w+\.{ASSUMPTIONS} = \(.*\n", re.MULTILINE)
"""A statement by which a source restores what ``gs.assumes`` has declared. The first release had none."""

_RESUME_IMPORT: Final = f"from {LIBRARY}.chain_replication import Resume as Resume\n"
_OTHER_CHAIN_IMPORTS: Final = frozenset(
    {
        f"from {LIBRARY}.chain_replication import Ack as Ack\n",
        f"from {LIBRARY}.chain_replication import Update as Update\n",
        f"from {LIBRARY}.state_machines import Command as Command\n",
        f"from {LIBRARY}.state_machines import Result as Result\n",
        "from gostore.protocol.roles import Role as Role\n",
    }
)
"""What other roles imported from the released ``ChainReplication`` besides ``Resume``. Now its base names these."""

_GHS: Final = f"{LIBRARY}.ghs"
_GROUP_OF_ROLE: Final = re.compile(rf"^({ROLE} = .*), 'group': \([^()]*\)(?:, 'is_entry': True)?}}$", re.MULTILINE)
_MESSAGE_STEPS: Final = (StepKind.MESSAGE, StepKind.DOUBLE, StepKind.LOSE)


class _CapturedText(NamedTuple):
    """The parts of a captured source: its first line, its sorted imports, and everything after them."""

    first_line: str
    imports: frozenset[str]
    definitions: str

    @classmethod
    def parse(cls, source: str) -> Self:
        first_line, *lines = source.splitlines(keepends=True) or [""]
        imports = list(itertools.takewhile(lambda line: line.startswith(("import ", "from ")), lines))
        return cls(first_line, frozenset(imports), "".join(lines[len(imports) :]))

    def __str__(self) -> str:
        return "".join([self.first_line, *sorted(self.imports), self.definitions])


def released_text(source: PolicySource) -> str:
    """Return the text that the first release of its entries captured for ``source``, without the module of GHS."""
    source = replace(source, source=_ASSIGNED_ASSUMPTIONS.sub("", source.source))
    if "algorithms" not in source.source and _entry_of(source) is None:
        return source.source
    modules = [module for module in _bundled_in(source.source) if not _is_unchanged_ghs(module)]
    code = module_bundle.without_bundle(source.source)
    text = _CapturedText.parse(code)
    if str(text) != code:  # a source that was not captured from a class
        return source.source
    # Each role imports the message classes of all others, even if it does not use them.
    added = {line for line in text.imports - _released_imports() if line.startswith(f"from {LIBRARY}.")}
    unused = {line for line in added if not _is_used(line, text.definitions)}
    if (entry := _entry_of(source)) is not None and entry in _released_entries():
        text = _with_released_entry(text, entry)
    elif _RESUME_IMPORT in text.imports and not _is_used("Resume", text.definitions):
        text = text._replace(imports=text.imports | _OTHER_CHAIN_IMPORTS)
    return module_bundle.append_bundle(str(text._replace(imports=text.imports - unused)), modules)


def released_text_with_ghs(source: PolicySource) -> str:
    """Return :func:`released_text` with the module of GHS, which the first release appended for every user of GHS.

    The text includes the module's path. It thus fits the tokens that were made before an upgrade of this installation.
    """
    text = released_text(source)
    if _GHS not in imported_code(source.source) or GHS_MEMBER not in _members():
        return text
    ghs = BundledModule(_GHS, str(PACKAGE_ROOT / "algorithms" / "ghs.py"), "", _members()[GHS_MEMBER])
    modules = sorted([*_bundled_in(text), ghs], key=lambda module: module.name)
    return module_bundle.append_bundle(module_bundle.without_bundle(text), modules)


def without_group(source: PolicySource) -> PolicySource:
    """Return a source as the first release captured it, in which the roles of an entry formed no group."""
    return replace(source, source=_GROUP_OF_ROLE.sub(r"\1}", source.source))


def _bundled_in(source: str) -> Iterator[BundledModule]:
    """Yield the modules of a source exactly as they were appended; the source's last line break is not theirs."""
    return module_bundle.read(source.removesuffix("\n"))


def _is_unchanged_ghs(module: BundledModule) -> bool:
    """Return whether ``module`` is that of GHS, and is only bundled because of its computed constant ``NO_EDGE``."""
    if module.name != _GHS or GHS_MEMBER not in _members():
        return False
    released = _members()[GHS_MEMBER]
    assignment = released[released.rindex("\n") :]
    return module.text in (released, (ARCHIVE.parents[1] / "algorithms" / "ghs.py").read_text("utf-8") + assignment)


def _with_released_entry(text: _CapturedText, entry: str) -> _CapturedText:
    """Replace the definition and the imports of ``entry`` in ``text`` with the released ones."""
    source = Program.of(getattr(algorithms, entry)).source
    is_patched = bool(source.places)  # the program has assigned attributes of the class
    present = _CapturedText.parse(module_bundle.without_bundle(source.source))
    if is_patched or not text.definitions.startswith(present.definitions):
        return text
    released = _released_entries()[entry]
    users_part = text.definitions.removeprefix(present.definitions)
    users_imports = {line for line in text.imports if line not in present.imports or _is_used(line, users_part)}
    return _CapturedText(text.first_line, released.imports | users_imports, released.definitions + users_part)


def _is_used(statement: str, code: str) -> bool:
    """Return whether ``code`` has the name that an import statement binds."""
    name = statement.rsplit(maxsplit=1)[-1].partition(".")[0]
    return re.search(rf"\b{re.escape(name)}\b", code) is not None


def _entry_of(source: PolicySource) -> str | None:
    """Return the name of the imported entry that is called like the class of ``source``, or like its honest twins."""
    name = source.name.removesuffix("Twins")
    return name if f"{LIBRARY}.{algorithms.MODULES.get(name)}" in sys.modules else None


@functools.cache
def _members() -> dict[str, str]:
    with zipfile.ZipFile(ARCHIVE) as archive:
        return {name: archive.read(name).decode() for name in archive.namelist()}


@functools.cache
def _released_entries() -> dict[str, _CapturedText]:
    return {name: _CapturedText.parse(text) for name, text in _members().items() if name != GHS_MEMBER}


@functools.cache
def _released_imports() -> frozenset[str]:
    return frozenset(line for text in _released_entries().values() for line in text.imports)


def describe_corrections(programs: Iterable[Runnable], kind: str, made_with: str = "") -> str:
    """Return a clause that names the corrections of the entries that these programs use, or "" if there are none.

    ``kind`` is "token" or "recording". ``made_with`` is the version of GoStore that wrote it, if that is known.
    """
    modules: set[str] = set()
    sources = {program.source for program in programs}
    for source in sources:
        modules.update(imported_code(source.source))
        if (entry := _entry_of(source)) is not None:
            modules.add(f"{LIBRARY}.{algorithms.MODULES[entry]}")
    changes: dict[str, list[str]] = {}
    has_groups = any(without_group(source) != source for source in sources)
    if modules and has_groups and _numbers_in(made_with) <= _numbers_in(FIRST_LIBRARY_RELEASE):
        changes[FIRST_LIBRARY_RELEASE] = ["an entry no longer counts the nodes of other roles among its own"]
    for correction in CORRECTIONS:
        if f"{LIBRARY}.{correction.module}" in modules and _numbers_in(made_with) <= _numbers_in(correction.release):
            changes.setdefault(correction.release, []).append(correction.change)
    return "; ".join(
        f"the library was corrected after GoStore {release} ({'; '.join(listed)}), "
        f"so a {kind} of that release needs that release to replay"
        for release, listed in changes.items()
    )


def count_valid_steps(rules: Rules, steps: Sequence[TokenStep]) -> int:
    """Return how many of a token's first steps name a timer or a message that their node has."""
    walk = Walk(rules)
    for count, encoded in enumerate(steps):
        try:
            step = walk.step_of(encoded)
            if step.kind in _MESSAGE_STEPS and rules.nodes.messages[step.what].to != step.node:
                return count
            walk.take(step)
        except BadRequest:
            return count
        except ViolationFound:  # The replay ends here by itself.
            break
    return len(steps)


@contextlib.contextmanager
def naming_corrections(programs: Iterable[Runnable]) -> Iterator[None]:
    """Add the corrections of the library to the error that a token's steps raise if they do not apply."""
    try:
        yield
    except BadRequest as error:
        if corrections := describe_corrections(programs, "token"):
            raise BadRequest(f"{error.message}; {corrections}") from None
        raise


def _numbers_in(version: str) -> list[int]:
    """Return the numbers by which versions are ordered, such as [0, 3, 0, 1800] for "0.3.0.post1800+g1a2b3c4"."""
    return [int(number) for number in re.findall(r"[0-9]{1,9}", version.partition("+")[0])]
