"""Common bugs of lab 16, as small edits of the reference. ``gostore lab prove 16`` tests that each is caught."""

from gostore.lab.attacks.search import FORGOTTEN
from gostore.lab.proof import Mistake

MIT = "MIT 6.824, lab 4, part B"
UNCOMMITTED = "A leader was cut off and has entries that were never committed. Do they count, or win an election?"
MAJORITY = "any_majority_makes_progress"
# Without this change, a leader and a follower whose committed entries differ would exchange messages for ever.
NO_LOOP = ('["upto"]\n            self.send_news(sender)\n', '["upto"]\n')
GIVEN = "self.given[shard] = [number, group, content]"
NEWER = "if number > self.moved.get(shard, 0):\n            self.moved[shard] = number\n            self.shards"
THERE = '            self.me.send(sender, {"type": "there", "number": number, "shard": shard})\n'
TAKE = '            self.propose(["take", number, shard, content])\n'

MISTAKES = [
    Mistake(
        "gives a shard to itself", "a_shard_moves",
        "A shard is moved to the group that already owns it. Who owns it afterwards?",
        ("if group == self.group:", "if False:"),
    ),
    Mistake(
        "the totals stay behind", "a_shard_moves",
        "The shard has moved. Which group serves it now, and with which totals?",
        (GIVEN, "self.given[shard] = [number, group, [{}, content[1]]]"),
    ),
    Mistake(
        "refuses a shard that it had before", "a_shard_moves",
        "The shard returns to a former owner. Does that group still use its old state of the shard?",
        (NEWER, NEWER.replace("number > self.moved.get(shard, 0)", "shard not in self.moved")),
    ),
    Mistake(
        "the clients stay behind", "a_repeated_request_counts_once",
        "The client missed the old group's reply and retries at the new one. Did its session move?",
        (GIVEN, "self.given[shard] = [number, group, [content[0], {}]]"),
        origin=f"{MIT}: at-most-once semantics across shard movement",
    ),
    Mistake(
        "serves the shard until it has arrived", "one_owner_at_a_time",
        "The shard is in transit. Does the old group still serve it?",
        ("content = self.shards.pop(shard, [{}, {}])", "content = self.shards.setdefault(shard, [{}, {}])"),
        (GIVEN, "self.given[shard] = [number, group, [dict(part) for part in content]]"),
        ("            del self.given[shard]\n", "            del self.given[shard], self.shards[shard]\n"),
        origin=f"{MIT}: at which point of its log a group sends the shard",
    ),
    Mistake(
        "counts what was decided after it gave the shard", "one_owner_at_a_time",
        "This request follows the log entry that gave up the shard. May it be applied?",
        ("        if self.has(key[0]):\n", "        if True:\n"),
        origin=f"{MIT}: a concurrent re-configuration",
    ),
    Mistake(
        "sends the shard once", "move_completes_despite_faults",
        "The message with the shard was lost. Is it sent again?",
        ("        self.send_given()\n", ""), (GIVEN, f"{GIVEN}\n                self.send_given()"),
    ),
    Mistake(
        "answers when it has given the shard", "move_completes_despite_faults",
        "The old group has given up the shard. Has the new group committed the takeover?",
        ("return shard not in self.given, True", "return True, True"),
    ),
    Mistake(
        "confirms a shard before it is committed", "move_completes_despite_faults",
        "The new group's leader was replaced. Did it confirm the shard before the commit?",
        ('            self.propose(["take", number, shard, content])\n',
         '            self.propose(["take", number, shard, content])\n'
         "            if self.leader == self.me.name:\n"
         '                self.me.send(sender, {"type": "there", "number": number, "shard": shard})\n'),
    ),
    Mistake(
        "does not save what is on its way", "move_completes_despite_faults",
        "The old group restarted during the move. Had it saved the shard in transit?",
        ("return [self.upto, self.shards, self.moved, self.given]", "return [self.upto, self.shards, self.moved, {}]"),
    ),
    Mistake(
        "takes the shard each time that it comes", "old_messages_move_nothing",
        "The shard arrives a second time. Does the old copy replace newer totals?",
        (f"        if self.moved.get(shard, 0) >= number:\n{THERE}        else:\n{TAKE}",
         f"        if True:\n{THERE}{TAKE}"),
        (NEWER, NEWER.replace("number > self.moved.get(shard, 0)", "True")),
        origin=f"{MIT}: process re-configurations one at a time, in order",
    ),
    Mistake(
        "an old request moves the shard again", "old_messages_move_nothing",
        "A copy of move 1 arrives after move 2. Is it a new move?",
        ("        if self.moved.get(shard, 0) >= number:\n            return shard not in",
         "        if self.moved.get(shard, 0) == number:\n            return shard not in"),
        ("if self.has(shard) and number > self.moved.get(shard, 0):", "if self.has(shard):"),
    ),
    Mistake(
        "only the leader knows what was given", "any_majority_makes_progress",
        "One node of the group is down. Do the other two know of the move?",
        (f"                {GIVEN}\n",
         f"                if self.leader == self.me.name:\n                    {GIVEN}\n"),
    ),
    Mistake(
        "an older request of a client replaces a newer one", "a_repeated_request_counts_once",
        "A shard arrives with an older request of Ann. Does that replace her newer one?",
        # One table of clients for all shards of a group, as in lab 15.
        ("last = self.shards.get(key[0], [{}, {}])[1].get(client, [0, 0])",
         'last = self.shards.get("all", [{}, {}])[1].get(client, [0, 0])'),
        ("            totals, last = self.shards.setdefault(key[0], [{}, {}])\n",
         "            totals = self.shards.setdefault(key[0], [{}, {}])[0]\n"
         '            last = self.shards.setdefault("all", [{}, {}])[1]\n'),
        (GIVEN, 'self.given[shard] = [number, group, [content[0], dict(self.shards.get("all", [{}, {}])[1])]]'),
        ("            self.shards[shard] = [dict(part) for part in content]  # the log keeps what came\n",
         "            self.shards[shard] = [dict(content[0]), {}]\n"
         '            self.shards.setdefault("all", [{}, {}])[1].update(content[1])\n'),
        origin=f"{MIT}: at-most-once semantics across shard movement",
    ),
    Mistake(
        "who has led never votes again", "any_majority_makes_progress",
        "A leader learns of a later term. Does it become a follower that votes and times out again?",
        ("        if self.leader == self.me.name:\n            self.calm = False\n            self.on_start()\n", ""),
    ),
    Mistake(
        "adds 1 whatever the amount is", "a_shard_moves",
        "Amounts and totals may be negative or 0. Is the reply the new total of this key?",
        ("totals.get(key, 0) + amount", "totals.get(key, 0) + 1"),
    ),
    Mistake(
        "moves only the first key of a shard", "a_shard_moves",
        "A shard holds all keys with one first letter. Do all move, with the client sessions?",
        (GIVEN, "self.given[shard] = [number, group, [dict(list(content[0].items())[:1]), content[1]]]"),
    ),
    Mistake(
        "an old request of a client counts again", "a_repeated_request_counts_once",
        "A copy of request 1 arrives after request 3. Is it a new request?",
        ("return last[0] >= number,", "return last[0] == number,"),
        ("if number > last.get(client, [0])[0]:", "if number != last.get(client, [0])[0]:"),
    ),
    Mistake(
        "takes the shard back after a timeout", "move_completes_despite_faults",
        "No acknowledgement came for a long time. May the old group take the shard back?",
        ("        self.waiting = []  # leader: requests\n", "        self.waiting, self.tries = [], {}\n"),
        ("            for node in self.groups[group]:\n",
         "            self.tries[number] = self.tries.get(number, 0) + 1\n"
         "            if self.tries[number] == 200:\n"
         '                self.propose(["take", number + 0.5, shard, content])\n'
         "            for node in self.groups[group]:\n"),
    ),
    Mistake(
        "a late acknowledgement ends a later move", "old_messages_move_nothing",
        "This message belongs to an earlier move of the shard. Do you check its number?",
        ("if shard in self.given and self.given[shard][0] == number:", "if shard in self.given:"),
    ),
    Mistake(
        "the leader commits alone", MAJORITY, UNCOMMITTED,
        ("        self.log.append([self.term, command])\n        self.save()\n",
         "        self.log.append([self.term, command])\n        self.known = self.newest()[1]\n"
         "        self.save()\n        self.apply()\n"),
        NO_LOOP,
    ),
    Mistake(
        "the longer log wins", MAJORITY, UNCOMMITTED,
        ('message["newest"] >= self.newest()', 'message["newest"][1] >= self.newest()[1]'),
        NO_LOOP,
    ),
    Mistake(
        "does not compare the term of the previous entry", MAJORITY, UNCOMMITTED,
        ('(not cut and self.log[at][0] != message["of"])', "False"),
    ),
    Mistake(
        "an acknowledgement counts for the whole log", MAJORITY,
        "An acknowledgement arrives late. Does it say which entries it acknowledges?",
        ('max(self.have[sender], message["upto"])', "self.newest()[1]"),
    ),
    Mistake(
        "a snapshot does not say which shards have left", MAJORITY,
        "A node was down for a move and sixty requests. Did it receive and save the whole state?",
        ("self.shards, self.moved, self.given = rest", "self.shards, _, self.given = rest"),
    ),
    Mistake(
        "the election timeout grows without a limit", MAJORITY,
        "No majority existed for a long time. Did your timeouts grow too long?",
        ("        self.calm = False\n        self.question,",
         "        self.calm, self.failures = False, 0\n        self.question,"),
        ("0.5 + 0.5 * self.me.random.random()", "(0.5 + 0.5 * self.me.random.random()) * 2 ** self.failures"),
        ('            self.ask("would you",', '            self.failures += 1\n            self.ask("would you",'),
        ("self.leader, self.calm = sender, True", "self.leader, self.calm, self.failures = sender, True, 0"),
    ),
    Mistake(
        "saves its term but not its vote", "exactly_once_under_random_faults", FORGOTTEN,
        ("self.me.save([self.term, self.voted,", "self.me.save([self.term, None,"),
        origin="Ongaro and Ousterhout (2014), figure 2: votedFor is persistent state",
    ),
    Mistake(
        "votes without comparing logs", MAJORITY,
        "The new leader lacks a committed entry. Do voters compare the candidate's log with theirs?",
        (' and message["newest"] >= self.newest()', ""), NO_LOOP,
    ),
]  # fmt: skip
