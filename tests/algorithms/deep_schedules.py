"""The counterexamples of classic mistakes that a search takes long to find, as moves of the game.

A move names a node, and then words of the step that it takes. Semicolons separate the moves. If a timer is not due yet,
the earlier timers expire first.
"""

import gostore as gs

EARLIER_TIMERS_MAX = 30

KINDS = ("request", "message", "timer", "restart")

SCHEDULES = {
    "raft.CommitsOldTerms": """
        n3 request 1; n1 timer; n3 RequestVote; n1 Vote; n3 AppendEntries; n1 Command;
        n2 timer; n2 timer; n3 RequestVote(term=2; n2 Vote; n2 request 2;
        n3 AppendEntries(term=1; n1 AppendReply(term=2; n1 timer; n3 RequestVote(term=3; n1 Vote(term=3;
        n3 AppendEntries(term=3; n1 AppendReply(term=3; n3 AppendEntries(term=3; n1 AppendReply(term=3;
        n3 AppendEntries(term=2; n2 AppendReply(term=3; n2 timer heartbeat; n3 RequestVote(term=4; n2 Vote(term=4;
        n3 AppendEntries(term=4; n2 AppendReply(term=4; n3 AppendEntries(term=4; n2 AppendReply(term=4
    """,
    "viewstamped_replication.TakesLongestLog": """
        n1 request 1; n1 request 3;
        n2 timer; n3 StartViewChange n2; n2 StartViewChange n3; n2 DoViewChange;
        n2 request 2; n3 Commit; n2 GetState; n3 NewState; n2 PrepareOk;
        n3 timer; n1 StartViewChange(view=2; n3 StartViewChange(view=2; n3 DoViewChange; n1 GetState; n3 NewState;
        n1 Commit(view=2; n3 GetState; n1 NewState; n3 PrepareOk
    """,
    "viewstamped_replication.ForgetsLog": """
        n1 request 1; n3 Prepare; n1 PrepareOk; n3 restart;
        n2 timer; n3 StartViewChange; n2 StartViewChange; n2 DoViewChange;
        n2 request; n3 Commit(view=1; n2 GetState; n3 NewState; n2 PrepareOk
    """,
    "multi_paxos.ForgetsVotes": """
        n1 timer; n3 Prepare; n1 Promise; n1 request 1; n3 Accept; n1 Accepted; n3 restart;
        n2 timer; n3 Prepare n2; n2 Promise; n2 request; n3 Accept n2; n2 Accepted
    """,
    "raft_snapshots.ForgetsSessions": """
        n1 timer; n2 RequestVote; n1 Vote; n2 AppendEntries; n2 request; n1 Command; n2 AppendEntries; n1 AppendReply;
        n1 restart; n1 timer; n2 RequestVote(term=2; n1 Vote(term=2;
        n2 AppendEntries(term=2; n1 Command; n2 AppendEntries(term=2; n1 AppendReply(term=2
    """,
    "raft_membership.FormerMembersCount": """
        n1 timer; n2 RequestVote; n3 RequestVote; n1 Vote n2; n1 Vote n3;
        n2 AppendEntries; n3 AppendEntries; n4 AppendEntries; n1 AppendReply n2; n1 AppendReply n3;
        n1 request; n2 AppendEntries index=1; n3 AppendEntries index=1; n4 AppendEntries index=1; n1 AppendReply n2;
        n1 request; n4 AppendEntries index=2; n1 AppendReply index=3;
        n2 timer; n3 RequestVote(term=2; n2 Vote; n3 AppendEntries(term=2;
        n2 request; n3 AppendEntries(term=2 index=3; n2 AppendReply index=4
    """,
    "raft_membership.ChangesBeforeFirstCommit": """
        n1 timer; n3 RequestVote; n4 RequestVote; n1 Vote n3; n1 Vote n4; n1 request;
        n2 timer; n2 timer; n3 RequestVote(term=2; n4 RequestVote(term=2; n2 Vote n3; n2 Vote n4; n2 request;
        n4 AppendEntries(term=2 index=0 Entry; n4 AppendEntries(term=2 index=1; n2 AppendReply index=2;
        n1 RequestVote(term=2; n1 timer heartbeat; n3 RequestVote(term=3; n1 Vote(term=3;
        n3 AppendEntries(term=3; n1 AppendReply(term=3; n3 AppendEntries(term=3; n1 AppendReply(term=3
    """,
    "raft_lease.VotesDuringLease": """
        n2 timer; n1 timer; n3 RequestVote n1; n1 Vote;
        n2 timer; n3 ConfirmLeader; n1 LeaderConfirmed;
        n3 RequestVote(term=2; n2 Vote; n2 request; n3 AppendEntries(term=2 Entry; n2 AppendReply; n1 request
    """,
    "raft_lease.LeaseCountsFromAnswers": """
        n2 timer; n1 timer; n3 RequestVote n1; n1 Vote; n3 ConfirmLeader; n3 timer loyalty;
        n2 timer; n3 RequestVote(term=2; n2 Vote; n2 request; n3 AppendEntries(term=2 Entry; n2 AppendReply;
        n1 LeaderConfirmed; n1 request
    """,
    "raft_deployed.LeaseNeverEnds": """
        n1 timer; n3 RequestPreVote; n1 PreVote; n3 RequestVote; n1 Vote(term=1; n3 ConfirmLeader; n1 LeaderConfirmed;
        n3 timer heartbeat; n2 RequestPreVote n3;
        n2 timer; n3 RequestPreVote(term=1; n2 PreVote(term=1 n3;
        n3 RequestVote(term=2; n2 Vote(term=2; n3 AppendEntries(term=2 Entry; n2 request;
        n3 AppendEntries(term=2 index=1; n2 AppendReply index=2; n1 request
    """,
    "pbft.ForgetsPrepared": """
        n1 request 1; n2 PrePrepare; n3 PrePrepare; n2 Prepare n3; n3 Prepare n2; n1 Prepare n2; n1 Prepare n3;
        n1 Commit n2; n1 Commit n3;
        n2 timer overdue; n2 timer view; n3 timer overdue; n3 timer view; n1 ViewChange n2; n1 ViewChange n3;
        n2 ViewChange n1; n2 ViewChange n3; n3 ViewChange n1; n3 ViewChange n2; n1 NewView; n3 NewView;
        n1 Prepare(view=1; n3 Prepare(view=1; n2 Prepare(view=1 n1; n2 Prepare(view=1 n3;
        n2 Commit(view=1 n1; n2 Commit(view=1 n3
    """,
    "streamlet.FinalizesAtOnce": """
        n4 request 1; n1 SignedCommand; n1 timer epoch; n2 timer; n3 timer; n2 Propose; n3 Propose; n4 Propose;
        n4 Vote n1; n4 Vote n2; n4 Vote n3;
        n1 timer epoch; n2 timer; n3 timer; n2 Propose; n3 Propose; n1 Vote(epoch=2 n2; n1 Vote(epoch=2 n3
    """,
    "epaxos.OneBallotVariable": """
        n1 request 1; n3 PreAccept;
        n3 timer stalled; n2 Recover; n3 RecoverOK; n2 Validate; n3 ValidateOK;
        n2 timer stalled; n1 Recover n2; n2 RecoverOK n1; n1 Accept n2; n2 AcceptOK;
        n3 timer stalled; n3 timer stalled; n1 Recover n3; n3 RecoverOK n1; n1 Accept n3; n3 AcceptOK
    """,
}


def take(game, node, words):
    """Take the step that fits a move. Of several, it is the last, which has the newest message."""
    for _ in range(EARLIER_TIMERS_MAX):
        options = [option for option in game.options() if option.kind in KINDS and not option.off]
        own = [option for option in options if game.names[option.node] == node]
        if fitting := [option for option in own if all(word in option.words for word in words)]:
            game.act(fitting[-1].step)
            return
        timers = [option for option in own + options if option.kind == "timer"]
        if words[0] != "timer" or not timers:
            break
        game.act(timers[0].step)
    raise AssertionError(f"no step of {node} fits {words}: {[option.words for option in own]}")


def play(spec, schedule):
    """Return the token of a schedule."""
    game = gs.play(spec).game
    for move in schedule.split(";"):
        node, *words = move.split()
        take(game, node, words)
    assert game.now.wrong, "the schedule ends without a violation"
    return str(game.token())
