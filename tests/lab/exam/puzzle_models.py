"""The broken algorithms of the exam, written again from the rules on the sheet. Nothing of GoStore is imported.

A step is named as on paper: without the fields of its message, except those of a decision.
"""

import pickle
import re
from collections import deque


def on_paper(step):
    return step if "Decision" in step else step.partition("(")[0]


class Model:
    """One global state. ``text`` is that of the question, and ``facts`` the description of its figure."""

    is_fifo = False

    def __init__(self, text, facts):
        allowed = text.partition("the whole execution:")[2]
        self.groups = [re.findall("“(.*?)”", group) for group in allowed.split(";")]
        self.nodes = {node: self.fresh() for node in sorted(set(re.findall(r"\bn\d\b", text)))}
        self.apart = re.findall(r"No message passes between (n\d) and (n\d)", text)
        self.in_flight = []
        self.decided = set()
        self.is_broken = False
        self.is_changed = "even if" in text
        for sender, node, what in re.findall(r"Step \d+: (?:(n\d) → )?(n\d): (.*?)\.(?: |$)", facts):
            self.take(on_paper(f"{sender} → {node} {what}" if sender else f"{node} {what}"))

    def send(self, sender, to, kind, *fields):
        if (sender, to) not in self.apart and (to, sender) not in self.apart:
            self.in_flight.append((sender, to, kind, fields))
            self.in_flight.sort(key=lambda message: message[:2] if self.is_fifo else message[:3])

    def send_to_all(self, sender, *message):
        for to in sorted(self.nodes.keys() - {sender}):
            self.send(sender, to, *message)

    def decide(self, state, value):
        state["decision"] = value
        self.decided.add(value)
        self.is_broken = len(self.decided) > 1

    def arrivals(self):
        heads = {message[:2]: message for message in reversed(self.in_flight)}
        return {"{} → {} {}".format(*one): one for one in (heads.values() if self.is_fifo else self.in_flight)}

    def steps(self):
        local = [step for group in self.groups for step in group]
        return [*self.arrivals(), *(one for one in local if "timeout" not in one or self.nodes[one[:2]]["timer"])]

    def take(self, step):
        if message := self.arrivals().get(step):
            self.in_flight.remove(message)
            sender, node, kind, fields = message
            self.receive(node, self.nodes[node], sender, kind, *fields)
            return
        assert step in self.steps(), step
        self.groups = [group for group in self.groups if step not in group]
        node, what, *arguments = step.split()
        if what == "restart":
            self.nodes[node] = self.fresh() | self.saved(self.nodes[node])
        else:
            self.act(node, self.nodes[node], what, *arguments)

    def saved(self, state):
        return {}

    def after(self, step):
        copy = pickle.loads(pickle.dumps(self))
        copy.take(step)
        return copy

    def fewest_steps(self):
        queue = deque([(self, 0)])
        seen = set()
        while not queue[0][0].is_broken:
            model, depth = queue.popleft()
            for successor in map(model.after, model.steps()):
                if (key := repr(vars(successor))) not in seen:
                    seen.add(key)
                    queue.append((successor, depth + 1))
        return queue[0][1]


class Paxos(Model):
    def fresh(self):
        return {"promised": "", "accepted": None, "value": None, "decision": None}

    def act(self, node, state, _, value):
        # The proposers cannot hear each other, so both ballots have the number 1, and a name stands for its ballot.
        state.update(promised=node, value=value)
        self.send_to_all(node, "Prepare")

    def receive(self, node, state, sender, kind, value=None):
        if state["decision"]:
            if kind in ("Prepare", "Accept"):
                self.send(node, sender, "Decide", state["decision"])
        elif kind == "Prepare" and sender > state["promised"]:
            state["promised"] = sender
            self.send(node, sender, "Promise", state["accepted"])
        elif kind == "Promise" and state["value"]:
            state["value"] = value or state["value"]
            self.send_to_all(node, "Accept", state["value"])
        elif kind == "Accept" and (self.is_changed or sender >= state["promised"]):
            state.update(promised=max(sender, state["promised"]), accepted=value)
            self.send(node, sender, "Accepted")
        elif kind == "Accepted" and state["value"]:
            self.decide(state, state["value"])
            self.send_to_all(node, "Decide", state["value"])
        elif kind == "Decide":
            self.decide(state, value)


