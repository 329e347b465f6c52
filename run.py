"""Sets up GoStore in .venv and runs it, on Windows, macOS and Linux. It needs only Python; see README.md.

py run.py demo          in PowerShell
python3 run.py demo     in a terminal of macOS or Linux
"""

# An old Python must get as far as the message about its version, so this file uses no recent syntax.
import argparse
import os
import shutil
import subprocess
import sys
import venv
from pathlib import Path

ROOT = Path(__file__).resolve().parent
VENV = ROOT / ".venv"
SCRIPTS = VENV / ("Scripts" if os.name == "nt" else "bin")
PYTHON = SCRIPTS / ("python.exe" if os.name == "nt" else "python")

STAMPS = (".core", ".notebook", ".test")
"""Files in the environment that record what is installed. Each set includes the earlier ones, as in the Makefile."""

LAB = [
    "jupyterlab",
    f"--ServerApp.root_dir={ROOT}",
    "--LabApp.default_url=/lab/tree/notebooks/01_first_cluster.ipynb",
    "--LabApp.check_for_updates_class=jupyterlab.NeverCheckForUpdate",
    *(["--allow-root"] if hasattr(os, "geteuid") and os.geteuid() == 0 else []),
]

TASKS = {
    "demo": (".core", ["gostore.cli", "demo"], "store a directory tree in five processes, kill one, read it all back"),
    "lab": (".notebook", LAB, "open JupyterLab with the notebooks and labs"),
    "test": (".test", ["pytest", "@tests/platforms/portable_tests.txt"], "run the tests that work on every system"),
}


def create_environment():
    """Create the virtual environment, unless it exists. One that cannot be finished is removed again."""
    if PYTHON.exists():
        return
    if VENV.exists():
        sys.exit(f"{VENV} was made for another system, or its Python is gone. Delete it, or use another clone.")
    print(f"Creating a Python environment in {VENV}", flush=True)
    try:
        venv.create(VENV, with_pip=True, symlinks=os.name != "nt")
    except BaseException as error:  # Debian's venv exits by itself if python3-venv is missing.
        shutil.rmtree(VENV, ignore_errors=True)
        sys.exit(f"{sys.executable} could not create a virtual environment: {error!r}")


def install(stamp):
    """Install GoStore with the extra that the stamp names, unless that was done since pyproject.toml last changed."""
    record = VENV / stamp
    if record.exists() and record.stat().st_mtime >= (ROOT / "pyproject.toml").stat().st_mtime:
        return
    target = "." if stamp == ".core" else f".[{stamp[1:]}]"
    print(f"Installing {target} into {VENV}; this may take some minutes", flush=True)
    pip = [str(PYTHON), "-m", "pip", "install", "--quiet", "--disable-pip-version-check", "--editable", target]
    if subprocess.call(pip, cwd=ROOT):
        sys.exit("The installation failed; pip's reason is above. Check the network, and run this command again.")
    for included in STAMPS[: STAMPS.index(stamp) + 1]:
        (VENV / included).touch()


def main():
    parser = argparse.ArgumentParser(description="Set up GoStore in .venv, and run a task.")
    parser.add_argument("task", choices=TASKS, help="; ".join(f"{name}: {task[2]}" for name, task in TASKS.items()))
    parser.add_argument("arguments", nargs=argparse.REMAINDER, help="passed on to the task")
    options = parser.parse_args()
    if sys.version_info < (3, 11):  # noqa: UP036 - this may be Apple's Python 3.9
        sys.exit(f"GoStore needs Python 3.11 or later, and this is {sys.version.split()[0]}. Get it at python.org.")
    stamp, command, _ = TASKS[options.task]
    create_environment()
    install(stamp)
    environment = dict(os.environ, PATH=os.pathsep.join([str(SCRIPTS), os.environ.get("PATH", os.defpath)]))
    if options.task == "test":
        environment["PLATFORMS"] = "1"
        os.chdir(ROOT)
    with subprocess.Popen([str(PYTHON), "-m", *command, *options.arguments], env=environment) as process:
        while process.returncode is None:
            try:
                process.wait()
            except KeyboardInterrupt:  # The task has received Ctrl-C too, and decides whether to stop.
                pass
    return process.returncode


if __name__ == "__main__":
    sys.exit(main())
