"""The table's row for each of the user's services, which ``static/modules/service_rows.js`` draws."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any


def service_rows(snapshot: Mapping[str, Any], columns: Sequence[str]) -> list[dict[str, Any]]:
    """Return each service's calls and failed tasks by column, counted from the latest start of each node.

    A node that does not answer has no cell. The last column sums up the nodes that have none of their own.
    """
    cells_of: dict[str, dict[str, Any]] = {}
    for node in snapshot["nodes"]:
        for service, activity in node.get("service_activity", {}).items():
            cells = cells_of.setdefault(service, {})
            if node["stale"]:
                continue
            column = node["name"] if node["name"] in columns else columns[-1]
            cell = cells.setdefault(column, {"calls": 0, "failures": 0, "last_failure": ""})
            cell["calls"] += activity["calls"]
            cell["failures"] += activity["failures"]
            cell["last_failure"] = activity["last_failure"] or cell["last_failure"]
    return [{"name": service, "cells": cells} for service, cells in cells_of.items()]
