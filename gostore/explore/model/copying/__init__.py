"""Copies and compares the state of a user's protocol object: its attributes, variables, sets and suspended frames."""
