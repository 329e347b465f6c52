"""Explains a counterexample: describes its steps and finds the step that made the violation unavoidable."""
