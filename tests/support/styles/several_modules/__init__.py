"""A package with a module for each project and shared helpers."""

from .bank import Bank, payments
from .mutex import lock
from .workers import queue

__all__ = ["Bank", "lock", "payments", "queue"]
