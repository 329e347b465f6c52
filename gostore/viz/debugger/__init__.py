"""The debugger: one front end for diagrams, recorded runs, counterexamples and games; see ``docs/play.md``.

:mod:`.timeline` groups a run's events into steps, :mod:`.document` encodes them for the browser, and :mod:`.widget`
shows the result in a notebook or writes it to a file. The scripts in ``static`` do everything else, such as searching
and filtering, so a saved page needs no kernel.
"""
