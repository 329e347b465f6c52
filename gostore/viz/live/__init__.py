"""The live view of a running cluster, as a notebook widget or a web page.

A widget (``widget``) or a page (``page_controller``) has a controller (``control/``), which has one source
(``sources/``): the store, a protocol, or a list of panes. The source draws a *picture*, which is plain data. The
controller publishes it, and records it in one ``Film`` (``viz/film/frames.py``), which serves the time bar, the stored
output (``recorded_view``) and saved pages. New front-end code is in ``viz/static/modules/``: ES modules that
``viz/assets.py`` links and ``make front-end`` checks.
"""
