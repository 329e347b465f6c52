"""Records what a sweep's row reads from outside the program, so that it is reused only while those inputs are the same.

An input has a name such as ``file:data.csv``, and a state, which is a hash of its content. Python's audit events (PEP
578) report files, folders, processes and connections; tests for existence and ``os.environ`` are wrapped. Only a worker
process is observed, because neither can be undone. The installed packages that it has loaded are inputs too, with their
versions as states.

A file that compiled code opens by itself is not seen. A row that has used a compiled package is therefore computed
again, unless that package is among :data:`_TRANSPARENT`, or the sweep lists its files with ``inputs=``.
"""

from __future__ import annotations

import functools
import hashlib
import importlib.util
import inspect
import os
import socket
import sys
from collections.abc import Callable, Iterable, Iterator
from os import getcwd, stat  # the originals, because a simulated host replaces the attributes of `os`
from pathlib import Path
from stat import S_IFMT, S_ISDIR, S_ISREG
from types import CodeType, FrameType
from typing import Any, Final
from urllib.parse import unquote, urlsplit

from gostore.common.usercode.module_origin import (
    INSTALLED,
    distributions_of,
    is_library,
    is_standard_library,
    is_third_party,
)

Inputs = dict[str, str]
"""The state of each input, by name."""

INPUTS_MAX: Final = 1_000
"""The most inputs that a row lists. A row that has more is never reused."""

UNKNOWN: Final = "unknown"
"""The kind of an input whose state cannot be determined. The rest of its name is the reason."""

PACKAGE: Final = "package:"
"""The prefix of an installed package that a row has loaded. The sweep adds its state, and only if it stores the row."""

READER: Final = "reader:"
"""The prefix of a compiled package that a row has used, and that may have read files unseen."""

BYSTANDER: Final = "bystander:"
"""The prefix of such a package that only the import of another has loaded, as that of pandas loads pyarrow. It is a
:data:`READER` if the user's code refers to it."""

OUTPUT: Final = "output:"
"""The prefix of a file that a row has written. It is no input merely because the function names it."""

_TRANSPARENT: Final = frozenset({
    "numpy", "pandas", "networkx", "matplotlib", "gostore", "aiohttp", "chardet", "cryptography", "greenlet", "msgpack",
    "psutil", "uvloop", "xxhash",
})  # fmt: skip
"""The packages that leave it to Python to open a user's files: NumPy, pandas, and GoStore with its dependencies."""

MISSING: Final = "missing"

_READS: Final = {"open": "file", "os.listdir": "folder", "os.scandir": "folder"}
_OPAQUE: Final = {
    **dict.fromkeys(("subprocess.Popen", "os.system", "os.posix_spawn", "os.spawn", "os.fork"), "starts a process"),
    **dict.fromkeys(("socket.connect", "socket.sendto"), "uses the network"),
}

_MACHINERY: Final = (
    *("importlib._bootstrap", "_frozen_importlib", "linecache", "tempfile", "psutil", "platform"),
    *("gostore.common.usercode.capture", "gostore.common.usercode.module_origin"),
    *("gostore.launch", "gostore.lab.sandbox", "gostore.experiments"),
)
"""The modules whose reads are not inputs: they load code, which has its own hash, or run GoStore's own processes."""

_SOCKET_PAIR_CODE: Final = inspect.unwrap(socket.socketpair).__code__
"""On Windows, ``socketpair`` connects two sockets over the loopback interface. This is not an external input."""

SYSTEM_FOLDERS: Final = ("/proc/", "/sys/", "/dev/", *(folder + os.sep for folder in INSTALLED))

_Signature = tuple[int, ...] | None


