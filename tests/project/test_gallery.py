"""The gallery has a card for every algorithm. The website's build runs them all, and ``on_the_website.py`` looks."""

from dataclasses import replace

import pytest

import gostore as gs
from docs.website.gallery import products
from docs.website.gallery.cards import read_card, read_cards
from tests.algorithms.entry import Cost
from tests.support.extras import import_or_skip

SCRIPT = '''"""Echo

Two nodes.
"""

import gostore as gs

with gs.simulate(gs.algorithms.Echo, 2, latency=1) as cluster:
    view = cluster.view()
    view.caption("The wave begins.")  # thumbnail
    cluster.wait_settled_sync()
    view.save("echo.html")
'''


@pytest.fixture
def card(tmp_path, monkeypatch):
    """A card with a small script and an empty cache."""
    monkeypatch.setattr(products, "CACHE", tmp_path / "cache")
    script = tmp_path / "echo.py"
    script.write_text(SCRIPT, encoding="utf-8")
    [subject] = [card.subject for card in read_cards() if card.name == "echo"]
    costs = [Cost(2, 4.0, "messages", is_bound=True)]
    return read_card(replace(subject, class_name="", measure=lambda: costs), script)


def test_every_algorithm_has_a_card_whose_script_runs_it():
    classes = {name for name in gs.algorithms.__all__ if isinstance(getattr(gs.algorithms, name), type)}
    scripts = {card.subject.class_name: card.code for card in read_cards()}
    entries = classes - set(gs.algorithms.STAND_INS)
    assert [name for name in entries if f"gs.algorithms.{name}" not in scripts.get(name, "")] == []
    assert {"ring", "replication", "gossip"} <= {card.name for card in read_cards()}


def test_the_card_of_an_entry_is_its_demonstration(tmp_path, monkeypatch):
    pages = import_or_skip("docs.website.gallery.pages", extra="docs")
    monkeypatch.setattr(products, "CACHE", tmp_path)
    [card] = [card for card in read_cards() if card.name == "causal_broadcast"]
    made = products.products_of(replace(card, subject=replace(card.subject, measure=list)))
    assert made.thumbnail.count("data-node=") == 3
    page = pages.page_of(card, made)
    assert "gs.demo(gs.algorithms.CausalBroadcast)" in page
    assert page.partition("## How it works")[2].count("<li>") == len(gs.rules(gs.algorithms.CausalBroadcast).texts)
    assert "\n| `example()` | exhaustive: 3 nodes" in page
    assert '<a href="films/causal_broadcast.html#OnlyFifo" target="film"' in page


def test_a_missing_or_incomplete_script_is_refused(card):
    card.script.write_text(SCRIPT.replace("  # thumbnail", ""), encoding="utf-8")
    with pytest.raises(ValueError, match="# thumbnail"):
        read_card(card.subject, card.script)
    card.script.unlink()
    with pytest.raises(ValueError, match="echo has no card"):
        read_card(card.subject, card.script)


def test_a_cost_that_contradicts_its_formula_is_not_published(card):
    wrong = replace(card.subject, measure=lambda: [Cost(5, 4, "messages")])
    with pytest.raises(ValueError, match="contradicts the formula"):
        products.measure_costs(replace(card, subject=wrong))


def test_a_card_runs_again_only_if_its_script_or_gostore_has_changed(card, monkeypatch):
    first = products.products_of(card)
    assert first.cost_rows == [["messages", "2", "at most 4"]]
    assert 'data-message="Explorer"' in first.thumbnail or 'data-message="EchoReply"' in first.thumbnail

    card.script.write_text(SCRIPT.replace("Echo, 2", "Echo, 3"), encoding="utf-8")
    second = products.products_of(card)
    assert [one.thumbnail.count("data-node=") for one in (first, second)] == [2, 3]

    monkeypatch.setattr(products, "save_film", lambda card: pytest.fail("the script has run again"))
    assert products.products_of(card) == second
    monkeypatch.setattr(products, "_digest_of_gostore", lambda: "another version")
    with pytest.raises(pytest.fail.Exception, match="has run again"):
        products.products_of(card)
