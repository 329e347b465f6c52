"""Local files that behave alike on Linux, macOS and Windows: binary descriptors, locks, durability and names."""
