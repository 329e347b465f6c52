"""Refuses the entry points of known C extensions that call the operating system themselves.

Each table maps a module to its functions, classes and methods. A class that does its work in ``__new__`` can be refused
only under its name, so its methods that write are listed too.
"""

from __future__ import annotations

import os
from collections.abc import Iterator
from functools import partial
from types import ModuleType
from typing import Any, Final

from gostore.sim.hosts.audit import refuse
from gostore.sim.hosts.process import HostProcess, Replacement, current_process

_NETWORK: Final = {
    "confluent_kafka": "Producer.__init__ Consumer.__init__",
    "grpc": "server insecure_channel secure_channel",
    "grpc.aio": "server insecure_channel secure_channel",
    "MySQLdb": "connect",
    "psycopg.waiting": "wait_conn wait_conn_async",
    "psycopg2": "connect",
    "pycares": "Channel.__init__",
    "pycurl": "Curl.perform CurlMulti.add_handle",
}
"""These are refused in test code too, because it is on the simulated network."""

_ON_HOSTS: Final = {
    "_dbm": "open",
    "_gdbm": "open",
    "apsw": "Connection.__init__",
    "duckdb": "connect",
    "h5py": "File.__init__",
    "lmdb": "open Environment.begin Environment",
    "numpy": "ndarray.tofile",
    "plyvel": "DB.__init__",
    "pyarrow.dataset": "write_dataset",
    "pyarrow.fs": (
        "FileSystem.open_output_stream FileSystem.open_append_stream FileSystem.create_dir FileSystem.delete_dir "
        "FileSystem.delete_dir_contents FileSystem.delete_file FileSystem.move FileSystem.copy_file copy_files"
    ),
    "rocksdict": "Rdict.put Rdict.__setitem__ Rdict.write Rdict",
    "zmq": "Socket.__init__",  # a notebook's kernel sends the output of test code through ZeroMQ
}

_WITH_PATH: Final = {
    "cv2": "imwrite",
    "lxml.etree": "_ElementTree.write _ElementTree.write_c14n xmlfile.__init__",
    "polars": "DataFrame.write_csv DataFrame.write_ipc DataFrame.write_json DataFrame.write_parquet",
    "pyarrow": "OSFile output_stream create_memory_map",
    "pyarrow.csv": "write_csv CSVWriter.__init__",
    "pyarrow.feather": "write_feather",
    "pyarrow.ipc": "RecordBatchFileWriter.__init__ RecordBatchStreamWriter.__init__",
    "torch": "save",
}
"""These are refused only with a path to write to, because they also take buffers."""

_PATH_KEYWORDS: Final = ("dest", "f", "file", "filename", "output_file", "path", "sink", "source")


def _refuse_network(problem: str, process: HostProcess, /, *args: Any, **options: Any) -> Any:
    if current_process() is not None:
        refuse(process, f"{problem}; use a library that is written in Python")
    return _refuse_on_hosts(problem, process)


def _refuse_on_hosts(problem: str, process: HostProcess, /, *args: Any, **options: Any) -> Any:
    if process.files is not None:
        refuse(process, f"{problem}; use Python's own files and sockets")
    return NotImplemented


def _refuse_path(problem: str, process: HostProcess, /, *args: Any, **options: Any) -> Any:
    values = (*args[:2], *map(options.get, _PATH_KEYWORDS), options.get("mode"))
    texts = [value for value in values if isinstance(value, str | os.PathLike)]
    if texts and texts[1:] not in (["r"], ["rb"]):
        _refuse_on_hosts(problem, process)
    return NotImplemented


def refusals(module: str, library: ModuleType) -> Iterator[Replacement]:
    for table, rule in ((_NETWORK, _refuse_network), (_ON_HOSTS, _refuse_on_hosts), (_WITH_PATH, _refuse_path)):
        for path in table.get(module, "").split():
            cls, _, name = path.rpartition(".")
            owner = getattr(library, cls, None) if cls else library
            problem = f"{module}.{path.removesuffix('.__init__')} calls the system from C, which cannot be simulated"
            if owner is not None:
                yield Replacement(owner, name, partial(rule, problem))
