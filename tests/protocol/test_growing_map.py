"""Every version of a growing map equals the dictionary that copying would have given."""

import pickle
import random

from gostore.protocol.growing_map import extended


def test_versions_stay_unchanged_when_any_of_them_is_extended():
    rng = random.Random(1)
    versions = [({}, {})]
    for _ in range(200):
        table, expected = versions[-1] if rng.random() < 0.8 else rng.choice(versions)
        additions = {rng.randrange(150): rng.randrange(2) for _ in range(rng.randrange(3))}
        versions.append((extended(table, additions), expected | additions))
    for table, expected in versions:
        assert list(table.items()) == list(expected.items())
        assert [key for key in range(150) if key in table] == sorted(expected)
        assert pickle.loads(pickle.dumps(table)) == expected
