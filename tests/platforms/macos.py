"""Runs Python on Linux under an imitation of macOS: ``python -m tests.platforms.macos -m pytest FILE``.

The arguments are those of ``python``. The interpreter runs in a small virtual environment that adds
:mod:`tests.platforms.macos_imitation` to this one, so every child process imitates too, even with a cleared
environment.
"""

from __future__ import annotations

import os
import subprocess
import sys
import sysconfig
import tempfile
import venv
from pathlib import Path

HERE = Path(__file__).parent


def create_environment(root: Path) -> Path:
    """Create the imitating environment in an empty directory, and return its interpreter."""
    venv.create(root, symlinks=True)
    python = root / "bin" / "python"
    packages = Path(sysconfig.get_path("purelib", "venv", {"base": str(root)}))
    (packages / "macos_imitation.py").symlink_to(HERE.resolve() / "macos_imitation.py")
    (packages / "macos.pth").write_text(
        f"import site; site.addsitedir({sysconfig.get_path('purelib')!r})\n"
        "import macos_imitation; macos_imitation.install()\n"
    )
    command = root / "bin" / "gostore"
    command.write_text(f"#!{python}\nfrom gostore.cli import main\nmain()\n")
    command.chmod(0o755)
    return python


if __name__ == "__main__":
    with tempfile.TemporaryDirectory(prefix="gostore-macos-") as folder:
        interpreter = create_environment(Path(folder))
        environment = {**os.environ, "PATH": f"{interpreter.parent}:{os.environ['PATH']}"}
        environment.pop("GOSTORE_START", None)
        environment["HYPOTHESIS_NO_PLUGINS"] = "1"  # The imitation hides trio, which has one.
        sys.exit(subprocess.call([interpreter, *sys.argv[1:]], env=environment))
