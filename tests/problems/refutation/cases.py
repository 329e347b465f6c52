"""A wrong class for each rule of each problem."""

from dataclasses import dataclass, field
from functools import partial

import networkx as nx

from tests.problems.refutation.puppet import IGNORE, REFUSE, Part


@dataclass(frozen=True, eq=False)
class Case:
    """A wrong class, and a part of the verdict that it must get. In a dictionary of nodes, "*" stands for the rest."""

    problem: str
    expected: str
    steps: list = field(default_factory=list)
    """The requests, which one client sends in turn, with their effects."""
    delivers: dict = field(default_factory=dict)
    """What each node delivers at its start."""
    state: dict = field(default_factory=dict)
    """The value of each attribute at each node."""
    reply: object = None
    """The reply to any further request."""
    ticks: bool = False
    """Whether the nodes have a periodic timer, so that time passes."""
    promises: dict = field(default_factory=dict)
    """The parameters of the problem."""
    nodes: object = 3
    crashes: str = ""
    """The node that crashes after its start."""
    focus: str = ""
    """If the rule applies only in some random tests: the name of the invariant or the check that these have."""
    base: str = "Puppet"


def ask(*request, returns=None, client="alice", **delivers):
    """Return a step: a node, a kind and arguments; the reply; and what some nodes deliver because of it."""
    return {"request": request, "returns": returns, "client": client, "delivers": delivers}


def each(*values):
    return {f"n{number}": value for number, value in enumerate(values, 1)}


def once(*values):
    return each(*([value] for value in values))


PATH = nx.path_graph(["n1", "n2", "n3"])
HEAVY = nx.Graph([("n1", "n2", {"weight": 1}), ("n2", "n3", {"weight": 1}), ("n1", "n3", {"weight": 9})])
STAR = {"parent": each(None, "n1", "n1")}
SEND = ("n1", "send", "n2", "v")
RECEIPT = ("n1", "v")


def elections():
    case = partial(Case, "election")
    first = {"*": ["n1"]}
    changing = {"may_change": True}
    last = {"winner": "last"}
    yield case("which is not a node", delivers={"*": [99]})
    yield case("and then", delivers={"*": ["n1", "n1"]})
    yield case("one_leader_is_elected", delivers=once("n1", "n2", "n1"))
    yield case("the last node is n3", delivers=first, promises=last)
    yield case("one_leader_is_elected", delivers=first, promises=changing | last | {"is_stable": True})
    yield case("has not delivered a leader")
    yield case("n2 follows n2", delivers=once("n1", "n2", "n1"), promises=changing)
    yield case("the last node is n3", delivers=first, promises=changing | last)
    yield case("which is not running", delivers=first, promises=changing, crashes="n1")
    queried = partial(case, promises={"query": "leader"}, focus="queries_return_the_output")
    yield queried("has delivered no leader", reply=REFUSE)
    yield queried("the node follows n1", delivers=first, reply="n2")
    yield queried("has not got its reply at once", reply=IGNORE)
    yield case("was not refused", promises={"refuses_unknown": True}, focus="unknown_requests_are_refused")
    deadline = {"settles_within_s": "1"}
    yield case("settles_within_s", ticks=True, promises=deadline, focus="settles_in_time")
    bounded = changing | {"deliveries_max": "1"}
    yield case("has made 2 deliveries", delivers={"*": ["n1", "n1"]}, promises=bounded, focus="deliveries_are_bounded")


def locks():
    case = partial(Case, "mutual exclusion")
    rivals = [ask("n1", "enter"), ask("n2", "enter", client="bob")]
    yield case("lock", rivals)
    yield case("both hold the lock", rivals, promises={"crash_releases": True})
    yield case("has no reply", [ask("n1", "enter", returns=IGNORE)])
    yield case("has no reply", [ask("n1", "enter"), ask("n1", "leave", returns=IGNORE)])
    ring = partial(Case, "self-stabilizing token ring")
    yield ring("the privileged nodes are", state={"value": {"*": 1}})
    yield ring("has not used the privilege", state={"value": each(1, 0, 0)})


