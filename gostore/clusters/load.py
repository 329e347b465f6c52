"""Open-loop and closed-loop clients for a cluster (Schroeder et al., "Open versus closed", NSDI 2006).

Open-loop clients arrive at a rate that does not depend on the replies, so an overloaded system builds a queue. A
latency counts from the time at which its request was due, which avoids coordinated omission if the generator itself
falls behind. Closed-loop clients wait for each reply, and so slow down with the system. An open loop may have a
fixed pool of clients, which take the arrivals in turn, as the connections of wrk2 do.
"""

from __future__ import annotations

import asyncio
import functools
import itertools
import math
import time
import warnings
from abc import ABC, abstractmethod
from bisect import bisect
from collections import defaultdict
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from operator import attrgetter
from random import Random
from types import CoroutineType
from typing import TYPE_CHECKING, Any, Final

from gostore.check.history import OPERATIONS_MAX, History
from gostore.clusters.base import Cluster, check_number
from gostore.clusters.node_selection import latency_from, select_nodes
from gostore.clusters.retries import attempt_timeout_of
from gostore.clusters.sampling import import_pandas
from gostore.common.durations import waiting_time_of
from gostore.common.errors import BadRequest, ConfigError, MeasurementWarning, RequestFailed, Timeout, Unavailable
from gostore.common.user_arguments import accepted_arguments, from_numpy_scalar, is_exact_int
from gostore.common.varying import NOTES, is_noted

if TYPE_CHECKING:
    import pandas as pd

    from gostore.clusters.protocol_cluster import ProtocolCluster

KEYS_MAX: Final = 10_000_000
"""The most keys of a skewed distribution, whose weights are a table."""

REQUESTS_MAX: Final = OPERATIONS_MAX
"""The most requests of one load. Each takes about half a kilobyte of memory, apart from its result."""

STEPS_MAX: Final = 100
"""The most steps of a transaction."""

BACKOFF_S: Final = 0.1
"""How long a closed-loop client waits after finding its node down, which takes no time in a simulation."""

LATE_S: Final = 0.1
"""The delay above which an open loop's arrival is late. A real timer's usual delay is far less."""

LATE_SHARE_MAX: Final = 0.01
"""The share of late arrivals above which a load warns, because they then determine its 99th percentile."""

DRAWS_MAX: Final = 20
"""How many random nodes a client tries before it lists the running ones, which takes time for each node."""

COLUMNS: Final = ("time_s", "client", "region", "node", "kind", "key", "outcome", "latency_ms", "result")
"""The columns of the table that a load returns."""
ARGUMENTS: Final = ("rng", "key", "number", "client", "region")
"""The parameters that a user's functions for ``to`` and ``request`` may have. Transactions add ``steps``."""

WRITE_STEPS: Final = {"append": "append", "write": "w"}
"""The kind of a writing step, in Jepsen's notation, for each value of ``transactions``."""

VALUES_PER_LOAD: Final = 10**9
"""Each load of a cluster writes values from a range of this size, so that no value is written twice."""


