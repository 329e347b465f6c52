"""A solution of lab 14 at its limits: it delivers only just within five seconds after the last message."""

from reference import Say

DELIVERY_S = 4.5


class Say(Say):
    def deliver_once(self, speaker, text):
        if ("deliver", speaker) not in self.done:
            self.done.add(("deliver", speaker))
            self.me.timer((speaker, text), DELIVERY_S)

    def on_timer(self, name):
        self.me.deliver(list(name))
