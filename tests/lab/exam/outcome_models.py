"""The scenarios of the questions on outcomes, written again from the rules on the sheet, without GoStore."""

from collections import deque

from tests.lab.exam import puzzle_models
from tests.lab.exam.puzzle_models import Model


class WithFacts(Model):
    """A model that states the facts of each node with ``facts_of``."""

    def __init__(self, question):
        super().__init__(" ".join(question.text[:2]), "")
        self.has_mistake = bool(question.change)
        self.taken = []

    def take(self, step):
        super().take(step)
        self.taken = sorted([*self.taken, step]) if "→" not in step else self.taken

    def timeout_fact(self, node):
        return f"has had {'its' if f'{node} timeout' in self.taken else 'no'} timeout"

    def facts(self):
        return frozenset(f"{node} {fact}" for node, state in self.nodes.items() for fact in self.facts_of(node, state))

    def reachable(self):
        """Return the fewest steps for each set of facts that some state has."""
        fewest, seen, queue = {}, set(), deque([(self, 0)])
        while queue:
            model, depth = queue.popleft()
            fewest.setdefault(model.facts(), depth)
            for successor in map(model.after, model.steps()):
                if (key := repr(vars(successor))) not in seen:
                    seen.add(key)
                    queue.append((successor, depth + 1))
        return fewest


def delivered(values):
    return f"has delivered exactly {', then '.join(values)}" if values else "has delivered nothing"


class Paxos(WithFacts, puzzle_models.Paxos):
    def receive(self, node, state, sender, kind, value=None):
        super().receive(node, state, sender, kind, None if kind == "Promise" and self.has_mistake else value)
        if kind == "Promise" and not state["decision"]:
            state["vote"] = f"(1.{node}, {state['value']})"
        elif kind == "Accept" and not state["decision"] and state["promised"] == sender:
            state["vote"] = f"(1.{sender}, {value})"

    def facts_of(self, node, state):
        yield f"has the promise 1.{state['promised']}" if state["promised"] else "has promised nothing"
        yield f"has last accepted {state['vote']}" if "vote" in state else "has accepted nothing"
        yield f"has decided {state['decision']}" if state["decision"] else "has not decided"


class Election(WithFacts):
    def fresh(self):
        return {"role": "follower", "term": 2, "voted": None, "timer": True}

    def saved(self, state):
        return {"term": state["term"], "voted": state["voted"]}

    def act(self, node, state, _):
        state.update(role="candidate", term=state["term"] + 1, voted=node)
        self.send_to_all(node, "RequestVote", state["term"])

    def receive(self, node, state, sender, kind, term):
        if term > state["term"]:
            state.update(role="follower", term=term, voted=None)
        ends = dict(zip(self.nodes, [(1, 3), (2, 2), (1, 2)], strict=True))
        if (kind, term, state["role"]) == ("Vote", state["term"], "candidate"):
            state["role"] = "leader"
        elif (kind, term) == ("RequestVote", state["term"]):
            if self.has_mistake and state["role"] == "follower":
                state["voted"] = None
            if state["voted"] is None and ends[sender] >= ends[node]:
                state["voted"] = sender
                self.send(node, sender, "Vote", term)

    def facts_of(self, node, state):
        yield f"is a {state['role']} in term {state['term']}"
        yield f"has voted for {state['voted'] or 'nobody'} in its current term"
        if f"{node} restart" in self.taken:
            yield "has restarted"


class Commit(WithFacts, puzzle_models.Commit):
    def act(self, node, state, what):
        if self.has_mistake and node != min(self.nodes):
            self.decide(state, "abort")
        else:
            super().act(node, state, what)

    def facts_of(self, node, state):
        yield f"has decided to {state['decision']}" if state["decision"] else "has not decided"
        yield self.timeout_fact(node)
        if node != min(self.nodes):
            yield "has voted yes" if state["has_voted"] else "has not voted"


class Causal(WithFacts, puzzle_models.Broadcast):
    def fresh(self):
        return {"delivered": [], "held": {}}

    def receive(self, node, state, sender, kind, value, causes):
        held = state["held"]
        held[value] = sorted(causes)
        while ready := [one for one in held if set(held[one]) <= set(state["delivered"])]:
            del held[ready[0]]
            state["delivered"].append(ready[0])

    def facts_of(self, node, state):
        yield delivered(state["delivered"])
        if state["held"]:
            yield f"holds back exactly {' and '.join(sorted(state['held']))}"


