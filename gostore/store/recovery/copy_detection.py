"""Detect that a data directory is a copy or a restored backup, without mistaking a renamed directory for one.

The contents of a directory cannot distinguish it from its copy, but file system metadata can: a copied file has a
different inode number and a new change time (ctime), which no program can set. So the directory contains an empty
marker file that is never modified, the *anchor*, whose inode number and ctime are recorded. Both survive a restart, a
rename of the directory, and moving the disk to another machine. The directory counts as the original if either still
matches, because some network file systems renumber their inodes and ``chown`` changes the ctime.

File systems reuse the inode numbers of deleted files, so a restored backup may well get the old number. The inode
*generation* distinguishes the two, because it changes whenever a number is reused. If the file system has no
generations, the inode number alone is compared. On Windows, only the inode number (the file id) counts, which
includes a generation on NTFS: Python reports the creation time as ctime there, and robocopy preserves that.

Two cases preserve the anchor: files copied over the existing ones, and a volume that is rolled back. Only the node's
peers can detect them (:mod:`gostore.store.raft.log_witness`).

A node refuses to start from a copy of its directory (:func:`refuse_copy`). The original may be running under the same
name, or may have cast votes and acknowledged writes that the copy lacks. The same applies to a restored backup.

The directory of a whole cluster may be copied: see :mod:`gostore.launch.copy_rekeying`.
"""

from __future__ import annotations

import json
import os
from pathlib import Path
from typing import Final

from gostore.common.errors import ConfigError
from gostore.common.system.files.durability import replace, sync_directory, sync_file
from gostore.common.system.files.local_metadata import inode_generation
from gostore.common.system.platforms import WINDOWS

ANCHOR: Final = "anchor"
PLACE: Final = "place"
"""Name of the file in a node's data directory that records the anchor file's inode number, ctime and generation."""

AnchorIdentity = list[int]
"""The identity of an anchor file: ``[inode number, ctime in ns, inode generation]``, with generation 0 if unknown.

Earlier releases wrote only the first two.
"""


def read_anchor_identity(root: Path) -> AnchorIdentity:
    """Return the inode number, ctime and inode generation of the anchor file in ``root``, creating it if necessary.

    The anchor is an empty marker file that is never modified, so a change of these values reveals a copied directory.
    """
    anchor = root / ANCHOR
    try:
        os.close(os.open(anchor, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600))
    except FileExistsError:
        pass
    status = anchor.stat()
    return [status.st_ino, status.st_ctime_ns, inode_generation(anchor)]


def is_copy(root: Path, known: object) -> bool:
    """Return whether the data directory ``root`` is a copy, rather than the original that ``known`` identifies.

    ``known`` holds the recorded inode number, ctime and inode generation of the original's anchor, an empty marker
    file. Returns False if no valid identity was recorded (for example, if ``known`` is None).
    """
    if not (isinstance(known, list) and len(known) in (2, 3)):
        return False
    inode, changed_ns, generation = read_anchor_identity(root)
    before = known[2] if len(known) == 3 else 0
    same_file = inode == known[0] and (generation == before or 0 in (generation, before))
    return not same_file and (WINDOWS or changed_ns != known[1])


def refuse_copy(root: Path) -> None:
    """Raise :class:`ConfigError` if the data directory ``root`` is a copy; otherwise record it as the original."""
    file = root / PLACE
    try:
        known = json.loads(file.read_text(encoding="ascii")) if file.exists() else None
    except ValueError:
        known = None  # truncated by a power failure before the node's first start
    if is_copy(root, known):
        raise ConfigError(
            f"data_dir = {str(root)!r}: is a copy or a restored backup of a node's directory, so it lacks the node's "
            "later votes and writes. Empty the directory and start the node again: the other nodes "
            "refill it. But keep the data if the others have none. If it was only moved here and the original will "
            "never run again, or all nodes were restored from backups that were made while the whole cluster was "
            f"stopped, delete {file} and start the node again"
        )
    if known != (identity := read_anchor_identity(root)):
        # Also rewrite the record if only the inode or only the ctime has changed: the other may change next.
        _write_durably(file, json.dumps(identity))


def _write_durably(file: Path, text: str) -> None:
    """Replace ``file`` with ``text`` atomically and durably.

    Call this after creating the anchor, the marker file that identifies the directory, so that a power failure cannot
    preserve this file but lose the anchor.
    """
    draft = file.with_suffix(".tmp")
    with draft.open("w", encoding="ascii") as out:
        out.write(text)
        out.flush()
        sync_file(out.fileno())
    replace(draft, file)
    sync_directory(file.parent)


def adopt(root: Path) -> None:
    """Accept a copied data directory as an original: its next start records its new identity.

    Use this if the directory was copied with its whole cluster, or if a recovery has made it authoritative.
    """
    file = root / PLACE
    if file.exists():
        file.unlink()
        sync_directory(root)
