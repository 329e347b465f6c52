"""The rules of each entry, and the variants that break one of them. :func:`gostore.rules` lists both.

A module has the name of its entry's module, so the package is as flat as the library. Its ``RULES`` are numbered from
1, and its ``MISTAKES`` are the variants, in the order of the rules.

A variant is a subclass of the entry whose ``broken_rule`` is one of these numbers. The first paragraph of its docstring
says what it does, and the second what goes wrong. Its ``example()``, usually the entry's, is a specification that
refutes it, and ``counterexamples.json`` has the replay token of that counterexample.
"""
