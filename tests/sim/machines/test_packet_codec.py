"""Packets between the endpoints of one process."""

from __future__ import annotations

import pytest

import gostore as gs
from gostore.common.address import Address
from gostore.experiments.simulation import run_seed
from gostore.sim.machines.packet_codec import SharedCodec
from gostore.store.comm.packet_encryption import IN_PARTS_FROM_BYTES, Codec
from gostore.store.comm.wire import CAST, REQUEST, Frame, Identity, Packet, ProtocolError

SECRET, FORMER = "0123456789abcdef", "fedcba9876543210"
ME = Identity("n1", 7, Address("10.0.0.1", 1, 2))


def fields(packet: Packet) -> list[object]:
    frames = [(f.kind, f.id, f.route, f.body, f.data, f.stamp, f.size_bytes) for f in packet.frames]
    head = (packet.receiver, packet.incarnation, packet.session, packet.counter, packet.link, packet.dialect)
    return [head, packet.sender.encoded, frames]


@pytest.mark.parametrize("encrypts", [False, True])
def test_a_shared_packet_says_what_a_real_one_says(encrypts: bool) -> None:
    shared, real = SharedCodec("c", SECRET, bytes(16), encrypts=encrypts), Codec("c", SECRET, bytes(16))
    frames = [Frame(REQUEST, 3, b"a.b", b"body", b"data", stamp=5), Frame(CAST, 0, b"a.c", b"more")]
    packets = [
        codec.datagram(ME, b"n2", 8, 1, 2, [codec.enclose(frame) for frame in frames], link=4)
        for codec in (shared, real)
    ]
    frames[0].stamp = 6  # a request is sent again
    assert len(packets[0]) == len(packets[1])
    assert (packets[0] == packets[1]) is encrypts
    assert fields(shared.open(packets[0])) == fields(real.open(packets[1])) == fields(shared.open(packets[1]))


def test_only_who_has_the_secret_opens_a_shared_packet() -> None:
    def codec(cluster: str, secret: str, former: str = "") -> SharedCodec:
        return SharedCodec(cluster, secret, bytes(16), former_secret=former, encrypts=False)

    packet = codec("c", FORMER).datagram(ME, b"n2", 8, 1, 2, [Frame(CAST)])
    assert codec("c", SECRET, FORMER).open(packet).dialect == 1
    with pytest.raises(ProtocolError, match="tag"):
        codec("c", SECRET).open(packet)
    with pytest.raises(ProtocolError, match="foreign"):
        codec("d", FORMER).open(packet)


@pytest.mark.parametrize("size", [10, IN_PARTS_FROM_BYTES])
def test_a_stream_without_a_reader_stays_plain_and_still_needs_the_secret(size: int) -> None:
    def codec(secret: str, former: str = "") -> SharedCodec:
        return SharedCodec("c", secret, bytes(16), former_secret=former, encrypts=False)

    frame, real = Frame(REQUEST, 3, b"a.b", b"body", b"x" * size), Codec("c", FORMER, bytes(16))
    plain, encrypted = (
        b"".join(one.seal(ME, b"n2", 8, 1, 2, [frame.encode(), frame.data], link=4)) for one in (codec(FORMER), real)
    )
    assert frame.data in plain
    assert len(plain) == len(encrypted)
    assert fields(codec(FORMER).open(memoryview(plain))) == fields(real.open(encrypted))
    assert codec(SECRET, FORMER).open(plain).dialect == 1
    with pytest.raises(ProtocolError, match="tag"):
        codec(SECRET).open(plain)


@pytest.mark.slow
def test_a_run_is_the_same_without_a_hash() -> None:
    with_hash, without = (run_seed(5, seconds=1.0, faults="network", hashed=hashed) for hashed in (True, False))
    assert with_hash.trace_sha256
    assert not without.trace_sha256
    assert (with_hash.events, with_hash.virtual_s) == (without.events, without.virtual_s)
    assert with_hash.coverage == without.coverage


def test_a_node_with_a_new_disk_starts_the_same_without_a_hash() -> None:
    def run(hashed):
        with gs.simulate(3, seed=1, hashed=hashed, latency=0.05, db={"shards": 1}) as cluster:
            cluster.faults.lose_disk_sync("n1")
            cluster.sleep_sync(10)
            cluster.faults.restart_sync("n1")
            cluster.sleep_sync(3)
            return cluster.sim.now, cluster.sim.callbacks

    assert run(hashed=True) == run(hashed=False)
