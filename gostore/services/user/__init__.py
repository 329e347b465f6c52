"""User-defined services, which run on every node of a full cluster. See "Services" in ``docs/protocols.md``."""
