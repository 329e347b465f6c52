"""The random mode of the model checker: seeded random executions, for instances that are too large to exhaust."""
