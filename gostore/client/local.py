"""Local files and directories, for copies between them and a cluster.

A local file is replaced only when its new content is complete: it is written beside the old one under another name,
which then takes the old one's place. So whatever fails on the way leaves the old file as it was.
"""

from __future__ import annotations

import errno
import itertools
import json
import os
import shutil
import stat
import tempfile
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from typing import Any, BinaryIO, Final, NamedTuple

from gostore.client.record import RECORD
from gostore.core import modified, names
from gostore.core.errors import BadRequest

LINK_TYPE: Final = "inode/symlink"
"""MIME type of a symbolic link, whose content is its target."""

OF_A_CLUSTER: Final = "it holds a cluster's data; to copy them, stop the cluster and name this directory itself"
"""Why a directory is left out that is met on the way."""

_NODE_FILES: Final = ((b"anchor", b"place"), (b"incarnation", b"wal"))
"""Either pair is in every directory of a node; the second also in those of earlier releases."""

_TRACES: Final = (*(b"/" + first for first, _ in _NODE_FILES), b"/" + os.fsencode(RECORD))
"""A directory without any of them holds no cluster."""

_DRAFTS: Final = itertools.count()

Local = str | bytes | os.PathLike[str]


def show(path: Local) -> str:
    """A local path for a message, in characters that every terminal can print."""
    return ascii(os.fsdecode(path)) if not os.fsdecode(path).isprintable() else repr(os.fsdecode(path))


def attributes(status: os.stat_result) -> dict[str, Any]:
    """What a header keeps of a local file beside its content."""
    return {"mode": stat.S_IMODE(status.st_mode) & 0o777, "modified_ns": status.st_mtime_ns}


def apply(path: Local, header: dict[str, Any], *, link: bool = False) -> None:
    """Give a local file or directory the permissions and the time that its header has kept, if any."""
    # Of another owner, on a file system without, or a time that this system has not.
    with suppress(OSError, NotImplementedError, OverflowError):
        if "mode" in header and not link:
            os.chmod(path, header["mode"])
        if (modified_ns := modified.unpack(header)) is not None:
            os.utime(path, ns=(modified_ns, modified_ns), follow_symlinks=not link)


def holds_cluster(path: Local) -> bool:
    """Whether a directory belongs to a cluster or a single node. If its nodes are running and their files are replaced,
    acknowledged data is lost.
    """
    root = os.fsencode(path)
    if not os.path.isdir(root) or all(map(_is_missing, [root + trace for trace in _TRACES])):
        return False
    if any(all(os.path.lexists(os.path.join(root, name)) for name in pair) for pair in _NODE_FILES):
        return True
    try:
        with open(os.path.join(root, os.fsencode(RECORD)), "rb") as file:
            record = json.load(file)
    except FileNotFoundError:
        return False
    except (OSError, ValueError):  # closed or damaged: it may be one
        return True
    return isinstance(record, dict) and {"secret", "nodes"} <= record.keys()  # other programs use this name, too


def _is_missing(path: bytes) -> bool:
    """Whether there is no such file. False also if the system refuses to say."""
    try:
        os.lstat(path)
    except FileNotFoundError:
        return True
    except OSError:
        pass
    return False


def may_fill(root: Local) -> bool:
    """Whether files may also go into a cluster's directories at and below ``root``: when that is one, it was named
    itself, to restore it. Raises :class:`BadRequest` if the cluster runs.
    """
    if not holds_cluster(root):
        return False
    import fcntl  # absent on Windows, where no cluster runs

    try:
        lock = os.open(os.path.join(os.fsencode(root), b"lock"), os.O_RDONLY | os.O_CLOEXEC)
    except OSError:
        return True
    try:
        fcntl.flock(lock, fcntl.LOCK_SH | fcntl.LOCK_NB)
    except BlockingIOError:
        raise BadRequest(f"{show(root)} holds the data of a running cluster; stop that first") from None
    finally:
        os.close(lock)
    return True


