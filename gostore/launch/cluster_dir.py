"""The directory of a launched cluster: its layout, its lock, and its zygote (the nodes' fork server).

::

    <path>/cluster.json   see gostore.client.cluster_file
    <path>/lock           locked while the cluster runs
    <path>/anchor         a marker file that detects copies of the directory (gostore.recovery.copy_detection)
    <path>/zygote.log     the zygote's output
    <path>/<node>/        the data of one node, and its node.log
"""

from __future__ import annotations

import fcntl
import os
import subprocess
import time
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from gostore.core.errors import ConfigError
from gostore.launch.zygote_start import NODE_ENTRY, explain_fork_error, start_zygote
from gostore.recovery.removed_marker import has_left
from gostore.system.private_dirs import check_owner, make_private

RECORD = "cluster.json"

FILES = ("anchor", RECORD, f"{RECORD}.new", "lock", "zygote.log")
"""The files in a cluster's directory. Node directories are their siblings, so no node can have one of these names."""


def members_in(root: Path, record: Mapping[str, Any]) -> dict[str, dict[str, Any]]:
    """Return the entries of a cluster's configuration file for the nodes that are still members, by name.

    Nodes with a reserved file name are omitted too: earlier releases recorded them although they could not start.
    """
    nodes = record["nodes"].items()
    return {name: facts for name, facts in nodes if name not in FILES and not has_left(root / name)}


class ClusterDirectory:
    """The locked directory of one cluster, with its zygote (the fork server that starts the nodes).

    Without a path, the directory is temporary. Call :meth:`boot` before any slow imports, so that the zygote starts in
    parallel with them.
    """

    def __init__(self, path: str | os.PathLike[str] | None, *, entry: str = NODE_ENTRY) -> None:
        self.temporary = path is None
        self.root = _temporary() if path is None else Path(path).absolute()
        self.begun_s = time.monotonic()
        self._entry = entry
        self._lock = self._kept = -1
        self._process: subprocess.Popen[bytes] | None = None

    @property
    def zygote_log(self) -> Path:
        return self.root / "zygote.log"

    @property
    def process(self) -> subprocess.Popen[bytes]:
        assert self._process is not None, "boot() was not called"
        return self._process

    def boot(self) -> None:
        """Lock the directory and start its zygote (the fork server that starts the nodes).

        Raises :class:`ConfigError` if it is in use or not usable.
        """
        try:
            make_private("path", self.root)
            check_owner("path", self.root / RECORD)
            try:
                self._lock = _locked(self.root / "lock", os.O_RDWR | os.O_CREAT, fcntl.LOCK_EX)
            except BlockingIOError:
                raise ConfigError(
                    f"path = {str(self.root)!r}: a cluster runs there already; stop it, or take another path"
                ) from None
            _TAKEN[id(self)] = self
            if self.temporary:
                # systemd-tmpfiles removes old entries of /tmp, but spares locked directories.
                self._kept = _locked(self.root, os.O_RDONLY, fcntl.LOCK_SH)
            self._process = start_zygote(
                self.zygote_log, entry=self._entry, remove=self.root if self.temporary else None
            )
        except OSError as error:
            self.leave()
            if error.filename is None:  # The error comes from starting the process, not from the directory.
                raise ConfigError(explain_fork_error(error)) from None
            raise ConfigError(
                f"path = {str(self.root)!r}: {error.strerror}; expected a directory that can be read and written"
            ) from None

    def abandon(self) -> None:
        """Cancel a launch: kill the nodes' fork server, which has had no request yet, and release the directory."""
        if self._process is not None and self._process.stdin is not None and self._process.stdout is not None:
            # It has no children yet, and its imports may keep it from reacting to a gentler request for seconds.
            self._process.kill()
            self._process.wait()
            self._process.stdin.close()
            self._process.stdout.close()
        self.leave()

    def leave(self) -> None:
        """Unlock the cluster's directory, and delete it if it is temporary. Calling it again does no harm."""
        _TAKEN.pop(id(self), None)
        for descriptor in (self._lock, self._kept):
            if descriptor >= 0:
                fcntl.flock(descriptor, fcntl.LOCK_UN)  # Unlock explicitly: a fork may hold a copy.
        self._close()
        if self.temporary:
            import shutil

            shutil.rmtree(self.root, ignore_errors=True)

    def _close(self) -> None:
        for descriptor in (self._lock, self._kept):
            if descriptor >= 0:
                os.close(descriptor)
        self._lock = self._kept = -1


_TAKEN: dict[int, ClusterDirectory] = {}


def _close_in_fork() -> None:
    """Close the inherited locks in a forked child, which would otherwise hold them after this process is killed."""
    for directory in _TAKEN.values():
        directory._close()
    _TAKEN.clear()


os.register_at_fork(after_in_child=_close_in_fork)


def _locked(path: Path, flags: int, how: int) -> int:
    """Open and lock a path, and return the descriptor.

    Raises ``OSError``, in particular ``BlockingIOError`` if another process holds the lock.
    """
    descriptor = os.open(path, flags, 0o600)
    try:
        fcntl.flock(descriptor, how | fcntl.LOCK_NB)
    except OSError as error:
        os.close(descriptor)
        error.filename = str(path)
        raise
    return descriptor


def _temporary() -> Path:
    """Create a private temporary directory, without the dozen imports that ``tempfile`` would cost."""
    root = Path(os.environ.get("TMPDIR") or "/tmp", f"gostore-{os.urandom(8).hex()}")  # noqa: S108
    try:
        root.mkdir(mode=0o700)
    except OSError as error:
        raise ConfigError(f"{root}: cannot be created: {error.strerror}; set TMPDIR, or give a path") from None
    return root
