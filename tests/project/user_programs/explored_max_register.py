"""A protocol that tolerates duplicates, with a class attribute that counts the messages for debugging."""

import gostore as gs


class Maximum:
    inputs = {"n1": 3, "n2": 8, "n3": 5}
    received = 0

    def on_start(self):
        self.best = self.inputs[self.me.name]
        for peer in self.me.peers:
            self.me.send(peer, self.best)

    def on_message(self, sender, message):
        Maximum.received += 1
        self.best = max(self.best, message)


def no_value_is_invented(nodes):
    return all(node.best in Maximum.inputs.values() for node in nodes.values())


def all_agree(nodes):
    return {node.best for node in nodes.values()} == {max(Maximum.inputs.values())}


result = gs.explore(Maximum, 3, always=no_value_is_invented, sometimes=all_agree, limit_s=10)
assert result.outcome == "holds", result
