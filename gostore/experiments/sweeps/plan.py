"""The plan of a sweep: its function and combinations of settings, each serialized once and identified by a hash."""

from __future__ import annotations

import functools
import itertools
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from gostore.common.errors import BadRequest
from gostore.common.usercode.capture.module_objects import pack_with_modules
from gostore.common.usercode.capture.value_identity import PortableIdentity, ValueIdentity
from gostore.experiments.sweeps.external_inputs import Inputs, unknown
from gostore.experiments.sweeps.results_file import key_of, present_version
from gostore.experiments.sweeps.settings import Setting, column_of, limit_kept_values
from gostore.experiments.sweeps.worker import Job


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
        arguments = [{name: setting.value for name, setting in choice} for choice in distinct]
        self.parcel, pickles = pack_with_modules(function, identities, arguments)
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
    def version(self) -> str:
        """The ``version`` of the rows that are computed now."""
        return present_version()

    @functools.cached_property
    def _portable_function(self) -> str:
        return PortableIdentity(self.function, self._home).digest

    def _variant(self, settings: Mapping[str, Setting], pickled: bytes) -> Variant:
        identities = {"": self.identity} | {name: each.identity for name, each in settings.items() if each.identity}
        source = ValueIdentity(sorted((name, identity.digest) for name, identity in identities.items())).digest
        missing = next((what for identity in identities.values() for what in identity.unknown), None)
        inputs = unknown(f"the function uses {missing}, which cannot be hashed") if missing else {}
        return Variant(settings, source, pickled, inputs, {name: each.encoding for name, each in settings.items()})