def decisions():
    case = partial(Case, "consensus")
    proposing = {"request": "propose"}
    yield case("but n2 delivered", delivers=once("n1", "n2", "n1"))
    yield case("which no correct node proposed", delivers={"*": [99]})
    yield case("has not decided")
    yield case("has not decided", [ask("n1", "propose", 1)], promises=proposing)
    yield case("was refused", [ask("n1", "propose", 1, returns=REFUSE)], promises=proposing)
    yield case("returned 2", [ask("n1", "propose", 1, returns=2, n1=[1])], promises=proposing)
    case = partial(Case, "Byzantine broadcast")
    yield case("but the correct sender", delivers={"*": [99]})
    yield case("has not decided")
    yield case("decide", delivers={"*": ["n1", "n1"]})
    case = partial(Case, "atomic commitment")
    non_blocking = {"is_blocking": False}
    yield case("but n2 delivered", delivers=once("commit", "abort", "abort"))
    yield case("neither 'commit' nor 'abort'", delivers={"*": ["maybe"]})
    yield case("no node has refused or crashed", delivers={"*": ["abort"]}, promises=non_blocking)
    yield case("has voted no", [ask("n2", "refuse", returns=True), ask("n1", "commit", n1=["commit"])])
    yield case("nothing has failed", [ask("n1", "commit", returns="abort", n1=["abort"])])
    yield case("at n1 returned", [ask("n1", "commit", returns="commit", n1=["abort"])])
    yield case("has no reply", [ask("n1", "commit", returns=IGNORE)])
    yield case("has not decided", [ask("n1", "commit")])
    yield case("has not decided", [ask("n1", "commit")], promises=non_blocking)


def trees():
    case = partial(Case, "spanning tree")
    yield case("the root n1 has the parent", state={"parent": each("n2", "n1", "n1")})
    yield case("n2 has no parent", state={"parent": {}})
    yield case("which is not its neighbour", state=STAR, nodes=PATH)
    yield case("does not lead to n1", state={"parent": each(None, "n3", "n2")})
    case = partial(case, promises={"announces_size": True}, state=STAR)
    yield case("only the root may deliver", delivers={"n2": [3]})
    yield case("only the root may deliver", delivers={"n1": [2]})
    yield case("and then", delivers={"n1": [3, 3]})
    yield case("has announced the end, but", delivers={"n1": [3]}, state={"parent": {}})
    yield case("has not delivered the size")
    yield Case("routing", "has no next_hop", state={"next_hop": {}})
    case = partial(Case, "minimum spanning tree")
    star = {"branches": each(["n2", "n3"], ["n1"], ["n1"])}
    yield case("which is not its neighbour", state=star, nodes=PATH)
    yield case("has none to n1", state={"branches": {"n1": ["n2"]}})
    yield case("no branches lead", state={"branches": {}})
    yield case("have the cycle", state={"branches": each(["n2", "n3"], ["n1", "n3"], ["n1", "n2"])})
    yield case("weighs only 2", state=star, nodes=HEAVY)
    yield case("has announced the end, but", state={"branches": {}}, delivers={"n1": ["done"]})
    yield case("none of n1, n2, n3 has announced", state=star, promises={"announces_end": True})


def paths():
    case = partial(Case, "shortest paths", state=STAR)
    yield case("n2 delivered 0", delivers=once(0, 0, 1))
    yield case("no improvement", delivers={"n2": [1, 2]}, promises={"only_improves": True})
    yield case("has not delivered a distance")
    yield case("has the distance 5", delivers=once(0, 5, 1))
    yield case("has no parent", delivers=once(0, 1, 1), state={"parent": {}})
    yield case("through its parent", delivers=once(0, 1, 2), nodes=HEAVY)
    directed = {"has_directed_weights": True}
    yield case("in this directed graph", delivers=once(0, 0, 2), nodes=HEAVY.to_directed(), promises=directed)


def symmetry_breaking():
    case = partial(Case, "maximal independent set")
    yield case("are members", delivers={"*": [True]})
    yield case("and then", delivers={"n1": [False, True]})
    yield case("whether it is a member")
    yield case("nor a neighbour is a member", delivers={"*": [False]})
    case = partial(Case, "colouring")
    yield case("the colours are the numbers", delivers=once(0, 1, 3))
    yield case("both have the colour", delivers=once(0, 1, 1))
    yield case("and then", delivers={"n1": [0, 1]})
    yield case("has not delivered a colour")


