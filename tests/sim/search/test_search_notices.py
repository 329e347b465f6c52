"""A search says what it has not tested, and explains a failure that comes before the end of ``setup``."""

import asyncio
import importlib
from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import cached_property, partial

import pytest

import gostore as gs
from tests.support.store_searches import search

outbox = []
sent = 0
LIMIT = 1
PRICES = {"tea": 3, "sizes": {"small", "large"}}


@dataclass
class Printer:
    pages: list = field(default_factory=list)


printer = Printer()


def note_mail():
    global sent  # noqa: PLW0603
    sent += 1


@gs.service("mail")
class Mail:
    archive = []  # noqa: RUF012

    @gs.remote
    async def send(self):
        outbox.append(PRICES["tea"] * LIMIT)
        printer.pages.append("invoice")
        self.archive.append("invoice")
        self.outbox = outbox
        note_mail()


async def send(cluster):
    await cluster.call("n1", "mail", "send")


def count_mails():
    return len(outbox)


async def reads_a_list(cluster):
    assert len(outbox) <= LIMIT


async def reads_through_a_helper(cluster):
    assert count_mails() == 1


async def reads_a_number(cluster):
    assert sent <= LIMIT


async def reads_an_object(cluster):
    assert not printer.pages


async def reads_a_class_attribute(cluster):
    assert not Mail.archive


async def reads_a_default(cluster, mails=outbox):
    assert not mails


async def reads_an_argument(mails, cluster):
    assert not mails


async def reads_the_nodes_attributes(cluster):
    assert Mail.__name__
    assert cluster.instances()["n1"].archive
    assert cluster.instances()["n1"].outbox


async def reads_constants(cluster):
    assert PRICES["tea"] > LIMIT
    assert Mail.__name__


@pytest.mark.parametrize(
    ("check", "name"),
    [
        (reads_a_list, "outbox"),
        (reads_through_a_helper, "outbox"),
        (reads_a_default, "outbox"),
        (partial(reads_an_argument, outbox), "outbox"),
        (reads_a_number, "sent"),
        (reads_an_object, "printer"),
        (reads_a_class_attribute, "Mail.archive"),
    ],
)
def test_a_variable_that_only_the_nodes_have_changed_makes_the_search_inconclusive(check, name):
    found = search(send, check, services=[Mail], faults="none", seeds=2)
    assert found.outcome == "inconclusive"
    assert found.reason.startswith(f"the test reads {name}, but")


def test_constants_and_the_tests_own_variables_keep_the_verdict(capsys):
    calls = []

    async def workload(cluster):
        calls.append(await send(cluster))

    assert search(workload, reads_constants, services=[Mail], faults="none", seeds=2)
    assert capsys.readouterr().err == ""


def test_a_check_that_follows_the_advice_holds(capsys):
    assert search(send, reads_the_nodes_attributes, services=[Mail], faults="none")
    assert capsys.readouterr().err == ""


SHOP = """
import time
import gostore as gs

STARTED = time.time()
SETTINGS = {"started": STARTED}
stock = {"tea": 3}
opened = []
first = None

@gs.service("mail")
class Shop:
    def on_start(self):
        global first
        first = self.node.name
        opened.append(first)

    @gs.remote
    async def send(self):
        stock["tea"] -= 1
        return STARTED, SETTINGS
"""


def test_a_modules_changes_count_but_not_the_values_that_each_import_computes(tmp_path, monkeypatch):
    (tmp_path / "noticed_shop.py").write_text(SHOP, encoding="utf-8")
    monkeypatch.syspath_prepend(tmp_path)
    shop = importlib.import_module("noticed_shop")

    async def check(cluster):
        assert [shop.STARTED, shop.SETTINGS, shop.stock, shop.opened, shop.first]

    assert "the test reads first, opened, stock, but" in search(send, check, services=[shop.Shop], faults="none").reason


