"""Another correct solution of lab 08: a replica keeps the latest summary of every replica, and merges them on reading.

A summary has a causal context, which says which additions its replica has observed, and lists those that are live. An
addition is in the cart unless some summary has observed it and lacks it.
"""


class Cart:
    def __init__(self, name):
        self.name = name
        self.summaries = {name: [0, {}, []]}  # replica -> [version, causal context, live additions]

    def publish(self, context, additions):
        self.summaries[self.name] = [self.summaries[self.name][0] + 1, context, additions]

    def context(self):
        """Return the version vector of all observed additions."""
        merged = {}
        for _, context, _ in self.summaries.values():
            for replica, number in context.items():
                merged[replica] = max(number, merged.get(replica, 0))
        return merged

    def is_removed(self, addition):
        _, replica, number = addition
        return any(
            context.get(replica, 0) >= number and addition not in live for _, context, live in self.summaries.values()
        )

    def live_additions(self):
        """Return the additions that no replica has removed, each as [item, replica, number]."""
        live = []
        for _, _, additions in self.summaries.values():
            for addition in additions:
                if not self.is_removed(addition) and addition not in live:
                    live.append(addition)
        return live

    def additions_except(self, item):
        return [addition for addition in self.live_additions() if addition[0] != item]

    def add(self, item):
        context = self.context()
        context[self.name] = context.get(self.name, 0) + 1
        self.publish(context, [*self.additions_except(item), [item, self.name, context[self.name]]])

    def remove(self, item):
        self.publish(self.context(), self.additions_except(item))

    def items(self):
        return {item for item, _, _ in self.live_additions()}

    def state(self):
        return {
            replica: [version, dict(context), list(live)]
            for replica, (version, context, live) in self.summaries.items()
        }

    def merge(self, state):
        for replica, summary in state.items():
            if summary[0] > self.summaries.get(replica, [-1])[0]:
                self.summaries[replica] = summary