def messaging():
    case = partial(Case, "perfect links")
    yield case("not of the form", delivers={"n1": [1]})
    yield case("although it was not sent", delivers={"n2": [RECEIPT]})
    yield case("more often than it was sent", [ask(*SEND, n2=[RECEIPT, RECEIPT])])
    yield case("n2 has not delivered", [ask(*SEND)])
    case = partial(Case, "broadcast")
    broadcast = partial(ask, "n1", "broadcast")
    yield case("not of the form", delivers={"n1": [1]})
    yield case("although it was not broadcast", delivers={"n2": [RECEIPT]})
    yield case("more often than it was broadcast", [broadcast("v", n2=[RECEIPT, RECEIPT])])
    yield case("has not delivered", [broadcast("v")])
    yield case("but n3 has not", [broadcast("v", n2=[RECEIPT])], crashes="n1")
    right = [RECEIPT, ("n1", "w")]
    for order in ("fifo", "causal", "total"):
        steps = [broadcast("v"), broadcast("w", n1=right, n2=right, n3=right[::-1])]
        yield case("n3", steps, promises={"order": order})
    steps = [broadcast("v"), broadcast("w", n1=right, n2=right[1:])]
    yield case("after the start", steps, promises={"order": "total", "gapless": True})
    case = partial(case, focus="deliveries_can_still_agree")
    yield case("delivery 1 is", promises={"order": "total"}, base="DeliversLocally")
    yield case("delivered before it", promises={"order": "total", "agreement": "uniform"}, base="RelaysAllButTheFirst")
    case = partial(Case, "synchronizer", nodes=2)
    yield case("had begun it", delivers={"n1": [(1, {})]})
    yield case("instead of", [ask("n1", "round", {"n2": 1}), ask("n2", "round", {}, n2=[(1, {})])])
    yield case("has not ended it", [ask("n1", "round", {}), ask("n2", "round", {})])


def clocks():
    case = partial(Case, "logical clock")
    vector = {"is_vector": True}
    yield case("1 after 1", [ask("n1", "tick", returns=1)] * 2)
    yield case("not of the form", delivers={"n1": [1]})
    yield case("although it was not sent", delivers={"n2": [(*RECEIPT, 1)]})
    yield case("but it left at 1", [ask(*SEND, returns=1, n2=[(*RECEIPT, 1)])])
    yield case("no dictionary or list", [ask("n1", "tick", returns=1)], promises=vector)
    ticks = [ask("n1", "tick", returns=[1, 0, 0]), ask("n2", "tick", returns=[1, 1, 0])]
    yield case("did not happen before", ticks, promises=vector)
    case = partial(case, base="CountsInTwos")
    yield case("in place of", promises={"counts_events": True}, focus="timestamps_count_events")
    yield case("returned True", promises={"comparison": "precedes"}, focus="comparison_follows_timestamps")


def detectors():
    case = partial(Case, "failure detection")
    suspicious = {"n1": [["n2"]]}
    yield case("not a set of other nodes", delivers={"n1": [["n1"]]})
    yield case("suspects_are_peers", delivers=suspicious, promises={"is_perfect": True})
    yield case("which is running", delivers=suspicious)
    yield case("does not suspect n3", crashes="n3")
    yield case("by its deliveries", promises={"query": "suspects"}, focus="queries_return_the_output")
    case = partial(case, focus="settles_in_time")
    yield case("arrive in time", delivers=suspicious, promises={"settles_within_s": "1"})
    patient = {"settles_within_s": "2", "suspects_after_s": "1"}
    yield case("and not 1 s", promises=patient, base="SuspectsUntilItHears", crashes="any")
    case = partial(Case, "termination detection", nodes=2)
    idle = [ask("n1", "idle"), ask("n2", "idle")]
    yield case("is active", delivers={"n1": ["done"]})
    yield case("is on its way", [ask(*SEND), idle[0], ask("n2", "idle", n2=["done"])])
    yield case("although it was not sent", delivers={"n2": [RECEIPT]})
    yield case("the computation has terminated", idle)
    yield case("n2 has not delivered", [ask(*SEND)])


