"""The machinery behind a client's watches: exact positions, buffers, and the polls that all watches share."""