@dataclass(frozen=True, slots=True, kw_only=True)
class LoadOptions:
    """The validated keyword arguments of :meth:`~gostore.clusters.protocol_cluster.ProtocolCluster.load`."""

    seconds: float | None
    count: int | None
    rate: float | None
    clients: int | None
    think_s: Any
    region: Any
    keys: int
    skew: float
    warmup_s: float
    timeout_s: float
    retry: bool | float = False
    nearest: bool = False
    random_region: bool = False
    transactions: str | None = None
    steps_max: int = 4
    insert: bool = True
    keep_results: bool = True
    consistency: Any = None

    def __post_init__(self) -> None:
        attempt_timeout_of(self.retry)  # raises if it is invalid
        if self.rate is None and self.clients is None:
            raise ConfigError("load needs either rate= (open loop, per second) or clients= (closed loop)")
        if self.seconds is None and self.count is None:
            raise ConfigError("load needs an end: seconds= or count=")
        if self.rate is not None and self.think_s is not None:
            raise ConfigError("think_s applies only to a closed loop; use clients= instead of rate=")
        self._check_numbers()
        if self.seconds is not None and self.warmup_s >= self.seconds:
            raise ConfigError(f"warmup_s = {self.warmup_s!r}: expected less than seconds, which includes it")
        if self.skew and self.keys > KEYS_MAX:
            raise ConfigError(f"keys = {self.keys:,}: with skew, there are at most {KEYS_MAX:,} keys")
        if isinstance(self.region, list | tuple) and not self.region:
            raise ConfigError("region = []: expected at least one region")
        for name in ("nearest", "random_region", "insert", "keep_results"):
            value = getattr(self, name)
            if not isinstance(value, bool):
                raise ConfigError(f"{name} = {value!r:.60}: expected True or False")
            if value and name in ("nearest", "random_region") and self.region is None:
                raise ConfigError(f"{name} needs the places of the clients; pass region=")
        if self.transactions not in (None, *WRITE_STEPS):
            raise ConfigError(f"transactions = {self.transactions!r:.60}: expected 'append' or 'write'")
        if not is_exact_int(self.steps_max, at_least=1, at_most=STEPS_MAX):
            raise ConfigError(f"steps_max = {self.steps_max!r:.60}: expected a whole number from 1 to {STEPS_MAX}")

    def _check_numbers(self) -> None:
        """Raise :class:`ConfigError` unless each numeric option is left out, or has a valid type and sign."""
        for name in ("seconds", "count", "rate", "clients", "keys", "timeout_s", "skew", "warmup_s"):
            value = from_numpy_scalar(getattr(self, name))
            may_be_zero = name in ("skew", "warmup_s")
            may_be_none = name not in ("keys", "timeout_s")
            if (may_be_none and value is None) or (may_be_zero and value == 0):
                continue
            check_number(name, value)
            if name in ("count", "clients", "keys") and not is_exact_int(value):
                raise ConfigError(f"{name} = {value!r}: expected a whole number")

    def check_room(self, history: History) -> None:
        """Raise :class:`BadRequest` if the expected requests do not fit into a history."""
        if len(history) + self.expected_requests() > OPERATIONS_MAX:
            raise BadRequest(f"a history holds at most {OPERATIONS_MAX:,} requests; lower the rate or shorten the load")

    def expected_requests(self) -> float:
        """Return the number of requests, as far as it is known in advance."""
        if self.seconds is None:
            return self.count or 0
        # A closed loop sends at least one request per client. How many more depends on the replies.
        expected = self.seconds * self.rate if self.rate else self.clients or 0
        return min(self.count or math.inf, expected)


@dataclass(slots=True)
class RequestRow:
    """The :data:`COLUMNS` of one request, and the time of its end."""

    time_s: float
    client: str
    region: Any
    node: str | None
    kind: str
    key: int
    outcome: str = "pending"
    latency_ms: float = math.nan
    result: Any = None
    ended_s: float = math.nan