class ClosedShelf(Mapping):
    def __len__(self):
        raise RuntimeError("closed")

    def __iter__(self):
        raise RuntimeError("closed")

    def __getitem__(self, key):
        raise RuntimeError("closed")


class Tariff:
    @cached_property
    def price(self):
        return 3


class UnboundProxy:
    @property
    def __class__(self):
        raise RuntimeError("outside a request")


def holder(name, value):
    @gs.service(name)
    class Holder:
        @gs.remote
        async def send(self):
            return getattr(value, "price", None)

    return Holder


@pytest.mark.parametrize("value", [ClosedShelf(), Tariff(), [float("nan")]], ids=["mapping", "cache", "nan"])
def test_unusual_values_cause_no_error_and_keep_the_verdict(value, capsys):
    proxy = UnboundProxy()

    async def check(cluster):
        assert value is not proxy

    assert search(send, check, services=[holder("mail", value), holder("other", [1, 2])], faults="none")
    assert capsys.readouterr().err == ""


@pytest.mark.parametrize("argument", ["check", "always"])
def test_a_protocols_variable_counts_too(argument):
    outbox = []  # It shadows a global variable.

    class Listener:
        def on_request(self, request):
            outbox.append(request.kind)
            return True

    async def workload(cluster):
        await cluster.ask("n1", "hello")

    async def check(cluster):
        assert not outbox

    properties = {"check": check} if argument == "check" else {"always": lambda nodes: not outbox}
    found = gs.search_faults(Listener, workload, nodes=1, faults="none", seeds=1, **properties)
    assert "the test reads outbox, but" in found.reason


@pytest.mark.parametrize("argument", ["nodes", "others", "specification"])
def test_the_variables_of_every_argument_that_gives_a_class_count(argument):
    outbox = []

    class Idle:
        def on_request(self, request):
            return True

    class Listener(Idle):
        def on_request(self, request):
            outbox.append(request.kind)
            return True

    async def workload(cluster):
        await cluster.ask(list(cluster.nodes)[-1], "hello")
        assert not outbox

    system, options = {
        "nodes": ({"idle": Idle, "listener": Listener}, {}),
        "others": (Idle, {"nodes": 2, "others": {"n2": Listener}}),
        "specification": (gs.Specification(Idle, nodes=2, others={"n2": Listener}), {}),
    }[argument]
    assert "the test reads outbox, but" in gs.search_faults(system, workload, faults="none", seeds=1, **options).reason


async def hold(cluster):
    async with cluster.db.lease(1):
        pass


async def fail(cluster):
    raise AssertionError


@pytest.mark.parametrize(
    ("workload", "options", "count"),
    [(hold, {}, 1), (hold, {"expiry": True}, 0), (hold, {"check": fail}, 0), (lambda cluster: cluster.sleep(1), {}, 0)],
)
def test_only_a_search_that_holds_after_a_lease_says_that_it_left_out_expiry(workload, options, count):
    found = search(workload, faults="none", seeds=2, **options)
    assert found.summary.count("Not tried: expired leases (pass expiry=True)") == count


def reader(how):
    @gs.service("reader")
    class Reader:
        async def on_start(self):
            if how == "supervised":
                self.node.start(self.read, restart=True)
            elif how == "plain task":
                self.task = asyncio.create_task(self.read())
            else:
                self.node.start(self.fail_later())

        async def read(self):
            await self.node.db.get("c", "k")

        async def fail_later(self):
            await asyncio.sleep(20)
            await self.node.db.get("other", "k")

    return Reader


@pytest.mark.parametrize("how", ["supervised", "plain task", "later"])
def test_only_a_failure_before_the_end_of_setup_is_explained_as_such(how):
    found = search(lambda cluster: cluster.sleep(30), services=[reader(how)], faults="none")
    assert not found
    assert ("before setup had finished" in str(found)) == (how != "later")


def test_a_failure_of_setup_itself_blames_no_service():
    report = str(search(hold, setup=fail))
    assert "before setup had finished" in report
    assert "Services start" not in report