def snapshots():
    case = partial(Case, "snapshot", nodes=2)
    empty = Part(1, 0, {})
    with_value = Part(1, 0, {"n1": ["v"]})
    yield case("nor part of a snapshot", delivers={"n1": [1]})
    yield case("although it was not sent", delivers={"n2": [RECEIPT]})
    yield case("in a channel more often", delivers={"n2": [with_value]})
    yield case("values are in flight", delivers=once(empty, Part(1, 1, {})))
    yield case("had delivered before", [ask("n1", "snapshot", returns=1)], delivers={"n1": [empty]})
    yield case("from before the request", [ask(*SEND), ask("n1", "snapshot", returns=1, n1=[empty])])
    yield case("has not arrived since", [ask(*SEND), ask("n2", "snapshot", returns=1, n2=[with_value])])
    yield case("has not delivered its part", [ask("n1", "snapshot", returns=1)])
    yield case("n2 has not delivered", [ask(*SEND)])


def averages():
    case = partial(Case, "averaging", state={"estimate": {"*": -1.0}, "weight": {"*": 1}})
    yield case("all values are between", promises={"is_convex": True})
    yield case("but the average is")
    yield case("an estimate is a number", promises={"query": "get"}, focus="queries_return_the_output")
    case = partial(case, promises={"weight": "weight"}, focus="mass_is_conserved")
    yield case("have the weights")
    yield case("has not got its reply at once", reply=REFUSE, base="KeepsItsValue")


def overlays():
    case = partial(Case, "overlay")
    ring = {"neighbours": each(["n2"], ["n3"], ["n1"])}
    sized = {"size": "size"}
    yield case("not another node", state={"neighbours": {"*": ["n1"]}})
    yield case("but size is 2", nodes=4, promises=sized, base="KnowsEverybody")
    yield case("has not forgotten n3", state=ring, crashes="n3")
    yield case("not the other way round", state=ring, promises={"is_symmetric": True})
    yield case("no path leads from n1", state={"neighbours": {"*": []}})
    yield case("no path leads from n2", state={"neighbours": each(["n2", "n3"], [], [])})
    yield case("has only 1 nodes", nodes=5, promises={"size": "room"}, base="KnowsItsSuccessor")
    case = partial(case, base="KnowsItsSuccessor")
    yield case("has kept", nodes=6, promises={"announces_evictions": True}, focus="evictions_are_announced")
    query = {"query": "view"}
    yield case("by its deliveries", promises=query, focus="queries_return_the_output")
    yield case("a sample is another node", promises=query | {"is_sampled": True}, focus="queries_return_the_output")
    yield case("its latest delivery is", promises=query | sized, focus="view_is_delivered")
    case = partial(case, base="KnowsEverybody", focus="settles_at_rest")
    stable = {"settles_within_s": "1", "is_stable": True}
    yield case("its latest delivery is", promises=query | {"settles_within_s": "1"})
    yield case("its latest delivery is", promises=stable)
    yield case("has dropped n2", delivers={"n1": [["n2"], []]}, promises=stable)


def hash_tables():
    case = partial(Case, "distributed hash table")
    xor = {"metric": "xor"}
    yield case("the successor of", state={"neighbours": {"*": []}})
    yield case("knows no running node", state={"neighbours": {"*": []}}, promises=xor)
    case = partial(case, base="KnowsEverybody")
    yield case("belongs to n2", [ask("n1", "lookup", "n2", returns="n1")], promises=xor)
    yield case("was put", [ask("n1", "put", "k", 1), ask("n1", "get", "k")], promises=xor | {"stores_values": True})
    joined = xor | {"joined": {"size": 2}}
    case = partial(case, promises=joined, focus="lookups_need_no_timeout")
    yield case("although the tables are correct", reply=REFUSE)
    yield case("no message is in flight", reply=IGNORE)
    case = partial(case, base="KnowsTheOwners")
    yield case("the closest nodes are", promises=joined | {"replicas": "size"})
    yield case("although 'value' was put", promises=joined | {"stores_values": True})
    avoiding = joined | {"avoids_crashed": True}
    yield case("is cut off", promises=avoiding, crashes="any", focus="lookups_avoid_the_crashed_node")


