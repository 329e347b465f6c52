"""The store's behaviour table as it was released. ``tests/behaviour`` compares the table with the store."""

import zlib
from pathlib import Path

TABLE = Path(__file__).parents[3] / "behaviour" / "table"


def checksums_of(policy):
    """Return a checksum of the outcomes and effects in each situation. Costs are measurements, which may change."""
    checksums = {}
    for file in sorted(TABLE.glob(f"{policy}-*.txt")):
        rows = [line.split(" | ")[:3] for line in file.read_text("utf-8").splitlines()[1:]]
        cells = [cell.strip() for row in rows for cell in row]
        checksums[file.stem] = zlib.crc32(repr(cells).encode())
    return checksums


def program_raft():
    return checksums_of("raft")


def program_primary_backup():
    return checksums_of("primary_backup")


def program_quorum():
    return checksums_of("quorum")


def program_own_log():
    return checksums_of("own_log")
