"""What an endpoint counts."""

from __future__ import annotations

from collections import defaultdict


class Traffic:
    """What went one way over one transport."""

    __slots__ = ("frames", "packets", "size_bytes")

    def __init__(self) -> None:
        self.packets = self.size_bytes = self.frames = 0

    def add(self, size_bytes: int, frames: int) -> None:
        """One more packet."""
        self.packets += 1
        self.size_bytes += size_bytes
        self.frames += frames


class Counts:
    """Since the start: the packets, and ``others`` by name."""

    __slots__ = ("others", "received_tcp", "received_udp", "sent_tcp", "sent_udp")

    def __init__(self) -> None:
        self.sent_udp, self.sent_tcp = Traffic(), Traffic()
        self.received_udp, self.received_tcp = Traffic(), Traffic()
        self.others: defaultdict[str, int] = defaultdict(int)

    def by_name(self) -> dict[str, int]:
        """All of them, sorted. What has not happened yet is left out."""
        found = dict(self.others)
        for way, transport, traffic in (
            ("sent", "udp", self.sent_udp), ("sent", "tcp", self.sent_tcp),
            ("received", "udp", self.received_udp), ("received", "tcp", self.received_tcp),
        ):  # fmt: skip
            if traffic.packets:
                found[f"{way}_packets_{transport}"] = traffic.packets
                found[f"{way}_bytes_{transport}"] = traffic.size_bytes
                found[f"{way}_frames"] = found.get(f"{way}_frames", 0) + traffic.frames
        return dict(sorted(found.items()))
