"""Describes the apps of a snapshot (:mod:`gostore.clusters.app_reports`): their states, and what they hold."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Final, TypedDict

from gostore.common.plural import enumeration, plural

RUNNING: Final = "running"
DEAD: Final = ("killed", "crashed", "stopped")
NAMED_MAX: Final = 3

_VERBS: Final = {"killed": ("was", "were"), "stopped": ("was", "were"), "crashed": ("has", "have")}
_PLACES: Final = {
    ("lock", True): "holds the lock",
    ("lock", False): "awaits the lock",
    ("election", True): "leads",
    ("election", False): "is a candidate for",
}


class AppRow(TypedDict):
    """What a picture shows of one app. It ``is_holder`` of a lock or a leadership, and ``can`` lists its buttons."""

    name: str
    state: str
    holdings: str
    is_holder: bool
    details: str
    can: list[str]


def app_rows(snapshot: Mapping[str, Any]) -> list[AppRow]:
    return [
        AppRow(
            name=app["name"],
            state=app["state"],
            holdings=_describe_holdings(app) if snapshot.get("running", True) else "",
            is_holder=any(place["is_holder"] and not is_inherited(app, place) for place in app["locks"]),
            details=_describe_details(app),
            can=_actions(app["state"]) if snapshot.get("running", True) else [],
        )
        for app in snapshot.get("apps", ())
    ]


def plain_leases(app: Mapping[str, Any]) -> list[Mapping[str, Any]]:
    """Return an app's leases, without those that only keep its place in the queue of a lock or an election."""
    queued = {place["lease"] for place in app["locks"]}
    return [lease for lease in app["leases"] if lease["key_count"] or lease["id"] not in queued]


def is_inherited(app: Mapping[str, Any], holding: Mapping[str, Any]) -> bool:
    """Return whether a lease or a place in a queue is that of an earlier process of an app that has restarted."""
    return bool(holding["is_orphan"]) and app["state"] not in DEAD


def _describe_holdings(app: Mapping[str, Any]) -> str:
    parts = _describe_process(app, is_earlier=False)
    parts += [f"its ended process still {words}" for words in _describe_process(app, is_earlier=True)]
    if not app["has_all_holdings"]:
        parts.append("perhaps more" if parts else "leases unknown")
    return "; ".join(parts)


def _describe_process(app: Mapping[str, Any], *, is_earlier: bool) -> list[str]:
    places = [place for place in app["locks"] if is_inherited(app, place) == is_earlier]
    places.sort(key=lambda place: not place["is_holder"])
    parts = [f"{_PLACES[place['kind'], place['is_holder']]} {place['name']}" for place in places]
    if leases := [lease for lease in plain_leases(app) if is_inherited(app, lease) == is_earlier]:
        keys = [key for lease in leases for key in lease["keys"]]
        count = sum(lease["key_count"] for lease in leases)
        subject = f"lease of {leases[0]['ttl_s']:g} s" if len(leases) == 1 else plural(len(leases), "lease")
        verb = ("has a " if len(leases) == 1 else "has ") * is_earlier
        parts.append(f"{verb}{subject} on {_listed(keys, count)}" if keys else f"{verb}{subject}")
    return parts


def _describe_details(app: Mapping[str, Any]) -> str:
    if app["state"] == "crashed":
        return str(app["last_failure"])
    values = ", ".join(f"{name} = {value}" for name, value in app["attributes"].items())
    return "; ".join(filter(None, [values, app["last_failure"] and f"last error in {app['last_failure']}"]))


def _actions(state: str) -> list[str]:
    if state in DEAD:
        return ["restart"]
    remedies = {"starting": [], "paused": ["resume"], "cut off": ["heal"]}
    return ["kill", *remedies.get(state, ["pause"])]


def _listed(names: Sequence[str], count: int) -> str:
    named = list(names[:NAMED_MAX])
    return enumeration([*named, f"{count - len(named):,} more"] if count > len(named) else named)


def describe_troubles(apps: Iterable[Mapping[str, Any]]) -> str:
    """Return a sentence such as ``worker1 was killed, worker2 is paused.``, or "" if all apps run."""
    by_state: dict[str, list[str]] = {}
    for app in apps:
        if app["state"] != RUNNING:
            by_state.setdefault(app["state"], []).append(app["name"])
    clauses = [
        f"{_listed(names, len(names))} {_VERBS.get(state, ('is', 'are'))[len(names) > 1]} {state}"
        for state, names in by_state.items()
    ]
    return f"{', '.join(clauses)}." if clauses else ""


def most_notable(rows: Sequence[AppRow], count: int, selected: str = "") -> list[AppRow]:
    """Return this many rows in their order. The selected app, those in trouble and the holders are left out last."""
    ranked = sorted(rows, key=lambda row: (row["name"] != selected, row["state"] == RUNNING, not row["is_holder"]))
    kept = {row["name"] for row in ranked[:count]}
    return [row for row in rows if row["name"] in kept]
