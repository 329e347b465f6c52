"""Model checking of a vote, whose settings are the attributes of a class and of an object."""

from dataclasses import dataclass, field

import gostore as gs


@dataclass
class Settings:
    coordinator: str = "n1"
    voters: list = field(default_factory=lambda: ["n2", "n3"])
    decisions_seen: int = 0


SETTINGS = Settings()


@gs.assumes(channels="reliable")
class Commit:
    OUTCOMES = {True: "commit", False: "abort"}
    decision = vote = None

    def on_request(self, request):
        self.votes = {}
        for voter in SETTINGS.voters:
            self.me.send(voter, ("prepare",))
        return True

    def on_message(self, sender, message):
        match message:
            case ("prepare",):
                self.vote = self.me.random.choice([True, False])
                self.me.send(SETTINGS.coordinator, ("vote", self.vote))
            case ("vote", vote):
                self.votes[sender] = vote
                if len(self.votes) == len(SETTINGS.voters):
                    for voter in SETTINGS.voters:
                        self.me.send(voter, ("decide", self.OUTCOMES[all(self.votes.values())]))
            case ("decide", decision):
                SETTINGS.decisions_seen += 1
                self.decision = decision


def commit_needs_all_votes(nodes):
    voters = [nodes[name] for name in SETTINGS.voters]
    return all(node.vote for node in voters) or all(node.decision != Commit.OUTCOMES[True] for node in voters)


def all_decide(nodes):
    return all(nodes[name].decision in Commit.OUTCOMES.values() for name in SETTINGS.voters)


result = gs.explore(Commit, 3, ask={SETTINGS.coordinator: ["go"]}, always=commit_needs_all_votes, eventually=all_decide)
assert result.outcome == "holds", result