class InputRecorder:
    """Observes this process from its creation on. :meth:`take` returns the inputs since the previous call."""

    def __init__(self) -> None:
        self._folder = getcwd()
        self._states: Inputs = {}
        self._paths: dict[tuple[str, str], _Signature] = {}
        self._written: set[str] = set()
        self.has_set_variable = False
        self._module_count = 0
        self._packages: Inputs = {f"{BYSTANDER}ctypes": ""}
        self._outputs: Inputs = {}
        self._hash_once = functools.lru_cache(INPUTS_MAX)(lambda name, signature: state_of(name))
        events = {*_READS, *_OPAQUE, "import", "sqlite3.connect", "os.putenv", "os.unsetenv"}

        def hook(event: str, arguments: tuple[Any, ...]) -> None:
            if event in events:  # Python also reports frequent calls, such as id()
                self._on_event(event, arguments)

        sys.addaudithook(hook)
        self._observe_environment()
        for owner, names in ((os.path, ("exists", "isfile", "isdir")), (Path, ("exists", "is_file", "is_dir"))):
            for name in names:
                self._observe_function(owner, name, "path")
        self._observe_function(os.path, "getsize", "file")
        self._observe_function(Path, "stat", "file")

    def take(self) -> Inputs:
        """Return the recorded inputs, and begin a new record."""
        states = self._states
        paths = self._paths
        outputs = self._outputs
        self._states = {}
        self._paths = {}
        self._written = set()
        self._outputs = {}
        self.has_set_variable = False
        for (kind, path), signature in paths.items():
            name = f"{kind}:{path}"
            if signature is None:
                states[name] = MISSING
            elif (now := _signature_of(path)) is None:
                continue  # a temporary file
            elif kind == "path" or now == signature:
                states[name] = self._hash_once(name, now)
            else:
                states |= unknown(f"{path} changed while the function was running")
        if len(states) > INPUTS_MAX:
            return unknown(f"the function reads more than {INPUTS_MAX:,} files")
        if self._module_count != len(sys.modules):
            self._module_count = len(sys.modules)
            names = [name for name in list(sys.modules) if "." not in name and name[0] != "_" and is_third_party(name)]
            specs = (getattr(sys.modules.get(name), "__spec__", None) for name in sorted(names))  # some are aliases
            self._packages |= {PACKAGE + spec.name.partition(".")[0]: "" for spec in specs if spec}
        lasting = {name: "" for name in outputs if _signature_of(name.removeprefix(OUTPUT)) is not None}
        return states | lasting | self._packages

    def add_path(self, kind: str, given: Any, flags: int = os.O_RDONLY) -> None:
        """Record an access to a path. It is hashed later, because a simulation may be running now."""
        if not isinstance(given, str | bytes | os.PathLike):
            return  # a file descriptor
        path = os.fsdecode(given)
        if getcwd() != self._folder:
            path = os.path.join(getcwd(), path)
        if flags & (os.O_TRUNC | os.O_EXCL | os.O_WRONLY) and len(self._outputs) < INPUTS_MAX:
            self._outputs[OUTPUT + path] = ""
        if flags & (os.O_TRUNC | os.O_EXCL):
            self._written.add(path)
        elif not flags & os.O_WRONLY and path not in self._written and not path.startswith(SYSTEM_FOLDERS):
            self._paths.setdefault((kind, path), _signature_of(path))

    def _on_event(self, event: str, arguments: tuple[Any, ...]) -> None:
        if event in ("os.putenv", "os.unsetenv"):
            self.has_set_variable = True
            return
        if event == "import":
            if arguments[1] is not None:  # Only a compiled module has its file here.
                self._on_compiled_import(arguments[0].partition(".")[0])
            return
        if not _is_for_user(sys._getframe(1).f_back, event):
            return
        if event in _OPAQUE:
            self._states |= unknown(f"the function {_OPAQUE[event]}")
        elif event == "sqlite3.connect":
            path = os.fsdecode(arguments[0])
            if path.startswith("file:"):
                path = unquote(urlsplit(path).path)
            self.add_path("file", path)
            self.add_path("file", f"{path}-wal")  # a commit reaches the main file only at a checkpoint
        else:
            self.add_path(_READS[event], "." if arguments[0] is None else arguments[0], *arguments[2:3])

    def _on_compiled_import(self, package: str) -> None:
        if package not in _TRANSPARENT and not is_standard_library(package):
            importers = (module for module, code in _callers(sys._getframe()) if code.co_name == "<module>")
            is_bystander = any(module.partition(".")[0] in _TRANSPARENT for module in importers)
            self._packages[(BYSTANDER if is_bystander else READER) + package] = ""

    def _observe_function(self, owner: Any, name: str, kind: str) -> None:
        original = getattr(owner, name)

        @functools.wraps(original)
        def observed(path: Any, **options: Any) -> Any:
            if _is_called_by_user(sys._getframe(1)):
                self.add_path(kind, path)
            return original(path, **options)

        setattr(owner, name, observed)

    def _observe_environment(self) -> None:
        original: Callable[[Any, str], str] = type(os.environ).__getitem__
        initial = dict(os.environ)

        def observed(environment: Any, name: str) -> str:
            if isinstance(name, str) and _is_called_by_user(sys._getframe(1)):
                self._states[f"variable:{name}"] = _hash_of(initial.get(name))
            return original(environment, name)

        type(os.environ).__getitem__ = observed  # type: ignore[method-assign]


