"""The RPC layer: typed services and at-most-once calls over UDP and TCP."""

from gostore.comm.endpoint import Endpoint
from gostore.comm.service_decorators import Call, Reply, current_call, remote, service

__all__ = ["Call", "Endpoint", "Reply", "current_call", "remote", "service"]
