"""Freezes a release: stores the results of its programs in ``corpus/postN``, and the members of its library.

Run it with the interpreter of that release, and pass ``postN``. It writes only missing files, as a stored result never
changes. A program is a function whose name begins with ``program_``; the ``repr`` of its value is its result.
One that begins with ``program_keys_of_`` returns a list of keys, to which a later release may add.
"""

from __future__ import annotations

import ast
import dataclasses
import functools
import importlib
import importlib.util
import inspect
import json
import pkgutil
import re
import sys
from pathlib import Path

import gostore as gs

CORPUS = Path(__file__).with_name("corpus")
LIBRARY = "gostore.algorithms"


@functools.cache
def programs_in(file):
    """Return the programs of a file by name. Its classes are captured like those of a notebook."""
    spec = importlib.util.spec_from_file_location(f"corpus_{file.parent.name}_{file.stem}", file)
    module = sys.modules[spec.name] = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    return {name.removeprefix("program_"): value for name, value in vars(module).items() if name.startswith("program_")}


def signature_of(function):
    """Return the parameters of a function, such as "async (self, key, attempt=0)"."""
    parameters = [one.replace(annotation=one.empty) for one in inspect.signature(function).parameters.values()]
    text = re.sub(r"<(?:class|function) '?(?:[\w.]+\.)?(\w+)[^>]*>", r"\1", str(inspect.Signature(parameters)))
    return f"async {text}" if inspect.iscoroutinefunction(function) else text


@functools.cache
def class_statements(module):
    tree = ast.parse(inspect.getsource(sys.modules[module]))
    return {node.name: node for node in tree.body if isinstance(node, ast.ClassDef)}


@functools.cache
def own_members(cls):
    """Return the signature of each method that a class defines itself, and "" for each attribute."""
    members = dict.fromkeys(inspect.get_annotations(cls), "")
    for node in ast.walk(class_statements(cls.__module__)[cls.__name__]):
        match node:
            case ast.Attribute(ast.Name("self"), name, ast.Store()):
                members[name] = ""
    for name, value in vars(cls).items():
        function = getattr(value, "__func__", value)
        members[name] = signature_of(function) if inspect.isfunction(function) else ""
    if issubclass(cls, tuple):
        members["__init__"] = signature_of(cls)
    elif dataclasses.is_dataclass(cls):
        members["__init__"] = signature_of(cls.__init__)
    return members


def public_members(cls):
    members = own_members(cls)
    return {name: members[name] for name in sorted(members) if name == "__init__" or not name.startswith("_")}


def bases_of(cls):
    return [base for base in cls.__mro__ if base.__module__.startswith(f"{LIBRARY}.")]


def path_of(definition):
    return f"{definition.__module__.removeprefix(f'{LIBRARY}.')}.{definition.__name__}"


def library_members():
    """Describe each class of the library. The parameters of a message's ``__init__`` are its fields."""
    described = {}
    for found in pkgutil.iter_modules(gs.algorithms.__path__, f"{LIBRARY}."):
        module = importlib.import_module(found.name)
        for name in class_statements(found.name):
            if not name.startswith("_"):
                cls = getattr(module, name)
                described[path_of(cls)] = {
                    "bases": list(map(path_of, bases_of(cls)[1:])),
                    "members": public_members(cls),
                }
    return described


def store(file, values):
    lines = [f" {json.dumps(name)}: {json.dumps(value)}" for name, value in values.items()]
    file.write_text("{\n" + ",\n".join(lines) + "\n}\n", "utf-8")


def main():
    folder = CORPUS / sys.argv[1]
    if not (folder / "members.json").exists():
        store(folder / "members.json", library_members())
    for file in sorted(folder.glob("*.py")):
        if not file.with_suffix(".json").exists():
            store(file.with_suffix(".json"), {name: repr(program()) for name, program in programs_in(file).items()})


if __name__ == "__main__":
    main()
