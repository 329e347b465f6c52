"""The names under which plots show the values of settings."""

import pytest

from gostore.experiments.sweeps.columns import name_of


@pytest.mark.parametrize(
    ("in_table", "in_legend"),
    [
        ("<role(MultiPaxos, q2=2)>", "MultiPaxos(q2=2)"),
        ("<role(Raft)>", "Raft"),
        ("<Raft>", "Raft"),
        ("<study.<locals>.Hasty>", "Hasty"),
        ("<b>", "<b>"),
    ],
)
def test_a_legend_names_a_class_or_role_without_brackets(in_table, in_legend):
    assert name_of(in_table) == in_legend
