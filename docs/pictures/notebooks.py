"""``python -m docs.pictures.notebooks FILE ...`` executes notebooks and stores their outputs in the same files.

The site shows these outputs, and nbval compares them with those of a new run. Execute a notebook that launches
processes or measures time on an idle machine, because its outputs would otherwise show an overloaded cluster.
"""

from __future__ import annotations

import argparse
import copy
import json
import sys
import tempfile
from pathlib import Path
from typing import Final

import nbformat
from jupyter_client.kernelspec import KernelSpecManager
from nbclient import NotebookClient
from nbclient.exceptions import CellExecutionError, CellTimeoutError, DeadKernelError

ROOT: Final = Path(__file__).resolve().parents[2]

CELL_TIMEOUT_S: Final = 500
"""The same limit as for nbval in the Makefile."""

WIDGET_VIEW: Final = "application/vnd.jupyter.widget-view+json"
"""The output that refers to a widget of a running kernel. It is useless in a file."""


class NotStored(Exception):
    """A notebook's outputs were not stored, and its file is unchanged."""


def store_outputs(file: Path) -> None:
    """Execute a notebook with this Python in an empty directory, and replace the outputs in ``file``.

    Sources and metadata stay as they are, except that widget state and timing metadata are removed. Raises
    :class:`NotStored` if the file is not a notebook, a cell fails, or an output contains a path of this machine.
    """
    try:
        book = nbformat.read(file, as_version=4)
    except (OSError, ValueError, nbformat.ValidationError) as error:
        raise NotStored(f"it cannot be read as a notebook: {error}") from None
    with tempfile.TemporaryDirectory() as folder:
        executed = execute(copy.deepcopy(book), folder)
    book.metadata.pop("widgets", None)
    for number, (cell, result) in enumerate(zip(book.cells, executed.cells, strict=True), 1):
        cell.metadata.pop("execution", None)
        if cell.cell_type == "code":
            cell.outputs, cell.execution_count = _lasting(result.outputs), result.execution_count
            _refuse_paths(number, cell.outputs, [Path(folder), ROOT, Path(sys.prefix)])
    file.write_text(nbformat.writes(book) + "\n", encoding="utf-8", newline="\n")


def execute(book: nbformat.NotebookNode, folder: str) -> nbformat.NotebookNode:
    """Run a notebook with this Python in ``folder``. Raises :class:`NotStored` if a cell fails."""
    client = NotebookClient(
        book,
        kernel_name="python3",
        timeout=CELL_TIMEOUT_S,
        coalesce_streams=True,  # how a stream is cut into messages depends on timing
        resources={"metadata": {"path": folder}},
    )
    # Without directories to search, "python3" is this interpreter and not a kernel that the user has installed.
    client.create_kernel_manager().kernel_spec_manager = KernelSpecManager(kernel_dirs=[])
    try:
        return client.execute(cleanup_kc=True)
    except (CellExecutionError, CellTimeoutError, DeadKernelError) as error:
        raise NotStored(f"a cell failed: {error}") from None


def _lasting(outputs: list[nbformat.NotebookNode]) -> list[nbformat.NotebookNode]:
    """Remove references to widgets, and the empty HTML that a finished progress line leaves behind."""
    for output in outputs:
        output.get("data", {}).pop(WIDGET_VIEW, None)
    return [output for output in outputs if output.get("data", {}).get("text/html") != ""]


def _refuse_paths(number: int, outputs: list[nbformat.NotebookNode], folders: list[Path]) -> None:
    text = json.dumps(outputs)
    for folder in folders:
        if any(json.dumps(str(form))[1:-1] in text for form in (folder, folder.resolve())):
            raise NotStored(f"the output of cell {number} contains {folder}; print a relative path, or fix the warning")


def main(arguments: list[str]) -> int:
    """Store the outputs of each notebook, and return the exit status: 1 if any notebook was left unchanged."""
    parser = argparse.ArgumentParser(prog="python -m docs.pictures.notebooks", description=__doc__)
    parser.add_argument("files", metavar="FILE", nargs="+", type=Path, help="a notebook (.ipynb)")
    status = 0
    for file in parser.parse_args(arguments).files:
        try:
            store_outputs(file)
        except NotStored as error:
            print(f"{file} is unchanged: {error}", file=sys.stderr)
            status = 1
        else:
            print(file, flush=True)
    return status


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
