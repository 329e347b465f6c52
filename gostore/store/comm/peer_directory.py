"""An RPC endpoint's directory of peers: each name's address and incarnation (which grows on restart)."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Protocol

from gostore.common.address import Address
from gostore.common.errors import Unavailable, Unreachable
from gostore.store.comm.peers import Peer
from gostore.store.comm.wire import Identity, Packet


class Resolver(Protocol):
    """Looks up a cluster member's address by its name."""

    def address(self, name: str, /) -> Address | None: ...


class Directory:
    """Tracks an RPC endpoint's peers, learning their addresses from incoming packets and from a name resolver.

    The more recent of the two sources wins. ``reborn(peer)`` is called when a peer has restarted, and
    ``dismissed(peer)`` when its record is evicted or forgotten.
    """

    def __init__(
        self,
        name: str,
        resolver: Resolver,
        peers_max: int,
        reborn: Callable[[Peer], None],
        dismissed: Callable[[Peer], None],
    ) -> None:
        self.name = name
        self.me = Peer(name)
        """The peer record of this endpoint itself. Frames to it never touch the network."""
        self._resolver = resolver
        self._peers_max = peers_max
        self.others: dict[str, Peer] = {}
        self._counters = (0, 0)  # the highest numbers of the UDP and TCP packets that forgotten peers have got
        self._reborn = reborn
        self._dismissed = dismissed

    def __len__(self) -> int:
        return len(self.others)

    def __iter__(self) -> Iterator[Peer]:
        return iter(tuple(self.others.values()))

    def get(self, name: str) -> Peer | None:
        return self.me if name == self.name else self.others.get(name)

    def find(self, name: str) -> Peer:
        """Return the peer called ``name``, looking up its address with the name resolver if it is new.

        Raises :class:`Unreachable` if neither the resolver nor any packet has supplied the name, and
        :class:`Unavailable` if the peer table is full.
        """
        peer = self.get(name)
        if peer is None:
            address = self._resolver.address(name)
            if address is None:
                raise Unreachable(f"{self.name} knows no {name!r}")
            peer = self._add(name, address)
            if peer is None:
                raise Unavailable(
                    f"{self.name} has reached its limit of peers_max = {self._peers_max} peers; ask again later"
                )
        return peer

    def meet(self, who: Identity) -> Peer | None:
        """Return the record of a packet's sender, creating it or noting the sender's restart as needed.

        Return None if ``who`` is from before the sender's latest restart, or the peer table is full.
        """
        if who.name == self.name:
            return self.me
        peer = self.others.get(who.name)
        if peer is None:
            peer = self._add(who.name, who.address)
            if peer is None:
                return None
        if who.incarnation > peer.incarnation:
            peer.reborn(who.incarnation)
            self._reborn(peer)
        return peer if who.incarnation == peer.incarnation else None

    def heard(self, peer: Peer, packet: Packet, host: str, port: int, now_s: float) -> None:
        """Update a peer's address and last-heard time from its packet, and note which cluster secret it used.

        ``host`` is the packet's source, and ``port`` its UDP source port, or 0 for TCP.
        """
        peer.conversation.heard_s = now_s
        if peer.dialect is None or packet.dialect < peer.dialect:
            peer.dialect = packet.dialect
        address = packet.sender.address
        if address.host:
            peer.address = address
            return
        # The peer listens on all interfaces and does not know under which address we reach it. A NAT router may also
        # have changed the source port of its packets.
        known = peer.address.udp_port if peer.address is not None and peer.address.host == host else 0
        address = Address(host, address.tcp_port, port or known or address.udp_port)
        if address != peer.address:
            peer.address = address

    def address_of(self, peer: Peer) -> Address | None:
        """Return the address at which to reach ``peer``, adopting the name resolver's address if that has changed."""
        resolved = self._resolver.address(peer.name) if peer.name else None
        if resolved is not peer.resolved and resolved is not None:
            # Adopt the resolver's address only if it changed: it may lag behind a move that a packet has shown.
            if resolved != peer.resolved:
                peer.address = resolved
            peer.resolved = resolved
        return peer.address

    def forget(self, name: str) -> Peer | None:
        peer = self.others.pop(name, None)
        if peer is not None:
            peer.is_forgotten = True
            # If this peer is added again, our counters must not start below what its replay window has seen.
            self._counters = (max(self._counters[0], peer.datagrams), max(self._counters[1], peer.on_streams))
            self._dismissed(peer)
        return peer

    def _add(self, name: str, address: Address) -> Peer | None:
        """Add a peer. A full directory evicts the idle peer that was silent longest, or else returns None."""
        if len(self.others) >= self._peers_max:
            idle = [peer for peer in self.others.values() if peer.idle]
            if not idle:
                return None
            self.forget(min(idle, key=lambda peer: peer.conversation.heard_s).name)
        peer = self.others[name] = Peer(name, address, *self._counters, resolved=self._resolver.address(name))
        return peer
