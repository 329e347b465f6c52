"""The errors of GoStore: everything that a remote call can raise.

An error says what went wrong and what to do next. Its attribute ``definite`` is true if the operation certainly did not
happen, and false if it may have happened or may still happen. Each class has a ``code`` that identifies it in messages
between nodes.
"""

from __future__ import annotations

import copyreg
from functools import cached_property
from typing import Any, ClassVar, Final, Self

from gostore.common import retry_hints
from gostore.common.glossary import pointer
from gostore.common.tracebacks import chain_of, render


class ErrorWithGlossary(Exception):
    """An exception whose traceback ends with a line that points to the glossary for the terms in its message.

    The line is an exception note (PEP 678), which Python and IPython print. It is computed only when a traceback is
    shown, so other errors cost nothing.
    """

    @cached_property
    def __notes__(self) -> list[str]:  # type: ignore[override] # writable, like every cached property
        # Chained errors are printed above this one with their own line, so do not repeat their terms.
        above = [str(error) for error in chain_of(self)[1:] if isinstance(error, ErrorWithGlossary)]
        line = pointer(str(self), known="\n".join(above))
        return [line] if line else []

    def _render_traceback_(self) -> list[str]:
        """Render the traceback for IPython without GoStore's own stack frames, which the user does not need."""
        return render(self)


def encodable(text: str) -> str:
    """Return a text with escapes for its lone surrogates, as in an undecodable file name. UTF-8 cannot encode them."""
    return text.encode(errors="backslashreplace").decode()


class ReadReceipt:
    """Records whether anybody has read the message of an error that reports a node's failure."""

    is_read = False


class GoStoreError(ErrorWithGlossary):
    """Base class of all errors of GoStore.

    The arguments become the attributes ``message``, ``definite`` and ``details``.

    Args:
        message: The text of the error.
        definite: True if the operation certainly had no effect. The default depends on the class.
        **details: Further values, which depend on the error.
    """

    code: ClassVar[str] = "error"
    definite: bool = True
    receipt: ReadReceipt | None = None
    missing_path: str = ""
    """On the node that raises the error, the path whose absence it reports. It is not sent to the caller."""

    def __init__(self, message: str, *, definite: bool | None = None, **details: object) -> None:
        super().__init__(message)
        self.message = message
        self.details: dict[str, Any] = details
        if definite is not None:
            self.definite = definite

    def __str__(self) -> str:
        if self.receipt is not None:
            self.receipt.is_read = True
        return super().__str__()

    def with_hint(self, hint: str, value: object = True) -> Self:
        """Add a detail that steers retries, and return this error.

        Args:
            hint: A key from :mod:`gostore.common.retry_hints`.
            value: The value of the detail.
        """
        self.details[hint] = value
        return self

    def to_wire(self) -> list[Any]:
        """Serialize the error as a list for msgpack. :func:`error_from_wire` is the inverse."""
        return [self.code, encodable(self.message), self.definite, self.details]


class MeasurementWarning(RuntimeWarning):
    """An experiment does not run as it was set up, so its figures may mislead."""


class NodeFailureWarning(RuntimeWarning):
    """A cluster has stopped with node failures that nobody has inspected. In a pytest test, it is an error."""


class Timeout(GoStoreError):
    """No answer arrived in time. Unless ``definite`` is true, the operation may have happened, or may still happen.

    If a call of the store expires without an effect, its error is also an :class:`Unavailable` or :class:`Unreachable`.
    """

    code = "timeout"
    definite = False


class Forgotten(GoStoreError):
    """The node that ran this request no longer has its result, for example after a restart.

    To guarantee at-most-once execution, the request is not run again. It may have happened.
    """

    code = "forgotten"
    definite = False


def lost_result(what: str) -> Timeout:
    """Return the error for a request that has taken effect, if only a node that has failed knew its result."""
    message = f"{what} has taken effect, but its result was lost with a node: do not repeat it"
    return Timeout(message).with_hint(retry_hints.IS_FINAL).with_hint(retry_hints.COMMITTED)


def ended_request(what: str) -> Unavailable:
    """Return the answer to a repeat that has fenced off all attempts. The client then draws a new request id."""
    return Unavailable(f"{what} was interrupted, and had no effect").with_hint(retry_hints.ENDED)


class Unreachable(GoStoreError):
    """The node is unknown, or refused the connection before the request was sent."""

    code = "unreachable"


class Unavailable(GoStoreError):
    """The cluster cannot serve the request now. Try again later.

    Possible reasons: too few replicas, no leader yet, or a node that is overloaded or not ready.
    """

    code = "unavailable"


class _RenamedClass(type):
    """The type of a class that has another name in its module than in tracebacks. ``pickle`` needs the former."""

    name_in_module: str


copyreg.pickle(_RenamedClass, lambda cls: cls.name_in_module)


class _DefiniteTimeout(Timeout, metaclass=_RenamedClass):
    """A timeout that is also the error which held its call up. See :func:`expired_call`."""

    def __init_subclass__(cls) -> None:
        cls.name_in_module = cls.__name__
        cls.__name__ = cls.__qualname__ = "Timeout"  # Programs and tracebacks print this name.

    def __reduce__(self) -> tuple[Any, ...]:
        return error_from_wire, (self.to_wire(),), vars(self)

    def __setattr__(self, name: str, value: object) -> None:
        super().__setattr__(name, value)
        # A larger call may have had an effect before. Programs must then not repeat it as they do after Unavailable.
        if name == "definite" and not value:
            super().__setattr__("__class__", Timeout)


class _UnavailableTimeout(_DefiniteTimeout, Unavailable):
    definite = True


