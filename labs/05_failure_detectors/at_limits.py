"""The reference of lab 05 at its limits: with its probes, a suspicion takes most of the five seconds."""

SUSPICION_TIMEOUT_S = 2.75
