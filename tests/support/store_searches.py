"""A small store and the faults at calls, for the tests of the fault search."""

import gostore as gs
from gostore.faults import Step


async def create(cluster):
    await cluster.db.create_container("c")


def search(workload, check=None, nodes=1, **options):
    return gs.search_faults(nodes, workload, check, **{"setup": create, "db": {"shards": 1}, "seeds": 1, **options})


def fault(word, function, call, number=1, lasting_s=1.0):
    return Step(0, lasting_s, f"call_{word}", {"function": function, "call": call, "number": number})
