"""Released dataclasses and named tuples keep their fields, and their pickles load whole."""

import copy
import dataclasses
import gzip
import inspect
import json
import pickle
import pkgutil

import pytest

from tests.formats.write_corpus import CORPUS
from tests.formats.write_records import fields_of, records_in

FIELDS = {
    f"{file.parents[1].name}/{path}": fields
    for file in sorted(CORPUS.glob("*/saved/fields.json"))
    for path, fields in json.loads(file.read_text("utf-8")).items()
}
PICKLES = {
    f"{file.parents[1].name}/{name}": saved
    for file in sorted(CORPUS.glob("*/saved/results.pickle.gz"))
    for name, saved in pickle.loads(gzip.decompress(file.read_bytes())).items()
}


@pytest.mark.parametrize("record", FIELDS)
def test_a_record_keeps_its_fields(record):
    """A named tuple gains none, because programs unpack it. A dataclass may gain optional ones."""
    kind = pkgutil.resolve_name(record.partition("/")[2])
    released, present = FIELDS[record], fields_of(kind)
    if not dataclasses.is_dataclass(kind):
        assert present == released
        return
    assert [name for name in present if name in released] == released
    parameters = inspect.signature(kind).parameters
    added = [parameters[name] for name in present if name not in released and name in parameters]
    assert [one.name for one in added if one.default is one.empty] == []
    positional = [name for name, one in parameters.items() if one.kind is one.POSITIONAL_OR_KEYWORD]
    assert positional == sorted(positional, key=lambda name: name not in released)


@pytest.mark.parametrize("result", PICKLES)
def test_a_pickled_result_loads_whole(result):
    value = pickle.loads(PICKLES[result])
    records = records_in(value)
    assert records
    assert [(type(one), name) for one in records for name in fields_of(type(one)) if not hasattr(one, name)] == []
    assert len(records_in(copy.deepcopy(value))) > 0
    assert repr(value)