class BaseLoadGenerator(ABC):
    """Draws the requests of one load, and measures them. ``number`` counts the loads of the cluster."""

    _request_arguments: tuple[str, ...] = ()
    """The parameters that only a function for ``request`` may have."""
    _requests_per_yield = 1
    """A client without think time yields to the event loop after this many requests, in case that they never wait."""

    def __init__(self, cluster: Cluster, to: Any, request: Any, options: LoadOptions, number: int) -> None:
        if options.expected_requests() > REQUESTS_MAX:
            raise BadRequest(f"a load sends at most {REQUESTS_MAX:,} requests; lower the rate or shorten the load")
        self._cluster = cluster
        self._latency_from = functools.cache(functools.partial(latency_from, cluster))
        self._options = options
        self._prefix = f"load{number}-"
        self._values = itertools.count((number - 1) * VALUES_PER_LOAD + 1)
        self._pool: defaultdict[str, asyncio.Lock] = defaultdict(asyncio.Lock)
        """For an open loop with a pool, the lock that each client holds while it waits for a reply."""
        if options.nearest and callable(to):
            raise ConfigError("nearest chooses among the nodes of to=, so that cannot be a function")
        self._appends_steps = options.transactions is not None and not callable(request)
        offered = ARGUMENTS if options.transactions is None else (*ARGUMENTS, "steps")
        self._to = to
        if _close_coroutines(request if isinstance(request, list) else [request]):
            raise BadRequest("request is a call that can be awaited only once; pass a function, as in lambda: CALL")
        if not callable(request):
            self._requests_in(request)  # rejects an invalid request before the load starts
        # This function maps the drawn values to the requests.
        self._request = _as_function(request, "request", (*offered, *self._request_arguments))
        # `to` is either a function that chooses each node, or a selection of candidates from which one is drawn.
        self._choose_node = _as_function(to, "to", offered) if callable(to) else None
        self._candidates = [] if callable(to) else select_nodes(cluster, cluster.member_names if to is None else to)
        self._joins_seen = cluster.joins  # the candidates are selected again when this count has grown
        self._regions = options.region if isinstance(options.region, list | tuple) else [options.region]
        self._think_s = waiting_time_of(0 if options.think_s is None else options.think_s, "think_s", "client")
        self._weights = _cumulative_zipf_weights(options.keys, options.skew)
        # With separate generators, two protocols get the same arrivals and requests from the same seed.
        self._timing = cluster.new_rng("load")  # arrivals and think times
        self._content = cluster.new_rng("load")  # keys, and the draws of the user's functions
        self._routing = cluster.new_rng("load")  # the choice among the candidates
        self._rows: list[RequestRow] = []
        self.completions: list[RequestRow] = []  # in the order of their ends
        self.ended_s: float | None = None
        self._end_s = options.seconds or math.inf  # the time after which no request starts
        self._is_stopped = False
        self._count_reached_s = math.inf
        self._late = 0  # the arrivals that the generator has sent late
        self._skipped = 0  # the expected number of arrivals that were still due at the end
        self._sleepers: dict[asyncio.Task[Any], None] = {}  # the tasks that wait for their next request
        self._started = 0  # the number of draws so far; a list of requests counts once
        # The clock of uvloop, which runs the clients of real processes, counts only whole milliseconds.
        self._clock = asyncio.get_running_loop().time if cluster.backend == "simulation" else time.perf_counter
        self._begin_s = self._clock()

    @abstractmethod
    def _requests_in(self, given: Any) -> list[tuple[Any, ...]]:
        """Return the argument ``request``, or its function's result, as tuples (kind, *args)."""

    @abstractmethod
    async def _send(self, drawn: dict[str, Any], request: tuple[Any, ...]) -> tuple[str, Any]:
        """Send one request, and return its outcome and its result."""

    async def run(self) -> pd.DataFrame:
        """Send all requests, wait for their replies or timeouts, and return the table."""
        options = self._options
        error = None
        try:
            async with asyncio.TaskGroup() as group:
                if options.rate is None:
                    # Clients beyond `count` would have nothing to send.
                    for index in range(min(options.clients or 0, options.count or OPERATIONS_MAX)):
                        group.create_task(self._run_closed_client(index))
                else:
                    await self._run_arrivals(group, options.rate)
        except BaseExceptionGroup as errors:
            error = errors.exceptions[0]  # the first one has cancelled the other clients
        finally:
            self.end()
        if error is not None:
            raise error  # outside the handler, because IPython displays an error badly if a group is its context
        self._warn_of_false_figures()
        return self.table()

    def _warn_of_false_figures(self) -> None:
        options = self._options
        if self._skipped or self._late > LATE_SHARE_MAX * self._started:
            text = (
                f"the load could not keep rate={options.rate:g}: {self._late:,} of {self._started:,} arrivals were "
                f"over {LATE_S} s late, and about {self._skipped:,} more were never sent. The latencies include the "
                "generator's own delay; lower the rate, or use clients= without a rate"
            )
            warnings.warn(text, MeasurementWarning, stacklevel=1)
        if self._count_reached_s < options.warmup_s:
            text = (
                f"count={options.count} was reached after {self._count_reached_s:.3g} s, within "
                f"warmup_s={options.warmup_s:g}, so nothing was measured; raise count, which includes the warm-up"
            )
            warnings.warn(text, MeasurementWarning, stacklevel=1)

    def sent_until_s(self) -> float | None:
        """Return the time at which the load has stopped sending, or None while it sends."""
        end_s = min(self._end_s, self._count_reached_s)
        return end_s if end_s <= self.elapsed_s() else self.ended_s

    def end(self) -> None:
        """Stop the load's clock."""
        self.ended_s = self.elapsed_s()

    def elapsed_s(self) -> float:
        """Return the seconds for which the load has run."""
        return self._now() if self.ended_s is None else self.ended_s

    def stop_sending(self) -> None:
        """Let no further request start. The outstanding ones still get their time."""
        self._end_s = min(self._end_s, self.elapsed_s())
        self._is_stopped = True
        for sleeper in self._sleepers:
            sleeper.cancel()
        self._sleepers.clear()

    def _now(self) -> float:
        """Return the seconds since the load has begun."""
        return self._clock() - self._begin_s

    async def _wait_until(self, due_s: float) -> bool:
        """Wait until ``due_s`` or the end of the load, and return whether another request may start."""
        if self._started != self._options.count:  # always true without a count, which is None
            await self._sleep(min(due_s, self._end_s) - self._now())
        # Other clients may have reached the count during the sleep.
        may_start = due_s < self._end_s and self._started != self._options.count
        if may_start and self._started >= REQUESTS_MAX:
            self.stop_sending()
            text = f"the load has ended after {self._end_s:.1f} s, at its limit of {REQUESTS_MAX:,} requests"
            warnings.warn(text, RuntimeWarning, stacklevel=1)
            return False
        return may_start

    async def _sleep(self, seconds: float) -> None:
        """Sleep, but not beyond a call of :meth:`stop_sending`."""
        if seconds <= 0:
            return await asyncio.sleep(0)
        task = asyncio.current_task()
        assert task is not None
        self._sleepers[task] = None
        try:
            await asyncio.sleep(seconds)
        except asyncio.CancelledError:
            if task in self._sleepers or task.uncancel():  # Something else has cancelled the task.
                raise
        finally:
            self._sleepers.pop(task, None)
        return None

    async def _run_arrivals(self, group: asyncio.TaskGroup, rate: float) -> None:
        """Run the open loop: start a task in ``group`` at each arrival of a Poisson process."""
        due_s = self._timing.expovariate(rate)
        while await self._wait_until(due_s):
            now_s = self._now()
            is_late = now_s - due_s > LATE_S
            if is_late and now_s >= self._end_s:  # The clock ends the load, however many arrivals are overdue.
                unsent = (self._options.count or REQUESTS_MAX) - self._started
                self._skipped = min(math.ceil(rate * (self._end_s - due_s)), unsent)
                return
            if self._is_stopped:
                return
            self._late += is_late
            if self._options.clients is None:  # each arrival is a new client, so the count so far is its index
                group.create_task(self._send_once(self._draw(self._started), due_s))
            else:
                group.create_task(self._send_in_pool(self._draw(self._started % self._options.clients), due_s))
            due_s += self._timing.expovariate(rate)

    async def _send_once(self, drawn: dict[str, Any], due_s: float) -> None:
        """Send the requests of a client that never returns."""
        await self._send_unless_expired(drawn, due_s)

    async def _send_unless_expired(self, drawn: dict[str, Any], due_s: float) -> None:
        """Send an arrival's requests. It times out unsent if it has waited for ``timeout_s`` already."""
        if self._now() - due_s < self._options.timeout_s:
            await self._send_all(drawn, due_s)
        else:
            self._complete(self._add_row(drawn, drawn["requests"][0], due_s), "timeout", None)
            _close_coroutines(request[-1] for request in drawn["requests"])

    async def _send_in_pool(self, drawn: dict[str, Any], due_s: float) -> None:
        """Send an arrival's requests once its client is free."""
        try:
            async with self._pool[drawn["client"]]:
                await self._send_unless_expired(drawn, due_s)
        finally:
            _close_coroutines(request[-1] for request in drawn["requests"])

    async def _run_closed_client(self, index: int) -> None:
        """Run one client of the closed loop: send, wait for the reply, think, and repeat."""
        options = self._options
        count = options.count or REQUESTS_MAX
        due_s = 0.0
        while await self._wait_until(due_s):
            for _ in range(self._requests_per_yield):
                drawn = self._draw(index)
                outcome = await self._send_all(drawn, math.inf)
                pause_s = BACKOFF_S if outcome == "unavailable" else 0.0
                if options.think_s is not None:
                    pause_s = max(self._think_s(self._timing, drawn["client"]), pause_s)
                due_s = self._clock() - self._begin_s + pause_s
                if pause_s or due_s >= self._end_s or self._started >= count:
                    break

    def _draw(self, index: int) -> dict[str, Any]:
        """Draw the key, the node and the requests that client ``index`` sends next.

        The result has the :data:`ARGUMENTS` that a user's function may take, and the keys ``node`` and ``requests``.
        """
        self._started += 1
        if self._started == self._options.count:
            self._count_reached_s = self._now()
        rng = self._content
        key = self._draw_key()
        turn = rng.randrange(len(self._regions)) if self._options.random_region else index
        drawn: dict[str, Any] = {
            "rng": rng,
            "key": key,
            "number": self._started,
            "client": f"{self._prefix}{index + 1}",
            "region": self._regions[turn % len(self._regions)],
            "steps": None if self._options.transactions is None else self._draw_steps(key),
        }
        if self._choose_node is None:
            drawn["node"] = self._draw_node(self._routing, drawn["region"])
        else:
            drawn["node"] = self._cluster.nodes[self._choose_node(drawn)].name
        requests = self._requests_in(self._request(drawn))
        if self._appends_steps:
            if len(requests) > 1:
                raise ConfigError("transactions: request is a list; pass a function of steps that returns it")
            requests = [(*requests[0], drawn["steps"])]
        drawn["requests"] = requests
        return drawn

    def _draw_key(self) -> int:
        if self._weights:
            return bisect(self._weights, self._content.random() * self._weights[-1], 0, self._options.keys - 1)
        return self._content.randrange(self._options.keys)

    def _draw_steps(self, first_key: int) -> list[list[Any]]:
        """Return the steps of a transaction that begins with ``first_key``."""
        options = self._options
        assert options.transactions is not None
        further_keys = [self._draw_key() for _ in range(self._content.randrange(options.steps_max))]
        steps: list[list[Any]] = []
        for key in (first_key, *further_keys):
            if self._content.random() < 0.5:
                steps.append(["r", key, None])
            else:
                steps.append([WRITE_STEPS[options.transactions], key, next(self._values)])
        return steps

    def _draw_node(self, rng: Random, region: Any) -> str | None:
        """Return a running node among the targets, or any target if all are down: a random one, or a nearest one."""
        cluster = self._cluster
        if self._joins_seen != cluster.joins:  # a node has joined, and may be among the targets
            self._joins_seen = cluster.joins
            to = cluster.member_names if self._to is None else self._to
            self._candidates = select_nodes(cluster, to, is_strict=False) or self._candidates

        def is_up(name: str) -> bool:
            return name in cluster.nodes and cluster.process_state(name).alive

        if self._options.nearest:
            targets = [name for name in self._candidates if is_up(name)] or self._candidates
            return rng.choice(self._nearest(targets, region))
        # A few blind draws usually find a running node, and are faster than listing them in a large cluster.
        for _ in range(DRAWS_MAX):
            name = rng.choice(self._candidates)
            if is_up(name):
                return name
        running = [name for name in self._candidates if is_up(name)]
        return rng.choice(running or self._candidates)

    def _nearest(self, targets: list[str], region: Any) -> list[str]:
        """Return the targets with the least latency from a region."""
        least_s = min(self._latency_from(region, name) for name in targets)
        return [name for name in targets if self._latency_from(region, name) == least_s]

    async def _send_all(self, drawn: dict[str, Any], due_s: float) -> str:
        """Send a client's requests one after another until one fails, and return the last outcome.

        ``drawn`` comes from :meth:`_draw`. Each request gets a row, and the first one's latency counts from ``due_s``,
        or from now if that is earlier.
        """
        outcome = "ok"
        due_s = min(due_s, self._clock() - self._begin_s)  # a real timer may expire a little early
        for request in drawn["requests"]:
            # The row is added now, so that the rows are in the order of sending. The reply fills in the rest.
            row = self._add_row(drawn, request, due_s)
            is_late = self._options.clients is None and self._now() - due_s > LATE_S
            outcome, result = await self._send(drawn, request)
            if is_late and self._now() - due_s > self._options.timeout_s:  # The call's own timer has begun late.
                outcome, result = "timeout", None
            self._complete(row, outcome, result)
            if outcome != "ok":
                _close_coroutines(request[-1] for request in drawn["requests"])
                break
            due_s = row.ended_s
        return outcome

    def _add_row(self, drawn: dict[str, Any], request: tuple[Any, ...], due_s: float) -> RequestRow:
        row = RequestRow(due_s, drawn["client"], drawn["region"], drawn["node"], request[0], drawn["key"])
        self._rows.append(row)
        return row

    def _complete(self, row: RequestRow, outcome: str, result: Any) -> None:
        row.ended_s = self._clock() - self._begin_s
        if outcome == "ok":
            row.latency_ms = 1000 * (row.ended_s - row.time_s)
        row.result = result
        row.outcome = outcome
        self.completions.append(row)

    def table(self) -> pd.DataFrame:
        """Return the requests after the warm-up as a table, with the throughput among its ``attrs``."""
        warmup_s = self._options.warmup_s
        end_s = min(self._end_s, self.elapsed_s())
        rows = [row for row in self._rows if row.time_s >= warmup_s]
        pandas = import_pandas()
        table = pandas.DataFrame(list(map(attrgetter(*COLUMNS), rows)), columns=COLUMNS)
        table["result"] = pandas.Series([row.result for row in rows], dtype=object)  # keeps integers exact
        # Replies after the end do not count: draining a queue would make an overloaded system seem to keep up.
        # Half a nanosecond of tolerance keeps floating-point errors from moving a reply across a boundary.
        first = bisect(self.completions, warmup_s - 5e-10, key=attrgetter("ended_s"))
        last = bisect(self.completions, end_s + 5e-10, key=attrgetter("ended_s"))
        replies = [row.outcome for row in self.completions[first:last]].count("ok")
        table.attrs["throughput"] = replies / (end_s - warmup_s) if end_s > warmup_s else math.nan
        if is_noted(self._cluster.runner):  # Any row identifies the table, so that a selection is recognized too.
            NOTES.passages.extend(("load", f"{latency_ms:.6f}") for latency_ms in table["latency_ms"].dropna())
        return table


