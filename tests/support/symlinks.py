"""Detects whether tests can create symbolic links. On Windows, that needs Developer Mode or an administrator."""

from pathlib import Path


def can_create_symlinks(folder: Path) -> bool:
    link = folder / "symlink-probe"
    try:
        link.symlink_to("nowhere")
    except OSError:
        return False
    link.unlink(missing_ok=True)  # Wine reports success without creating a link.
    return True
