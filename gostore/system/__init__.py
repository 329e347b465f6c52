"""Everything that differs between operating systems: files, processes, sockets, memory, event loop and terminal.

The package is flat although it is large: apart from files and processes, each module wraps one unrelated facility.
"""
