"""Cases for the intersection and the availability of read and write quorums."""

from __future__ import annotations

from random import Random

from gostore.lab.exam.cases.case_lists import Case, CaseList
from gostore.lab.exam.questions import Question


def draw_quorums(rng: Random) -> Question:
    """Ask which of six configurations return the latest write, and how many crashes they tolerate."""

    def case(replicas: int, overlap: int, has_small_reads: bool) -> Case:
        small = rng.randint(max(overlap, 1), replicas // 2 - 1)
        large = replicas + overlap - small
        read, write = (small, large) if has_small_reads else (large, small)
        relation = "exceeds" if overlap > 0 else "does not exceed"
        why = f"{read} + {write} {relation} {replicas}. The larger quorum leaves {replicas - large} to spare."
        text = f"{replicas} replicas, read quorum {read}, write quorum {write}"
        return Case(text, (overlap > 0, replicas - large), why)

    kinds = [(overlap, has_small_reads) for overlap in (0, 1) for has_small_reads in (False, True)]
    kinds += [(rng.choice((-1, 2)), rng.random() < 0.5) for _ in range(2)]
    sizes = rng.sample(range(6, 13), len(kinds))
    cases = CaseList((case(size, *kind) for size, kind in zip(sizes, kinds, strict=True)), rng)
    text = (
        "A register has one writer, which numbers its writes. A write completes when any write quorum of the replicas "
        "has stored it. A read asks any read quorum, and returns the newest value among the replies."
    )
    parts = cases.parts(
        "In which cases is a read certain to see every write that has completed before it, or a newer one?",
        "How many replicas may be down at most, so that both reads and writes still complete?",
    )
    return Question("Quorums", (text,), cases.figure(), parts)
