"""Optional file attributes (mode, modification time, metadata), and ETag preconditions for file operations.

Every attribute is optional in a file's stored metadata (its header), because headers written by earlier releases have
none.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import Any, Final, cast

from gostore.common.errors import BadRequest, Corrupt, PreconditionFailed
from gostore.common.user_arguments import is_integer
from gostore.store.api import mtime
from gostore.store.api.chunk_keys import REPLICAS_MAX
from gostore.store.api.mime_types import ASCII
from gostore.store.api.results.files import FileAttributes

MODE_MAX: Final = 0o777
KEEP_MAX: Final = 100
"""Maximum number of previous versions kept per file. They are stored in its header, whose size db limits."""
META_SIZE_BYTES_MAX: Final = 8 * 1024
"""Maximum total size, in UTF-8 bytes, of the names and values in a file's user-defined metadata."""
ANY: Final = "*"


@dataclass(frozen=True, slots=True)
class Attributes:
    """The optional attributes of a file or directory, which are stored in its metadata (:class:`Header`).

    ``mode`` holds the permission bits, or None if they were never set. ``modified_ns`` is the modification time at the
    content's source, in nanoseconds since 1970. ``charset`` is the character set of a text file, as detected from its
    bytes. ``encoding`` is the HTTP content coding of the stored bytes. ``meta`` is user-defined metadata. ``keep`` is
    the number of previous versions to keep, or None for the cluster's setting. ``replicas`` is the number of copies of
    the content, or None for ``ring.replicas``.
    """

    mode: int | None = None
    modified_ns: int | None = None
    charset: str = ""
    encoding: str = ""
    meta: Mapping[str, str] = field(default_factory=dict)
    keep: int | None = None
    replicas: int | None = None

    def to_value(self) -> dict[str, Any]:
        """Serialize the attributes for storage in db, omitting those that are not set."""
        named = {
            "mode": self.mode,
            **mtime.pack(self.modified_ns),
            "charset": self.charset or None,
            "encoding": self.encoding or None,
            "meta": dict(self.meta) or None,
            "keep": self.keep,
            "replicas": self.replicas,
        }
        return {name: value for name, value in named.items() if value is not None}

    def to_wire(self) -> FileAttributes:
        """Serialize the attributes for a client, omitting unset ones and the charset ``us-ascii``."""
        wire = self.to_value()
        if self.charset == ASCII:
            del wire["charset"]
        return cast(FileAttributes, wire)

    @classmethod
    def from_value(cls, path: str, value: Mapping[str, Any]) -> Attributes:
        """Parse the attributes from the metadata of a file or directory, as it is stored in the database.

        Raises ``Corrupt`` if one is invalid.
        """
        try:
            return cls.from_wire({name: value[name] for name in _CHECKS if name in value})
        except BadRequest as error:
            raise Corrupt(f"{path}: its entry in db is not a header (valid file metadata): {error.message}") from None

    @classmethod
    def from_wire(cls, wire: Mapping[str, Any]) -> Attributes:
        """Validate and parse the attributes that a client sent.

        Raises ``BadRequest``, which names the invalid attribute and its allowed values.
        """
        for name, value in wire.items():
            if name not in _CHECKS:
                raise BadRequest(f"{name!r:.50} is not an attribute; existing attributes: {', '.join(_CHECKS)}")
            fits, allowed = _CHECKS[name]
            if value is not None and not fits(value):
                raise BadRequest(f"{name} = {value!r:.100}: expected {allowed}")
        values = {name: value for name, value in wire.items() if value is not None}
        if values.pop(mtime.FAR, None) is not None:
            values[mtime.NEAR] = mtime.unpack(wire)
        return cls(**values)

    def changed(self, wire: Mapping[str, Any]) -> Attributes:
        """Return a copy with the attributes in ``wire`` updated. A null value removes an attribute."""
        new = Attributes.from_wire(wire)
        names = (mtime.NEAR if name == mtime.FAR else name for name in wire)
        return replace(self, **{name: getattr(new, name) for name in names})

    def lasting(self) -> Attributes:
        """Return only the attributes that survive replacing the content: ``mode``, ``meta``, ``keep``, ``replicas``."""
        return Attributes(mode=self.mode, meta=self.meta, keep=self.keep, replicas=self.replicas)


