"""Each rule of the papers of labs 12, 13, 15 and 17, broken in every solution of the lab that has the rule.

``RULES[lab][rule][solution]`` is a tuple of texts: each old text of the solution, followed by its replacement. A
solution is missing from a rule if its design has no such rule: ballots that belong to one node need no vote, and a
quorum call never counts a node twice.

``test_designs.py`` requires that each of these classes fails a check.
"""

REFERENCE = "reference"
SECOND = "second"
THIRD = "third"
WITH_CALLS = "with_calls"

SAVE_VOTE = "self.set_term(message.term, candidate)"
SEND_VOTE = "self.me.send(candidate, VoteGranted(message.term))"
NEWER_LOG = " and message.last_log >= self.last_log()"
IS_UP_TO_DATE = "is_up_to_date = message.last_log >= self.last_log()"

# Raft, section 5.2; the reference, Paxos's ballots, the views of Viewstamped Replication, and Raft with calls.
ELECTIONS = {
    "a leader needs a majority": {
        REFERENCE: ("len(self.votes) >= self.majority", "len(self.votes) >= 2"),
        SECOND: ("len(self.promises) >= self.size // 2", "self.promises"),
        THIRD: ("self.majority = len(self.replicas) // 2 + 1", "self.majority = 2"),
        WITH_CALLS: ("return all(reply.vote_granted", "return any(reply.vote_granted"),
    },
    "a vote belongs to its term": {
        REFERENCE: ('self.count_vote(sender, "vote", term)', 'self.count_vote(sender, "vote", self.current_term)'),
        WITH_CALLS: (" and self.current_term == term:", ":"),
    },
}

LAB_12 = ELECTIONS | {
    # In the second and third solutions, a term's number determines its leader. Without a log, they may forget terms.
    "the term is persistent": {
        REFERENCE: ("save([term, voted_for])", "save([0, voted_for])"),
        WITH_CALLS: ("= me.saved or (0, None)", "= 0, (me.saved or (0, None))[1]"),
    },
    "the vote is persistent": {
        REFERENCE: ("save([term, voted_for])", "save([term, None])"),
        WITH_CALLS: ("self.me.save((self.current_term, sender))", "pass"),
    },
    "a node votes once in a term": {
        REFERENCE: (" if self.voted_for in (None, sender)", ""),
        WITH_CALLS: (" and self.voted_for is None", ""),
    },
    "a voter counts once": {
        REFERENCE: ("self.votes.add(voter)", "self.votes.add(len(self.votes))"),
        SECOND: ("self.promises.add(sender)", "self.promises.add(len(self.promises))"),
        THIRD: (
            "self.supporters.add(sender)",
            "self.supporters.add(len(self.supporters))",
            "self.view_changes.add(sender)",
            "self.view_changes.add(len(self.view_changes))",
        ),
    },
    "a leader of an old term is refused": {
        REFERENCE: ("if message.term < self.current_term:", "if False:"),
        SECOND: ("case Heartbeat(ballot) if ballot < self.promised:", "case Heartbeat(ballot) if False:"),
        THIRD: ("case _ if message.view < self.view:", "case _ if False:"),
        WITH_CALLS: ("isinstance(message, Heartbeat) and message.term < self.current_term", "False"),
    },
    "a leader yields to a higher term": {
        REFERENCE: (
            "if message.term > self.current_term:",
            "if message.term > self.current_term and not self.is_leader():",
        ),
        SECOND: (
            "        match message:",
            "        if self.leader == self.me.name:\n            return\n        match message:",
        ),
        THIRD: ("if message.view > self.view:", "if message.view > self.view and not self.is_primary():"),
        WITH_CALLS: ("if term > self.current_term:", "if term > self.current_term and self.leader != self.me.name:"),
    },
    "a failed election is repeated": {
        REFERENCE: ("+ 1))\n            self.reset_election_timer()", "+ 1))"),
        SECOND: ("Prepare(self.ballot))\n        self.reset_election_timer()", "Prepare(self.ballot))"),
        THIRD: ("self.reset_view_timer(RETRY_S)", "pass"),
        WITH_CALLS: ("+ 1\n        self.reset_election_timer()", "+ 1"),
    },
    "a leader repeats its heartbeats": {
        REFERENCE: ('self.me.timer("heartbeat", HEARTBEAT_S)', "pass"),
        SECOND: ('self.me.timer("heartbeat", HEARTBEAT_S)', "pass"),
        THIRD: ('self.me.timer("heartbeat", HEARTBEAT_S)', "pass"),
        WITH_CALLS: ("while self.current_term == term:", "if self.current_term == term:"),
    },
    "a node with a live leader supports no election": {
        REFERENCE: ("elif not self.has_live_leader:", "else:"),
        SECOND: ("if not has_leader or self.leader == sender:", "if True:"),
        THIRD: ("if view > self.view and not self.is_normal:", "if view > self.view:"),
        WITH_CALLS: (" and not self.has_live_leader", ""),
    },
}

