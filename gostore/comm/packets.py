"""Packets: frames for one peer, encrypted, and opened again.

Theory of operation
-------------------
A *packet* goes from one endpoint to one peer and carries any number of frames (:mod:`gostore.comm.wire`)::

    version 1 | cipher 1 | cluster id 8 | salt 16 | link 4 | counter 8 | encrypted | tag 16
    encrypted: receiver incarnation 8 | session 4 | receiver length 1 | identity length 1
               | receiver name | identity (incarnation 8, TCP port 2, UDP port 2, name length 1, name, host) | frames

*Keys.* Each start of an endpoint draws a *salt*, and its packets are sealed under HKDF-SHA256 (RFC 5869) of the
cluster's secret with this salt. Anyone with the secret derives the same key from the first 26 bytes, which therefore
need no protection of their own: with one of them changed the key is another.

*Nonces.* AES-GCM (NIST SP 800-38D) and ChaCha20-Poly1305 (RFC 8439) fail when a nonce is used twice under one key. It
is the number of the *link* (the sender counts the peers that it begins to talk to) and the *counter*, which rises with
every packet to this peer; neither ever goes back. A later start has another salt, made from random bytes and from the
incarnation, which rises with every start: one of the two would be enough.

*Replays.* The *receiver's* name and incarnation are in the packet, so that what was meant for another node, or for an
earlier life of this one, is recognised. *Session* is the number under which the receiver remembers the sender (see
``calls``). :class:`ReplayWindow` refuses counters that it has seen, the classical sliding bitmap (RFC 4303 section
3.4.3, RFC 6479). UDP overtakes TCP, so each has its own counter space: ``STREAM_BIT`` marks TCP's. A sender that knows
an address and no name yet says hello without a receiver, each time on a new link: of these the receiver remembers the
newest links, each with its last counter.

*Dialects.* While the secret is changed, an endpoint understands packets under the former one, too, and speaks to each
peer in the best dialect (0: the new secret) that the peer has shown to know. A peer may change its dialect at any
packet. Each secret has a salt of its own, as a receiver remembers one key for each salt.
"""

from __future__ import annotations

import struct
from collections.abc import Sequence, Sized
from hashlib import blake2b
from importlib.util import find_spec
from typing import TYPE_CHECKING, Any, Final

from gostore.comm.wire import TAG_SIZE_BYTES, Frame, Identity, Packet, ProtocolError, parse_frames
from gostore.system.tab import IN_TAB

if TYPE_CHECKING or not IN_TAB or find_spec("cryptography"):
    from cryptography.exceptions import InvalidTag
    from cryptography.hazmat.primitives.ciphers import Cipher
    from cryptography.hazmat.primitives.ciphers.aead import AESGCM, ChaCha20Poly1305
    from cryptography.hazmat.primitives.ciphers.algorithms import AES
    from cryptography.hazmat.primitives.ciphers.modes import GCM
    from cryptography.hazmat.primitives.hashes import SHA256
    from cryptography.hazmat.primitives.kdf.hkdf import HKDF
else:
    from gostore.comm.unencrypted import AES, AESGCM, GCM, HKDF, SHA256, ChaCha20Poly1305, Cipher, InvalidTag

VERSION: Final = 2
STREAM_BIT: Final = 1 << 63
REPLAY_WINDOW_PACKETS: Final = 1024
_WINDOW_MASK: Final = (1 << REPLAY_WINDOW_PACKETS) - 1
IDENTITIES_CACHED_MAX: Final = 8192
# Keys of senders that have shown that they know the secret. Deriving one takes as long as opening a few packets.
KEYS_CACHED_MAX: Final = 8192

AES_256_GCM: Final = 1
CHACHA20_POLY1305: Final = 2
_CIPHERS: Final[dict[int, Any]] = {AES_256_GCM: AESGCM, CHACHA20_POLY1305: ChaCha20Poly1305}

