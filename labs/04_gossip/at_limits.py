"""The reference of lab 04 at its limits: half of the nodes have a text only just within a second."""

ROUND_S = 0.25
