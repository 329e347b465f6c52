"""A client's request to a real protocol node ends at its deadline, answered or not."""

from __future__ import annotations

import asyncio
from types import SimpleNamespace
from typing import Any

import pytest

from gostore.core.errors import Timeout
from gostore.launch.protocol_node import ProtocolService


def test_an_unanswered_request_ends_at_its_deadline() -> None:
    async def scenario() -> None:
        ended = []

        async def ask(identity, operation: int, kind: str, args: bytes) -> Any:
            try:
                await asyncio.Event().wait()  # the protocol never answers
            finally:
                ended.append(operation)

        node: Any = SimpleNamespace(ask=ask)
        call: Any = SimpleNamespace(data=b"", deadline_s=asyncio.get_running_loop().time() + 0.01)
        with pytest.raises(Timeout, match="has not answered get in time"):
            await ProtocolService(node).ask(call, 7, "get")
        assert ended == [7]

    asyncio.run(asyncio.wait_for(scenario(), 60))
