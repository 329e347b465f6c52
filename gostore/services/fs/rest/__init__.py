"""The file system's REST API, which every node serves. :mod:`gostore.services.fs.rest.server` lists its routes."""

from gostore.services.fs.rest.server import RestServer

__all__ = ["RestServer"]
