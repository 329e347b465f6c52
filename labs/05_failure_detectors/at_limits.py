"""The reference of lab 05 at its limits: with its probes, a suspicion takes most of the five seconds."""

PATIENCE_S = 2.75
