"""The reference of lab 09 at its limits: it retries just often enough for 30 s with 40 % loss."""

RETRY_S = 2.5
