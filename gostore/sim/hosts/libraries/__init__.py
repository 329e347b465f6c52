"""Adaptations and refusals for installed libraries, which apply once a program has imported them."""
