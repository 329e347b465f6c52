"""The public checks of lab 02. Each is given your class, which runs on simulated nodes, and seeded randomness."""

import asyncio
from contextlib import suppress

import gostore as gs
from gostore.check import Outcome
from gostore.check.deliveries import Delivered
from gostore.core.errors import GoStoreError
from gostore.lab import Wrong, asked, check, last_message, request_events, simplest
from gostore.lab.adversary import Adversary, Allowed
from gostore.protocol.values import pack

NODES = 4
REACHED = "Which text does the reader wait for, and does that one still come?"
OVERTAKEN = "A later text had been delivered when this one came. What becomes of a text that comes late?"
EARLY = "An earlier text was still missing when this one came. What becomes of a text that comes early?"
AGAIN = "Each of its messages was lost. Who sends it once more, and for how long?"
FORGOTTEN = "A single text is sent until it arrives, and this one was not. Which answer made its sender forget it?"
UNANSWERED = "You have taken the text over. Who calls request.reply()?"
QUIET_S = 20.0
LONG_S = 60.0
TROUBLE = Allowed(loss=[0.0, 0.1, 0.3], twice=[0.0, 0.3], slow_s=[0.0, 0.02, 0.3], late_s=[0.0, 3.0], cut_off=2)


OTHER = "me.deliver(text) gets the text as it was sent, and nothing else."
ELSEWHERE = "This text was for another node. Where do you keep the texts to each of them?"


class Letters:
    """Sends texts, and knows what each node should deliver: for each sender the texts in the order sent."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.sent = {}
        self.asking = []

    async def send(self, source, target, text):
        """Hand a text to a node. Whether the node answers the request is its own business."""
        self.sent.setdefault((source, target), []).append(text)
        self.asking.append(asyncio.create_task(self._ask(source, target, text)))
        await self.cluster.sleep(0.005)  # a request takes up to 2 ms, and the next must not overtake it

    async def _ask(self, source, target, text):
        with suppress(GoStoreError):
            await self.cluster.ask(source, "send", target, text, timeout_s=QUIET_S / 2)

    def answered(self):
        """Each node has answered when it was handed a text."""
        for operation in self.cluster.history:
            if operation.outcome is not Outcome.OK:
                _, text = operation.argument["args"]
                raise Wrong(f"{operation.argument['node']} was handed {text!r}, and did not answer",
                            hint=UNANSWERED, about=[operation])  # fmt: skip

    def judge(self, lost="", twice="", order="", *, reached="", forgotten="", only_lost=False):
        """Compare with what was delivered. The texts of each sender are different from those of others.

        ``reached``: the hint for a text that reached its reader and was never delivered, if it is not that of ``lost``.
        ``forgotten``: the hint for one that never reached it, and whose sender got an answer after its last try.
        ``only_lost``: whether texts come twice or in another order is the question of other checks.
        """
        known = {}
        for (_, target), texts in self.sent.items():
            known.setdefault(target, []).extend(texts)
        for delivery in self.cluster.deliveries:
            if delivery.value not in known.get(delivery.node, ()):
                ways = [way for way, texts in self.sent.items() if delivery.value in texts]
                if ways and delivery.node != ways[0][0]:  # else it has its own text back, in an answer
                    raise Wrong(f"{delivery.node} delivered {delivery.value!r}, which was sent to {ways[0][1]}",
                                hint=ELSEWHERE, about=[delivery])  # fmt: skip
                raise Wrong(f"{delivery.node} delivered {delivery.value!r}, which nobody sent to it",
                            hint=OTHER, about=[delivery])  # fmt: skip
        for (source, target), texts in self.sent.items():
            got = [d for d in self.cluster.deliveries if d.node == target and d.value in texts]
            values = [delivery.value for delivery in got]
            if values == texts:
                continue
            about = f"{source} sent {target} {len(texts)} text{'s' * (len(texts) > 1)}"
            for text in dict.fromkeys(texts):
                if values.count(text) < texts.count(text):
                    count = f"was delivered {values.count(text)} of {texts.count(text)} times"
                    found = [] if text in values else last_message(self.cluster, target, text)
                    if text not in values:
                        count = f"reached {target}, and was never delivered" if found else "was never delivered"
                    hint = lost
                    if found:
                        hint, found = self.overtaken(texts, got, text, found[0], reached) or (reached or lost, found)
                    elif text not in values:
                        tries = self.tries(source, text)
                        if forgotten and (found := self.answer_since(source, target, tries)):
                            hint = forgotten
                        elif not lost and len(tries) > 1:
                            hint = AGAIN
                    raise Wrong(f"{about}; {text!r} {count}", time_s=self.cluster.sim.now, hint=hint,
                                about=[*self.facts(source, target, text), *found])  # fmt: skip
                if values.count(text) > texts.count(text) and not only_lost:
                    same = [delivery for delivery in got if delivery.value == text][: texts.count(text) + 1]
                    raise Wrong(f"{about}; {text!r} was delivered {values.count(text)} times, not {texts.count(text)}",
                                hint=twice, about=same)  # fmt: skip
            if only_lost:
                continue
            index = next(i for i, (one, other) in enumerate(zip(values, texts, strict=True)) if one != other)
            late = next(delivery for delivery in got[index:] if delivery.value == texts[index])
            raise Wrong(f"{about}; {values[index]!r} was delivered before {texts[index]!r}", time_s=got[index].time_s,
                        hint=order, about=[got[index], late])  # fmt: skip

    def overtaken(self, texts, got, text, arrival, late):
        """The hint and the facts if a text was thrown away as it came before an earlier one, or after a later one.

        ``late``: whether to look for the second case, too.
        """
        place = texts.index(text)
        for delivery in got:
            if texts.index(delivery.value) < place and delivery.time_s > arrival.time_s:
                return EARLY, [arrival, delivery]
            if late and texts.index(delivery.value) > place and delivery.time_s < arrival.time_s:
                return OVERTAKEN, [delivery, arrival]
        return None

    def tries(self, source, text):
        """The messages with which a text was sent."""
        return self.cluster.events.of_kind(
            "send", node=source, where=lambda event: pack(text) in event.data.get("content", b"")
        )

    def answer_since(self, source, target, tries):
        """The first message from the target to the source after the last of these, as a list."""
        return self.cluster.events.of_kind(
            "recv", node=source, where=lambda e: tries and e.data["from"] == target and e.time_s > tries[-1].time_s
        )[:1]

    def facts(self, source, target, text):
        """The requests to send a text, and its deliveries."""
        sent = [o for o in self.cluster.history if o.argument == {"node": source, "args": [target, text]}]
        return [
            *request_events(self.cluster, *sent),
            *(d for d in self.cluster.deliveries if (d.node, d.value) == (target, text)),
        ]


def run(post, rng, script, nodes=NODES, **options):
    """``script(cluster, letters)``, then time for what is still under way."""
    with post.simulate(nodes, rng, **options) as cluster:
        letters = Letters(cluster)

        async def play():
            await script(cluster, letters)
            await cluster.sleep(QUIET_S)

        cluster.run(play())
    return letters


def basics(post, rng):
    """Two texts, one after the other, and nothing goes wrong: a mistake here says nothing about a check's question."""

    async def two(cluster, letters):
        for text in ("the first text", "the second text"):
            await letters.send("n1", "n2", text)
            await cluster.sleep(0.5)

    run(post, rng, two).judge(
        "The network works, and nothing else is under way. Where does this text end?",
        "The network doubles nothing yet. How often do you send this text, and how often do you deliver it?",
        "Nothing overtakes anything yet. Who keeps the first text back?",
    )


