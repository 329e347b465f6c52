"""Describes in words what a node does in one step, and finds the responsible line of its protocol class."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Final

from gostore.explore.model.global_state import GlobalState, Rules, Step, ViolationFound
from gostore.explore.model.transitions import Outcome
from gostore.explore.walk import Walk
from gostore.protocol.message_labels import text_of as content_of
from gostore.protocol.value_text import stable_repr
from gostore.protocol.values import pack, short, unpack
from gostore.usercode.runtime.error_reports import failure_facts

FORGOTTEN_MAX: Final = 3
"""The maximum number of attributes listed when the description of a crash says which state was lost."""

SAID_CHARACTERS: Final = 40
"""The maximum number of characters of a message that the description of a step quotes."""

ARGUMENTS_CHARACTERS: Final = 10_000
CUT: Final = ", but loses its power before this is saved, and starts again"
"""The clause for the usual crash during a save; see :func:`cut_text`."""


def describe_steps(rules: Rules, steps: Iterable[Step]) -> Iterator[str]:
    """Yield a one-line description of each step, executing the steps from the initial state."""
    walk = Walk(rules)
    for step in walk.along(steps):
        yield text_of(rules, walk.world, step)


def text_of(rules: Rules, world: GlobalState, step: Step) -> str:
    """Return a one-line description of ``step``, which is taken in the global state ``world``."""
    names = rules.nodes.names
    name = names[step.node]
    match step.kind:
        case "message" | "double" | "lose":
            message = rules.nodes.messages[step.what]
            verb = "never receives" if step.kind == "lose" else "receives"
            text = f'{name} {verb} "{content_of(unpack(message.data))}" from {names[message.sender]}'
        case "timer":
            text = f"{name}: the timer {step.what!r} expires"
        case "request":
            ask = rules.clients.next_request(world.clients, step.what)
            text = (
                f"{ask.client} asks {name} to {ask.kind}" if ask.client != name else f"a client asks {name}: {ask.kind}"
            )
            text += f"({stable_repr(unpack(pack(list(ask.args))), ARGUMENTS_CHARACTERS)[1:-1]})" if ask.args else ""
        case "crash":
            text = f"{name} loses its power"
        case "start":
            text = f"{name} starts"
        case _:
            running = rules.nodes.states[world.nodes[step.node]].app >= 0
            text = f"{name} loses its power and starts again" if running else f"{name} starts again"
    outcome = rules.outcome(world, step)
    return text + draws_text(outcome) + cut_text(outcome, step.cut)


def draws_text(outcome: Outcome) -> str:
    """Return a remark such as " (draws choice() = 'heads')" if a callback's outcome depends on its random draws."""
    return f" (draws {outcome.drawn})" if outcome.drawn else ""


def describe_first_draws(rules: Rules, steps: Iterable[Step]) -> str:
    """Return a sentence with the draws of those first starts that are not among ``steps``, or ""."""
    shown = {step.node for step in steps if step.kind == "start"}
    starts = enumerate(rules.first_starts())
    parts = [f"{rules.nodes.names[node]} draws {one.drawn}" for node, one in starts if one.drawn and node not in shown]
    return f"At the start, {'; '.join(parts)}." if parts else ""


def cut_text(outcome: Outcome, cut: int) -> str:
    """Return a clause such as ", but loses its power before this is saved" for a step that a crash interrupts.

    ``cut`` selects one of the crash points of ``outcome``, as :attr:`Step.cut` does. If it is 0, the result is "".
    """
    if not cut:
        return ""
    is_saved = outcome.cuts[abs(cut) - 1].withheld
    if cut > 0 and not is_saved:
        return CUT
    moment = "when this is saved, before it can act on it" if is_saved else "before this is saved"
    return f", but loses its power {moment}{', and starts again' if cut > 0 else ''}"


def is_power_cut(step: Step) -> bool:
    """Return whether ``step`` involves a power failure: a crash, a restart, or a crash during a save."""
    return step.kind in ("crash", "restart") or bool(step.cut)


def cuts_power(rules: Rules, world: GlobalState, step: Step) -> bool:
    """Return whether a node loses its power in ``step``. One that only starts again after a crash does not."""
    return bool(step.cut) or (is_power_cut(step) and rules.nodes.states[world.nodes[step.node]].app >= 0)


