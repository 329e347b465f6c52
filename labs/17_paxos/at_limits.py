"""The reference of lab 17 at its limits: two retries take up to 28 of the 30 seconds."""

TIMEOUT_S = 7.0
TIMEOUT_S_MAX = 7.0