SENT = {"n1": ["n1: first", "n1: second"], "n3": ["n3: only"]}


def in_order(delivered):
    """n2 delivers the texts of each sender at most once, and in the order in which they were sent."""
    for sender, texts in SENT.items():
        got = [text for text in delivered.get("n2", []) if text in texts]
        if got != texts[: len(got)]:
            return f"{sender} sent {texts}, and n2 delivered {got}"
    return None


SPECIFICATION = gs.Specification(
    nodes=3,
    ask={sender: [("send", "n2", text) for text in texts] for sender, texts in SENT.items()},
    timers=20,
    check=Delivered(in_order),
)
NOT_SPECIFIED = "whether every text arrives in the end, and how many messages that takes"


@check(points=2, hint="The network lost it. Who will notice?", once=True)
def every_text_arrives(post, rng):
    """Directed: first nothing goes wrong, then messages are lost, then a link is cut for a minute."""
    basics(post, rng)

    async def calm(cluster, letters):
        for number in range(3):
            await letters.send("n1", "n2", f"to n2: {number}")
            await letters.send("n1", "n3", f"to n3: {number}")

    async def two_senders(cluster, letters):
        for number in range(3):
            await letters.send("n1", "n2", f"from n1: {number}")
            await letters.send("n3", "n2", f"from n3: {number}")

    async def odd(cluster, letters):
        for text in ("", " a, b: 1; [2] ", "two\nlines", "Two\nlines", "7"):
            await letters.send("n1", "n2", text)

    async def both_lost(cluster, letters, targets):
        lost = await cluster.faults.loss(1.0, source="n1")
        for number, target in enumerate(targets):
            await letters.send("n1", target, f"to {target}: {number}")
        await cluster.sleep(1.0)
        await cluster.faults.heal(lost)

    async def lossy(cluster, letters):
        await cluster.faults.loss(0.3, source="n1")
        for number in range(20):
            await letters.send("n1", "n2", f"text {number}")

    async def long_cut(cluster, letters):
        cut = await cluster.faults.partition(["n1"], ["n2"])
        for number in range(120):
            await letters.send("n1", "n2", f"text {number}")
            await cluster.sleep(LONG_S / 120)
        await cluster.faults.heal(cut)

    letters = run(post, rng, calm)
    letters.judge(lost="n2 got number 1 and n3 number 2. What does n3 wait for?", only_lost=True)
    letters.answered()
    run(post, rng, two_senders).judge(
        lost="n1's first text and n3's first text have the same number. Who sent it?", only_lost=True
    )
    run(post, rng, odd).judge(lost="A text may be empty, and may contain any characters.", only_lost=True)
    forgotten = ""
    for targets in (["n2", "n2"], ["n2", "n3"]):
        letters = run(post, rng, lambda *args, targets=targets: both_lost(*args, targets))
        if letters.cluster.events.of_kind("recv", where=lambda event: event.data["from"] == "n1"):  # it tries again
            forgotten = FORGOTTEN
            letters.judge(lost=f"n1 sent a text to {targets[0]}, then one to {targets[1]}, and both were lost. "
                               "Which of them does it still have?", reached=REACHED, only_lost=True)  # fmt: skip
    run(post, rng, lossy).judge(reached=REACHED, forgotten=forgotten, only_lost=True)
    run(post, rng, long_cut).judge(
        lost="The link was cut for a minute. Who still tries?", reached=REACHED, only_lost=True
    )


