"""Another correct solution of lab 22: FloodSet as one coroutine, which decides the greatest value.

If fewer than r nodes are silent in round r, one of the rounds so far was clean.
"""

from typing import NamedTuple


class Values(NamedTuple):
    values: list
    is_complete: bool


class Consensus:
    async def on_start(self):
        me = self.me
        values, is_complete = {me.data["input"]}, False
        for number in range(1, me.data["max_crashes"] + 2):
            for peer in me.peers:
                me.send(peer, Values(sorted(values), is_complete))
            inbox = await me.round()
            if is_complete:
                break
            for _, message in inbox:
                values.update(message.values)
            silent = len(me.peers) - len(inbox)
            is_complete = silent < number or any(message.is_complete for _, message in inbox)
        me.deliver(max(values))
