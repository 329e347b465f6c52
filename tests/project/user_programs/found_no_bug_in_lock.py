"""`gs.find_bugs` on a lock server that a function builds, with its settings in a closure."""

import gostore as gs


def make(settings):
    grants = 0

    class Server:
        holder = None

        async def on_call(self, sender, message):
            nonlocal grants
            if message == "acquire":
                await self.me.until(lambda: self.holder is None)
                grants += 1
            self.holder = sender if message == "acquire" else None

    class Client:
        is_inside = False

        async def on_request(self, request):
            self.is_inside = False
            await self.me.call(settings["server"], request.kind)
            self.is_inside = request.kind == "acquire"
            return True

    def few_are_inside(nodes):
        inside = [name for name, node in nodes.items() if name != settings["server"] and node.is_inside]
        assert len(inside) <= settings["holders_max"], f"{inside} after {grants} grants"

    return {settings["server"]: Server, "client": gs.role(Client, 2)}, few_are_inside


roles, invariant = make({"server": "server", "holders_max": 1})
visits = ["acquire", "release"] * 2
spec = gs.Specification(
    roles, ask={"client1": visits, "client2": visits}, channels="reliable", check="lock", always=invariant
)
result = gs.find_bugs(spec, runs=100, jobs=1)
assert result.summary.startswith("No violation in 100 random runs"), result
