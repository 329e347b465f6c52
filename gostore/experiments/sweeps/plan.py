"""The plan of a sweep: its function and combinations of settings, each serialized once and identified by a hash."""

from __future__ import annotations

import functools
import itertools
import sys
import types
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Any

from gostore.core.errors import BadRequest
from gostore.experiments.sweeps.external_inputs import Inputs, unknown
from gostore.experiments.sweeps.results_file import key_of
from gostore.experiments.sweeps.settings import Setting, column_of, limit_kept_values
from gostore.experiments.sweeps.worker import Job
from gostore.usercode.capture.pickled_function import pack_calls, pickle_by_value
from gostore.usercode.capture.value_identity import PortableIdentity, ValueIdentity, objects_in
from gostore.usercode.module_origin import is_own


@dataclass(frozen=True, slots=True, eq=False)
class Variant:
    """The function together with one choice of the settings that a table cannot store, such as classes and graphs.

    ``source`` is the hash of both, and ``pickled`` the continuation of the function's pickle that has these settings.
    """

    settings: Mapping[str, Setting]
    source: str
    pickled: bytes
    unknown_inputs: Inputs
    encodings: Mapping[str, tuple[str, str]]


@dataclass(frozen=True, slots=True)
class PlannedRow:
    """One call of the function. ``labels`` has all its settings as the table shows them."""

    labels: dict[str, Any]
    seed: int
    variant: Variant


class Plan:
    """One row for each combination of settings and seed. ``keys`` identifies the ``rows`` in a results file."""

    def __init__(self, function: Callable[..., Any], settings: Mapping[str, Any], seeds: Sequence[int]) -> None:
        self.function = function
        self.settings = settings
        self.name = str(getattr(function, "__qualname__", type(function).__name__))
        self._home = str(getattr(function, "__module__", None))
        self.identity = ValueIdentity(function, self._home)
        self._portable: dict[Variant, str] = {}
        columns = [column_of(given, self._home) for given in settings.values()]
        combinations = [dict(zip(settings, values, strict=True)) for values in itertools.product(*columns)]
        choices = [tuple(item for item in each.items() if item[1].identity) for each in combinations]
        distinct = list(dict.fromkeys(choices))

        identities = [self.identity, *(each.identity for column in columns for each in column if each.identity)]
        used = list({id(thing): thing for identity in identities for thing in identity.used}.values())
        cells = {file: lines for identity in identities for file, lines in identity.cells.items()}
        arguments = [{name: setting.value for name, setting in choice} for choice in distinct]
        parcel, pickles = pack_calls(function, used, cells, arguments)
        objects = tuple(_module_objects(used, {id(thing) for each in identities for thing in each.reached}))
        self.parcel = replace(parcel, imported=_imported_names(used), objects=objects)
        variants = {choice: self._variant(dict(choice), data) for choice, data in zip(distinct, pickles, strict=True)}
        limit_kept_values()

        self.rows: list[PlannedRow] = []
        for combination, choice in zip(combinations, choices, strict=True):
            labels = {name: setting.label for name, setting in combination.items()}
            self.rows += [PlannedRow(labels, seed, variants[choice]) for seed in seeds]
        self.keys = [key_of(row.labels, row.seed, row.variant.source) for row in self.rows]
        if len({key[:2] for key in self.keys}) < len(self.keys):
            raise BadRequest(
                "two settings of this sweep are the same, or have the same name; give each value once. If a function "
                "makes the classes, sweep its arguments, and call it in the function that is swept"
            )

    def job(self, number: int) -> Job:
        """Return the job that computes a row."""
        row = self.rows[number]
        literals = row.labels | dict.fromkeys(row.variant.settings)
        return Job(number, row.variant.pickled, row.seed, literals)

    def portable_source(self, variant: Variant) -> str:
        """Return the counterpart of a variant's ``source`` that all versions of Python share."""
        if variant not in self._portable:
            digests = sorted((name, setting.portable_digest) for name, setting in variant.settings.items())
            self._portable[variant] = ValueIdentity((self._portable_function, digests)).digest
        return self._portable[variant]

    @functools.cached_property
    def _portable_function(self) -> str:
        return PortableIdentity(self.function, self._home).digest

    def _variant(self, settings: Mapping[str, Setting], pickled: bytes) -> Variant:
        identities = {"": self.identity} | {name: each.identity for name, each in settings.items() if each.identity}
        source = ValueIdentity(sorted((name, identity.digest) for name, identity in identities.items())).digest
        missing = next((what for identity in identities.values() for what in identity.unknown), None)
        inputs = unknown(f"the function uses {missing}, which cannot be hashed") if missing else {}
        return Variant(settings, source, pickled, inputs, {name: each.encoding for name, each in settings.items()})


def _module_objects(used: Sequence[Any], reached: Collection[int]) -> Iterator[tuple[str, str, str, bytes]]:
    """Serialize the objects in the user's modules whose ids are in ``reached``. The program may have changed them."""
    for module in dict(_imported_names(used)):
        for name, value in objects_in(sys.modules[module]).items():
            if id(value) in reached:
                with suppress(BadRequest):  # a lock or a connection, which the worker's import creates anew
                    yield module, name, ValueIdentity(value).digest, pickle_by_value(value, name)


def _imported_names(used: Sequence[Any]) -> tuple[tuple[str, str], ...]:
    """Return the module and qualified name of the user's code that a worker imports instead of unpickling it."""
    names = (
        (thing.__name__, "") if isinstance(thing, types.ModuleType) else (thing.__module__, thing.__qualname__)
        for thing in used
    )
    return tuple((module, name) for module, name in names if is_own(module) and "<" not in name)
