"""What a leader commits, sends, bounds and sends again."""

from __future__ import annotations

import pytest

from gostore.common.errors import NotOwner, TooLarge, Unavailable
from gostore.store.raft.configuration import Configuration
from gostore.store.raft.messages import (
    ORIGIN,
    Append,
    AppendReject,
    AppendReply,
    Chunk,
    ChunkReply,
    Heartbeat,
    HeartbeatReply,
    Point,
)
from gostore.store.raft.progress import Progress
from gostore.store.raft.ready import LEADER

from .bench import NOW, TUNABLES, Bench, entry, kinds


def test_an_entry_of_an_old_term_is_committed_by_one_of_this_term_only() -> None:
    """Figure 8 of the paper: a quorum holds it, and a later leader may replace it nevertheless."""
    bench = Bench([1, 2], term=3, append_entries_max=1)
    bench.lead()
    bench.receive("n2", AppendReply(4, 2))
    assert bench.raft.log.committed == 0
    bench.receive("n2", AppendReply(4, 3))
    assert bench.raft.log.committed == 3


def test_a_leader_sends_before_its_own_sync_and_counts_itself_after_it() -> None:
    bench = Bench()
    bench.lead()
    bench.settle()
    bench.raft.propose([b"a"], NOW)
    assert [to for to, _ in kinds(bench.take(sync=False), Append)] == ["n2", "n3"]
    bench.receive("n2", AppendReply(1, 2), sync=False)
    assert bench.raft.log.committed == 1
    bench.sync()
    assert bench.raft.log.committed == 2


def test_a_sync_vouches_for_what_was_written_and_not_for_what_replaced_it() -> None:
    bench = Bench(configuration=Configuration(("n1", "n2", "n3")))
    bench.receive("n2", Append(1, ORIGIN, (entry(1, 1), entry(1, 2)), 0), sync=False)
    first = bench.numbers[-1]
    bench.receive("n3", Append(2, ORIGIN, (entry(2, 1), entry(2, 2)), 0), sync=False)
    bench.raft.persisted(first, NOW)
    assert bench.raft.log.durable == 0
    bench.raft.persisted(bench.numbers[-1], NOW)
    assert bench.raft.log.durable == 2


def test_proposals_are_bounded_and_refused_definitely() -> None:
    bench = Bench(uncommitted_size_bytes_max=10, entry_size_bytes_max=8)
    with pytest.raises(NotOwner) as not_leader:
        bench.raft.propose([b"x"], NOW)
    assert not_leader.value.details == {"owner": None}
    bench.lead()
    assert bench.raft.propose([b"12345", b"678"], NOW) == Point(2, 1)
    with pytest.raises(Unavailable, match="8 bytes wait") as full:
        bench.raft.propose([b"123"], NOW)
    assert full.value.definite
    with pytest.raises(TooLarge):
        bench.raft.propose([b"", b"123456789"], NOW)
    assert bench.raft.log.last.index == 3
    assert bench.raft.propose([b"12"], NOW) == Point(4, 1)  # it just fits
    bench.take()
    bench.settle()
    assert bench.raft.propose([b"123"], NOW) == Point(5, 1)


def test_what_a_predecessor_left_counts_as_uncommitted() -> None:
    bench = Bench([1, 1], term=1, payload=b"123456", uncommitted_size_bytes_max=10)
    bench.lead()
    with pytest.raises(Unavailable, match="12 bytes wait"):
        bench.raft.propose([b"1"], NOW)
    bench.settle()
    bench.raft.propose([b"1"], NOW)
    bench = Bench([1, 1, 1], term=1, payload=b"123456", commit=2, uncommitted_size_bytes_max=10)
    bench.lead()
    with pytest.raises(Unavailable, match="6 bytes wait"):
        bench.raft.propose([b"12345"], NOW)


def test_the_window_of_a_follower_is_bounded_in_messages_and_bytes() -> None:
    bench = Bench(append_entries_max=1, inflight_messages_max=3, inflight_size_bytes_max=100)
    bench.lead()
    bench.settle()
    bench.raft.propose([b"1"] * 10, NOW)
    assert len(kinds(bench.take(), Append)) == 6
    assert len(kinds(bench.receive("n2", AppendReply(1, 3)), Append)) == 2
    wide = Bench(append_entries_max=1, inflight_messages_max=100, inflight_size_bytes_max=100)
    wide.lead()
    wide.settle()
    wide.raft.propose([b"1" * 40] * 10, NOW)
    assert len(kinds(wide.take(), Append)) == 6
    assert len(kinds(wide.receive("n2", AppendReply(1, 3)), Append)) == 2


