"""Keeps a cluster's secret out of dask's messages, which its log level ``DEBUG`` prints and a network can read.

Each cluster has a random key, which encrypts the supervisors' commands and the shared ``cluster.json``. That key
travels only sealed for the public key of the process that receives it (HPKE, RFC 9180).
"""

from __future__ import annotations

import json
from typing import Any, Final

from cryptography.fernet import Fernet
from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey, X25519PublicKey
from cryptography.hazmat.primitives.hpke import AEAD, KDF, KEM, Suite

_SUITE: Final = Suite(KEM.X25519, KDF.HKDF_SHA256, AEAD.AES_128_GCM)
_PRIVATE_KEY: Final = X25519PrivateKey.generate()

PUBLIC_KEY: Final = _PRIVATE_KEY.public_key().public_bytes_raw()
"""The key for which others seal what only this process may read."""


def seal(public_key: bytes, value: object) -> bytes:
    """Encrypt a JSON value for the process with this :data:`PUBLIC_KEY`."""
    return _SUITE.encrypt(json.dumps(value).encode(), X25519PublicKey.from_public_bytes(public_key))


def unseal(sealed: bytes) -> Any:
    """Return the value that was sealed for this process."""
    return json.loads(_SUITE.decrypt(sealed, _PRIVATE_KEY))


def new_key() -> str:
    """Return a key for a cluster."""
    return Fernet.generate_key().decode()


def encrypt(key: str, value: object) -> bytes:
    """Encrypt a JSON value with a cluster's key."""
    return Fernet(key).encrypt(json.dumps(value).encode())


def decrypt(key: str, encrypted: bytes) -> Any:
    """Return the value that was encrypted with a cluster's key."""
    return json.loads(Fernet(key).decrypt(encrypted))