@contextmanager
def replacing(path: Local, header: dict[str, Any] | None = None, *, follow: bool = True) -> Iterator[BinaryIO]:
    """A file to write ``path``'s new content to; it takes its place when the block ends without an error.

    ``header``: see :func:`apply`. ``follow``: of a symbolic link, replace the file it leads to, not the link; and write
    a device or pipe directly (see :func:`is_stream`), which is refused otherwise. Raises :class:`BadRequest` that names
    the path.
    """
    given, header = os.fsencode(path), header or {}
    try:
        known = _status(given, follow=follow)
        if known is not None and stat.S_ISDIR(known.st_mode):
            raise BadRequest(f"{show(path)} cannot be written: it is a directory")
        if known is not None and not stat.S_ISREG(known.st_mode):
            if not follow:
                raise BadRequest(f"{show(path)} cannot be written: it is no regular file")
            with open(given, "wb") as out:  # by this name: that of a pipe behind /dev/stdout leads nowhere
                yield out
            return
        target = os.path.realpath(given) if follow else os.path.abspath(given)
        folder = os.path.dirname(target)
        os.makedirs(folder, exist_ok=True)
        draft = _draft(folder, must=known is None)
    except BrokenPipeError:  # its reader has had enough
        raise
    except OSError as error:
        raise _unwritable(path, error) from None
    if draft is None:  # the file may be changed, but nothing be added beside it
        with tempfile.TemporaryFile() as spool:
            yield spool
            try:
                _overwrite(target, spool, header)
            except OSError as error:
                raise _unwritable(path, error) from None
        return
    try:
        with draft:
            yield draft
        if known is not None:
            os.chmod(draft.name, stat.S_IMODE(known.st_mode))
        apply(draft.name, header)
        try:
            os.replace(draft.name, target)
        except OSError as error:
            if error.errno != errno.EBUSY:
                raise
            with open(draft.name, "rb") as whole:  # a file that is mounted by itself, as into a container
                _overwrite(target, whole, header)
    except OSError as error:
        raise _unwritable(path, error) from None
    finally:
        with suppress(OSError):
            os.unlink(draft.name)


def _status(path: bytes, *, follow: bool) -> os.stat_result | None:
    """None where there is nothing, or a link that is to be replaced. Raises ``OSError``."""
    try:
        found = os.stat(path, follow_symlinks=follow)
    except FileNotFoundError:
        return None
    return None if stat.S_ISLNK(found.st_mode) else found


def is_stream(path: Local) -> bool:
    """Whether :func:`replacing` writes there directly, so that what was written cannot be taken back."""
    return os.path.exists(path) and not os.path.isfile(path) and not os.path.isdir(path)


def _overwrite(target: bytes, content: BinaryIO, header: dict[str, Any]) -> None:
    content.seek(0)
    with open(target, "wb") as out:
        shutil.copyfileobj(content, out)
    apply(target, header)


def _draft(folder: bytes, *, must: bool) -> BinaryIO | None:
    """A new file in a directory, with the permissions that a new file gets there; None where none may be made."""
    while True:
        try:
            return open(draft_name(folder), "xb")
        except FileExistsError:
            continue
        except PermissionError:
            if must:
                raise
            return None


def draft_name(folder: bytes) -> bytes:
    """Another one each time, and none that a killed process has left: in a container, all have the same number."""
    while True:
        name = os.path.join(folder, b".gostore-%d-%d.part" % (os.getpid(), next(_DRAFTS)))
        if not os.path.lexists(name):
            return name


def _unwritable(path: Local, error: OSError) -> BadRequest:
    return BadRequest(f"{show(path)} cannot be written: {error.strerror or error}")


@contextmanager
def set_aside(path: bytes) -> Iterator[None]:
    """Make room for something else at ``path``. What was there is deleted when the block has put something in its
    place, and otherwise comes back. Raises ``OSError``.
    """
    aside = draft_name(os.path.dirname(path))
    os.rename(path, aside)
    try:
        yield
    finally:
        if os.path.lexists(path):
            remove(aside)
        else:
            os.rename(aside, path)