def registers():
    case = partial(Case, "register")
    stale = [ask("n1", "write", "x", 1), ask("n2", "read", "x")]
    regular = {"consistency": "regular"}
    for problem in ("register", "state machine replication", "generalized consensus"):
        yield Case(problem, "read", stale)
    yield case("had been overwritten", stale, promises=regular)
    yield case("was never written", [ask("n1", "read", returns=1)], promises=regular)
    case = partial(case, promises={"keeps_siblings": True}, focus="no_sibling_is_lost")
    yield case("instead of [values, context]")
    yield case("which no client had put", reply=[[99], None])
    yield case("which no put has replaced", reply=[[], None])
    for problem, conflict in (("state machine replication", "command 1 is"), ("generalized consensus", "conflict")):
        yield Case(problem, conflict, delivers=once("a", "b", "a"))
        yield Case(problem, "twice", delivers={"*": ["a", "a"]})
        yield Case(problem, "0 of 1 commands", delivers={"n1": ["a"]})
    append = [["append", "x", 1]]
    steps = [ask("n1", "txn", append, returns=append), ask("n2", "txn", [["r", "x", None]], returns=[["r", "x", [2]]])]
    yield Case("transactional store", "x", steps)
    sites = {"datacentre": each(1, 2, 3), "values": {"*": {}}}
    yield Case("causal store", "read", stale, state=sites)
    yield Case("causal store", "at the site 1", state=sites | {"values": each({"x": 1}, {}, {})})


def data_types():
    case = partial(Case, "replicated data type", nodes=2, delivers={"*": [({}, 0)]}, promises={"meaning": "counter"})
    add = partial(ask, "n1", "add", 5, returns=1)
    added = ({"n1": 1}, 5)
    yield case("not of the form", delivers={"n1": [1]})
    yield case("deliver before and after", [add(n1=[({"n1": 2}, 5)])])
    yield case("deliver it in on_start", [add(n1=[added])], delivers={})
    yield case("no client has requested", delivers={"n2": [added]})
    yield case("has lost an update", [add(n1=[added, ({}, 0)])])
    yield case("instead of the update's number", [add(returns=0)])
    yield case("both returned the number", [add(n1=[added]), ask("n1", "add", 6, returns=1)])
    yield case("but n2 has 1", delivers=once(({}, 0), ({}, 1)))
    yield case("the value must be 5", [add(n1=[({"n1": 1}, 4)])])
    yield case("which was not its value", [ask("n1", "read", returns=1)])
    yield case("has not delivered its version", delivers={})
    yield case("has returned 1, but", [add()])
    yield case("but n2 has 0", [add(n1=[added])])
    effect = ask("n2", "add", 1, returns=1, n2=[added, ({"n1": 1, "n2": 1}, 6)], n3=[({"n2": 1}, 1)])
    causal = {"meaning": "counter", "is_causal": True}
    yield case("had seen the version", [add(n1=[added]), effect], nodes=3, promises=causal)
    case = partial(case, delivers={"*": [({}, "")]}, promises={"meaning": "text"})
    yield case("must be a string", delivers={"*": [({}, 0)]})
    yield case("turned", [ask("n1", "insert", 0, "a", returns=1, n1=[({"n1": 1}, "b")])])
    first = ask("n1", "insert", 0, "ab", returns=1, n1=[({"n1": 1}, "ab")])
    for expected, merged in (("more often than", "abcc"), ("it lacks a", "ab"), ("texts put", "bac")):
        second = ask("n2", "insert", 0, "c", returns=1, n2=[({"n2": 1}, "c"), ({"n1": 1, "n2": 1}, merged)])
        yield case(expected, [first, second])


FAMILIES = (
    *(elections, locks, decisions, trees, paths, symmetry_breaking, messaging, clocks, detectors, snapshots),
    *(averages, overlays, hash_tables, registers, data_types),
)
CASES = [case for family in FAMILIES for case in family()]
