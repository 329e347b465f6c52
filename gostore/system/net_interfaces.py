"""Finds the address at which other hosts can reach a node that listens on all network interfaces."""

from __future__ import annotations

import ipaddress
import socket
import struct
from collections.abc import Iterator
from pathlib import Path
from typing import Final

ALL: Final = ("0.0.0.0", "::")  # noqa: S104 - what a user may write for "everywhere"

_SIOCGIFADDR: Final = 0x8915  # This ioctl and the table below exist only on Linux.
_TABLE_V6: Final = Path("/proc/net/if_inet6")
_GLOBAL_SCOPE: Final = "00"

_INNER: Final = ("lo", "docker", "br-", "veth", "virbr", "cni", "flannel")
"""Name prefixes of the interfaces that other hosts cannot reach: loopback, containers and virtual machines."""


def own_address(host: str) -> str:
    """Return the address that a node listening on ``host`` should advertise to others.

    This is ``host`` itself, unless it is a wildcard. Then it is the first address of an external interface, or loopback
    if there is none. If this guess is wrong, the setting ``advertise`` overrides it.
    """
    if host not in ALL:
        return host
    if host == "::":
        return next(_addresses_v6(), "::1")
    return next(_addresses_v4(), "127.0.0.1")


def _addresses_v4() -> Iterator[str]:
    try:
        import fcntl

        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as asker:
            for _, name in socket.if_nameindex():
                if name.startswith(_INNER):
                    continue
                try:
                    answer = fcntl.ioctl(asker.fileno(), _SIOCGIFADDR, struct.pack("256s", name.encode()[:15]))
                except OSError:  # The interface has no IPv4 address.
                    continue
                yield socket.inet_ntoa(answer[20:24])
    except (ImportError, OSError, AttributeError):
        pass
    # Fallback for systems other than Linux: resolve the host name.
    try:
        for entry in socket.getaddrinfo(socket.gethostname(), None, socket.AF_INET):
            if not ipaddress.ip_address(entry[4][0]).is_loopback:
                yield str(entry[4][0])
    except OSError:
        return


def _addresses_v6() -> Iterator[str]:
    try:
        lines = _TABLE_V6.read_text(encoding="ascii").splitlines()
    except OSError:
        return
    for line in lines:
        raw, _, _, scope, _, name = line.split()
        if scope == _GLOBAL_SCOPE and not name.startswith(_INNER):
            yield str(ipaddress.IPv6Address(bytes.fromhex(raw)))
