"""The reference of lab 20 at its limits: it detects a failure only just within 4 s, and retries rarely."""

HEARTBEAT_S = 1.0
FAILED_AFTER_S = 3.9
RETRY_S = 1.5
