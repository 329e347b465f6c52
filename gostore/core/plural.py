"""Counted nouns for messages and labels."""


def plural(count: int, word: str) -> str:
    """Return a count with its noun, such as "1 node" or "1,200 nodes"."""
    return f"{count:,} {word}" if count == 1 else f"{count:,} {word}s"
