"""Carries the results of tests over the commits that cannot have changed them. ``make record`` ends with this step.

    python -m tests.selection.renewal

CI counts changes from the oldest commit of the record. Without this step, only a run of all tests would advance it.
"""

from collections import Counter
from pathlib import Path

from tests.selection import ranking, record, source
from tests.selection.changes import History
from tests.selection.plugin import scope_since_record


def carried_forward(known, root):
    """Return the record in which each test that no later change chooses has the last published commit."""
    history = History(root)
    newest = source.last_published_commit(root)
    scope = scope_since_record(history, known)
    chosen = ranking.rank_tests(dict.fromkeys(known.tests, False), scope.changes, known, scope.age_of)
    renewed = {
        test: entry._replace(commit=newest)
        for test, entry in known.tests.items()
        if test not in chosen and scope.age_of(entry) > history.age_of(newest)
    }
    return record.Record(known.tests | renewed, known.functions)


def main():
    root = Path.cwd()
    known = carried_forward(record.Record.read(record.FILE), root)
    known.write(record.FILE)
    commits = Counter(entry.commit for entry in known.tests.values())
    left = commits.total() - commits[source.last_published_commit(root)]
    print(f"{left} of {commits.total()} tests have a result from before the newest commit of the main branch.")
    if left:
        print("To renew them: make record ARGS=--since=record")


if __name__ == "__main__":
    main()
