"""Refuses an option that is given several values but takes only one. Click would silently keep the last."""

from __future__ import annotations

from collections import Counter
from copy import copy
from typing import Any

import click


def refuse_repeated_options(context: click.Context, arguments: list[str]) -> None:
    """Raise a usage error if ``arguments`` repeat an option of the context's command, or of a subcommand of it.

    Repeating the same value drops nothing, and is allowed. Other mistakes are left to the parser.
    """
    command = copy(context.command)
    options = [one for one in command.params if isinstance(one, click.Option) and not one.count]
    command.params = [_repeatable(one) if one in options else one for one in command.params]
    lenient = copy(context)
    lenient.resilient_parsing = True
    values, rest, _ = command.make_parser(lenient).parse_args(list(arguments))
    for option in options:
        if dropped := _find_dropped(option, values.get(str(option.name), [])):
            raise click.UsageError(f"{dropped} is given more than once, but takes one value; give it once", context)
    if isinstance(command, click.Group) and rest and (subcommand := command.get_command(lenient, rest[0])):
        refuse_repeated_options(click.Context(subcommand, context, rest[0], **subcommand.context_settings), rest[1:])


def _find_dropped(option: click.Option, values: list[Any]) -> str:
    """Return the option's name, with the key for one like ``--set NAME=VALUE``, if a value would replace another."""
    name = " / ".join([max(option.opts, key=len), *option.secondary_opts])
    if not option.multiple:
        return name if any(value != values[0] for value in values) else ""
    keys = Counter(str(value).partition("=")[0] for value in set(values) if "=" in (option.metavar or ""))
    return next((f"{name} {key}" for key, count in keys.items() if count > 1), "")


def _repeatable(option: click.Parameter) -> click.Parameter:
    repeatable = copy(option)
    repeatable.multiple = True
    return repeatable