class LoadGenerator(BaseLoadGenerator):
    """Sends one load to a protocol, through ``cluster.ask``."""

    _cluster: ProtocolCluster

    def __init__(self, cluster: ProtocolCluster, to: Any, request: Any, options: LoadOptions, number: int) -> None:
        options.check_room(cluster.history)
        import_pandas()  # The load would be in vain without its table.
        super().__init__(cluster, to, request, options, number)

    def _requests_in(self, given: Any) -> list[tuple[Any, ...]]:
        items = given if isinstance(given, list) else [given]
        requests = [(item,) if isinstance(item, str) else item for item in items]
        if not requests or not all(map(is_request, requests)):
            raise BadRequest(
                f"request = {given!r:.60}: expected 'get', a tuple such as ('put', 'x', 1), or a list of those"
            )
        return requests

    async def _send_once(self, drawn: dict[str, Any], due_s: float) -> None:
        with self._cluster.request_ids.connected(drawn["client"]):
            await self._send_unless_expired(drawn, due_s)

    async def _send(self, drawn: dict[str, Any], request: tuple[Any, ...]) -> tuple[str, Any]:
        cluster = self._cluster
        node = drawn["node"]
        cluster.check_running()
        if node not in cluster.nodes:  # it was removed
            return "unavailable", None
        options = {"timeout_s": self._options.timeout_s, "client": drawn["client"], "region": drawn["region"]}
        try:
            return "ok", await cluster.ask(node, *request, retry=self._options.retry, **options)
        except RequestFailed:
            return "refused", None
        except Timeout:
            return "timeout", None
        except Unavailable:
            return "unavailable", None


