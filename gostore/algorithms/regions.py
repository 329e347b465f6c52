"""A latency table of five regions, for comparing protocols on a wide-area network.

The round-trip times are the monthly averages that IBM Cloud published for its regions on 25 August 2024
(``ibm-cloud-docs/vpc``, "Network latency"). The time within a region is that between two availability zones.
"""

from __future__ import annotations

from typing import Final

_ROUND_TRIPS_MS: Final = {
    "washington": {"washington": 2, "dallas": 31, "london": 75, "sao-paulo": 118, "tokyo": 164},
    "dallas": {"dallas": 2, "london": 113, "sao-paulo": 146, "tokyo": 143},
    "london": {"london": 2, "sao-paulo": 188, "tokyo": 243},
    "sao-paulo": {"sao-paulo": 2, "tokyo": 284},
    "tokyo": {"tokyo": 2},
}

FIVE_REGIONS: Final = {
    source: {target: round_trip_ms / 2000 for target, round_trip_ms in row.items()}
    for source, row in _ROUND_TRIPS_MS.items()
}
"""One-way delays in seconds, for ``gs.simulate(..., latency=FIVE_REGIONS)``. The nodes take the regions in turn."""
