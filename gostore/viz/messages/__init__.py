"""The message diagram of textbooks: a horizontal line for each node and client, and a column for each phase.

``steps.py`` reads the callbacks and messages of a run, and ``selection.py`` leaves some of them out. ``columns.py``
assigns each message to a phase, ``headings.py`` words the columns, and ``geometry.py`` measures them. ``rows.py``
wraps them, ``svg.py`` draws one row, and ``documents.py`` joins the rows for a page or for the player.
``diagram.py`` has the public function. Nothing here knows any algorithm.

``me.explain`` is not an action. It only tests a list of listeners, which the live view and the debugger's observer fill
(``protocol/reasons.py``). Each event of a protocol node has the number of its callback, also if it has waited for a
save (``protocol/held_actions.py``). From these numbers and the debugger's rows, ``viz/messages/`` draws the phases of a
run.
"""
