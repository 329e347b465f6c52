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


MODELS = {
    "Paxos": Paxos,
    "election": Election,
    "commit": Commit,
    "broadcast": Causal,
    "snapshot": Snapshot,
    "links": Links,
    "Lamport clocks": Lock,
    "vector clocks": Clocks,
}


def outcome_model_of(question):
    return next(model for ending, model in MODELS.items() if question.title.endswith(ending))(question)