@check(points=2, hint="How does the receiver know that it is the same text?", once=True)
def no_text_comes_twice(post, rng):
    """Directed: equal texts, then lost acknowledgements, then sixty texts under way, many of which come twice.

    Messages hardly overtake each other: that is the question of other checks.
    """
    basics(post, rng)

    async def equal(cluster, letters):
        for text in ("yes", "yes", "no", "yes"):
            await letters.send("n1", "n2", text)
            await cluster.sleep(0.5)

    async def deaf(cluster, letters):
        await cluster.faults.loss(0.5, source="n2")
        for number in range(10):
            await letters.send("n1", "n2", f"text {number}")

    async def copies(cluster, letters):
        await cluster.faults.duplicate(1.0)
        for number in range(3):
            await letters.send("n1", "n2", f"text {number}")
            await cluster.sleep(0.5)

    async def many(cluster, letters):
        await cluster.faults.duplicate(0.5)
        await cluster.faults.delay(0.4)
        for number in range(60):
            await letters.send("n1", "n2", f"text {number}")
        await cluster.sleep(0.8)
        await cluster.faults.heal()

    run(post, rng, equal).judge(lost='She says "yes" twice. How often does he hear it?')
    run(post, rng, deaf).judge()
    run(post, rng, copies).judge()
    again = "Sixty texts are under way. Which two of them have the same number?"
    run(post, rng, many).judge(lost=again, twice=again, order=again)


@check(points=2, hint="Did the reader see the answer before the question?", once=True)
def the_order_is_that_of_sending(post, rng):
    """Directed: messages overtake each other, at last by seconds."""
    basics(post, rng)

    async def slow(cluster, letters):
        await cluster.faults.delay(0.0, 0.05)
        for number in range(20):
            await letters.send("n1", "n2", f"text {number}")

    async def old_copies(cluster, letters):
        await cluster.faults.duplicate(1.0)
        await cluster.faults.delay(0.0, 2.0)
        for number in range(12):
            await letters.send("n1", "n2", f"text {number}")
            await cluster.sleep(0.5)

    run(post, rng, slow).judge(lost="Seven came before six. What happens to six?")
    old = "This copy is seconds old. How does the receiver know?"
    run(post, rng, old_copies).judge(lost=old, twice=old, order=old)


@check(points=1, hint="Open the diagram at this moment. Follow this text from its sender.", once=True, given=True)
def no_order_breaks_it(post, rng):
    """Every order of the messages of two senders, with two time-outs: the shortest failure."""
    post.explore(SPECIFICATION, timers=2, worlds_max=40_000, answers=False)


