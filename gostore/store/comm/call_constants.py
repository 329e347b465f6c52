"""The constants of the call path, each with its reason. All times are in seconds.

:mod:`gostore.store.comm.failover` and :mod:`gostore.store.comm.flow_control` explain the rules that use them.
"""

from __future__ import annotations

from typing import Final

# Deadlines and retries

TIMEOUT_S: Final = 30.0
"""The default timeout of a call. It is long enough for the cluster to recover from a node failure."""

PATIENCE_S: Final = 1.5
"""The shortest allowance of an attempt. A shorter one leaves a cut-off node sooner, but repeats more on a busy one."""

LATE: Final = 4.0
"""An allowance is this multiple of the usual duration, so that normal variation causes no retry."""

USED_UP: Final = 0.7
"""The share of an allowance from which it counts as used up. Each node on the way reserves some for its reply."""

SMOOTHING: Final = 1 / 8
"""The weight of a new measurement in a usual duration, as in TCP (RFC 6298)."""

HOPS: Final = 6
"""The sequential messages and timers in a read; a probe has half as many. They scale the waits on a slow machine."""

SLOW_LINK_BYTES_S: Final = 1024 * 1024
"""The lowest bandwidth to expect. A request's size divided by it is added to the waits."""

BACKOFF_S: Final = (0.02, 0.5)
"""The first and the longest pause between two rounds of attempts. It doubles, so that retries add little load."""

OVERLOAD_BACKOFF_S: Final = (0.1, 2.0)
"""The same after a refusal. It is longer, because the node needs time to work off its queue."""

# Conflicts

CONFLICT_PAUSE_S: Final = (0.01, 0.25)
"""The bounds of the unit of pauses after conflicts. Within them, it is as long as the colliding attempts."""

TRANSACT_PAUSE_S_MAX: Final = 1.0
"""The longest pause of ``transact``. A longer one saves a few contended calls, but sleeps on after the rivals stop."""

LOCKED_LOOKS_MAX: Final = 40
"""How often a commit without reads checks that its locked key still changes: for twenty timeouts, so that it ends."""

# Finding out whether a node is there

PROBE_S: Final = 0.1
"""The interval between probes. Silence is counted in these intervals, so a stall of this process does not count."""

PROBE_AFTER_S: Final = 0.2
"""How long a call waits before its node is probed. Most calls end sooner, and cause no probe."""

SILENT_S: Final = 0.4
"""The silence after which a node is asked last. That is cheap to get wrong, because its next answer ends it."""

GONE_S: Final = 1.2
"""The silence after which calls leave a node. Twelve probes are rarely all lost, even on a lossy link."""

PING_S: Final = 0.3
"""The interval at which a probed node is asked whether it is cut off. That takes it about a second to notice."""

POLL_PROBE_S: Final = 0.5
"""The interval of both questions at a node that answers and only holds long polls, so that idle watches stay cheap."""

DOUBT_S: Final = 5.0
"""For how long a failed node is still probed after the last call, so that the next call need not find it out again."""

RESENT_MAX: Final = 4
"""The requests that one answered probe retransmits. The limit protects a node that is only busy."""

# What a client remembers

SHUN_S: Final = (1.0, 15.0)
"""The first and the longest pause between pings to a node that has failed. It is asked last until it answers one."""

SLOW_NODE_S: Final = 30.0
"""For how long a node is asked last after a slow transfer. A ping cannot tell, because it would answer at once."""

FRESH_S: Final = 5.0
"""The age at which cached members and leaders are asked for again. A stale one costs only a message."""

FOLLOW_S: Final = 2.0
"""The interval at which a client asks one node whether the membership has changed. That is all an idle client costs."""

DOUBTED_FRESH_S: Final = 0.5
"""The same age for leaders once one has declined an operation, which is about the time of an election."""

SECOND_OPINION_S: Final = 0.05
"""How long a client waits for a sign of life from the replicas that a refusal of a consistency level calls down."""

LOOKUP_WAIT_S: Final = 0.3
"""The longest wait for one node's list of members or leaders. Another node may be quicker, and calls need no list."""

# Windows. Their sizes are in units of cost (:mod:`gostore.store.comm.call_table`).

UNIT_BYTES: Final = 32 * 1024
"""The size of a request that adds one to its cost. Sending that much takes about as long as a batched operation."""

SIZE_FIRST: Final = 128
"""The first size of a window. With a larger one, a burst of file writes would time out on slow nodes."""

SIZE_MAX: Final = 4096
"""The largest size of a window. It fills a link with a round trip of 0.2 s at the rate of a fast store."""

GROWTH: Final = 3
"""The multiple of its cost by which a success enlarges a full window, so that a burst needs few round trips."""

CAUTIOUS_GROWTH: Final = 0.25
"""The same once the window has been halved, because the store's capacity is then known to be near."""

GROWTH_TIME_SHARE: Final = 0.1
"""A success that has needed this share of its timeout enlarges no window, because the next round could time out."""

OVERDUE_S: Final = 1.0
"""The time after which an unserved lane counts as stalled. An election usually ends sooner."""

REMEMBER_S: Final = 2.0
"""For how long a window remembers overload or a caller that has given up. After so long a pause, it is like new."""

QUEUED_S: Final = 0.25
"""The queueing delay that a node tolerates. More would cause retransmissions, and then elections."""

LAG_S: Final = 0.1
"""The lateness of its own timers from which a node lacks CPU time. Neither distance nor a slow peer can cause that."""

ADMISSION_WAIT_S: Final = 0.5
"""How long a request may wait at a node. That is a third of the shortest allowance, whose rest is for the work."""

# Batches

BATCH_MAX: Final = 64
"""The most operations in one request. More would delay the first one and save little."""

BATCH_SIZE_BYTES_MAX: Final = 64 * 1024
"""The largest size of a batch. Larger operations gain nothing from one, and are sent alone."""

CROWD: Final = 8
"""The number of operations in flight from which a client sends in rounds. Fewer would hardly fill a batch."""

HOLD_S: Final = 0.005
"""The longest wait of a new operation for the previous round. It is short, because the store may be far away."""

RETURNING_HOLD_S: Final = 0.15
"""The same for a caller that the round has just answered. The rest of that round is then about to end too."""