# Raft, figure 2, and the corresponding rules of Multi-Paxos and Viewstamped Replication.
LOGS = ELECTIONS | {
    "the term is persistent": {
        REFERENCE: ("save([self.current_term,", "save([0,"),
        SECOND: ("save([self.promised,", "save([0,"),
        THIRD: ("save([self.view,", "save([self.last_normal_view,"),
        WITH_CALLS: ("save((self.current_term,", "save((0,"),
    },
    "the vote is persistent": {
        REFERENCE: ("save([self.current_term, self.voted_for,", "save([self.current_term, None,"),
        WITH_CALLS: ("save((self.current_term, self.voted_for", "save((self.current_term, None"),
    },
    "a vote is saved before it is sent": {
        REFERENCE: (f"{SAVE_VOTE}\n            {SEND_VOTE}", f"{SEND_VOTE}\n            {SAVE_VOTE}"),
    },
    "a node votes once in a term": {
        REFERENCE: ("self.voted_for in (None, candidate) and ", ""),
        WITH_CALLS: (" or self.voted_for not in (None, candidate)", ""),
    },
    "a candidate votes for itself": {
        REFERENCE: ("self.set_term(term, self.me.name)", "self.set_term(term, None)"),
    },
    "a voter counts once": {
        REFERENCE: ("self.votes.add(voter)", "self.votes.add(len(self.votes))"),
        SECOND: ("self.promises[sender]", "self.promises[len(self.promises)]"),
        THIRD: ("self.view_changes[sender]", "self.view_changes[len(self.view_changes)]"),
    },
    "a vote belongs to its term": ELECTIONS["a vote belongs to its term"]
    | {
        SECOND: ("if ballot == self.ballot > self.promised:", "if self.ballot > self.promised:"),
        THIRD: ("self.view_changes = {self.me.name: message}", "self.view_changes[self.me.name] = message"),
    },
    "a leader of an old term is refused": {
        REFERENCE: (
            "if message.term < self.current_term:",
            "if message.term < self.current_term and type(message) is not AppendEntries:",
        ),
        SECOND: ("case Accept(ballot) if ballot < self.promised:", "case Accept(ballot) if False:"),
        THIRD: (
            "case _ if message.view < self.view:",
            "case _ if message.view < self.view and type(message) is not Prepare:",
        ),
        WITH_CALLS: ("if message.term < self.current_term:", "if False:"),
    },
    "an acknowledgement belongs to its term": {
        REFERENCE: (
            "if message.term < self.current_term:",
            "if message.term < self.current_term and type(message) is not AppendAccepted:",
        ),
        SECOND: ("slot) if self.is_leader() and ballot == self.promised:", "slot) if self.is_leader():"),
        THIRD: (
            "case _ if message.view < self.view:",
            "case _ if message.view < self.view and type(message) is not PrepareOk:",
        ),
    },
}