_HEAD: Final = struct.Struct(">BB8s16s")
_NONCE: Final = struct.Struct(">IQ")
_ADDRESS: Final = struct.Struct(">QIBB")
_SALT_SIZE_BYTES: Final = 16
_SEALED_AT: Final = _HEAD.size + _NONCE.size
PACKET_HEADER_SIZE_BYTES: Final = _SEALED_AT + _ADDRESS.size
_PACKET_SIZE_BYTES_MIN: Final = 55  # of any version
# With AES, a packet as large as this is encrypted part by part: joining them takes longer. Smaller ones are faster in
# one call.
IN_PARTS_FROM_BYTES: Final = 256 * 1024
# Packets from this size on are decrypted into memory that is used again.
LARGE_BYTES: Final = 16 * 1024
SCRATCH_SIZE_BYTES_MAX: Final = 4 * 1024 * 1024


class Codec:
    """Seals and opens the packets of one cluster for one endpoint.

    ``salt``: never the same for two starts with one secret. ``former_secret``: packets sealed with it are accepted,
    too.
    """

    def __init__(
        self,
        cluster: str,
        secret: str,
        salt: bytes,
        *,
        cipher: int = AES_256_GCM,
        former_secret: str = "",
    ) -> None:
        self._cluster_id = blake2b(cluster.encode(), digest_size=8).digest()
        self._secrets = [secret.encode()] + ([former_secret.encode()] if former_secret else [])
        salts = [salt, blake2b(salt, digest_size=_SALT_SIZE_BYTES, person=b"former secret").digest()]
        self._heads = [
            _HEAD.pack(VERSION, cipher, self._cluster_id, one) for one, _ in zip(salts, self._secrets, strict=False)
        ]
        known = list(zip(self._heads, self._secrets, strict=True))
        self._keys = [self._key(head, secret) for head, secret in known]
        self._in_parts = [AES(_derive(head, secret)) for head, secret in known] if cipher == AES_256_GCM else []
        self._opened: dict[bytes, tuple[Any, int]] = {}
        self._scratch = memoryview(b"")
        self._identities: dict[bytes, Identity] = {}

    def seal(
        self,
        sender: Identity,
        receiver: bytes,
        incarnation: int,
        session: int,
        counter: int,
        parts: Sequence[bytes | memoryview],
        *,
        link: int = 0,
        dialect: int = 0,
    ) -> list[bytes | memoryview]:
        """A packet around encoded frames, as parts to be sent one after the other.

        No two packets may have the same ``link`` and ``counter``.
        """
        identity = sender.encoded
        nonce = _NONCE.pack(link, counter)
        address = _ADDRESS.pack(incarnation, session, len(receiver), len(identity))
        head, plain = self._heads[dialect] + nonce, (address, receiver, identity, *parts)
        if self._in_parts and sum(map(len, parts)) >= IN_PARTS_FROM_BYTES:
            encryptor = Cipher(self._in_parts[dialect], GCM(nonce)).encryptor()
            encrypted = [encryptor.update(part) for part in plain if part]
            return [head, *encrypted, encryptor.finalize() + encryptor.tag]
        return [head, self._keys[dialect].encrypt(nonce, b"".join(plain), None)]

    def enclose(self, frame: Frame) -> Sized:
        """A frame as it waits for its packet. Later changes of the frame do not affect it."""
        encoded = frame.encode()
        return encoded + frame.data if frame.data else encoded

    def datagram(
        self,
        sender: Identity,
        receiver: bytes,
        incarnation: int,
        session: int,
        counter: int,
        frames: Sequence[Any],
        link: int = 0,
        dialect: int = 0,
    ) -> bytes:
        """:meth:`seal` in one piece, for frames from :meth:`enclose`."""
        return b"".join(self.seal(sender, receiver, incarnation, session, counter, frames, link=link, dialect=dialect))

    def open(self, packet: bytes | memoryview) -> Packet:
        """Decrypt, check and take apart a packet. Raises :class:`ProtocolError`."""
        head = bytes(packet[: _HEAD.size])
        found = self._opened.get(head)
        if found is None:
            return self._open_first(head, packet)
        key, dialect = found
        nonce = packet[_HEAD.size : _SEALED_AT]
        try:
            plain = self._decrypt(key, nonce, packet[_SEALED_AT:])
        except (InvalidTag, ValueError):  # ValueError: a nonce that was cut
            raise ProtocolError("tag") from None
        return self._parse(plain, nonce, dialect)

    def _decrypt(self, key: Any, nonce: bytes | memoryview, sealed: bytes | memoryview) -> bytes | memoryview:
        """The content, which must be read before the next packet is sealed or opened."""
        if len(sealed) < LARGE_BYTES:
            small: bytes = key.decrypt(nonce, sealed, None)
            return small
        size = len(sealed) - TAG_SIZE_BYTES
        if size > len(self._scratch):
            self._scratch = memoryview(bytearray(size))
        plain = self._scratch[:size]
        key.decrypt_into(nonce, sealed, None, plain)
        if size > SCRATCH_SIZE_BYTES_MAX:
            self._scratch = memoryview(b"")
        return plain

    def _open_first(self, head: bytes, packet: bytes | memoryview) -> Packet:
        """The first packet of a sender: find its key, and keep it when it is right."""
        if len(packet) < _PACKET_SIZE_BYTES_MIN:
            raise ProtocolError("truncated")
        if head[0] != VERSION:
            raise ProtocolError("version")
        _, cipher, cluster_id, _ = _HEAD.unpack(head)
        if cluster_id != self._cluster_id:
            raise ProtocolError("foreign")
        if cipher not in _CIPHERS:
            raise ProtocolError("tag")
        nonce = packet[_HEAD.size : _SEALED_AT]
        for dialect, secret in enumerate(self._secrets):
            key = self._key(head, secret)
            try:
                plain = self._decrypt(key, nonce, packet[_SEALED_AT:])
            except (InvalidTag, ValueError):
                continue
            # Only now: packets of strangers must not push out keys that are in use.
            if len(self._opened) >= KEYS_CACHED_MAX:
                self._opened.clear()
            self._opened[head] = (key, dialect)
            return self._parse(plain, nonce, dialect)
        raise ProtocolError("tag")

    def _parse(self, plain: bytes | memoryview, nonce: bytes | memoryview, dialect: int) -> Packet:
        if len(plain) < _ADDRESS.size:
            raise ProtocolError("malformed")
        incarnation, session, receiver_size, identity_size = _ADDRESS.unpack_from(plain)
        at = _ADDRESS.size + receiver_size
        start = at + identity_size
        if start > len(plain):
            raise ProtocolError("malformed")
        encoded = bytes(plain[at:start])
        sender = self._identities.get(encoded) or self._identity(encoded)
        frames = parse_frames(plain, start, len(plain))
        link, counter = _NONCE.unpack(nonce)
        packet = Packet(bytes(plain[_ADDRESS.size : at]), incarnation, session, counter, sender, frames, link)
        packet.dialect = dialect
        return packet

    def _identity(self, encoded: bytes) -> Identity:
        identity = Identity.parse(encoded)
        if len(self._identities) >= IDENTITIES_CACHED_MAX:
            self._identities.clear()
        self._identities[encoded] = identity
        return identity

    def _key(self, head: bytes, secret: bytes) -> Any:
        """The cipher for packets that begin with ``head``, with the key of their sender."""
        return _CIPHERS[head[1]](_derive(head, secret))


