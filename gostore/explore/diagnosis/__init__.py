"""Explains a counterexample: describes its steps and finds the step that made the violation unavoidable.

The replay that confirms a counterexample records each callback in ``step_log.py``. When the steps are first shown,
``effects.py`` puts them into words, and ``entry_comparison.py`` compares a subclass with its library entry.
``step_listing.py`` arranges the result for the printed text, the table of a notebook or a feedback page, and the film.
"""