LAB_13 = LOGS | {
    "a follower saves its entries": {
        REFERENCE: ("= entries\n            self.save()", "= entries"),
        SECOND: ("= entries\n            self.save()", "= entries"),
        THIRD: ("= commands\n            self.save()", "= commands"),
        WITH_CALLS: (
            "self.add_entry(entry)",
            "self.log.append(entry)",
            "del self.me.storage[self.last_index()]",
            "self.me.storage.pop(self.last_index(), None)",
        ),
    },
    "a deletion is persistent": {WITH_CALLS: ("del self.me.storage[self.last_index()]", "pass")},
    "the last terms of the logs are compared": {
        REFERENCE: (NEWER_LOG, " and message.last_log[1] >= self.last_log()[1]"),
        SECOND: ("key=lambda log: (log[-1][0], len(log)) if log else (0, 0)", "key=len"),
        THIRD: ("(message.last_normal_view, len(message.log))", "len(message.log)"),
        WITH_CALLS: (IS_UP_TO_DATE, "is_up_to_date = message.last_log[1] >= self.last_log()[1]"),
    },
    "the lengths of the logs are compared": {
        REFERENCE: (NEWER_LOG, " and message.last_log[0] >= self.last_log()[0]"),
        SECOND: ("(log[-1][0], len(log)) if log else (0, 0)", "log[-1][0] if log else 0"),
        THIRD: ("(message.last_normal_view, len(message.log))", "message.last_normal_view"),
        WITH_CALLS: (IS_UP_TO_DATE, "is_up_to_date = message.last_log[0] >= self.last_log()[0]"),
    },
    "the previous entry must match": {
        REFERENCE: (" or self.term_at(index) != message.prev_log_term", ""),
        WITH_CALLS: (" or self.log[index][0] != message.prev_log_term", ""),
    },
    "conflicting entries are replaced": {
        REFERENCE: ("self.log[index:] = entries", "self.log += entries[len(self.log) - index :]"),
        SECOND: ("self.log[prev_slot:] = entries", "self.log += entries[len(self.log) - prev_slot :]"),
        THIRD: ("self.adopt(commands)", "self.adopt(self.log + commands[len(self.log) :])"),
        WITH_CALLS: (" or self.term_at(place) != entry[0]", ""),
    },
    "an old message removes no entry": {
        REFERENCE: ("self.log[index:last_new_index] !=", "self.log[index:] !="),
        SECOND: ("self.log[last_slot:] if entry[0] == ballot]", "self.log[last_slot:] if False]"),
        THIRD: ("elif op_number > len(self.log):", "elif op_number != len(self.log):"),
        WITH_CALLS: ("if place > self.last_index() or self.term_at(place) != entry[0]:", "if True:"),
    },
    "a follower commits only what the leader has committed": {
        REFERENCE: ("min(message.leader_commit, last_new_index)", "last_new_index"),
        SECOND: ("min(chosen, last_slot)", "last_slot"),
        THIRD: ("min(commit_number, len(self.log))", "len(self.log)"),
        WITH_CALLS: ("min(message.leader_commit, index + len(entries))", "index + len(entries)"),
    },
    "a commit needs a majority": {
        REFERENCE: ("[-self.majority]", "[-2]"),
        SECOND: ("slots[(self.size - 1) // 2]", "slots[-2]"),
        THIRD: ("[-self.majority]", "[-2]"),
        WITH_CALLS: ("[len(self.peers) // 2]", "[-2]"),
    },
    "a new leader forgets old acknowledgements": {
        REFERENCE: ("= dict.fromkeys(self.me.peers, 0)", "= self.match_index or dict.fromkeys(self.me.peers, 0)"),
        SECOND: ("= dict.fromkeys(self.me.peers, 0)", "= self.accepted_by or dict.fromkeys(self.me.peers, 0)"),
        THIRD: ("self.is_normal, self.prepared = True, {}", "self.is_normal = True"),
        WITH_CALLS: ("= dict.fromkeys(self.peers, 0)", "= self.match_index or dict.fromkeys(self.peers, 0)"),
    },
    "entries of old terms are not committed by counting": {
        REFERENCE: (" and self.term_at(index) == self.current_term", "", "self.append(None)", "pass"),
        SECOND: ("[[self.ballot, command] for _, command in newest]", "list(newest)"),
        THIRD: ("self.view, list(log)", "self.view, list(log)\n        self.commit_number = len(log)"),
        WITH_CALLS: (" and self.term_at(index) == term", ""),
    },
}

