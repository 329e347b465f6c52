"""Runs the command line as ``python -m gostore``, for when the ``gostore`` script is not on the path."""

from gostore.cli import main

if __name__ == "__main__":
    main()