def describe_step(rules: Rules, world: GlobalState, step: Step) -> str:
    """Describe a step together with the node's reaction.

    Examples: ``n1 receives "ask" from n2, and answers "yes"``; ``n3 loses its power, and forgets voted = n1``.
    """
    name = rules.nodes.names[step.node]
    if cuts_power(rules, world, step):
        forgotten = _forgotten(rules, world, step)
        moment = ""
        if step.cut:
            is_saved = rules.effects(world, step)[0].withheld
            moment = " just after a value is saved" if is_saved else " before a value is saved"
        return f"{name} loses its power{moment}{f', and forgets {forgotten}' if forgotten else ''}"
    done = _reaction(rules, step, rules.outcome(world, step))
    text = text_of(rules, world, step)
    if step.kind in ("message", "double"):
        message = rules.nodes.messages[step.what]
        text = f'{name} receives "{_quoted(message.data)}" from {rules.nodes.names[message.sender]}'
        text += draws_text(rules.outcome(world, step))
    else:
        done = f"{name} {done}" if done else ""
    return f"{text}, and {done}" if done else text


def describe_earlier_crash(rules: Rules, world: GlobalState, step: Step) -> str:
    """Describe an earlier crash that led to a later step: ``n2 had lost its power, and forgotten copies = {...}``."""
    name, forgotten = rules.nodes.names[step.node], _forgotten(rules, world, step)
    return f"{name} had lost its power{f', and forgotten {forgotten}' if forgotten else ''}"


def describe_stale_overwrite(rules: Rules, step: Step, newer: tuple[int, ...]) -> str:
    """Describe a step in which a stale message overwrote newer state.

    ``newer`` holds the messages with which the node would have replied before the step. Example: ``n1 received "put
    old" from n2; until then, n1 would have answered "got new"``.
    """
    names, message = rules.nodes.names, rules.nodes.messages[step.what]
    return (
        f'{names[step.node]} received "{_quoted(message.data)}" from {names[message.sender]}; '
        f'until then, {names[step.node]} would have answered "{_quoted(rules.nodes.messages[newer[0]].data)}"'
    )


def _quoted(data: bytes) -> str:
    text = content_of(unpack(data))
    return text if len(text) <= SAID_CHARACTERS else f"{text[: SAID_CHARACTERS - 1]}…"


def _reaction(rules: Rules, step: Step, outcome: Outcome) -> str:
    names, messages = rules.nodes.names, rules.nodes.messages
    asker = messages[step.what].sender if step.kind in ("message", "double") else None
    sent: dict[str, dict[int, None]] = {}
    for number in outcome.sent:
        sent.setdefault(_quoted(messages[number].data), {})[messages[number].to] = None
    parts = [
        f'answers "{text}"' if list(to) == [asker] else f'sends "{text}" to {", ".join(names[one] for one in to)}'
        for text, to in sent.items()
    ]
    parts += [f"delivers {short(unpack(data), SAID_CHARACTERS)}" for data in outcome.told.delivered]
    parts += ["answers its client" for _ in outcome.told.replies[:1]]
    return " and ".join([", ".join(parts[:-1]), parts[-1]] if len(parts) > 1 else parts)


def _forgotten(rules: Rules, world: GlobalState, step: Step) -> str:
    """Return the attributes that a node loses by crashing in ``step``, as text such as ``voted = n1``, or ""."""
    name = rules.nodes.names[step.node]
    before = rules.attributes(world).get(name, {})
    try:
        following = rules.after(world, step)
        if step.cut < 0 or step.kind == "crash":  # the loss shows only when the node is up again
            following = rules.after(following, Step("restart", step.node))
        after = rules.attributes(following).get(name, {})
    except ViolationFound:
        return ""
    lost = [f"{key} = {value}" for key, value in before.items() if key in after and after[key] != value]
    return ", ".join(lost[:FORGOTTEN_MAX])


def line_of(
    rules: Rules, world: GlobalState, step: Step, needed: int | None, *, saves: bool = False
) -> tuple[int, str]:
    """Return the number (in the user's own file) and text of the source line that is responsible for ``step``.

    The number is 0 for a plain crash, or if the protocol class runs in another process. ``needed`` selects which of the
    step's messages leads to the violation; if it is None, the line of the reply or delivery is used. With ``saves``, a
    line that saves a value is preferred.
    """
    source = rules.nodes.source_of(step.node)
    outcome = rules.outcome(world, step)
    if outcome.failed is not None:
        facts = outcome.failed.facts or failure_facts(source, outcome.failed.callback, outcome.failed.error)
        return facts["line"], facts["text"]
    if step.kind in ("crash", "restart", "start", "lose"):
        return 0, ""
    acts = rules.nodes.acts(world.nodes[step.node], rules.event(world, step))
    if step.cut:
        write = rules.effects(world, step)[0].write
        acts = [act for act in acts if act.kind == "save"][write - 1 : write]
    elif saves and (saved := [act for act in acts if act.kind == "save"]):
        acts = saved
    elif needed is not None:
        acts = [act for act in acts if act.kind == "send"][needed : needed + 1]
    else:
        acts = [act for act in acts if act.kind in ("reply", "deliver")][-1:] or acts[-1:]
    line = acts[0].line if acts else 0
    return (source.place_of(line)[1], source.source.split("\n")[line - 1].strip()) if line else (0, "")
