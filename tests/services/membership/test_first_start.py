"""A node with an empty directory, before it opens anything under its own name."""

from __future__ import annotations

import asyncio
import logging
import random

from gostore.config import ClsConfig, NodeConfig
from gostore.env import Env, RealClock
from gostore.services.membership.first_start import discover_cluster


def test_a_founding_node_begins_above_the_incarnation_in_which_it_has_listened() -> None:
    env = Env("n1", RealClock(), random.Random(1), None, logging.getLogger("n1"))  # type: ignore[arg-type]
    config = NodeConfig(
        name="n1", data_dir="unused", secret="0123456789abcdef", tcp_port=0, cls=ClsConfig(arrival_s=0.1)
    )
    assert asyncio.run(discover_cluster(env, config)) == (1, ())
