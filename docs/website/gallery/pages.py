"""Writes a card's page in Markdown, and names the files that the page needs."""

from __future__ import annotations

import html
import inspect
import os
import re
import textwrap
from collections.abc import Iterable
from pathlib import Path
from types import FunctionType, ModuleType
from typing import Final

from sphinx.ext.napoleon import Config, GoogleDocstring

from docs.course import ROOT
from docs.website.gallery.cards import Card
from docs.website.gallery.products import Products
from docs.website.gallery.subject import Subject
from docs.website.previews import Preview

FOLDER: Final = "copies/gallery"
SOURCES: Final = ROOT / "docs" / FOLDER

_SECTION: Final = re.compile(r"(Problem|Assumptions|Guarantee|Costs?|Left out|Sources?):\s+(.*)", re.DOTALL)

_PAGE: Final = """\
---
hide-toc: true
---

# {title}

{about}

<iframe class="film" name="film" src="films/{name}.html" title="Film: {title}"></iframe>

<p class="buttons">
<a class="button" href="films/{name}.html">Open the film alone</a>
<a class="button" href="films/{name}.html" download>Download the film</a>
<a class="button" href="scripts/{name}.py" download>Download the script</a>
</p>

## How it works

{rules}
```{{eval-rst}}
{description}
```

## The code of the film

Run these lines in a notebook or as a script. They save [the film](/teaching/classroom.md#films) as an offline page.

```{{code-block}} python
:class: film-script

{code}```
{demonstration}
## Measured cost

**In theory:** {cost}.

These cases were measured when the website was built; n is the number of nodes, and m that of edges.

| case | measured | theory |
|---|--:|--:|
{cost_rows}
{model_check}
## Source code

{source_code}
"""

_DEMONSTRATION: Final = """
The class [declares its picture and this demonstration](/protocols/explanations.md) in a module beside it:

```{{literalinclude}} {script}
:lines: {first_line}-
```
"""

_RULES: Final = """\
{items}

The film's switch **Break a rule** plays the same counterexamples. Each
[classic mistake](/protocols/explanations.md#break-a-rule) is a class
that you can run yourself, as in `from {module} import {name}`.

A [subclass](/protocols/algorithms.md#rule-methods) may override the callbacks and these rule methods:

{methods}

## About the class
"""

_MISTAKE: Final = (
    '<div class="mistake"><b>Mistake <code>{name}</code>:</b> {about} <a href="films/{film}.html#{name}" target="film" '
    "onclick=\"document.querySelector('iframe.film').scrollIntoView()\">Watch it fail</a></div>"
)

_MODEL_CHECK: Final = """
## Model check

`gs.explore(gs.algorithms.{class_name}.example())` searches a small instance for violations. The tests run these
scenarios:

| scenario | bounds | properties | what the check cannot find |
|---|---|---|---|
{rows}

[The catalogue](/reference/library.md#what-the-examples-check) explains these terms, and
[the library of algorithms](/protocols/algorithms.md) how to build on the class.
"""


def source_of(card: Card) -> Path:
    """Return the file from which Sphinx reads a card's page."""
    return SOURCES / f"{card.name}.md"


def link_table_to_cards(text: str, cards: Iterable[Card]) -> str:
    """Turn the class names in the manual's table of algorithms into links to their cards."""
    for card in cards:
        name = f"`{card.subject.class_name}`"
        text = text.replace(f"\n| {name} |", f"\n| [{name}](/{FOLDER}/{card.name}.md) |")
    return text


def preview_of(card: Card, products: Products) -> Preview:
    """Return what the gallery's overview shows of a card."""
    return Preview(card.title, _capitalized(card.subject.guarantee), products.thumbnail.encode(), ".svg")


def attachments_of(card: Card, products: Products) -> dict[str, str]:
    """Map the address of each file that a card's page embeds or offers to its text."""
    return {
        f"{FOLDER}/films/{card.name}.html": products.film,
        f"{FOLDER}/scripts/{card.name}.py": card.code,
    }


def page_of(card: Card, products: Products) -> str:
    """Return the Markdown of a card's page."""
    subject = card.subject
    demonstration = _DEMONSTRATION.format(script=_relative(card.script), first_line=card.first_line)
    return _PAGE.format(
        name=card.name,
        title=card.title,
        about=card.about,
        code=card.code,
        demonstration=demonstration if subject.class_name else "",
        rules=_rules_of(card),
        description=_description_of(subject),
        cost=subject.cost.replace("*", r"\*"),
        cost_rows="\n".join(f"| {' | '.join(row)} |" for row in products.cost_rows),
        model_check=_model_check_of(subject),
        source_code=_source_code_of(subject),
    )


def _rules_of(card: Card) -> str:
    """Return an algorithm's numbered rules. Each mistake stands below its rule, with a link that sets the switch."""
    rules = card.subject.rules
    if rules is None:
        return ""
    items = []
    for number, text in enumerate(rules.texts, 1):
        mistakes = [
            _MISTAKE.format(name=one.name, about=html.escape(f"{one.summary} {one.consequence}"), film=card.name)
            for one in rules.breaking(number)
        ]
        items.append(f"<li>{html.escape(text)}{''.join(mistakes)}</li>")
    variant = next(iter(rules.mistakes.values())).cls
    listing = "\n".join(['<ol class="rules">', *items, "</ol>"])
    methods = "\n".join(f"- `{_call_of(getattr(rules.entry, name))}`" for name in rules.methods)
    return _RULES.format(items=listing, module=variant.__module__, name=variant.__name__, methods=methods)


def _call_of(method: FunctionType) -> str:
    """Return the first line of a method's definition, without annotations."""
    keyword = "async def" if inspect.iscoroutinefunction(method) else "def"
    return f"{keyword} {method.__name__}({', '.join(inspect.signature(method).parameters)})"


def _description_of(subject: Subject) -> str:
    """Return the docstring in reStructuredText, in which paragraphs such as "Assumptions: ..." are definitions."""
    prose, has_parameters, parameters = subject.description.partition("\nArgs:\n")
    paragraphs = []
    for paragraph in prose.strip().split("\n\n"):
        if section := _SECTION.fullmatch(paragraph):
            paragraph = f"{section[1]}\n{textwrap.indent(section[2], '   ')}"
        paragraphs.append(paragraph)
    if has_parameters:
        config = Config(napoleon_use_param=False)
        field = str(GoogleDocstring(f"Args:\n{parameters}", config, what="function"))
        # A field list would look different from the definitions above it.
        paragraphs.append(field.replace(":Parameters:", "Parameters\n" + " " * len(":Parameters:"), 1))
    return "\n\n".join(paragraphs)


def _model_check_of(subject: Subject) -> str:
    if subject.scenario_rows is None:
        return ""
    rows = "\n".join(f"| {' | '.join(row)} |" for row in subject.scenario_rows())
    return _MODEL_CHECK.format(class_name=subject.class_name, rows=rows)


def _source_code_of(subject: Subject) -> str:
    own, *bases = subject.modules
    return "\n".join([_listing_of(own, ":open:"), *map(_listing_of, bases)])


def _listing_of(module: ModuleType, options: str = "") -> str:
    file = Path(module.__file__)
    title = file.relative_to(ROOT).as_posix()
    return f":::{{dropdown}} {title}\n{options}\n\n```{{literalinclude}} {_relative(file)}\n```\n:::\n"


def _relative(file: Path) -> str:
    return Path(os.path.relpath(file, SOURCES)).as_posix()


def _capitalized(text: str) -> str:
    return text[0].upper() + text[1:]
