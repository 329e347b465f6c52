"""Classes for the store's slots ``detector``, ``gossip``, ``repair`` and ``reads``, as a user writes them."""


class FixedTimeout:
    def __init__(self, me, timeout_s):
        self.timeout_s = timeout_s

    def suspects(self, peer, silent_s):
        return silent_s > self.timeout_s


class Circle:
    """Tells only the next node in the order of names, and only once."""

    def targets(self, peers):
        return [min(peers, key=lambda peer: (peer < self.me.name, peer))]

    def is_done(self, sent, duplicates, members):
        return True


class Flood:
    def targets(self, peers):
        return peers


class Throttled:
    def __init__(self, me, bytes_per_s, rarest_first=True):
        self.me, self.rate, self.sign, self.free_at = me, bytes_per_s, 1 if rarest_first else -1, 0.0

    def priority(self, copy):
        return self.sign * copy.copies, copy.size_bytes

    def pause_s(self, copy):
        self.free_at = max(self.free_at, self.me.now) + copy.size_bytes / self.rate
        return self.free_at - self.me.now


class Rotated:
    """A placement that puts every key on the same nodes, from the one at ``first`` on."""

    def __init__(self, nodes, replicas, tokens_per_node, first):
        names = sorted(nodes)
        start = first % max(1, len(names))
        self.chosen = tuple((names[start:] + names[:start])[:replicas])

    def owners(self, key):
        return self.chosen


class Hedged:
    def __init__(self, me, after_s):
        self.random, self.after_s = me.random, after_s

    def choose(self, replicas):
        return self.random.sample(list(replicas), len(replicas))

    def hedge_s(self, node):
        return self.after_s


class Fixed:
    """Reads from one node, if that is among the replicas."""

    def __init__(self, me, node):
        self.node = node

    def choose(self, replicas):
        return sorted(replicas, key=lambda name: name != self.node)
