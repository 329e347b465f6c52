"""The live view of a running cluster, as a notebook widget or a web page."""