class Snapshot(WithFacts, puzzle_models.Snapshot):
    def fresh(self):
        return super().fresh() | {"closed": [], "payloads": "no"}

    def receive(self, node, state, sender, kind):
        is_open = state["markers"] < 2 if self.has_mistake else sender not in state["closed"]
        if kind == "Marker":
            state["closed"] = sorted([*state["closed"], sender])
        elif is_open and state["recorded"] is not None:
            state["payloads"] = "a"
        super().receive(node, state, sender, kind)

    def facts_of(self, node, state):
        if state["recorded"] is not None and node != min(self.nodes):
            yield f"has recorded the balance {state['recorded']}"
            yield f"has recorded {state['payloads']} Payload, and its part is {'in' * (state['markers'] < 2)}complete"


class Links(WithFacts):
    def fresh(self):
        return {"value": None, "timer": False, "delivered": []}

    def act(self, node, state, what, to=None, value=None):
        state.update(value=value or state["value"], timer=True)
        self.send(node, max(self.nodes), "Data", state["value"])

    def receive(self, node, state, sender, kind, value=None):
        state["timer"] = False
        if kind == "Data":
            state["delivered"].append(value)
            self.send(node, sender, "Ack")

    def facts_of(self, node, state):
        if node == max(self.nodes):
            return [delivered(state["delivered"])]
        progress = "awaits its Ack" if state["timer"] else "has its Ack"
        return [progress if state["value"] else "has sent nothing", self.timeout_fact(node)]


class Lock(WithFacts):
    def fresh(self):
        return {"highest": 0, "claim": None, "permissions": 0, "defers": "nothing"}

    def act(self, node, state, _):
        state["claim"] = state["highest"] + 1
        self.send_to_all(node, "Claim", state["claim"])

    def receive(self, node, state, sender, kind, number=0):
        state["highest"] = max(state["highest"], number)
        if kind == "Permission":
            state["permissions"] += 1
        elif state["claim"] and state["claim"] < number:
            state["defers"] = sender
        else:
            self.send(node, sender, "Permission")

    def facts_of(self, node, state):
        progress = ("has no Permission yet", "has exactly one Permission", "is in the critical section")
        if state["claim"]:
            yield f"has claimed with the number {state['claim']}"
            yield progress[state["permissions"]]
            yield f"defers {state['defers']}"


class Clocks(WithFacts):
    def fresh(self):
        return [0, 0, 0]

    def act(self, node, state, what, to, value):
        state[list(self.nodes).index(node)] += 1
        self.send(node, to, "Stamped", *state)

    def receive(self, node, state, sender, kind, *stamp):
        state[:] = stamp
        state[list(self.nodes).index(node)] += 1

    def facts_of(self, node, state):
        yield f"has the vector {state}"


class HastyPaxos(Paxos):
    def receive(self, node, state, sender, kind, value=None):
        self.has_mistake = False  # That of the base class is another one.
        super().receive(node, state, sender, kind, value)
        if kind == "Promise":
            super().receive(node, state, node, "Accepted")


class Register(WithFacts):
    """The ABD register without a write-back."""

    def fresh(self):
        return {"value": "0", "said": []}

    def name(self, position):
        return list(self.nodes)[position]

    def act(self, node, state, what, value=None):
        if what == "read":
            self.send(node, self.name(0), "Query")
        else:
            state["value"] = max(state["value"], value)
            self.send_to_all(node, f"Store({value})", value)

    def receive(self, node, state, sender, kind, value="0"):
        if kind == "Query":
            self.send(node, sender, "Reply", state["value"])
        elif kind == "Done":
            self.send(node, sender, "Query")
        elif kind == "Reply":
            state["said"].append(f"has read {max(state['value'], value)}")
            if node == self.name(1):
                self.send(node, self.name(2), "Done")
        else:
            state["value"] = max(state["value"], value)

    def facts_of(self, node, state):
        return [f"stores {state['value']}", *state["said"]]


class Quorums(Register):
    def receive(self, node, state, sender, kind, value="0"):
        state["value"] = max(state["value"], value)
        if kind == "Done":
            state["said"] = [f"has read {state['value']}"]
        elif kind != "Ack":
            self.send(node, sender, "Ack")
        elif not state["said"]:
            state["said"] = [f"has completed its write with the Ack of {sender}"]
            if node == self.name(0):
                self.send(node, self.name(2), "Done")


