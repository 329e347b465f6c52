"""The reference of lab 15 at its limits: two election timeouts take up to seven of the eight seconds."""

ELECTION_TIMEOUT_S = 1.75
HEARTBEAT_S = 0.5