def test_a_batch_is_bounded_and_a_large_entry_goes_alone() -> None:
    bench = Bench(append_size_bytes_max=10)
    bench.lead()
    bench.settle()
    bench.raft.propose([b"1" * 4, b"1" * 4, b"1" * 4, b"1" * 40, b"1"], NOW)
    sizes = [len(message.entries) for to, message in kinds(bench.take(), Append) if to == "n2"]
    assert sizes == [2, 1, 1, 1]


def test_old_answers_change_nothing() -> None:
    bench = Bench()
    bench.lead()
    bench.settle()
    bench.raft.propose([b"a"], NOW)
    bench.take()
    progress = bench.raft.statistics()["followers"]
    old = (AppendReject(1, 0, ORIGIN), AppendReply(1, 1), AppendReply(1, 0), ChunkReply(1, 1, 0))
    for message in old:
        assert bench.receive("n2", message) == []
        assert bench.raft.statistics()["followers"] == progress
    assert bench.receive("n9", AppendReply(1, 2)) == []
    assert bench.raft.log.committed == 1


def test_a_hint_takes_the_leader_back_by_terms() -> None:
    bench = Bench([1, 1, 1, 4, 4, 4], term=4)
    bench.lead()
    sent = bench.receive("n2", AppendReject(5, 6, Point(6, 3)))
    assert [message.previous for _, message in kinds(sent, Append)] == [Point(3, 1)]


def test_lost_appends_are_sent_again() -> None:
    bench = Bench()
    bench.lead()
    bench.settle()
    bench.raft.propose([b"a"], NOW)
    bench.take()
    assert kinds(bench.at(NOW + 0.25), Append) == []
    bench.receive("n2", AppendReply(1, 2))
    again = kinds(bench.at(NOW + 0.5), Append)
    assert [(to, message.previous) for to, message in again] == [("n3", Point(1, 1))]


def test_an_answer_to_a_later_heartbeat_shows_that_a_probe_was_lost() -> None:
    bench = Bench()
    assert len(kinds(bench.lead(), Append)) == 2
    [(_, beat), _] = kinds(bench.at(NOW + 0.25), Heartbeat)
    assert kinds(bench.receive("n2", HeartbeatReply(1, beat.round)), Append)
    assert not kinds(bench.receive("n2", HeartbeatReply(1, beat.round)), Append)


def test_heartbeats_of_all_groups_fall_together() -> None:
    deadlines = set()
    for shift in (0.0, 0.01, 0.1, 0.2):
        bench = Bench(now_s=NOW + shift)
        bench.lead()
        deadlines.add(bench.raft.deadline_s)
    assert deadlines == {NOW + 0.25}


def test_a_heartbeat_tells_only_what_the_follower_holds() -> None:
    bench = Bench()
    bench.lead()
    bench.receive("n2", AppendReply(1, 1))
    beats = dict(kinds(bench.at(NOW + 0.25), Heartbeat))
    assert (beats["n2"].commit, beats["n3"].commit) == (1, 0)


def beat(bench: Bench, seconds: float) -> list[Chunk]:
    """Time passes, and only n2 answers; the chunks that go to n3."""
    sent = []
    for _ in range(round(seconds / TUNABLES.heartbeat_s)):
        sent += bench.at(bench.now_s + TUNABLES.heartbeat_s)
        sent += bench.receive("n2", AppendReply(1, bench.raft.log.last.index))
    return [chunk for to, chunk in kinds(sent, Chunk) if to == "n3"]


def test_a_silent_follower_is_sent_a_snapshot_when_it_returns() -> None:
    bench = Bench()
    bench.lead()
    bench.settle()
    bench.raft.propose([b"a"] * 5, NOW)
    beat(bench, 2.0)
    bench.raft.compact(4)
    bench.raft.propose([b"b"], bench.now_s)
    assert beat(bench, 2.0) == []
    assert "chunk" not in bench.raft.statistics()["followers"]["n3"]
    [(to, chunk)] = kinds(bench.receive("n3", HeartbeatReply(1, 0)), Chunk)
    assert (to, chunk.point) == ("n3", bench.raft.log.last)


