"""The description of the program that a simulated host runs."""

from __future__ import annotations

import dis
import gc
import importlib.util
import inspect
import os
import re
import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import partial
from types import CodeType
from typing import Any, Final

from gostore.common.errors import ConfigError
from gostore.common.system.bytecode_self_tests import self_test
from gostore.common.usage_hints import suggests_keywords
from gostore.common.user_arguments import read_signature
from gostore.common.usercode.module_origin import home_of, is_library

Program = Callable[[], Any]

_ENTRY_POINT: Final = re.compile(r"\w+(\.\w+)*(:\w+(\.\w+)*)?")


class Host:
    """A program that runs as a process on a simulated host: ``gs.Host("app:main", env={"NODE_ID": "1"})``.

    Every start imports your modules anew, so their globals die with the process. A function that is given as an object
    gets a copy of its variables instead. Installed packages are shared. Output and logging go to the host's log.

    The program may call ``asyncio.run`` and ``sys.exit``, and start threads. Its process ends when a plain function
    returns; the tasks of an ``async`` function keep running.

    Args:
        target: ``"module:function"``, a module to run as with ``python -m``, the path of a script, or a function.
        env: Environment variables, which are added to a copy of ``os.environ``.
        argv: The program's arguments, which become ``sys.argv[1:]``.

    Raises:
        ConfigError: An argument is invalid, or the script does not exist.
    """

    @suggests_keywords
    def __init__(
        self,
        target: str | os.PathLike[str] | Program,
        *,
        env: Mapping[str, str] | None = None,
        argv: Sequence[str] = (),
    ) -> None:
        if isinstance(target, os.PathLike):
            target = os.fspath(target)
        if not isinstance(target, str):
            check_function("a Host", target)
        elif target.endswith(".py"):
            if not os.path.isfile(target):
                raise ConfigError(f"the script {target!r} of a Host does not exist in {os.getcwd()}")
        elif not _ENTRY_POINT.fullmatch(target):
            raise ConfigError(f"a Host runs 'module:function', 'module' or 'script.py', got {target!r:.100}")
        env = {} if env is None else env
        if not isinstance(env, Mapping) or not all(isinstance(text, str) for text in (*env, *env.values())):
            raise ConfigError(f"env of a Host must map strings to strings, got {env!r:.100}")
        if not isinstance(argv, list | tuple) or not all(isinstance(text, str) for text in argv):
            raise ConfigError(f"argv of a Host must be a list of strings, got {argv!r:.100}")
        self.target: str | Program = target
        self.env = dict(env)
        self.argv = list(argv)

    def __repr__(self) -> str:
        return f"Host({self.target!r}, env={self.env!r}, argv={self.argv!r})"


def check_function(owner: str, function: Any) -> None:
    """Raise :class:`ConfigError` unless ``function`` can be called without arguments."""
    try:
        read_signature(function).bind()
    except TypeError, ValueError:
        if inspect.iscoroutine(function):
            function.close()
        raise ConfigError(
            f"{owner} needs an async function without arguments or gs.Host('module:function'), got {function!r:.100}; "
            "pass `main`, not `main()`, bind arguments with functools.partial, and read the host's name with "
            "socket.gethostname()"
        ) from None


def check_private_package(package: str) -> None:
    top = package.partition(".")[0]
    if top in ("gostore", "__main__", *sys.stdlib_module_names):
        raise ConfigError(
            f"private_modules: all hosts must share {package!r}; list only your own or installed packages"
        )
    if top not in sys.modules and not (top and importlib.util.find_spec(top)):
        raise ConfigError(f"private_modules: there is no module {package!r}; give the name that your program imports")


def modules_used_by(program: object) -> Iterator[str]:
    """Yield the modules of a function, and of the globals and closure variables that it and its helpers use."""
    pending = [program]
    seen = {}
    while pending:
        if id(value := pending.pop()) in seen:
            continue
        seen[id(value)] = value
        yield home_of(value)
        if isinstance(value, partial):
            pending += [value.func, *value.args, *value.keywords.values()]
        elif inspect.ismethod(value):
            pending += [value.__func__, value.__self__]
        elif inspect.isclass(value) and not is_library(value.__module__):
            pending += [*value.__bases__, *vars(value).values()]
        elif inspect.isfunction(value) and not is_library(value.__module__):
            pending += gc.get_referents(*value.__closure__ or ())
            pending += [value.__globals__.get(name) for name in _global_names(value.__code__)]


def _global_names(code: CodeType) -> Iterator[str]:
    yield from (step.argval for step in dis.get_instructions(code) if step.opname in ("LOAD_GLOBAL", "LOAD_NAME"))
    for inner in filter(inspect.iscode, code.co_consts):
        yield from _global_names(inner)


@self_test("find the global variables of a host's program")
def _finds_global_names() -> bool:
    return list(_global_names(compile("a.b(lambda c: c + d)", "<sample>", "eval"))) == ["a", "d"]