# Raft, sections 7 and 8. The second solution has no log, but sends snapshots too.
LAB_15 = LOGS | {
    "the snapshot is persistent": {
        REFERENCE: ("self.last_applied, self.state()])", "self.last_applied, [{}, {}]])"),
        SECOND: ("self.chosen, self.snapshot(), self.accepted])", "self.chosen, [{}, {}], self.accepted])"),
        THIRD: ("self.checkpoint, self.log])", "[self.checkpoint[0], {}, {}], self.log])"),
        WITH_CALLS: ('self.me.storage["snapshot"] = index, term, self.snapshot', "pass"),
    },
    "the snapshot has the client sessions": {
        REFERENCE: ("return [self.totals, self.sessions]", "return [self.totals, {}]"),
        SECOND: ("return [self.totals, self.sessions]", "return [self.totals, {}]"),
        THIRD: ("dict(self.totals), dict(self.client_table)]", "dict(self.totals), {}]"),
        WITH_CALLS: ("deepcopy(self.state)", '{"totals": dict(self.state["totals"]), "sessions": {}}'),
    },
    "a snapshot does not change with the state": {
        THIRD: ("dict(self.totals), dict(self.client_table)]", "self.totals, dict(self.client_table)]"),
        WITH_CALLS: ("deepcopy(self.state)", '{**self.state, "sessions": dict(self.state["sessions"])}'),
    },
    "an installed snapshot is saved": {
        REFERENCE: ("self.restore(message.state)\n            self.save()", "self.restore(message.state)"),
        THIRD: ("checkpoint[0])\n        self.save()", "checkpoint[0])"),
        WITH_CALLS: (
            "            self.take_snapshot(index, term)",
            "            self.log = self.entries_after(index)\n"
            "            self.snapshot_index, self.snapshot_term, self.snapshot = index, term, deepcopy(self.state)",
        ),
    },
    "a stale snapshot is ignored": {
        REFERENCE: (
            "if index > self.last_applied:",
            "if index >= self.first_index:",
            "max(self.commit_index, index)",
            "index",
        ),
        SECOND: ("if chosen > self.chosen:", "if chosen > self.chosen or snapshot:"),
        THIRD: ("if self.last_normal_view != self.view or op_number > self.op_number():", "if True:"),
        WITH_CALLS: ("if index > self.commit_index:  #", "if index >= self.snapshot_index:  #"),
    },
    "entries behind a matching snapshot stay": {
        REFERENCE: ("if index <= self.last_index() and self.term_at(index) == term:", "if False:"),
        WITH_CALLS: ("if not self.has_entry(index, term):", "if True:"),
    },
    # The solution with calls stores the snapshot's term apart from its log, so the next entries replace stale ones.
    "entries behind a conflicting snapshot go": {
        REFERENCE: (" and self.term_at(index) == term", ""),
    },
    "compaction keeps the entries that are not applied": {
        REFERENCE: (
            "self.first_index = self.last_applied - KEPT",
            "self.first_index = self.last_applied - KEPT\n            del self.log[KEPT + 1 :]",
        ),
        THIRD: ("self.log = self.log_after(self.state.op_number)", "self.log = []"),
        WITH_CALLS: (
            "            self.take_snapshot(self.commit_index,",
            "            self.delete_from(self.commit_index + 1)\n            self.take_snapshot(self.commit_index,",
        ),
    },
    "an election compares indexes, not lengths": {
        REFERENCE: ("self.last_index()), self.last_index()", "self.last_index()), len(self.log)"),
        THIRD: ("(message.last_normal_view, message.op_number)", "(message.last_normal_view, len(message.log))"),
        WITH_CALLS: ("self.last_index()), self.last_index()", "self.last_index()), len(self.log)"),
    },
    "an empty log has the term of the snapshot": {
        WITH_CALLS: ("return self.term_at(self.last_index()),", "return self.log[-1][0] if self.log else 0,"),
    },
    "the log is compacted in memory": {
        REFERENCE: ("if self.last_applied - self.first_index > 2 * KEPT:", "if False:"),
        THIRD: (">= CHECKPOINT_INTERVAL:", ">= 10**6:"),
        WITH_CALLS: (">= SNAPSHOT_INTERVAL:", ">= 10**6:"),
    },
    "the log is compacted on disk": {
        WITH_CALLS: (
            "del self.me.storage[place]",
            "pass",
            'if key != "snapshot")',
            'if key != "snapshot" and key > self.snapshot_index)',
        ),
    },
    "old snapshots are deleted": {
        WITH_CALLS: (
            'self.me.storage["snapshot"] =',
            'self.me.storage["snapshot"] = self.me.storage[f"snapshot {index}"] =',
            'key != "snapshot"',
            "isinstance(key, int)",
        ),
    },
    "a request is applied once": {
        REFERENCE: (
            "if number > self.last_number(client):",
            "if True:",
            " and all(entry[1] != command for entry in self.log)",
            "",
        ),
        SECOND: (
            "if number > self.last_number(client):",
            "if True:",
            "dict.fromkeys(request.args for request in self.waiting)",
            "request.args for request in self.waiting",
        ),
        THIRD: ("if self.last_number(client) < number:", "if True:", " and command not in self.log", ""),
        WITH_CALLS: (
            "if number > sessions.get(client, (0, 0))[0]:",
            "if True:",
            " and all(other != command for _, other in uncommitted)",
            "",
        ),
    },
}

