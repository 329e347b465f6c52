"""Everything that differs between operating systems: files, processes, sockets, memory, event loop and terminal."""