def _derive(head: bytes, secret: bytes) -> bytes:
    """The key of the sender whose packets begin with ``head``."""
    derived = HKDF(SHA256(), 32, salt=head[-_SALT_SIZE_BYTES:], info=b"gostore packet" + head[:-_SALT_SIZE_BYTES])
    return derived.derive(secret)


def make_salt(random_bytes: bytes, name: str, incarnation: int) -> bytes:
    """The salt of one start of an endpoint; another one even if the random bytes came twice."""
    return blake2b(b"%d %s" % (incarnation, name.encode()), key=random_bytes, digest_size=_SALT_SIZE_BYTES).digest()


class ReplayWindow:
    """Accepts every counter at most once, and none that lies ``REPLAY_WINDOW_PACKETS`` or more behind the newest.

    RFC 4303 section 3.4.3. Bit i of the map stands for the counter ``newest - i``.
    """

    __slots__ = ("_map", "_newest")

    def __init__(self) -> None:
        self._newest = -1
        self._map = 0

    def accept(self, counter: int) -> bool:
        ahead = counter - self._newest
        if ahead > 0:
            kept = self._map << ahead if ahead < REPLAY_WINDOW_PACKETS else 0
            self._map = (kept | 1) & _WINDOW_MASK
            self._newest = counter
            return True
        if ahead <= -REPLAY_WINDOW_PACKETS:
            return False
        bit = 1 << -ahead
        if self._map & bit:
            return False
        self._map |= bit
        return True
