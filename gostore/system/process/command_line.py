"""Splits a command line into its words by the rules of this system's shell."""

from __future__ import annotations

import shlex

from gostore.system.platforms import WINDOWS


def split_command(line: str) -> list[str]:
    """Split a command such as ``python "my node.py"``. On Windows, a backslash is part of a path, not an escape."""
    lexer = shlex.shlex(line, posix=True)
    lexer.whitespace_split, lexer.commenters = True, ""
    if WINDOWS:
        lexer.escape = ""
    return list(lexer)
