"""Lays out the elements of ``gs.figures`` as shapes, which the front end and the static pictures both draw."""
