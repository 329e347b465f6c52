"""The reference of lab 12 at its limits: a failover takes nearly 1.5 s."""

ELECTION_TIMEOUT_S = 1.15
