"""The files of a simulated host behave like real ones, never touch real ones, and lose unsynced data in a power cut."""

import errno
import gzip
import os
import random
import shutil
import tempfile
from pathlib import Path

import pytest

import gostore as gs


def on_host(function, *args):
    results = []

    async def main():
        results.append(function(*args))

    with gs.simulate_hosts({"a": main}, shared=[results]):
        return results[0]


def random_operations(root, seed):
    """Apply random file operations below ``root``, and return what each returned or raised."""
    rng = random.Random(seed)

    def edit(path, _):
        with open(path, rng.choice(["rb", "wb", "ab", "xb", "r+b", "w+b", "a+b"])) as file:
            file.seek(rng.randrange(9))
            if file.writable():
                file.write(rng.randbytes(rng.randrange(5)))
                if rng.random() < 0.3:
                    file.truncate(rng.randrange(9))
                file.flush()
                os.fsync(file.fileno())
            file.seek(0)
            return file.read() if file.readable() else os.fstat(file.fileno()).st_size

    operations = [
        edit, edit, edit,
        lambda path, _: path.mkdir(),
        lambda path, _: path.rmdir(),
        lambda path, _: path.is_file() and path.unlink(),
        lambda path, other: path.is_file() and not other.is_dir() and os.replace(path, other),
        lambda path, _: (path.exists(), path.is_dir(), path.is_file() and path.stat().st_size),
        lambda path, _: sorted(os.listdir(path)),
        lambda path, _: sorted(found.relative_to(root).as_posix() for found in root.rglob("*")),
    ]  # fmt: skip
    log = []
    for _ in range(60):
        paths = [root / rng.choice(["a", "b", "old", "d", "d/a", "d/old"]) for _ in range(2)]
        try:
            log.append(rng.choice(operations)(*paths))
        except OSError:
            log.append("error")
    return log


@pytest.mark.parametrize("seed", range(20))
def test_random_operations_agree_with_the_real_file_system(tmp_path, seed):
    (tmp_path / "d").mkdir()
    for name in ("old", "d/old"):
        (tmp_path / name).write_bytes(b"real")
    simulated = on_host(random_operations, tmp_path, seed)
    assert {path.name: path.read_bytes() for path in tmp_path.rglob("*") if path.is_file()} == {"old": b"real"}
    assert simulated == random_operations(tmp_path, seed)


def test_the_standard_library_works_on_the_simulated_disk(tmp_path):
    def use():
        with tempfile.TemporaryDirectory(dir=tmp_path) as folder:
            with tempfile.NamedTemporaryFile("w", dir=folder, delete=False) as file:
                file.write("text é")
            shutil.copy(file.name, copy := Path(folder, "copy"))
            with gzip.open(Path(folder, "packed"), "wb") as packed:
                packed.write(copy.read_bytes())
            found = gzip.decompress(Path(folder, "packed").read_bytes()).decode(), len(next(os.walk(folder))[2])
        return found, os.listdir(tmp_path)

    assert on_host(use) == (("text é", 3), [])


@pytest.mark.slow
@pytest.mark.parametrize(
    ("steps", "fault", "outcomes"),
    [
        ("write", "kill", {"none"}),
        ("write flush", "kill", {"all"}),
        ("write flush", "power_cut", {"none", "some", "all"}),
        ("write flush fsync", "power_cut", {"all"}),
    ],
)
def test_what_a_crash_loses(steps, fault, outcomes):
    files, found = [], set()

    async def main():
        if files:
            size = os.path.getsize("/log") if os.path.exists("/log") else 0  # noqa: ASYNC240
            found.add({0: "none", 2000: "all"}.get(size, "some"))
            return
        files.append(file := open("/log", "wb"))  # noqa: ASYNC230, SIM115
        file.write(bytes(2000))
        if "flush" in steps:
            file.flush()
        if "fsync" in steps:
            os.fsync(file)

    for seed in range(20):
        with gs.simulate_hosts({"a": main}, seed=seed, shared=[files, found]) as cluster:
            getattr(cluster.faults, f"{fault}_sync")("a")
            files[0] = None  # its finalizer must not flush the buffer
            cluster.faults.restart_sync("a")
        files.clear()
    assert found == outcomes


@pytest.mark.parametrize(("fault", "number"), [("full_disk", errno.ENOSPC), ("fail_syncs", errno.EIO)])
def test_a_disk_fault_reaches_the_program(fault, number):
    def save():
        descriptor = os.open("/log", os.O_WRONLY | os.O_CREAT | os.O_APPEND)
        os.write(descriptor, b"entry")
        os.fsync(descriptor)

    async def main():
        save()

    with gs.simulate_hosts({"a": main}) as cluster:
        getattr(cluster.faults, f"{fault}_sync")("a")
        cluster.faults.restart_sync("a")
        (failure,) = cluster.failures
    assert (failure.callback, f"[Errno {number}]" in failure.error) == ("save", True)