@contextmanager
def unlocking() -> Iterator[Callable[[bytes], None]]:
    """A function that lets the user write into a directory of his that is read-only, until the block ends."""
    modes: dict[bytes, int] = {}

    def unlock(folder: bytes) -> None:
        with suppress(OSError):
            if not _open_to_user(folder):
                mode = stat.S_IMODE(os.stat(folder).st_mode)
                os.chmod(folder, mode | stat.S_IRWXU)
                modes[folder] = mode

    try:
        yield unlock
    finally:
        for folder, mode in modes.items():
            with suppress(OSError):  # it may be gone
                os.chmod(folder, mode)


def _open_to_user(folder: bytes) -> bool:
    return os.access(folder, os.W_OK | os.X_OK)


def remove(path: bytes) -> None:
    """Delete a file, a link, or a directory with its content, also if that is read-only. Raises ``OSError``."""
    if os.path.isdir(path) and not os.path.islink(path):
        for folder, _, _ in os.walk(path):
            if not _open_to_user(folder):
                os.chmod(folder, stat.S_IRWXU)
        shutil.rmtree(path)
    else:
        os.unlink(path)


def make_link(path: bytes, target: bytes, header: dict[str, Any]) -> None:
    """Make a symbolic link, in the place of a file or link that is there. Raises ``OSError``."""
    if os.path.islink(path) and os.readlink(path) == target:
        apply(path, header, link=True)
        return
    draft = draft_name(os.path.dirname(path))
    os.symlink(target, draft)
    apply(draft, header, link=True)
    try:
        os.replace(draft, path)
    except OSError:
        os.unlink(draft)
        raise


class Entry(NamedTuple):
    """Something below a local directory. ``path``: relative, as the cluster stores it. ``kind``: dir, file, link."""

    path: str
    local: bytes
    kind: str
    status: os.stat_result


@dataclass(slots=True)
class Skipped:
    """What could not be copied: ``[name, why]`` each. ``tell`` is called with each as one line."""

    tell: Callable[[str], None]
    listed: list[list[str]] = field(default_factory=list)
    unread: dict[str, None] = field(default_factory=dict)
    """Relative paths of what :func:`scan` could not read, and so what is below them; empty: the root."""
    kept: dict[str, None] = field(default_factory=dict)
    """Relative paths of clusters, pipes and devices. They are never replaced, and nothing below them is."""

    def add(self, name: Local, why: str) -> None:
        self.listed.append([show(name)[1:-1], why])
        self.tell(f"not copied: {show(name)}: {why}")

    def to_figures(self) -> dict[str, Any]:
        return {"skipped": self.listed} if self.listed else {}


def scan(root: Local, skipped: Skipped) -> Iterator[Entry]:
    """Everything below a local directory, each directory before what is in it, by name. Links are not followed.

    The directory of a cluster is left out, unless it is ``root``, which the user has named.
    """
    stack = [(os.fsencode(root), "")]
    whole = holds_cluster(root)
    while stack:
        folder, base = stack.pop()
        try:
            with os.scandir(folder) as found:
                items = sorted(found, key=lambda item: item.name)
        except OSError as error:
            skipped.add(folder, f"it cannot be read: {error.strerror}")
            skipped.unread[base.rstrip("/")] = None
            continue
        below = []
        for item in items:
            path = f"{base}{names.from_local(item.name)}"
            try:
                status = item.stat(follow_symlinks=False)
            except OSError as error:
                skipped.add(item.path, f"it cannot be read: {error.strerror}")
                skipped.unread[path] = None
                continue
            kind = _KINDS.get(status.st_mode & _KIND)
            if kind is None:
                skipped.add(item.path, "it is no file, directory or symbolic link")
                skipped.kept[path] = None
                continue
            if kind != "file" and not whole and holds_cluster(item.path):
                skipped.kept[path] = skipped.unread[path] = None
                if kind == "dir":
                    skipped.add(item.path, OF_A_CLUSTER)
                    continue
            yield Entry(path, item.path, kind, status)
            if kind == "dir":
                below.append((item.path, f"{path}/"))
        stack += reversed(below)


_KIND: Final = stat.S_IFMT(0o177_777)
_KINDS: Final = {stat.S_IFDIR: "dir", stat.S_IFREG: "file", stat.S_IFLNK: "link"}
