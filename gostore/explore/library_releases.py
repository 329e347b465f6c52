"""Keeps the tokens and recordings of the library's classes valid from one release to the next.

A token identifies such a class by its name (:mod:`gostore.explore.library_identity`) and by a *revision*, which says
which of the :mod:`gostore.compat.entry_corrections` its run already had.

The first two releases with a library hashed the class's text instead. To recognize their tokens, this module restores
the source as they captured it, from two archives. A table of hashes would not do, because the same source also has the
user's parameters, roles and classes. The second release put an entry's first text in place of its own before it took
the hash, and :func:`_as_hashed` repeats that exactly. No later release needs an archive.
"""

from __future__ import annotations

import contextlib
import functools
import itertools
import json
import re
import zipfile
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from typing import Final, NamedTuple

from gostore import algorithms
from gostore.compat.entry_corrections import CORRECTIONS, FIRST_LIBRARY_RELEASE
from gostore.core.errors import BadRequest
from gostore.core.policy_slots import PolicySource
from gostore.explore.library_identity import CapturedText, identity_of, name_bound_by, users_assignments
from gostore.explore.model.global_state import Rules, ViolationFound
from gostore.explore.model.step import StepKind
from gostore.explore.walk import TokenStep, Walk
from gostore.protocol.class_loading import Runnable
from gostore.system.package_root import PACKAGE_ROOT
from gostore.usercode.capture.from_object import capture
from gostore.usercode.imported_code import imported_code
from gostore.usercode.module_bundle import BundledModule
from gostore.usercode.module_origin import imported
from gostore.usercode.protocol_code import LIBRARY
from gostore.usercode.runtime.loader import ROLE

ARCHIVE: Final = PACKAGE_ROOT / "compat" / "released_entries.zip"
"""One member for each entry of the first release, named like the entry, with its captured source."""

MODULE_ARCHIVE: Final = PACKAGE_ROOT / "compat" / "released_modules.zip"
"""One member for each module of the second release, named like the module, with a :class:`_ReleasedModule` as JSON."""

GHS_MEMBER: Final = "GHS.module"
"""The member of the archive with the text of the module of GHS; see :func:`_with_ghs`."""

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


class _ReleasedModule(NamedTuple):
    """A module of the library in the second release. The keys of the dictionaries are the names of its classes."""

    text: str
    sources: dict[str, str]
    shared_imports: dict[str, list[str]]
    """The imports of a class's messages, which the other roles of a cluster imported too."""
    first_sources: dict[str, str]
    """The sources in the first release, of those classes that are not in :data:`ARCHIVE`."""


def released_texts(source: PolicySource, beside: Iterable[PolicySource] = ()) -> Iterator[str]:
    """Yield each text by whose hash a token of the first two releases may identify ``source``.

    ``beside`` are the sources of the cluster's nodes.
    """
    others = [CapturedText.parse(other.source) for other in beside]
    # The sources import each other's messages only if the cluster has roles.
    for variant, roles in itertools.product((source, without_group(source)), ([], others)):
        present = CapturedText.parse(variant.source)
        module, name = present.library_class
        second = _in_second_release(present, roles)
        yield str(_as_hashed(second))
        first = _as_hashed(second, module, name)
        yield str(first)
        yield str(_with_ghs(first))


def is_same_program(recorded: str, present: str) -> bool:
    """Return whether a source that any release has recorded is the ``present`` one, apart from the library's text."""
    text = CapturedText.parse(recorded)
    marked = CapturedText.parse(present)
    # The first two releases did not mark the library's classes, so these are recognized by their archived text.
    for released in (_first_text(*marked.library_class), _second_text(*marked.library_class)):
        if released is not None and text.definitions.startswith(released.definitions):
            text = text._replace(first_line=marked.first_line)
    try:
        return identity_of(str(text)) == identity_of(present)
    except SyntaxError:  # The recorded class needs a later version of Python, so it is not the present one.
        return False


