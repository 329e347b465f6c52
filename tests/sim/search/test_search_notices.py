"""A search says what it has not tested, and explains a failure that comes before the end of ``setup``."""

import asyncio
from dataclasses import dataclass, field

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


async def reads_constants(cluster):
    assert PRICES["tea"] > LIMIT
    assert Mail.__name__


@pytest.mark.parametrize(
    ("check", "name"),
    [
        (reads_a_list, "outbox"),
        (reads_through_a_helper, "outbox"),
        (reads_a_number, "sent"),
        (reads_an_object, "printer"),
        (reads_a_class_attribute, "Mail.archive"),
    ],
)
def test_one_notice_names_the_variable_that_only_the_nodes_have_changed(check, name, capsys):
    search(send, check, services=[Mail], faults="none", seeds=2)
    (notice,) = capsys.readouterr().err.splitlines()
    assert notice.startswith(f"GoStore notice: the test uses {name}, but")


def test_constants_and_the_tests_own_variables_get_no_notice(capsys):
    calls = []

    async def workload(cluster):
        calls.append(await send(cluster))

    assert search(workload, reads_constants, services=[Mail], faults="none", seeds=2)
    assert capsys.readouterr().err == ""


def test_a_protocols_variable_gets_the_notice_too(capsys):
    seen = []

    class Listener:
        def on_request(self, request):
            seen.append(request.kind)
            return True

    async def workload(cluster):
        await cluster.ask("n1", "hello")

    async def check(cluster):
        assert not seen

    gs.search_faults(Listener, workload, check, nodes=1, faults="none", seeds=1)
    assert "the test uses seen, but" in capsys.readouterr().err


async def hold(cluster):
    async with cluster.db.lease(1):
        pass


async def fail(cluster):
    raise AssertionError


@pytest.mark.parametrize(
    ("workload", "options", "count"),
    [(hold, {}, 1), (hold, {"expiry": True}, 0), (hold, {"check": fail}, 0), (lambda cluster: cluster.sleep(1), {}, 0)],
)
def test_only_a_search_that_holds_after_a_lease_advises_expiry(workload, options, count, capsys):
    search(workload, faults="none", seeds=2, **options)
    assert capsys.readouterr().err.count("Pass expiry=True") == count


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