class Election(Model):
    """Only term 1 can occur, because each candidate times out once, and hears nothing before that."""

    def fresh(self):
        return {"role": "follower", "voted": None, "timer": True}

    def act(self, node, state, _):
        state.update(role="candidate", voted=node)
        self.send_to_all(node, "RequestVote")

    def receive(self, node, state, sender, kind):
        if kind == "RequestVote" and state["voted"] in (None, sender):
            state["voted"] = sender
            self.send(node, sender, "Vote")
        elif kind == "Vote" and state["role"] == "candidate":
            state["role"] = "leader"
            self.send_to_all(node, "AppendEntries")
        elif kind == "AppendEntries":
            self.send(node, sender, "AppendReply")
        self.is_broken = sum(one["role"] == "leader" for one in self.nodes.values()) > 1


class Commit(Model):
    def fresh(self):
        return {"has_voted": False, "votes": None, "decision": None, "timer": False}

    def saved(self, state):
        return {"has_voted": state["has_voted"], "timer": state["has_voted"]}

    def act(self, node, state, what):
        if what == "commit":
            state.update(has_voted=True, votes=[], timer=True)
            self.send_to_all(node, "Prepare")
        elif node == min(self.nodes):
            self.announce(node, state, "abort")
        else:
            self.send(node, min(self.nodes), "Inquiry")

    def announce(self, node, state, outcome):
        self.decide(state, outcome)
        state["timer"] = False
        self.send_to_all(node, f"Decision({outcome})")

    def receive(self, node, state, sender, kind):
        if state["decision"]:
            if kind == "Inquiry":
                self.send(node, sender, f"Decision({state['decision']})")
        elif kind == "Inquiry" and state["votes"] is None:
            self.act(node, state, "commit")
        elif kind == "Prepare":
            state.update(has_voted=True, timer=True)
            self.send(node, sender, "Vote")
        elif kind == "Vote" and state["votes"] is not None:
            state["votes"] = sorted({*state["votes"], sender})
            if len(state["votes"]) == 2:
                self.announce(node, state, "commit")
        elif kind.startswith("Decision"):
            self.decide(state, kind[9:-1])
            state["timer"] = False


class Broadcast(Model):
    """Each node broadcasts once, so with the mistake it delivers every value at once."""

    def fresh(self):
        return {"delivered": []}

    def act(self, node, state, _, value):
        self.send_to_all(node, "Stamped", value, list(state["delivered"]))
        state["delivered"].append(value)

    def receive(self, node, state, sender, kind, value, causes):
        self.is_broken = not set(causes) <= set(state["delivered"])
        state["delivered"].append(value)


class Snapshot(Model):
    is_fifo = True

    def fresh(self):
        return {"balance": 0, "recorded": None, "markers": 0}

    def record(self, node, state):
        state["recorded"] = state["balance"]
        self.send_to_all(node, "Marker")

    def act(self, node, state, what, to=None, _=None):
        if what == "snapshot":
            self.record(node, state)
        else:
            state["balance"] += 1
            self.send(node, to, "Payload")

    def receive(self, node, state, sender, kind):
        if kind == "Payload":
            state["balance"] -= 1
            return
        if state["recorded"] is None:
            self.record(node, state)
        state["markers"] += 1
        states = self.nodes.values()
        self.is_broken = all(one["markers"] == 2 for one in states) and sum(one["recorded"] for one in states) != 0


MODELS = {
    "Break Paxos": Paxos,
    "Break Raft's election": Election,
    "Break two-phase commit": Commit,
    "Break causal broadcast": Broadcast,
    "Break the Chandy-Lamport snapshot": Snapshot,
}


def model_of(question):
    return MODELS[question.title](" ".join([question.change, *question.text]), " ".join(question.figure.description))
