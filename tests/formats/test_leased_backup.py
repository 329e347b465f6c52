"""Version 2 of the backup format, which holds leases, stays readable.

The sample has the container ``c`` with the permanent key ``kept``, and the key ``leased`` under a lease of 5 s.
"""

from pathlib import Path

import gostore as gs


def test_a_backup_with_a_lease_is_restored() -> None:
    with gs.simulate(1, seed=1, db={"shards": 2}) as cluster:
        cluster.db.restore_sync(Path(__file__).parent / "backup_v2" / "backup")
        assert cluster.db.scan_sync("c") == [("kept", 1), ("leased", 2)]
        cluster.sleep_sync(6)
        assert cluster.db.scan_sync("c") == [("kept", 1)]
