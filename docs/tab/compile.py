"""Compiles the modules with which a page begins: a browser would do so at each start.

``run.mjs`` runs it in Python for browsers, over a folder with the packages. Byte code for the standard
library gets into ``library`` there.
"""

import py_compile
import sys
from pathlib import Path
from zipfile import ZipFile

import course_store

import gostore as gs


class Echo:
    def __init__(self, me):
        self.me = me

    def on_request(self, request):
        request.reply()


PACKAGES, LIBRARY = Path("/gostore"), Path("/lib/python314.zip")

with gs.simulate(2, protocol=Echo) as cluster:
    cluster.ask_sync("n1", "enter")
gs.check(cluster.history, "lock")
gs.lab("07")
course_store.start_store().stop_sync()

import piplite.piplite  # noqa: E402, F401
import pyodide_kernel  # noqa: E402, F401 - last, as it takes over what is printed

library = ZipFile(LIBRARY)
for module in [*sys.modules.values()]:
    source = Path(getattr(module, "__file__", None) or "/")
    kept = {"doraise": True, "invalidation_mode": py_compile.PycInvalidationMode.UNCHECKED_HASH}
    if source.suffix == ".py" and source.is_relative_to(PACKAGES):
        py_compile.compile(str(source), **kept)
    elif source.suffix == ".py" and source.is_relative_to(LIBRARY):
        copy = PACKAGES / "library" / source.relative_to(LIBRARY)
        copy.parent.mkdir(parents=True, exist_ok=True)
        copy.write_bytes(library.read(source.relative_to(LIBRARY).as_posix()))
        py_compile.compile(str(copy), str(copy.with_suffix(".pyc")), str(source), **kept)
        copy.unlink()
