"""Variants of EPaxos that each get one rule wrong."""

from gostore.algorithms import EPaxos


class EPaxosSkipsValidation(EPaxos):
    """Recovery proposes a command that may have taken the fast path without looking for rivals."""

    def start_validation(self, request, quorum, support):
        self.request_votes(request, request.value)


class EPaxosAbortsInsteadOfValidating(EPaxos):
    """Recovery drops every command that no replica has accepted, also one that has taken the fast path."""

    def start_validation(self, request, quorum, support):
        self.abort(request, "nobody has accepted it")


class EPaxosYieldsToAnyRival(EPaxos):
    """Recovery drops a command as soon as it has a rival, although that rival may never be committed."""

    def rules_out_fast_path(self, rival, round_):
        return True


class EPaxosWaitsForEveryRival(EPaxos):
    """Recovery always waits for a rival's commit, so two recoveries can wait for each other, as in the original."""

    def rules_out_fast_path(self, rival, round_):
        return self.graph.is_committed(rival) and super().rules_out_fast_path(rival, round_)


class EPaxosWithMajorityAsFastQuorum(EPaxos):
    """A majority commits on the fast path, which is too small from seven nodes on."""

    def is_fast_quorum(self, unchanged):
        return unchanged >= self.quorum


class EPaxosForgetsOpenInstances(EPaxos):
    """A replica saves only commits."""

    def update(self, instance, **changes):
        super().update(instance, **changes)
        if self.record(instance).status != "committed":
            del self.me.storage["instance", *instance]
