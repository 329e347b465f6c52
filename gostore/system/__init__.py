"""Operating system helpers: network addresses, file descriptors, memory, child processes, event loop and terminal."""