@check(points=2, hint="Open the diagram at this moment. Follow this text from its sender.")
def exactly_once_in_order(post, rng):
    """Random: messages are lost, double, and late by seconds; links are cut and heal; clocks differ."""

    async def all_of_it(cluster, letters):
        adversary = Adversary(cluster, rng, TROUBLE)
        await adversary.begin()
        for number in range(30):
            source, target = rng.sample(list(cluster.nodes), 2)
            await letters.send(source, target, f"{source} to {target}: {rng.choice(['again', number])}")
            if number % 6 == 5:
                await cluster.sleep(rng.random())
                await adversary.strike()
        await adversary.end()

    run(post, rng, all_of_it, clocks_differ=True).judge()


@check(points=1, hint='The "got it" was lost. What does the sender do, and what do you answer?', once=True, given=True)
def it_comes_to_rest(post, rng):
    """Directed: once everything has been delivered, nobody sends any more."""
    calm = 'Nothing was lost. Who gets the "got it", and what does it do then?'
    simplest(lambda: rests(post, rng, 0.5), lambda: rests(post, rng, 0.0, calm))
    rests(post, rng, 0.0, "It was a single text. Who still waits for something?", 1)


def rests(post, rng, loss, hint="", texts=10):
    with post.simulate(3, rng) as cluster:
        letters = Letters(cluster)

        async def play():
            await cluster.faults.loss(loss)
            for number in range(texts):
                await letters.send("n1", "n2", f"text {number}")
                await letters.send("n3", "n2", f"text {number} of n3")
            await cluster.sleep(QUIET_S)
            await cluster.faults.heal()
            await cluster.sleep(5.0)
            begin = cluster.sim.now
            await cluster.sleep(10.0)
            return cluster.events.of_kind("send", where=lambda event: event.time_s > begin)

        sent = cluster.run(play())
        if sent:
            raise Wrong(f"all was delivered, and {len(sent)} more messages in ten seconds", time_s=cluster.sim.now,
                        hint=hint, about=[*cluster.deliveries[-1:], sent[0]])  # fmt: skip


@check(points=1, hint="How many messages does one text need when none is lost?", once=True, given=True)
def messages_a_text(post, rng):
    """The figure: messages a text without loss; 2 are enough."""
    with post.simulate(2, rng) as cluster:
        letters = Letters(cluster)

        async def play():
            for number in range(20):
                await letters.send("n1", "n2", f"text {number}")
                await cluster.sleep(0.05)
            await cluster.sleep(5.0)
            return (await cluster.totals())["sent"] / 20

        sent = cluster.run(play())
    if sent > 2:
        raise Wrong(f"{sent:.1f} messages a text; 2 are enough", about=cluster.events.of_kind("request")[-1:])
    return sent


@check(points=1, hint="A thousand texts later: which of them do you still need?", once=True, given=True)
def memory_does_not_grow(post, rng):
    """Directed: values that two nodes hold after 20 and after 300 texts; then the same when messages come twice."""
    grows(post, rng, 0.0, "")
    grows(post, rng, 1.0, "It came twice, and the reader has it. Who still keeps the second copy?")


def grows(post, rng, twice, hint):
    with post.simulate(2, rng) as cluster:
        letters = Letters(cluster)

        async def play():
            await cluster.faults.duplicate(twice)
            sizes = []
            for count in (20, 280):
                for number in range(count):
                    await letters.send("n1", "n2", f"text {number}")
                    if number % 20 == 0:
                        await cluster.sleep(0.5)
                await cluster.sleep(5.0)
                sizes.append(sum(post.held(node) for node in cluster.nodes))
            return sizes

        few, many = cluster.run(play())
    if many > few + 40:
        if (delivered := len(cluster.deliveries)) < 300:
            hint = f"n2 has delivered {delivered} of 300 texts. What do the others wait for?"
        raise Wrong(f"the nodes hold {few} values after 20 texts and {many} after 300", hint=hint,
                    about=cluster.events.of_kind("request")[-1:])  # fmt: skip


@check(points=1, hint="Run gs.launch(3, protocol=Post) in the notebook. What do the nodes say?", once=True, given=True)
def it_runs_in_real_processes(post, rng):
    """One text after the other, so that the speed of the machine changes nothing."""

    async def letters(cluster):
        loop = asyncio.get_running_loop()
        for number in range(1, 6):
            asking = asyncio.create_task(cluster.ask("n1", "send", "n2", f"text {number}", timeout_s=60.0))
            until = loop.time() + 60.0
            while len(cluster.delivered("n2")) < number and loop.time() < until:
                await cluster.sleep(0.02)
            asking.cancel()
            await asyncio.gather(asking, return_exceptions=True)
        got = cluster.delivered("n2")
        if got != [f"text {number}" for number in range(1, 6)]:
            raise Wrong(f"n1 sent n2 five texts, and n2 delivered {got}", about=[asked(cluster, "n1", "send")])

    post.in_both_worlds(3, letters)
