"""The debugger: one front end for diagrams, recorded runs, counterexamples and games.

See ``docs/protocols/debugger.md``.

:mod:`.document` encodes a run for the browser, and :mod:`.widget` shows it in a notebook or writes it to a file. The
scripts in ``static`` do everything else, such as searching and filtering, so a saved page needs no kernel.
"""
