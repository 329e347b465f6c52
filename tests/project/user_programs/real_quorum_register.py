"""Real processes, with a table of settings in a class attribute and a trace for debugging."""

import gostore as gs

TRACE = []


class Register:
    limits = {"value_max": 100, "requests": 0}
    writers = ["n1"]

    def on_start(self):
        self.stamp, self.value = self.me.saved or (0, None)

    def on_call(self, sender, message):
        TRACE.append((sender, message))
        if message and message[0] > self.stamp:
            self.stamp, self.value = message
            self.me.save(message)
        return self.stamp, self.value

    async def on_request(self, request):
        Register.limits["requests"] += 1
        if request.kind == "write":
            if self.me.name not in self.writers:
                return request.fail("not a writer")
            await self.me.quorum((self.stamp + 1, min(request.args[0], self.limits["value_max"])))
            return request.reply()
        latest = max((await self.me.quorum(None)).values(), key=lambda pair: pair[0])
        await self.me.quorum(latest)
        request.reply(latest[1])


def all_have_the_value(nodes):
    newest = nodes[Register.writers[0]].value
    return all(node.value == newest <= Register.limits["value_max"] for node in nodes.values())


with gs.launch(Register, 3) as cluster:
    cluster.ask_sync("n1", "write", 7)
    assert cluster.ask_sync("n3", "read") == 7
    for verdict in cluster.eventually_sync(all_have_the_value, within_s=30), gs.check(cluster.history, "register"):
        assert verdict.outcome == "holds", verdict
