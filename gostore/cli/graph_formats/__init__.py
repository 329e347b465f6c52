"""The readers behind ``--graph``: a file's text, the formats that networkx parses, and tables of edges.

A reader either understands its input or raises ``ValueError`` with the cause. None takes the unknown for data.
"""