class _UnreachableTimeout(_DefiniteTimeout, Unreachable):
    definite = True


_TIMEOUTS_BY_CAUSE: Final = {Unavailable.code: _UnavailableTimeout, Unreachable.code: _UnreachableTimeout}


def expired_call(message: str, cause: type[Unavailable | Unreachable], **details: Any) -> Timeout:
    """Return the error of a call that has expired without an effect: a definite timeout that is also a ``cause``."""
    return _TIMEOUTS_BY_CAUSE[cause.code](message, **details).with_hint(retry_hints.HELD_UP_BY, cause.code)


class NotOwner(GoStoreError):
    """The node does not hold the requested data. ``details["owner"]`` names the node that does, if known."""

    code = "not_owner"


class Fenced(GoStoreError):
    """The request belongs to an outdated epoch, term or generation, or to a former holder of a lock.

    Refresh the view of the membership, or acquire the lock, and try again.
    """

    code = "fenced"


class UnknownService(GoStoreError):
    """The node has no service with this name."""

    code = "unknown_service"


class UnknownFunction(GoStoreError):
    """The service has no remote function with this name."""

    code = "unknown_function"


class BadRequest(GoStoreError):
    """An argument is invalid. The message names the argument, its value and what is allowed."""

    code = "bad_request"


class TooLarge(GoStoreError):
    """A key, a value, a message or a request exceeds its size limit. The message names the limit."""

    code = "too_large"


class NotFound(GoStoreError):
    """The requested object, container (a named collection of objects), file, chunk or version does not exist."""

    code = "not_found"


class LeaseExpired(NotFound):
    """The lease has expired, was revoked, or never existed."""

    code = "lease_expired"


class AlreadyExists(GoStoreError):
    """Something with this name exists already."""

    code = "already_exists"


class NotEmpty(GoStoreError):
    """The directory is not empty."""

    code = "not_empty"


class NotADirectory(GoStoreError):
    """The path, or a part of it, is a file where a directory is needed."""

    code = "not_a_directory"


class IsADirectory(GoStoreError):
    """The path is a directory where a file is needed."""

    code = "is_a_directory"


class Conflict(GoStoreError):
    """Data that the transaction has read was changed or locked by another one. Run the transaction again."""

    code = "conflict"


class PreconditionFailed(GoStoreError):
    """The request's condition (``if_match``, ``if_none_match`` or ``if_version``) is false. Nothing was changed."""

    code = "precondition_failed"


class Compacted(GoStoreError):
    """The watch cannot continue without a gap, because the next changes are no longer kept.

    Read the data again and start a new watch.
    """

    code = "compacted"


class WrongType(GoStoreError):
    """A path into a nested value does not fit that value, for example a name used as the index of an array."""

    code = "wrong_type"


class Corrupt(GoStoreError):
    """Stored data do not match their checksum."""

    code = "corrupt"


OUTAGE_ERRORS: Final = (Unreachable, Unavailable, Timeout, Forgotten, Compacted, Conflict, Fenced, LeaseExpired)
"""The errors that faults cause in correct code, for ``except`` and ``suppress``. Any other error suggests a bug."""


def is_unreadable(error: GoStoreError) -> bool:
    """Return whether an error says that one file's content is lost or out of reach. Other files may be readable."""
    return isinstance(error, Corrupt) or retry_hints.CHUNK_AWAY in error.details


class IncompleteCopy(GoStoreError):
    """A call on a directory tree, such as a copy, has done what it could, but some entries have failed.

    ``details["failures"]`` has a ``[name, reason]`` pair for each, and ``details["report"]`` the call's usual result.
    """

    code = "incomplete_copy"
    definite = False


class PolicyError(GoStoreError):
    """A user's class that replaces a part of a node, such as data placement, raised or returned an invalid result.

    The message shows the line.
    """

    code = "policy"


class RequestFailed(GoStoreError):
    """A node of the user's protocol refused the request with ``request.fail``.

    ``details["reason"]`` contains the reason.
    """

    code = "request_failed"


class Unauthorized(GoStoreError):
    """The secret or the token is missing or wrong."""

    code = "unauthorized"


class ConfigError(GoStoreError):
    """A setting is invalid. The message names the setting, its value and what is allowed."""

    code = "config"


class NotSupported(GoStoreError):
    """The operation is not available here, for example a fault that only simulated clusters can inject."""

    code = "not_supported"


class InternalError(GoStoreError):
    """A bug in the node that ran the request. The operation may have happened."""

    code = "internal"
    definite = False


def _all_errors() -> dict[str, type[GoStoreError]]:
    by_code: dict[str, type[GoStoreError]] = {}
    todo: list[type[GoStoreError]] = [GoStoreError]
    while todo:
        cls = todo.pop()
        if "code" in vars(cls):  # a subclass that inherits its code must not replace the base class
            by_code.setdefault(cls.code, cls)
        todo.extend(cls.__subclasses__())
    return by_code


def error_from_wire(wire: Any) -> GoStoreError:
    """Decode the result of :meth:`GoStoreError.to_wire`. An unknown code gives a plain :class:`GoStoreError`."""
    match wire:
        case [str(code), str(message), bool(definite), dict(details)]:
            cls = _all_errors().get(code, GoStoreError)
            if cls is Timeout and definite:
                cls = _TIMEOUTS_BY_CAUSE.get(str(details.get(retry_hints.HELD_UP_BY)), cls)
            error = cls(message, definite=definite)
            error.details = details
            return error
    return InternalError(f"the peer answered with an error that cannot be read: {wire!r:.200}")
