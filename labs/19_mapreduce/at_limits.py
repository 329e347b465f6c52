"""The reference of lab 19 at its limits: three timeouts for a failed worker take nearly the 30 s that it may cost."""

TIMEOUT_S = 9.0
