"""A beginner's slip gets a message with its remedy."""

import pytest

import gostore as gs


class Indented:
    def on_start(self):
        self.count = 0

        def on_message(self, sender, message):
            self.count += 1


class IndentedInLoop:
    def on_start(self):
        for peer in self.me.peers:
            self.me.send(peer, "hello")

            def on_message(self, sender, message):
                self.heard = sender


class AsksPeerToSend:
    def on_request(self, request):
        self.me.peers[0].send("hello")


class SwapsArguments:
    def on_request(self, request):
        self.me.timer(1.0, "decide")


@pytest.mark.parametrize("protocol", [Indented, IndentedInLoop])
def test_a_callback_inside_another_method_is_refused(protocol):
    with pytest.raises(gs.PolicyError, match="on_message is never called, because it is inside on_start"):
        gs.simulate(protocol, 2).stop_sync()


@pytest.mark.parametrize(
    ("protocol", "remedy"), [(AsksPeerToSend, "self.me.send(peer, message)"), (SwapsArguments, "timer('decide', 1.0)")]
)
def test_a_wrong_call_names_the_right_one(protocol, remedy):
    assert remedy in str(gs.explore(protocol, 2, ask={"n1": ["go"]}))