def unknown(reason: str) -> Inputs:
    """Return an input that keeps a row from being reused."""
    return {f"{UNKNOWN}:{reason}": ""}


def state_of(name: str) -> str:
    """Return the present state of an input."""
    kind, _, subject = name.partition(":")
    if kind == "variable":
        return _hash_of(os.environ.get(subject))
    if name.startswith(PACKAGE):
        return _version_of(subject)
    try:
        mode = stat(subject).st_mode
        if kind == "folder":
            return _hash_of(sorted(os.listdir(subject)))
        if kind == "input" and S_ISDIR(mode):
            files = sorted(path for path in Path(subject).rglob("*") if path.is_file())
            return _hash_of([(path.relative_to(subject).as_posix(), state_of(f"file:{path}")) for path in files])
        if kind in ("file", "input") and S_ISREG(mode):
            with open(subject, "rb") as file:
                return hashlib.file_digest(file, "sha256").hexdigest()[:16]
    except OSError, ValueError:
        return MISSING
    return f"type {S_IFMT(mode):o}"


def _version_of(package: str) -> str:
    """Return the versions of the distributions that provide a package or, if none does, the hash of its files."""
    from importlib.metadata import Distribution  # it would slow the start of every worker

    try:
        spec = importlib.util.find_spec(package)
    except ImportError, ValueError:
        spec = None
    if spec is None:
        return MISSING
    path = Path(next(iter(spec.submodule_search_locations or ()), str(spec.origin)))
    versions = [Distribution.at(folder).version for folder in distributions_of(path)]
    return ", ".join(versions) or state_of(f"input:{path}")


def is_content(state: str) -> bool:
    """Return whether the state of a file is the hash of its content, so that it exists and is a regular file."""
    return state != MISSING and not state.startswith("type ")


def states_of(names: Iterable[str]) -> Inputs:
    """Return the present states of inputs on this machine."""
    return {name: state_of(name) for name in names}


def is_observed(name: str) -> bool:
    """Return whether an input has a state, unlike the marks of outputs, readers and unknown inputs."""
    return not name.startswith((UNKNOWN, READER, OUTPUT))


def find_change(recorded: Inputs, present: Inputs, *, has_declared_inputs: bool) -> str:
    """Return why a row with the ``recorded`` inputs may be out of date, or an empty string if it is not."""
    for name, state in recorded.items():
        kind, _, subject = name.partition(":")
        if kind == UNKNOWN:
            return subject
        if name.startswith(READER) and not has_declared_inputs:
            return f"{subject} can read files unseen (list them with inputs=[...], or pass inputs=[] if it reads none)"
        if is_observed(name) and present.get(name) != state:
            return f"the {kind} {subject} has changed"
    return ""


def without_outputs(named: Inputs, recorded: Inputs) -> Inputs:
    """Return the ``named`` files that a row with the ``recorded`` inputs has not written."""
    outputs = {os.path.abspath(name.removeprefix(OUTPUT)) for name in recorded if name.startswith(OUTPUT)}
    return {name: state for name, state in named.items() if os.path.abspath(name.partition(":")[2]) not in outputs}


def _hash_of(value: object) -> str:
    return hashlib.sha256(repr(value).encode()).hexdigest()[:16]


def _signature_of(path: str) -> _Signature:
    try:
        status = stat(path)
    except OSError, ValueError:
        return None
    return status.st_ino, status.st_size, status.st_mtime_ns, status.st_ctime_ns


def _callers(frame: FrameType | None) -> Iterator[tuple[str, CodeType]]:
    """Yield the module and the code of each frame, from the innermost one."""
    while frame is not None:
        yield str(frame.f_globals.get("__name__")), frame.f_code
        frame = frame.f_back


def _is_called_by_user(frame: FrameType) -> bool:
    wrappers = ("os", "collections.abc", "_collections_abc")  # os.getenv and Mapping.get
    module = next((module for module, _ in _callers(frame) if module not in wrappers), "os")
    return not _is_library(module)


def _is_library(module: str) -> bool:
    # is_library calls the observed methods of Path, so it must not be asked about their callers.
    return is_standard_library(module) or is_library(module)


def _is_for_user(frame: FrameType | None, event: str) -> bool:
    """Return whether an audit event comes from the user's code, or from a library that acts on its behalf."""
    for module, code in _callers(frame):
        if not _is_library(module):
            return True
        if module.startswith(_MACHINERY) or code is _SOCKET_PAIR_CODE:
            return False
        if event.startswith("socket") and module.startswith("gostore."):
            return False  # the client of a launched cluster
    return True
