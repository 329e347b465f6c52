"""An audit event is an input of a row only if it happens on behalf of the user's code."""

import socket
import sys

from gostore.experiments.sweeps import external_inputs


def test_a_connection_inside_socketpair_is_no_use_of_the_network(monkeypatch):
    # Only Windows connects the pair, so the question is asked when the standard library creates each socket.
    answers = []

    def ask(*arguments):
        answers.append(external_inputs._is_for_user(sys._getframe(1), "socket.connect"))
        return create(*arguments)

    create = socket.socket
    with monkeypatch.context() as patches:
        patches.setattr(socket, "socket", ask)
        one, other = socket.socketpair()
        assert set(answers) == {False}
        with one, other, socket.fromfd(one.fileno(), one.family, one.type):
            assert answers[-1] is True
