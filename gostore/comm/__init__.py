"""The RPC layer: typed services and at-most-once calls over UDP and TCP."""

from gostore.comm.endpoint import Endpoint
from gostore.comm.link_faults import Links
from gostore.comm.peer_directory import Resolver
from gostore.comm.service_decorators import Call, Redirect, Reply, current_call, remote, service

__all__ = [
    "Call",
    "Endpoint",
    "Links",
    "Redirect",
    "Reply",
    "Resolver",
    "current_call",
    "remote",
    "service",
]