def without_group(source: PolicySource) -> PolicySource:
    """Return a source as the first release captured it, in which the roles of an entry formed no group."""
    return replace(source, source=_GROUP_OF_ROLE.sub(r"\1}", source.source))


def _in_second_release(text: CapturedText, roles: list[CapturedText]) -> CapturedText:
    """Return ``text`` as the second release captured it, in a cluster with these other ``roles``."""
    imports = set(text.imports)
    restored = text.users_imports
    for module, name in {role.library_class for role in (text, *roles)}:
        if (released := _second_text(module, name)) is not None:
            present = CapturedText.parse(capture(getattr(imported(module), name)).source.source)
            imports -= set(present.imports) - set(released.imports)
            messages = set(map(name_bound_by, _released_module(module).shared_imports[name]))
            restored |= {line for line in released.imports if name_bound_by(line) in messages} - set(present.imports)
    if (released := _second_text(*text.library_class)) is not None:
        restored |= set(released.imports)
        definitions = _with_users_constants(_with_class_of(released, text), text)
        text = text._replace(first_line=released.first_line, definitions=definitions)
    modules = []
    for bundled in text.modules:
        if not bundled.name.startswith(f"{LIBRARY}."):
            modules.append(bundled)
        elif users_assignments(bundled):
            appended = bundled.text.rpartition("\n\n")[2]
            modules.append(replace(bundled, text=f"{_released_module(bundled.name).text}\n{appended}"))
    return text.with_imports(imports | restored)._replace(modules=tuple(modules))


def _with_class_of(released: CapturedText, text: CapturedText) -> str:
    """Return the definitions of ``text`` with the ``released`` text of its library's class."""
    if restated := "".join(text.restated_constants):  # They follow each of the user's classes too.
        of_library, released_constants = released._replace(first_line=text.first_line).split_at_class()
        return of_library + text.split_at_class()[1].replace(restated, released_constants)
    return released.definitions + text.users_part


def _with_users_constants(definitions: str, text: CapturedText) -> str:
    """Return a class's released ``definitions`` with the values that the program has given its module's constants."""
    assignments = {}
    for module in text.modules:
        if module.name == text.library_class[0]:
            assignments = {line.partition(" = ")[0]: line for line in users_assignments(module).splitlines()}
    return "\n".join(assignments.get(line.partition(" = ")[0], line) for line in definitions.split("\n"))


def _as_hashed(text: CapturedText, module: str = "", name: str = "") -> CapturedText:
    """Return what the second release hashed for its source ``text``, with the first text of the class ``name``."""
    imports = set(text.imports)
    # Each role imports the message classes of all others, even if it does not use them.
    added = {line for line in imports - _first_imports() if line.startswith(f"from {LIBRARY}.")}
    imports -= {line for line in added if not _is_used(line, text.definitions)}
    first = _first_text(module, name)
    second = _second_text(module, name)
    if first is not None and second is not None:
        users_part = text.definitions.removeprefix(second.definitions)
        imports = {line for line in imports if line not in second.imports or _is_used(line, users_part)}
        return text.with_imports([*first.imports, *imports])._replace(definitions=first.definitions + users_part)
    if _RESUME_IMPORT in imports and not _is_used("Resume", text.definitions):
        imports |= _OTHER_CHAIN_IMPORTS
    return text.with_imports(imports)


def _with_ghs(text: CapturedText) -> CapturedText:
    """Return ``text`` with the module of GHS, which the first release appended for every user of GHS.

    The text includes the module's path. It thus fits the tokens that were made before an upgrade of this installation.
    """
    if _GHS not in imported_code(str(text)) or GHS_MEMBER not in _members():
        return text
    ghs = BundledModule(_GHS, str(PACKAGE_ROOT / "algorithms" / "ghs.py"), "", _members()[GHS_MEMBER])
    return text._replace(modules=tuple(sorted([*text.modules, ghs], key=lambda module: module.name)))


def had_path_in_hash(source: PolicySource) -> bool:
    """Return whether an early release hashed a path with ``source``: that of GHS, or of a module with assignments."""
    bundled = [module for module in CapturedText.parse(source.source).modules if module.name.startswith(f"{LIBRARY}.")]
    return "ghs" in _library_modules(source) or any(map(users_assignments, bundled))


