"""A printed counterexample shows what each step did."""

import re

import pytest

import gostore as gs
from gostore.explore.diagnosis.step_listing import lines_of, rows_of
from gostore.explore.replay.counterexample import step_log_of

MARKUP = "<script>$x$</script>\x1b[2J\n  9. forged"


class Adder:
    def __init__(self, me):
        self.me = me
        self.log = me.storage.get("log", [])
        self.unsaved = 0

    def on_request(self, request):
        self.me.send("n2", {"type": "add", "padding": list(range(10_000)), "value": request.args[0]})
        return "ok"

    def on_message(self, sender, message):
        self.append(message["value"])

    def append(self, value):
        self.log.append(value)
        self.unsaved += 1
        self.me.storage["log"] = self.log
        self.me.deliver(value)


def adds_once(nodes):
    return len(nodes["n2"].log) < 2


def test_the_steps_show_changes_actions_origins_and_duplicates():
    found = gs.explore(Adder, 2, ask={"n1": [("add", 7)]}, always=adds_once)
    arrival = 'n2 receives "add padding: [0, 1, … 9,996 more …, 9998, 9999], value: 7" from n1 (sent in step 1'
    assert str(found).splitlines()[1:] == [
        "  1. a client sends add(7) to n1  [on_request]",
        "       sends add to n2; answers the add(7) of step 1 with ok",
        f"  2. {arrival})  [on_message, append]",
        "       log [] → [7]; unsaved 0 → 1; saves log; delivers 7",
        f"  3. {arrival}; a duplicate of step 2)  [on_message, append]",
        "       log [7] → [7, 7]; unsaved 1 → 2; saves log; delivers 7",
    ]
    assert found.steps[1] == found.steps[2]
    assert "log [7] → [7, 7]" in found._repr_html_()
    details = found.film()._shots[3].frame.picture["story"]["more"]
    assert "a duplicate of step 2; log [7] → [7, 7]" in details


def test_equal_messages_are_no_duplicates():
    found = gs.explore(Adder, 2, ask={"n1": [("add", 7)] * 2}, always=adds_once, channels="reliable")
    assert len(set(re.findall(r"sent in step (\d)\)", str(found)))) == 2


def test_a_search_from_a_running_simulation_has_effects_too():
    with gs.simulate(Adder, 2) as cluster:
        cluster.ask_sync("n1", "add", 1)
        cluster.eventually_sync(lambda nodes: nodes["n2"].log == [1])
        found = gs.explore(Adder, 2, start=cluster, ask={"n1": [("add", 7)]}, always=adds_once)
    assert str(found).endswith("[on_message, append]\n       log [1] → [1, 7]; unsaved 1 → 2; saves log; delivers 7")


def test_a_restart_shows_what_the_node_has_forgotten():
    def counts_its_log(nodes):
        return all(node.unsaved == len(node.log) for node in nodes.values())

    found = gs.explore(Adder, 2, ask={"n1": [("add", 7)]}, always=counts_its_log, crashes=1)
    assert str(found).endswith("unsaved 1 → 0")


def test_a_users_text_stays_text():
    class Talker:
        heard = None

        def on_start(self):
            self.me.send(self.me.name, MARKUP)

        def on_message(self, sender, message):
            self.heard = message

    found = gs.explore(Talker, 1, always=lambda nodes: nodes["n1"].heard is None)
    assert len(str(found).splitlines()) == 5
    assert "\x1b" not in str(found)
    assert "<script>" not in found._repr_html_().partition("</table>")[0]


def test_a_string_does_not_pass_for_another_value_nor_a_saved_item_for_an_attribute():
    class Saver:
        value = 0

        def on_start(self):
            self.me.save((0, 0))
            self.me.send(self.me.name, ("set", "", "7", 7, "None", "two words"))

        def on_message(self, sender, message):
            self.value = 1
            self.me.save((0, 7))

    text = str(gs.explore(Saver, 1, always=lambda nodes: not nodes["n1"].value))
    assert """receives "set '', '7', 7, 'None', two words" from""" in text
    assert text.endswith("saves item 1 = 7")


def test_a_long_listing_has_one_line_for_each_step_with_all_its_effects():
    class Counter:
        count = 0

        def on_request(self, request):
            self.count += 1
            return "ok"

    found = gs.explore(Counter, 1, ask={"n1": ["add"] * 60}, always=lambda nodes: nodes["n1"].count < 60)
    lines = str(found).splitlines()[1:]
    assert len(lines) == 60
    assert all(f"⇒ count {index} → {index + 1}; answers" in line for index, line in enumerate(lines))
    assert lines[0].endswith("[on_request]")
    assert lines[-1].endswith("[as in 1]")


class Doubler:
    total = 1

    async def on_start(self):
        self.total = await self.doubled()
        self.me.deliver(self.total)

    async def doubled(self):
        value = self.total
        await self.me.sleep(1)
        value *= 2
        return value


def test_the_effects_include_local_variables_and_a_layer_that_is_in_no_attribute():
    class Owner:
        def __init__(self, me):
            self.results = []
            me.use(Doubler, on_deliver=self.results.append)

    text = str(gs.explore(Owner, 1, timers=1, always=lambda nodes: not nodes["n1"].results))
    assert "[Doubler.on_start, Doubler.doubled]" in text
    assert "Doubler.total = 2" in text
    assert "in Doubler.doubled: value 1 → 2" in text


@pytest.mark.slow_except("EventualLeader-KeepsItsLeader-\\\\d+-\\\\d+\\\\. \\\\d+ messages never arrive: Heartbeat to")
@pytest.mark.parametrize(
    ("entry", "mistake", "pattern"),
    [
        ("EventualLeader", "KeepsItsLeader", r"\d+-\d+\. \d+ messages never arrive: Heartbeat to"),
        ("LeaseRaft", "VotesDuringLease", r"\d+-\d+\. time advances by 0.1 s"),
        ("BrachaBroadcast", "SmallEchoQuorum", r"n1 \(Byzantine\) starts"),
    ],
)
def test_idle_steps_are_folded_and_byzantine_nodes_are_marked(entry, mistake, pattern):
    replay = gs.rules(getattr(gs.algorithms, entry)).mistakes[mistake].counterexample()
    text = "\n".join(lines_of(rows_of(step_log_of(replay).reports)))
    assert re.search(pattern, text)
    assert not re.search(r"\de-\d", text)
