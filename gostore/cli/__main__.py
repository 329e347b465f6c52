"""Runs the command line as ``python -m gostore.cli``, for when the ``gostore`` script is not on the path."""

from gostore.cli import main

main()
