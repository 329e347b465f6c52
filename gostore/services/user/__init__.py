"""User-defined services, which run on every node of a full cluster. See ``docs/applications/services.md``."""
