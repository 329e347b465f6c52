"""Random sequences of operations on an open file give the results and the content that a local file gives."""

import io
import os
import random
import zipfile

import numpy as np
import pytest

import gostore as gs


@pytest.fixture(scope="module")
def fs():
    with gs.simulate(1, db={"shards": 1}) as cluster:
        yield cluster.fs.to_fsspec()


def write_to_descriptor(file, number):
    file.flush()
    os.write(file.fileno(), b"d" * number)
    return file.seek(0, os.SEEK_END)


def size_by_descriptor(file, _):
    file.flush()
    return os.fstat(file.fileno()).st_size


def write_beyond_the_end(file, number):
    file.seek(number, os.SEEK_END)
    file.write(b"far")
    file.flush()


def write_and_truncate(file, number):
    file.write(b"cut")
    size = file.truncate(file.tell() - 3 + number)
    file.write(b"!")
    file.flush()
    return size


ANY_WRITER = [lambda file, _: file.tell(), lambda file, _: file.flush(), write_to_descriptor, size_by_descriptor]
TEXT_WRITER = [*ANY_WRITER, lambda file, number: file.write("ü" * number), lambda file, _: file.writelines("a\n")]
APPENDER = [
    *ANY_WRITER,
    lambda file, number: file.write(b"w" * number**5),
    lambda file, _: file.writelines([b"a\n", b"b"]),
    lambda file, number: np.arange(number).tofile(file),
    write_beyond_the_end,
    write_and_truncate,
]
WRITER = [*APPENDER, lambda file, number: file.seek(number), lambda file, _: file.truncate()]
TEXT_READER = [lambda file, number: file.read(number), lambda file, _: file.readline(), lambda file, _: file.seek(0)]
READER = [
    *TEXT_READER,
    lambda file, _: file.tell(),
    lambda file, _: file.read(),
    lambda file, number: file.seek(-number, os.SEEK_END),
    lambda file, number: file.seek(number, os.SEEK_CUR),
    lambda file, number: file.readinto(bytearray(number)),
]
OPERATIONS = {"rb": READER, "r": TEXT_READER, "wb": WRITER, "xb": WRITER, "ab": APPENDER}
OPERATIONS |= dict.fromkeys("wxa", TEXT_WRITER)


@pytest.mark.parametrize("mode", OPERATIONS)
def test_an_open_file_behaves_like_a_local_one(fs, tmp_path, mode):
    options = {} if "b" in mode else {"encoding": "utf-8", "newline": ""}
    for seed in range(25):
        rng = random.Random(seed)
        local = tmp_path / f"{mode}{seed}"
        if "r" in mode or ("x" not in mode and seed % 4):
            local.write_bytes("a stored lïne\n".encode() * rng.choice([1, 3, 1000]))
            fs.pipe_file(local.name, local.read_bytes())
        with local.open(mode, **options) as expected, fs.open(local.name, mode, **options) as file:
            for operation in rng.choices(OPERATIONS[mode], k=seed):
                number = rng.randrange(8)
                assert operation(file, number) == operation(expected, number), (seed, operation)
        assert fs.cat_file(local.name) == local.read_bytes(), seed


@pytest.mark.parametrize("target", [(0, os.SEEK_SET), (-5, os.SEEK_CUR), (-5, os.SEEK_END)])
def test_a_write_appends_after_a_seek_into_the_stored_bytes(fs, target):
    fs.pipe_file("/log", b"old")
    with fs.open("/log", "ab") as file:
        file.write(b"new")
        file.seek(*target)
        file.write(b"!")
    assert fs.cat_file("/log") == b"oldnew!"


def test_an_appended_archive_can_rewrite_its_own_headers(fs):
    fs.pipe_file("/program", b"#!python\n")
    with fs.open("/program", "ab") as file, zipfile.ZipFile(file, "w") as archive:
        archive.writestr("a", "content")
    assert zipfile.ZipFile(io.BytesIO(fs.cat_file("/program"))).read("a") == b"content"


def test_a_file_that_is_read_has_no_descriptor(fs):
    fs.pipe_file("/read", b"1")
    with fs.open("/read") as file, pytest.raises(io.UnsupportedOperation):
        file.fileno()


@pytest.mark.parametrize("mode", ["w", "a", "wb"])
@pytest.mark.parametrize("compression", [None, "gzip"])
def test_a_transaction_stores_all_of_a_file_that_is_still_open(fs, mode, compression):
    with fs.open("/open", "w", compression=compression) as file:
        file.write("old ")
    with fs.transaction:
        file = fs.open("/open", mode, compression=compression)
        file.write(b"new" if "b" in mode else "new")
    assert file.closed
    assert fs.read_text("/open", compression=compression) == ("old new" if mode == "a" else "new")


def test_a_transaction_does_not_empty_a_file_whose_text_waits_in_the_callers_wrapper(fs):
    fs.pipe("/wrapped", b"old")
    with pytest.raises(OSError, match="still open"), fs.transaction:  # noqa: PT012
        file = io.TextIOWrapper(fs.open("/wrapped", "wb"), "utf-8")
        file.write("new")
    assert fs.cat("/wrapped") == b"old"