def test_a_snapshot_under_way_outlives_a_silence_only_while_it_is_of_use() -> None:
    bench = Bench()
    bench.state = [b"first", b"second"]
    bench.lead()
    bench.receive("n2", AppendReply(1, 1))
    bench.raft.propose([b"a"] * 5, NOW)
    bench.take()
    bench.receive("n2", AppendReply(1, 6))
    bench.raft.compact(4)
    bench.at(NOW + TUNABLES.heartbeat_s)
    [(_, first)] = kinds(bench.receive("n3", HeartbeatReply(1, 1)), Chunk)
    assert beat(bench, TUNABLES.election_timeout_s)  # it may have been lost
    assert beat(bench, 2.0) == []
    [(_, second)] = kinds(bench.receive("n3", ChunkReply(1, first.snapshot, 1)), Chunk)
    assert (second.data, second.point) == (b"second", first.point)
    bench.raft.propose([b"b"] * 5, bench.now_s)
    beat(bench, 2.0)
    bench.raft.compact(9)
    assert beat(bench, 2.0) == []
    assert "chunk" not in bench.raft.statistics()["followers"]["n3"]
    [(_, later)] = kinds(bench.receive("n3", ChunkReply(1, first.snapshot, 2)), Chunk)
    assert (later.data, later.point) == (b"first", bench.raft.log.last)


def test_only_an_acknowledgement_with_news_is_work() -> None:
    bench = Bench()
    bench.lead()
    bench.settle()
    point = bench.raft.propose([b"x"], NOW)
    bench.take()
    assert bench.raft.receive("n2", AppendReply(1, point.index), NOW)  # it commits the entry
    bench.take()
    assert not bench.raft.receive("n3", AppendReply(1, point.index), NOW)
    bench.raft.propose([b"y", b"z"], NOW)
    assert bench.raft.receive("n3", AppendReply(1, point.index), NOW)  # it lacks what is new


def asked_next(bench: Bench, answering: tuple[str, ...]) -> list[str]:
    """The next heartbeat, which these followers answer if they are asked; returns all that are asked."""
    beats = kinds(bench.at(bench.raft.deadline_s), Heartbeat)
    bench.now_s += 0.001
    assert [to for to, _ in beats] == (["n2", "n3"] if bench.raft.role == LEADER else [])
    for to, heartbeat in beats:
        if heartbeat.round and to in answering:
            bench.receive(to, HeartbeatReply(bench.raft.term, heartbeat.round))
    return [to for to, heartbeat in beats if heartbeat.round]


def test_a_follower_that_answers_is_asked_every_second_time_and_a_silent_one_each_time() -> None:
    bench = Bench()
    bench.lead()
    bench.settle()
    asked = [asked_next(bench, ("n2",)) for _ in range(9)][1:]
    assert asked in ([["n2", "n3"], ["n3"]] * 4, [["n3"], ["n2", "n3"]] * 4)


def test_a_follower_that_lacks_entries_is_asked_each_time() -> None:
    bench = Bench()
    bench.lead()
    bench.receive("n2", AppendReply(1, 1))
    assert all("n3" in asked_next(bench, ("n2", "n3")) for _ in range(6))


@pytest.mark.parametrize("answered", [4, 5])
def test_followers_that_fall_silent_are_asked_for_a_whole_time_out_before_the_leader_steps_down(answered: int) -> None:
    bench = Bench()
    bench.lead()
    bench.settle()
    for _ in range(answered):
        asked_next(bench, ("n2", "n3"))
    asked = [asked_next(bench, ()) for _ in range(6)]
    assert asked.count(["n2", "n3"]) == TUNABLES.election_timeout_s / TUNABLES.heartbeat_s
    assert bench.raft.role != LEADER


def test_the_resends_of_a_large_append_back_off_while_the_follower_answers():
    progress = Progress(1, 0.0)
    resent_s = []
    for step in range(400):
        now_s = step * TUNABLES.retry_s / 10
        if progress.may_send(TUNABLES):
            progress.sent(5, 100_000, step, now_s)
            resent_s.append(now_s)
        elif progress.overdue(now_s, TUNABLES):
            progress.resend(now_s, TUNABLES)
    assert 4 <= len(resent_s) <= 6, "without the backoff, there would be about 36"
    progress.resend(now_s, TUNABLES, is_silent=True)
    assert progress.may_send(TUNABLES), "a follower that returns gets its entries at once"


def test_a_follower_is_up_to_date_after_an_overtaken_append_but_not_after_a_lost_one():
    progress = Progress(5, 0.0)
    progress.rejected(4, 1)
    assert (progress.next, progress.up_to_date) == (1, False), "a follower that was never up to date stays behind"
    progress.accepted(1, 0.0)
    for last in (2, 3):
        progress.sent(last, 10, 0, 0.0)
    progress.rejected(2, 2)
    assert (progress.state, progress.up_to_date) == ("probe", True)
    progress.probe_again()
    assert not progress.up_to_date
