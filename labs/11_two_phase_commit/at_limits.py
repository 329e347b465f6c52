"""The reference of lab 11 at its limits: nearly 10 s until a reply, and nearly 2 s in doubt."""

VOTE_TIMEOUT_S = 9.0
RETRY_S = 1.8
