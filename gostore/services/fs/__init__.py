"""The distributed file system (the ``fs`` service), with a REST API.

Directories and file metadata are objects in the database (``db``). File content is split into chunks, which are
replicated on the hash ring. Start reading at :mod:`gostore.services.fs.filesystem`.
"""

from gostore.services.fs.service import FsService

__all__ = ["FsService"]