def _is_used(statement: str, code: str) -> bool:
    """Return whether ``code`` has the name that an import statement binds, if only in a comment."""
    return re.search(rf"\b{re.escape(name_bound_by(statement))}\b", code) is not None


def _first_text(module: str, name: str) -> CapturedText | None:
    is_entry = module == f"{LIBRARY}.{algorithms.MODULES.get(name)}"
    sources = _members() if is_entry else _released_module(module).first_sources
    return CapturedText.parse(sources[name]) if name in sources else None


def _second_text(module: str, name: str) -> CapturedText | None:
    sources = _released_module(module).sources
    return CapturedText.parse(sources[name]) if name in sources else None


@functools.lru_cache(maxsize=32)
def _released_module(name: str) -> _ReleasedModule:
    """Return the archived module ``name``, or an empty one if the second release lacked it."""
    with zipfile.ZipFile(MODULE_ARCHIVE) as archive:
        if name not in archive.namelist():
            return _ReleasedModule("", {}, {}, {})
        return _ReleasedModule(**json.loads(archive.read(name)))


@functools.cache
def _members() -> dict[str, str]:
    with zipfile.ZipFile(ARCHIVE) as archive:
        return {name: archive.read(name).decode() for name in archive.namelist()}


@functools.cache
def _first_imports() -> frozenset[str]:
    entries = [CapturedText.parse(text) for name, text in _members().items() if name != GHS_MEMBER]
    return frozenset(line for text in entries for line in text.imports)


def _library_modules(source: PolicySource) -> set[str]:
    """Return the modules of the library that a source uses, named as in a correction."""
    modules = [*imported_code(source.source), CapturedText.parse(source.source).library_class[0]]
    return {module.removeprefix(f"{LIBRARY}.") for module in modules if module.startswith(f"{LIBRARY}.")}


def revision_of(source: PolicySource) -> int:
    """Return the number of the last correction to a module that ``source`` uses, counted from 1, or else 0."""
    modules = _library_modules(source)
    return max((number for number, row in enumerate(CORRECTIONS, 1) if row.module in modules), default=0)


def describe_corrections(programs: Iterable[Runnable], kind: str, made_with: str = "", revision: int = 0) -> str:
    """Return a clause that names the corrections of the entries that these programs use, or "" if there are none.

    ``kind`` is "token" or "recording". ``made_with`` is the version of GoStore that wrote a recording, and ``revision``
    that of a token. The corrections that it already had are left out.
    """
    if revision > len(CORRECTIONS):
        return f"this {kind} was made with a later revision of the library, so upgrade GoStore to replay it"
    sources = {program.source for program in programs}
    modules = {module for source in sources for module in _library_modules(source)}
    changes: dict[str, list[str]] = {}
    has_groups = any(without_group(source) != source for source in sources)
    if modules and has_groups and not revision and _numbers_in(made_with) <= _numbers_in(FIRST_LIBRARY_RELEASE):
        changes[FIRST_LIBRARY_RELEASE] = ["an entry no longer counts the nodes of other roles among its own"]
    for correction in CORRECTIONS[revision:]:
        if correction.module in modules and _numbers_in(made_with) <= _numbers_in(correction.release):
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
def naming_corrections(programs: Iterable[Runnable], revision: int = 0) -> Iterator[None]:
    """Add the corrections of the library to the error that a token's steps raise if they do not apply."""
    try:
        yield
    except BadRequest as error:
        if corrections := describe_corrections(programs, "token", revision=revision):
            raise BadRequest(f"{error.message}; {corrections}") from None
        raise


def _numbers_in(version: str) -> list[int]:
    """Return the numbers by which versions are ordered, such as [0, 3, 0, 1800] for "0.3.0.post1800+g1a2b3c4"."""
    return [int(number) for number in re.findall(r"[0-9]{1,9}", version.partition("+")[0])]