# Paxos Made Simple, section 2: messages and timers, quorum calls, and retransmission without random numbers.
LAB_17 = {
    "a proposer adopts an accepted value": {
        REFERENCE: ("highest.accepted_ballot == NO_BALLOT", "True"),
        SECOND: ("value = max(accepted, key=lambda proposal: proposal.ballot).value", "pass"),
        THIRD: ("highest[1] if highest else ", ""),
    },
    "the value of the highest ballot is adopted": {
        REFERENCE: ("promise.accepted_ballot)", "promise.accepted_ballot != NO_BALLOT)"),
        SECOND: ("max(accepted, key=lambda proposal: proposal.ballot)", "accepted[0]"),
        THIRD: ("key=lambda accepted: accepted[:1]", "key=bool"),
    },
    "an acceptor keeps its promise": {
        REFERENCE: ("case Prepare(ballot) | Accept(ballot) if", "case Prepare(ballot) if"),
        SECOND: (
            "if message.ballot >= self.acceptor.promised:",
            "if message.ballot >= self.acceptor.promised or type(message) is Accept:",
        ),
        THIRD: ("elif is_request and ballot <", 'elif kind == "prepare" and ballot <'),
    },
    "a promise never falls": {
        REFERENCE: ("case Prepare(ballot) | Accept(ballot) if", "case Accept(ballot) if"),
        SECOND: (
            "if message.ballot >= self.acceptor.promised:",
            "if message.ballot >= self.acceptor.promised or type(message) is Prepare:",
        ),
        THIRD: ("elif is_request and ballot <", 'elif kind == "accept" and ballot <'),
    },
    "accepting is a promise": {
        REFERENCE: ("self.promised, self.accepted = ballot, (ballot, value)", "self.accepted = ballot, value"),
        SECOND: (
            "Acceptor(ballot, Proposal(ballot, value))",
            "Acceptor(self.acceptor.promised, Proposal(ballot, value))",
            "self.highest == message.ballot",
            "self.highest <= message.ballot",
        ),
        THIRD: (
            'self.state["promised"] = ballot\n        if kind',
            'if kind == "prepare":\n            self.state["promised"] = ballot\n        if kind',
        ),
    },
    "a promise is persistent": {
        REFERENCE: ("(self.round, self.promised, self.accepted))", "(self.round, self.accepted[0], self.accepted))"),
        SECOND: (
            "self.me.save(self.acceptor)",
            "if type(message) is Accept:\n                self.me.save(self.acceptor)",
        ),
        THIRD: ("value]\n        self.me.save(self.state)", "value]\n            self.me.save(self.state)"),
    },
    "an accepted value is persistent": {
        REFERENCE: ("self.promised, self.accepted))", "self.promised, (NO_BALLOT, None)))"),
        SECOND: ("self.me.save(self.acceptor)", "self.me.save(Acceptor(self.acceptor.promised))"),
        THIRD: (
            "value]\n        self.me.save(self.state)",
            'value]\n        self.me.save(self.state | {"accepted": []})',
        ),
    },
    "ballots are unique": {
        REFERENCE: ("(self.round, self.me.name)", '(self.round, "")'),
        SECOND: (" + nodes.index(self.me.name)", ""),
        THIRD: ("(promised[0] + 1, self.rank, self.me.life)", "(promised[0] + 1, 0, 0)"),
    },
    "a quorum is a majority": {
        REFERENCE: ("len(me.nodes()) // 2 + 1", "(len(me.nodes()) + 1) // 2"),
        SECOND: ("quorum(message,", "quorum(message, (len(self.me.nodes()) + 1) // 2,"),
        THIRD: ("2 * len(self.replies) >", "2 * len(self.replies) >="),
    },
    "an acceptor counts once": {
        REFERENCE: ("self.votes.add(sender)", "self.votes.add(len(self.votes))"),
        THIRD: ("self.replies[sender]", "self.replies[sender, len(self.replies)]"),
    },
    "a reply belongs to its ballot": {
        REFERENCE: ("case Promise(ballot) if ballot == self.ballot", "case Promise(ballot) if self.ballot"),
        SECOND: ("replies if self.highest == message.ballot else []", "replies"),
        THIRD: ('(kind, ballot) == (f"{self.phase[0]} ok", self.phase[1])', 'kind == f"{self.phase[0]} ok"'),
    },
    "only phase 2 chooses a value": {
        REFERENCE: (
            "self.broadcast(Accept(self.ballot, self.value))",
            "self.broadcast(Accept(self.ballot, self.value))\n        self.decide(self.value)",
        ),
        SECOND: (
            "if not await self.run_phase(Accept(ballot, value)):",
            "if await self.run_phase(Accept(ballot, value)) is None:",
        ),
        THIRD: ('(kind, ballot) == (f"{self.phase[0]} ok", self.phase[1])', "ballot == self.phase[1]"),
    },
    "a proposer tries again": {
        REFERENCE: ('self.me.timer("retry", self.timeout_s * self.me.random.uniform(1.0, 2.0))', "pass"),
        SECOND: ("await self.me.sleep(self.me.random.uniform(0.0, BACKOFF_S))", "return None"),
        THIRD: ('self.me.timer("proposer", RETRANSMIT_S)', "pass"),
    },
}

RULES = {"12": LAB_12, "13": LAB_13, "15": LAB_15, "17": LAB_17}
