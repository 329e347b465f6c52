"""A notebook widget that asks the reader to predict the result of an experiment before running it.

    gs.predict("Who serves stale reads?", ["nobody", "n1", "everybody"], run)

The experiment runs after the reader has chosen an answer, and then both are shown together. Readers who have committed
to an answer learn more from the result. The choice is stored in the output of the cell, and therefore handed in with
the notebook.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Mapping, Sequence
from html import escape
from typing import Any, Final

import traitlets

from gostore.common.errors import BadRequest
from gostore.common.usage_hints import needs_await, suggests_keywords
from gostore.viz.assets import HOME, build_widget_module
from gostore.viz.live.control.cell_tracker import CellTracker
from gostore.viz.static_image import image, live
from gostore.viz.widget_base import FallbackWidget

CHOICES_MAX: Final = 12
_MARKS: Final = ("your prediction", "right")


class Prediction(FallbackWidget):
    """A widget that asks a multiple-choice question, then runs an experiment; see :func:`predict`.

    ``choice`` is the chosen answer, or None. ``result`` is the value that the experiment returned.
    """

    _esm = build_widget_module(HOME / "predict.js", MARKS=_MARKS)
    _css = (HOME / "predict.css").read_text(encoding="utf-8")
    question = traitlets.Unicode().tag(sync=True)
    choices = traitlets.List(traitlets.Unicode()).tag(sync=True)
    chosen = traitlets.Int(-1).tag(sync=True)
    right = traitlets.Int(-1).tag(sync=True)
    outcome = traitlets.Unicode().tag(sync=True)
    skipped = traitlets.Bool().tag(sync=True)
    """Whether another cell has run since the question was asked. A docked view then no longer hides the answer."""

    def __init__(
        self,
        question: str,
        choices: Sequence[str],
        run: Callable[[], Any] | None = None,
        answer: str | Callable[[Any], str] | None = None,
    ) -> None:
        self._run = run
        self._answer = answer
        self.result: Any = None
        self._task: asyncio.Future[None] | None = None
        super().__init__(question=question, choices=list(choices))
        self.on_msg(self._on_message)
        self._cells = CellTracker(self._on_cell)

    def _on_cell(self) -> None:
        if self._cells.running:
            self.skipped = self.chosen < 0
            self._cells.close()

    @property
    def choice(self) -> str | None:
        """The answer that the reader chose for the prediction question, or None."""
        return self.choices[self.chosen] if self.chosen >= 0 else None

    def choose(self, choice: str) -> None:
        """Choose an answer to the prediction question, as a click does. Only the first choice counts.

        Args:
            choice: One of the possible answers.

        Raises:
            BadRequest: The answer is not among the choices.
        """
        if choice not in self.choices:
            raise BadRequest(f"{choice!r} is not a choice; the choices are {', '.join(self.choices)}")
        if self.chosen >= 0:
            return
        self.chosen = self.choices.index(choice)
        self._keep()
        try:
            result = self._run() if self._run is not None else None
        except Exception as error:  # an exception from the reader's experiment is shown as its result
            self._end(error)
            return
        if needs_await(result):
            self._task = asyncio.ensure_future(self._wait(result))
        else:
            self._end(result)

    async def _wait(self, pending: Any) -> None:
        try:
            self._end(await pending)
        except Exception as error:  # an exception is shown as the result
            self._end(error)

    def _end(self, result: Any) -> None:
        self.result = result
        if self._run is not None:
            self.outcome = _shown(result)
        if not isinstance(result, Exception):  # a failed experiment confirms no answer
            answer = self._answer(result) if callable(self._answer) else self._answer
            if answer in self.choices:
                self.right = self.choices.index(answer)
        self._keep()

    def _on_message(self, _: Any, content: Any, __: Any) -> None:
        if isinstance(content, Mapping) and content.get("type") == "choose" and content.get("choice") in self.choices:
            self.choose(content["choice"])

    def still(self) -> str:
        """Return static HTML with the question, the chosen answer and the result."""
        items = []
        for i, choice in enumerate(self.choices):
            marks = [word for word, marked in zip(_MARKS, (self.chosen, self.right), strict=True) if i == marked]
            words = f" <b>({', '.join(marks)})</b>" if marks else ""
            items.append(f"<li>{escape(choice)}{words}</li>")
        return live(self.place, f"<p><b>{escape(self.question)}</b></p><ul>{''.join(items)}</ul>{self.outcome}")

    def __repr__(self) -> str:
        return f"<Prediction: {self.question} {self.choice or 'nothing chosen yet'}>"


@suggests_keywords
def predict(
    question: str,
    choices: Sequence[str],
    run: Callable[[], object] | None = None,
    *,
    answer: str | Callable[[Any], str] | None = None,
) -> Prediction:
    """Ask a question, then run an experiment and show its result next to the chosen answer.

    To hide the answer from the reader, hide the source of the cell ("Hide Selected Code" in JupyterLab's menu View).

    Args:
        question: The text of the question.
        choices: The possible answers, at least two.
        run: A function or coroutine function that runs after the choice. Its result is displayed like that of a cell.
        answer: The correct choice, or a function that determines it from the result. Nothing is marked as right if the
            experiment fails.

    Returns:
        The widget with the question.

    Raises:
        BadRequest: The choices are invalid, ``answer`` is not among them, or ``run`` is not a function.

    Example::

        gs.predict("How many of 5 nodes are a majority?", ["2", "3", "4"], lambda: 5 // 2 + 1, answer=str)
    """
    if isinstance(choices, str):
        choices = [choices]
    labels = [str(choice) for choice in choices]
    if not 2 <= len(dict.fromkeys(labels)) == len(labels) <= CHOICES_MAX:
        raise BadRequest(f"choices = {labels!r:.100}: expected 2 to {CHOICES_MAX} different answers")
    if run is not None and not callable(run):
        raise BadRequest(
            f"run = {run!r:.100}: expected a function, e.g. lambda: cluster.plot(); it runs after the choice"
        )
    if isinstance(answer, str) and answer not in labels:
        raise BadRequest(f"answer = {answer!r} is not one of the choices {', '.join(labels)}")
    return Prediction(question, labels, run, answer)


def _shown(result: Any) -> str:
    """Render an experiment's result, or the exception that it raised, as HTML."""
    if isinstance(result, Exception):
        return f"<pre>{escape(type(result).__name__)}: {escape(str(result))}</pre>"
    if result is None:
        return ""
    html = getattr(result, "_repr_html_", None)
    text = html() if callable(html) else None
    if text:
        return str(text)
    bundle = getattr(result, "_repr_mimebundle_", lambda **_: None)(include=None, exclude=None)
    if svg := ((bundle[0] if isinstance(bundle, tuple) else bundle) or {}).get("image/svg+xml"):
        return image(svg, repr(result))
    plain = str(result) if isinstance(result, str) else repr(result)
    return f"<pre>{escape(plain)}</pre>"