class Chain(Register):
    is_fifo = True

    def act(self, node, state, what, value=None):
        if what == "read":
            state["said"] = [f"has begun its read while it stored {state['value']}"]
            self.send(node, self.name(0), "Query")
        else:
            self.send(node, self.name(1), "Store", value)

    def receive(self, node, state, sender, kind, value=None):
        position = list(self.nodes).index(node)
        if kind == "Query":
            self.send(node, sender, "Reply", state["value"])
        elif kind == "Reply":
            state["said"].append(f"has read {value}")
        elif (kind, position) == ("Store", 1):
            self.send(node, self.name(2), kind, value)
        else:
            state["value"] = value
            if position:
                self.send(node, self.name(position - 1), "Ack", value)


class Views(Register):
    def fresh(self):
        return {"value": "w", "said": [], "view": 1, "done": "no"}

    def act(self, node, state, what, value=None):
        if what == "suspect":
            state["view"] = 2
            self.send_to_all(node, "View")
        elif node != self.name(state["view"] - 1):
            return
        elif what == "read":
            state["said"] = [f"has begun its read with {state['done']} Done", f"has read {state['value']}"]
        elif state["view"] == 1:
            self.send(node, self.name(1), "Forward")
        else:
            state["value"] = value
            self.send(node, self.name(0), f"Done({value})", value)

    def receive(self, node, state, sender, kind, value=None):
        if value:
            state["done"] = f"{value} in its latest"
        elif kind != "Forward":
            state.update({"View": {"view": 2}, "Ack": {"value": "x"}}[kind])
        elif state["view"] == 1:
            state["value"] = "x"
            self.send(node, sender, "Ack")

    def facts_of(self, node, state):
        yield f"is in view {state['view']}"
        if node != self.name(2):
            yield from super().facts_of(node, state)


class Tags(WithFacts):
    def fresh(self):
        return {"tags": [], "named": ""}

    def act(self, node, state, what, tag=None):
        update = what.title(), *(tag or state["tags"])
        self.send_to_all(node, *update)
        self.receive(node, state, node, *update)

    def receive(self, node, state, sender, kind, *tags):
        if kind == "Add":
            state["tags"] = sorted([*state["tags"], *tags])
        else:
            state.update(tags=sorted({*state["tags"]} - {*tags}), named=" and ".join(tags) or "nothing")

    def facts_of(self, node, state):
        yield f"has exactly {' and '.join(state['tags'])}" if state["tags"] else "has no tag"
        if state["named"]:
            yield f"has applied a Remove that names exactly {state['named']}"


class Dependencies(WithFacts):
    def __init__(self, question):
        super().__init__(question)
        self.waits = "rule 2" in question.change

    def fresh(self):
        return {"first": None, "committed": {}}

    def act(self, node, state, _, command):
        self.send(node, max(self.nodes), "PreAccept", command, min(state["committed"], default=None))

    def receive(self, node, state, sender, kind, command, other):
        if kind == "PreAccept":
            self.send(node, sender, "Reply", command, other if self.waits else state["first"])
            state["first"] = command
            return
        state["committed"][command] = other
        if kind == "Reply":
            self.send_to_all(node, "Commit", command, other)

    def facts_of(self, node, state):
        committed = state["committed"]
        order = list(committed)
        if self.waits and order and committed[order[0]]:
            order = order[::-1] if len(order) == 2 else []
        yield delivered(order).replace("delivered", "executed")
        for command, other in committed.items():
            yield f"has committed {command} as depending on {other or 'nothing'}"


class Equivocation(WithFacts):
    def fresh(self):
        return {"accepted": None, "x": 0, "y": 0}

    def act(self, node, state, what, value):
        if what == "Endorse":
            state[value] += 1
        elif not state["accepted"]:
            state["accepted"] = value
            self.send_to_all(node, "Vote", value)

    def receive(self, node, state, sender, kind, value):
        state[value] += 1

    def facts_of(self, node, state):
        if not (value := state["accepted"]):
            return ["has accepted nothing"]
        votes = ("1 vote", "2 votes", "3 votes")[state[value]]
        progress = f"has decided {value}" if state[value] else "has accepted a value, but not decided"
        return [f"has accepted {value}, and counts exactly {votes} for it", progress]


MODELS = {
    "Paxos": Paxos,
    "election": Election,
    "commit": Commit,
    "broadcast": Causal,
    "snapshot": Snapshot,
    "links": Links,
    "Lamport clocks": Lock,
    "vector clocks": Clocks,
    "register": Register,
    "quorums": Quorums,
    "chain replication": Chain,
    "backup replication": Views,
    "set": Tags,
    "(EPaxos)": Dependencies,
    "(PBFT)": Equivocation,
}


def outcome_model_of(question):
    if "one acceptance" in question.change:
        return HastyPaxos(question)
    return next(model for ending, model in MODELS.items() if question.title.endswith(ending))(question)