NONE_SET: Final = Attributes()


def _integer(value: Any, most: int) -> bool:
    return is_integer(value) and 0 <= value <= most


def _meta(value: Any) -> bool:
    if not isinstance(value, dict) or not all(isinstance(part, str) for item in value.items() for part in item):
        return False
    return sum(len(part.encode("utf-8", "replace")) for item in value.items() for part in item) <= META_SIZE_BYTES_MAX


def _token(value: Any) -> bool:
    return isinstance(value, str) and len(value) <= 100 and value.isascii() and value.isprintable()


_CHECKS: Final[dict[str, tuple[Any, str]]] = {
    "mode": (lambda value: _integer(value, MODE_MAX), "permission bits from 0 to 0o777 (511)"),
    mtime.NEAR: (mtime.is_64_bit, "nanoseconds since 1970"),
    mtime.FAR: (mtime.is_far, "[seconds, nanoseconds] since 1970"),
    "charset": (_token, "the name of a character set"),
    "encoding": (_token, "the name of a content coding"),
    "meta": (_meta, f"names and values that are strings, of at most {META_SIZE_BYTES_MAX} bytes together"),
    "keep": (lambda value: _integer(value, KEEP_MAX), f"a number of former versions from 0 to {KEEP_MAX}"),
    "replicas": (lambda value: _integer(value, REPLICAS_MAX) and value > 0, f"from 1 to {REPLICAS_MAX} copies"),
}


@dataclass(frozen=True, slots=True)
class Condition:
    """A precondition that a file must satisfy for an operation to take effect (RFC 9110, section 13.1).

    ``match`` requires the file to have one of these ETags. ``none_match`` requires it to have none of them. ETags are
    given without quotes, and ``*`` matches any existing file. ``unmodified_ms`` requires that the file was not written
    after that time, in milliseconds since 1970.
    """

    match: tuple[str, ...] | None = None
    none_match: tuple[str, ...] | None = None
    unmodified_ms: int | None = None

    def check(self, path: str, etag: str | None, written_ms: int = 0) -> None:
        """Raise ``PreconditionFailed`` unless the file satisfies this condition.

        ``etag`` is the file's current ETag, or None if it does not exist. ``written_ms`` is the time of its last write.
        """
        there = f"has the ETag {etag}" if etag is not None else "does not exist"
        if self.match is not None:
            if etag is None or (ANY not in self.match and etag not in self.match):
                wanted = " or ".join(self.match) or "a weak one"
                error = PreconditionFailed(f"{path} {there}, not {wanted}; read it again")
                error.missing_path = path if etag is None else ""
                raise error
        elif self.unmodified_ms is not None and etag is not None and written_ms > self.unmodified_ms:
            raise PreconditionFailed(f"{path} was modified after the given time; read it again")
        if self.none_match is not None and etag is not None and (ANY in self.none_match or etag in self.none_match):
            raise PreconditionFailed(f"{path} {there}; nothing was written")


ALWAYS: Final = Condition()


def options(wire: Mapping[str, Any] | None) -> tuple[dict[str, Any], Condition]:
    """Split the options of a client's request into ``(attributes, condition)``. Raises ``BadRequest``."""
    attributes = dict(wire or {})
    match, none_match = (_tag(name, attributes.pop(name, None)) for name in ("if_match", "if_none_match"))
    Attributes.from_wire(attributes)
    return attributes, Condition(match, none_match) if match or none_match else ALWAYS


def _tag(name: str, text: Any) -> tuple[str, ...] | None:
    if text is not None and not isinstance(text, str):
        raise BadRequest(f"{name} = {text!r:.100}: expected the etag of a header, or '*'")
    return (text,) if text else None