def _cumulative_zipf_weights(keys: int, skew: float) -> list[float]:
    """Return the running sums of the keys' Zipf weights, or an empty list if all keys are equally likely.

    The key of rank r, counted from 1, has the weight ``1 / r ** skew``.
    """
    if not skew:
        return []
    return list(itertools.accumulate(rank ** -float(skew) for rank in range(1, keys + 1)))


def _as_function(given: Any, where: str, arguments: tuple[str, ...]) -> Callable[[dict[str, Any]], Any]:
    """Turn the argument ``where`` of a load into a function of the drawn values.

    A user's function receives only those of the ``arguments`` that it accepts. A fixed request is returned as is.
    """
    if not callable(given):
        return lambda _: given
    names = accepted_arguments(given, arguments, where)

    def call(offered: dict[str, Any]) -> Any:
        return given(**{name: offered[name] for name in names})

    return call


def _close_coroutines(items: Iterable[object]) -> bool:
    """Close the calls among ``items``, which will not be awaited any more, and return whether there are any."""
    coroutines = [item for item in items if isinstance(item, CoroutineType)]
    for coroutine in coroutines:
        coroutine.close()
    return bool(coroutines)


def is_request(item: object) -> bool:
    """Return whether ``item`` is a tuple that begins with the kind of a request."""
    return isinstance(item, tuple) and len(item) > 0 and isinstance(item[0], str)
