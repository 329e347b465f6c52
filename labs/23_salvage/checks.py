"""The public checks of lab 23. They learn what a disk has taken from where the chunks were before its loss."""

import asyncio
from collections import Counter
from contextlib import suppress
from functools import partial
from itertools import accumulate, combinations, count, islice, takewhile
from typing import NamedTuple

import gostore as gs
from gostore.lab import Hint, Inconclusive, Wrong, check

CHUNK_SIZES = (4096, 5000, 6144)
FILES_MAX = 12
OUTAGE_S = 30
DEADLINE_S = 120
LATE_S = 3
LOOK_S = 0.2
"""The time for which a write is held while a check looks at the file."""
STATED_LIMITS = (f"at most {FILES_MAX} files", f"at most {OUTAGE_S} seconds", f"within {DEADLINE_S} seconds")

UNUSUAL_RECORDS = (b">\n", b">7\n", b"> \t \n", b">" + bytes(range(256)).translate(None, b">\n") + b"\n")
CHANGING_CALLS = {
    f"fs.{name}" for name in ("write", "write_many", "append", "write_at", "truncate", "delete", "move", "copy")
}
# LeaseExpired is a NotFound too, which means something else for a file.
ERRORS = [error for error in gs.OUTAGE_ERRORS if not issubclass(error, gs.NotFound)]

STORED = "Does each file of the data set get its own path and its own content, and is nothing else left?"
CRITICAL = "Any two disks may be lost at once. How many copies of a chunk leave one?"
SPACE = "A file takes its size once for each copy. How many copies does a write without replicas= make?"
REFUSAL = "What is the least space that the data set needs? Compare it with the budget before the first write."
WORTH = "Which sets of second copies fit into the spare space, even exactly? The best file need not be in the best set."
RANGES = "Where does each chunk of this file begin and end, and which of the chunks are lost?"
MERGED = "The right bytes are reported. Are neighbouring ranges merged, and is the list in ascending order?"
READ_ONLY = "A report only reads. Which of your calls has changed a file?"
INVENTED = "A record is saved only if all its bytes are readable. What lies just before a hole, and just after it?"
MISSING = "All bytes of this record are readable. Where does it lie, relative to the chunks and the holes?"
TWICE = "Which of your calls has stored a record for the second time?"
ORDER = "The right records are saved. Are they in their original order?"
COUNT = "How many records does the file have when salvage returns?"
FOOTPRINT = "Salvage must stay within the budget. Which copies, versions and files does it leave behind?"
OFFLINE = Hint("A node was offline. How do you tell a chunk that is lost from one that is only unreachable?", "crash")
ATOMIC = "Your program can be stopped after any call. What does the file hold after each of your writes?"
HALF_DONE = "Does a salvage that is not stopped store the right records, and does it store them all at once?"
FAILED = Hint(
    "A call has failed. What does that say about the data, and may the call have had its effect?",
    ("failed call", "uncertain call"),
)
LATE = "Which error does your function wait out, can that error ever end, and how long do the pauses become?"
MIXED = "Correct the failures of the other checks first. How does this file differ from theirs, or this fault?"


def settings(chunk_size):
    fs = {"chunk_size_bytes": chunk_size, "inline_size_bytes_max": 100}
    return {"services": [], "db": {"shards": 1}, "fs": fs}


def make_record(rng, size):
    """Return a record of at least 12 bytes. Some are not text, or have a carriage return."""
    return b">" + rng.randbytes(size).hex().encode()[: size - 4] + rng.choice([b",C", b",C", b"\xb0C", b"\rC"]) + b"\n"


def make_records(rng, size, chunk_size):
    """Return records of `size` bytes in all. About every second chunk ends with a record.

    A few records repeat, and a few are unusual.
    """
    records, start = [], 0
    for end in [*(end for end in range(chunk_size, size - 50, chunk_size) if rng.random() < 0.5), size]:
        while start < end:
            wanted = chunk_size + 500 if rng.random() < 0.02 else rng.randint(12, 600)
            record = records[-1] if records and rng.random() < 0.05 else make_record(rng, wanted)
            if rng.random() < 0.1:
                record = rng.choice(UNUSUAL_RECORDS)
            if len(record) > end - start - 12:
                record = make_record(rng, end - start)
            records.append(record)
            start += len(record)
    return records


async def call(program, function, *args):
    try:
        async with asyncio.timeout(DEADLINE_S):
            return await program.call(function, *args)
    except TimeoutError:
        raise Wrong(f"{function} has not returned within {DEADLINE_S} seconds", hint=LATE, kind="liveness") from None


def expect(condition, text, hint):
    if not condition:
        raise Wrong(text, hint=hint)


async def files_in(fs, directory=""):
    """Return the version of each file below a directory, by its path."""
    versions = {}
    for entry in await fs.list(directory or "/"):
        path = f"{directory}/{entry['name']}"
        versions |= await files_in(fs, path) if entry["directory"] else {path: entry["version"]}
    return versions


async def copies_of(cluster, path):
    """Return the least number of disks that hold any part of a file. A file without chunks is in its header.

    A single node holds one copy of everything, so there the file's own number counts.
    """
    if len(cluster.nodes) == 1:
        return (await cluster.fs.header(path))["replicas"]
    place = await cluster.locate_file(path)
    return min((len(chunk["held"]) for chunk in place["chunks"]), default=len(place["holders"]))


async def delete_all(fs):
    for entry in await fs.list("/"):
        await fs.delete(f"/{entry['name']}", recursive=True)


# storing


def make_data_set(rng, critical, ordinary):
    files = {}
    for number, is_critical in enumerate(rng.sample([True] * critical + [False] * ordinary, critical + ordinary)):
        size = rng.randint(500, 9000) if number else 60
        content = b"".join(make_records(rng, size, CHUNK_SIZES[0]))
        files[f"/data/station{number}"] = {"content": content, "worth": rng.randint(1, 99), "critical": is_critical}
    return files


def make_tied_data_set(rng, critical, ordinary):
    """Return tiny files, of which many agree in their worth, their size or their whole content."""
    contents = [make_record(rng, size) for size in (20, 20, 30, 40, 50)]
    kinds = rng.sample([True] * critical + [False] * ordinary, critical + ordinary)
    return {
        f"/site{number}/station": {"content": rng.choice(contents), "worth": rng.randint(1, 3), "critical": is_critical}
        for number, is_critical in enumerate(kinds)
    }


def size_of(files, paths):
    return sum(len(files[path]["content"]) for path in paths)


def worth_of(files, paths):
    return sum(files[path]["worth"] for path in paths)


def ordinary_in(files):
    return [path for path, file in files.items() if not file["critical"]]


def least_space(files):
    return 3 * size_of(files, files) - 2 * size_of(files, ordinary_in(files))


def best_choice(files, spare):
    paths = ordinary_in(files)
    choices = (choice for length in range(len(paths) + 1) for choice in combinations(paths, length))
    return max((one for one in choices if size_of(files, one) <= spare), key=lambda one: worth_of(files, one))


def greedy_worth(files, spare):
    """Return the most that a greedy choice protects, by worth, by size or by worth per byte."""
    worths = []
    for worth_power, size_power in ((1, 0), (0, 1), (1, 1)):
        rank = {path: size_of(files, [path]) ** size_power / files[path]["worth"] ** worth_power for path in files}
        chosen = []
        for path in sorted(ordinary_in(files), key=rank.get):
            if size_of(files, [*chosen, path]) <= spare:
                chosen.append(path)
        worths.append(worth_of(files, chosen))
    return max(worths)


async def expect_stored(cluster, files, budget, returned):
    """Judge the files after `store`, and return the number of copies of each."""
    needs = f"the files need {least_space(files):,} of the {budget:,} bytes"
    expect(returned is True, f"{needs}, but store returns {returned!r:.60}", REFUSAL)
    await cluster.wait_settled()
    stored = await files_in(cluster.fs)
    expect(stored.keys() == files.keys(), f"the stored files are {sorted(stored)}, and not {sorted(files)}", STORED)
    copies = {}
    for path, file in files.items():
        expect(await cluster.fs.read(path) == file["content"], f"{path} does not have its content", STORED)
        copies[path] = await copies_of(cluster, path)
        is_safe = copies[path] >= 3 or not file["critical"]
        expect(is_safe, f"{path} is critical, but its number of copies is {copies[path]}", CRITICAL)
    # The disks keep equal chunks once, but the budget counts each file.
    space = sum(size_of(files, [path]) * copies[path] for path in files)
    space = max(space, await cluster.fs.size("/", physical=True))
    expect(space <= budget, f"the files take {space:,} bytes, but the budget is {budget:,}", SPACE)
    return copies


async def expect_refusal(program, cluster, files, budget):
    """Call `store` with a budget that is too small."""
    earlier = len(program.calls)
    returned = await call(program, "store", cluster.fs, files, budget)
    needs = f"the files need {least_space(files):,} bytes, and the budget is {budget:,}"
    expect(returned is False, f"{needs}, but store returns {returned!r:.60}", REFUSAL)
    left = sorted(await files_in(cluster.fs))
    expect(not left, f"store has returned False, but has written {left}", REFUSAL)
    changes = sorted(CHANGING_CALLS & {one.name for one in program.calls[earlier:]})
    expect(not changes, f"store has returned False, but has called {' and '.join(changes)} before", REFUSAL)


def expect_best(files, copies, best):
    def describe(paths):
        return f"{worth_of(files, paths)} in {size_of(files, paths):,} bytes ({', '.join(paths) or 'no file'})"

    chosen = [path for path in ordinary_in(files) if copies[path] >= 2]
    text = f"second copies protect a worth of {describe(chosen)}, but there is room for {describe(best)}"
    expect(worth_of(files, chosen) >= worth_of(files, best), text, WORTH)


async def try_store(files, spare, cluster, perform):
    """Judge `store` with a budget that has `spare` bytes for second copies. `perform` calls the function."""
    budget = least_space(files) + spare
    copies = await expect_stored(cluster, files, budget, await perform("store", files, budget))
    expect_best(files, copies, best_choice(files, spare))


@check(points=2, title="Critical files survive two lost disks", hint=CRITICAL, once=True)
def critical_files_survive(program, rng):
    files = make_data_set(rng, critical=2, ordinary=2)
    budget = least_space(files) + size_of(files, ordinary_in(files)) + 1  # Other checks test an exact fit.

    async def scenario(cluster):
        copies = await expect_stored(cluster, files, budget, await call(program, "store", cluster.fs, files, budget))
        single = [path for path in files if copies[path] < 2]
        expect(not single, f"the budget has room for all second copies, but {single} have none", WORTH)

    program.run(4, scenario, rng, **settings(CHUNK_SIZES[0]))


@check(points=2, title="The budget is kept to the byte", hint=REFUSAL, once=True)
def the_budget_is_kept(program, rng):
    files = make_data_set(rng, critical=1, ordinary=3)
    files["/data/twin"] = dict(files[ordinary_in(files)[-1]])
    least = least_space(files)

    async def scenario(cluster):
        await expect_refusal(program, cluster, files, least - 1)
        await expect_stored(cluster, files, least, await call(program, "store", cluster.fs, files, least))

    program.run(3, scenario, rng, **settings(CHUNK_SIZES[0]))


@check(points=2, title="Second copies protect the most worth", hint=WORTH)
def the_most_worth_is_protected(program, rng):
    for _ in range(100):  # About every fifth data set defeats the greedy choices.
        files = make_data_set(rng, critical=2, ordinary=FILES_MAX - 2)
        best = best_choice(files, int(size_of(files, ordinary_in(files)) * rng.uniform(0.2, 0.7)))
        if greedy_worth(files, size_of(files, best)) < worth_of(files, best):
            break
    cases = [(files, size_of(files, best))]
    for critical, ordinary in ((0, 6), (1, 6), (0, 1), (2, 0)):
        tied = make_tied_data_set(rng, critical, ordinary)
        cases.append((tied, rng.randrange(size_of(tied, tied))))

    async def scenario(cluster):
        for files, spare in cases:
            await try_store(files, spare, cluster, lambda function, *args: call(program, function, cluster.fs, *args))
            await delete_all(cluster.fs)

    program.run(1, scenario, rng, **settings(CHUNK_SIZES[0]))


# the lost disk


class Archive:
    """Files of records, of which a lost disk takes a part. `shapes` maps a path to its size in chunks and its copies.

    The lost disk is the one with the last chunk of the first file. With `spares_start`, it is another disk than the
    one with that file's first chunk.
    """

    def __init__(self, rng, chunk_size, shapes, *, spares_start=False):
        self.shapes = shapes
        self.spares_start = spares_start
        self.records = {
            path: make_records(rng, int(chunks * chunk_size), chunk_size) for path, (chunks, _) in shapes.items()
        }
        self.options = {"setup": self.setup, **settings(chunk_size)}

    async def write(self, cluster):
        for path, (_, copies) in self.shapes.items():
            await cluster.fs.write(path, b"".join(self.records[path]), replicas=copies)
        await cluster.wait_settled()

    async def setup(self, cluster):
        await self.write(cluster)
        holders = [chunk["held"][0] for chunk in (await cluster.locate_file(next(iter(self.shapes))))["chunks"]]
        self.first_holder = holders[0]
        spared = self.first_holder if self.spares_start else None
        victim = next(node for node in [*reversed(holders), *cluster.nodes] if node != spared)
        await self.lose_disks(cluster, [victim])

    async def locate(self, cluster):
        return {path: (await cluster.locate_file(path))["chunks"] for path in self.shapes}

    def note_holes(self, chunks, is_lost):
        self.holes = {}
        for path in self.shapes:
            holes = self.holes[path] = []
            for chunk, end in zip(chunks[path], accumulate(chunk["size"] for chunk in chunks[path])):
                if is_lost(chunk):
                    start = end - chunk["size"]
                    holes.append((holes.pop()[0] if holes and holes[-1][1] == start else start, end))

    async def lose_disks(self, cluster, victims):
        self.note_holes(await self.locate(cluster), lambda chunk: set(chunk["held"]) <= set(victims))
        for victim in victims:
            await cluster.faults.lose_disk(victim)
        for victim in victims:
            await cluster.faults.restart(victim)
        await cluster.wait_settled()

    def readable(self, path):
        """Return the offset and the bytes of each record that no hole touches."""
        records = self.records[path]
        return [
            (end - len(record), record)
            for record, end in zip(records, accumulate(map(len, records)))
            if not any(start < end and end - len(record) < stop for start, stop in self.holes[path])
        ]

    def expect_report(self, returned, excess_hint=RANGES):
        """Judge a report. `excess_hint` is for one that calls readable bytes lost."""
        try:
            reported = {path: [(start, end) for start, end in ranges] for path, ranges in returned.items()}
            is_valid = all(type(one) is int for ranges in reported.values() for pair in ranges for one in pair)
        except AttributeError, TypeError, ValueError:
            is_valid = False
        expect(
            is_valid, f"report returns {returned!r:.100}", "The result maps each damaged path to (start, end) pairs."
        )
        for path in [*self.shapes, *reported]:
            holes, ranges = self.holes.get(path) or None, reported.get(path)
            if ranges != holes:
                size = sum(map(len, self.records.get(path, [])))
                lost, claimed = (
                    {byte for start, end in one or [] for byte in range(max(start, 0), min(end, size + 1))}
                    for one in (holes, ranges)
                )
                hint = MERGED if lost and claimed == lost else excess_hint if claimed - lost else RANGES
                fact = f"{path} has lost the bytes {holes}" if holes else f"{path} has lost nothing"
                claim = "omits it" if ranges is None else f"has {ranges!r:.300}"
                raise Wrong(f"{fact}, but the report {claim}", hint=hint)

    async def expect_salvaged(self, cluster, path, returned, missing_hint=MISSING):
        try:
            *lines, rest = (await cluster.fs.read(path)).split(b"\n")
        except (gs.Corrupt, gs.NotFound) as error:
            hint = "Does salvage replace the file, also if none of its records is readable?"
            raise Wrong(f"after salvage, a read of {path} raises {type(error).__name__}", hint=hint) from None
        saved = [line + b"\n" for line in lines] + [rest] * bool(rest)
        readable = self.readable(path)
        records = [record for _, record in readable]
        holes = f"the lost bytes were {self.holes[path]}"
        for line in saved:
            expect(line in records, f"{path} now has {shorten(line)}, which is no readable record; {holes}", INVENTED)
        left = Counter(saved)
        for start, record in readable:
            left[record] -= 1
            where = f"the record at the bytes {start} to {start + len(record)}"
            expect(left[record] >= 0, f"{path} lacks {where}, {shorten(record)}; {holes}", missing_hint)
        twice = f"{path} has {len(saved)} records, but only {len(records)} were readable"
        expect(len(saved) == len(records), twice, TWICE)
        expect(saved == records, f"the records of {path} are in another order", ORDER)
        expect(returned == len(saved), f"{path} has {len(saved)} records, but salvage returns {returned!r:.60}", COUNT)

    async def expect_whole(self, cluster, path, checksum, when):
        """Judge a file during its salvage, and return whether that is complete. `checksum` is of its old content."""
        expect(await cluster.fs.exists(path), f"{when}, and {path} does not exist", ATOMIC)
        if (header := await cluster.fs.header(path))["checksum"] == checksum:
            return False
        salvaged = b"".join(record for _, record in self.readable(path))
        with suppress(gs.Corrupt):
            if await cluster.fs.read(path) == salvaged:
                return True
        size = f"it has {header['size']:,} bytes, and the readable records have {len(salvaged):,}"
        raise Wrong(f"{when}, and {path} is neither as it was nor salvaged: {size}", hint=HALF_DONE)

    async def expect_no_more_space(self, cluster):
        """Judge the space that the files take, after all of them were salvaged."""
        await cluster.wait_settled()
        others = sorted((await files_in(cluster.fs)).keys() - self.shapes.keys())
        expect(not others, f"salvage has left {others} behind", FOOTPRINT)
        for path, (_, copies) in self.shapes.items():
            expect(len(await cluster.fs.versions(path)) == 1, f"{path} still has a previous version", FOOTPRINT)
            if size := await cluster.fs.size(path):
                now = await copies_of(cluster, path)
                expect(now == copies, f"the number of copies of {path} was {copies}, and is now {now}", FOOTPRINT)
            space = await cluster.fs.size(path, physical=True)
            expect(space <= size * copies, f"{path} takes {space:,} bytes, and not {size * copies:,}", FOOTPRINT)

    async def during_outage(self, cluster, work):
        """Return the result of `work()`, which begins together with the longest outage of a node.

        That node has the first chunk. Otherwise, a program that gives up too early could do so at a chunk that is
        really lost, and be right by chance.
        """

        async def end_outage():
            await cluster.sleep(OUTAGE_S - 1)
            await cluster.faults.restart(self.first_holder)

        await cluster.faults.kill(self.first_holder)
        ending = asyncio.create_task(end_outage())
        result = await work()
        await ending
        await cluster.wait_settled()
        return result


class ChosenLoss(Archive):
    """An archive on a single node, which loses chosen chunks instead of its whole disk. Such a run is cheap.

    `lost` maps a path to the numbers of its lost chunks. Equal chunks are lost together.
    """

    def __init__(self, rng, chunk_size, shapes, lost):
        super().__init__(rng, chunk_size, shapes)
        self.lost = lost

    async def setup(self, cluster):
        await self.write(cluster)
        chunks = await self.locate(cluster)
        keys = {chunks[path][number]["chunk"] for path, numbers in self.lost.items() for number in numbers}
        self.note_holes(chunks, lambda chunk: chunk["chunk"] in keys)
        if keys:
            await cluster.faults.kill("n1")
            for key in sorted(keys):
                cluster.sim.node("n1").disk.remove(f"blobs/{key[:2]}/{key}")
            await cluster.faults.restart("n1")
            await cluster.wait_settled()


def shorten(record):
    return repr(record) if len(record) <= 40 else f"{record[:20]!r}...{record[-12:]!r}"


def large_archive(rng):
    shapes = {"/data/north": (24.5, 1), "/data/2026/south": (16, 1), "/coast": (2.5, 2)}
    return Archive(rng, rng.choice(CHUNK_SIZES[1:]), shapes | {f"/data/buoy{n}": (0.2, 1) for n in range(5)})


def small_archive(rng, buoys=0):
    shapes = {"/data/north": (8.5, 1)} | {f"/data/buoy{n}": (0.2, 1) for n in range(buoys)}
    return Archive(rng, CHUNK_SIZES[0], shapes, spares_start=True)


def rare_archive(rng):
    """Return files with the patterns of holes and records that a random loss seldom has."""
    size = rng.choice(CHUNK_SIZES)
    lost = {"/gaps": [0, 2, 3, 4, 6], "/gaps2": [], "/a/b/c/d/gone": [0, 1], "/equal": [0], "/long": [4], "/edges": [1]}
    shapes = dict.fromkeys(lost, (2, 1)) | {"/gaps": (6.5, 1)}
    archive = ChosenLoss(rng, size, shapes, lost)
    one, other = (make_records(rng, size, size) for _ in range(2))
    archive.records |= {
        "/gaps2": archive.records["/gaps"],
        "/equal": one + one + other + other + one + other,
        # The first record spans three chunks. The third record has the hole in its middle.
        "/long": [make_record(rng, length) for length in (3 * size - 50, 100, 2 * size + 100, 100)],
        # The hole takes only the last byte of one record, and only the first byte of another.
        "/edges": [make_record(rng, length) for length in (size - 100, 101, size - 2, 100)] + [*UNUSUAL_RECORDS],
    }
    return archive


@check(points=2, title="The report has exactly the lost bytes", hint=RANGES, once=True)
def the_report_is_exact(program, rng):
    async def scenario(archive, cluster):
        before = await files_in(cluster.fs)
        archive.expect_report(await call(program, "report", cluster.fs))
        changed = sorted({path for path, _ in before.items() ^ (await files_in(cluster.fs)).items()})
        expect(not changed, f"report has changed {changed}", READ_ONLY)

    for nodes, make_archive in ((3, large_archive), (1, rare_archive)):
        archive = make_archive(rng)
        program.run(nodes, partial(scenario, archive), rng, **archive.options)


@check(points=3, title="Salvage keeps exactly the readable records", hint=MISSING, once=True)
def salvage_is_exact(program, rng):
    async def scenario(archive, cluster):
        for path in archive.shapes:
            await archive.expect_salvaged(cluster, path, await call(program, "salvage", cluster.fs, path))
        await archive.expect_no_more_space(cluster)

    for nodes, make_archive in ((3, large_archive), (1, rare_archive)):
        archive = make_archive(rng)
        program.run(nodes, partial(scenario, archive), rng, **archive.options)


@check(points=1, title="The report waits for an offline node", hint=OFFLINE, once=True)
def the_report_waits(program, rng):
    archive = small_archive(rng, buoys=8)  # Some are intact, and on the node that goes offline.

    async def scenario(cluster):
        returned = await archive.during_outage(cluster, lambda: call(program, "report", cluster.fs))
        archive.expect_report(returned, OFFLINE)

    program.run(3, scenario, rng, **archive.options)


@check(points=2, title="Salvage waits for an offline node", hint=OFFLINE, once=True)
def salvage_waits(program, rng):
    archive = small_archive(rng)

    async def scenario(cluster):
        returned = await archive.during_outage(cluster, lambda: call(program, "salvage", cluster.fs, "/data/north"))
        await archive.expect_salvaged(cluster, "/data/north", returned, OFFLINE)

    program.run(3, scenario, rng, **archive.options)


# stops and failed calls

PATH = "/data/north"


def archives_of_each_kind(rng):
    """Return archives of one file, for which a program may make different calls.

    The file has two holes in the middle, is lost entirely, has two copies and a hole at its end, or is intact.
    """
    kinds = ((4.5, 1, [1, 3]), (1.5, 1, [0, 1]), (1.5, 2, [1]), (1.5, 1, []))
    return [ChosenLoss(rng, CHUNK_SIZES[0], {PATH: (size, copies)}, {PATH: lost}) for size, copies, lost in kinds]


def is_write(one):
    return not one.is_read


async def stop_salvage(program, cluster, archive, path, writes):
    """Look at a file before each write of its salvage, and stop that after `writes`. Return whether it had more.

    The cleanup of a stopped program must not help it, so its next calls fail too.
    """
    original = (await cluster.fs.header(path))["checksum"]
    stops = []

    async def stop():
        for number in range(1, writes + 2):
            await program.fault_at_call("slow" if number <= writes else "refused", LOOK_S, is_write)
            await archive.expect_whole(cluster, path, original, f"salvage was stopped before its write number {number}")
        for _ in range(5):
            stops.append(salvage.cancel())
            await program.fault_at_call("refused", LOOK_S)

    stopping = asyncio.create_task(stop())
    await asyncio.sleep(0)
    salvage = asyncio.create_task(call(program, "salvage", cluster.fs, path))
    await asyncio.wait([salvage, stopping], return_when=asyncio.FIRST_COMPLETED)
    for task in (stopping, salvage):
        task.cancel()
    for task in (stopping, salvage):
        with suppress(asyncio.CancelledError):
            await task
    await cluster.sleep(1)  # A write may be on its way.
    await archive.expect_whole(cluster, path, original, "salvage was stopped")
    return bool(stops)


@check(points=2, title="An interrupted salvage loses nothing", hint=ATOMIC, once=True)
def salvage_is_atomic(program, rng):
    async def scenario(archive, writes, cluster):
        was_running = await stop_salvage(program, cluster, archive, PATH, writes)
        await archive.expect_salvaged(cluster, PATH, await call(program, "salvage", cluster.fs, PATH))
        await archive.expect_no_more_space(cluster)
        return was_running

    for archive in archives_of_each_kind(rng):
        for writes in (1, 2, 3, 4, 5, 8, 200):
            if not program.run(1, partial(scenario, archive, writes), rng, **archive.options):
                break


class Fault(NamedTuple):
    """A fault at the call with this `number`, counted from 0. In an "outage", all calls fail from this one on."""

    number: int
    kind: str
    seconds: float = 0.1
    error: type = gs.Unavailable


async def call_with(program, cluster, faults, calls, function, *args):
    """Call a function with these faults, and add the site of each of its calls, and whether it reads, to `calls`."""

    async def strike(number, kind, seconds, error):
        await program.fault_at_call(kind, seconds, lambda _: len(calls) - 1 == number, error)

    async def refuse_all(first):
        """Refuse every call at once for the longest outage, with errors of all classes, and then two more."""
        await strike(first, "refused", 0.01, gs.Unavailable)
        ends_s = cluster.time_s + OUTAGE_S - 0.5
        for number in count():
            seconds = 0.01 if number < 300 else 0.2  # A loop without a pause must not reach the limit of calls.
            error = ERRORS[(first + number) % len(ERRORS)]
            await program.fault_at_call("refused", seconds, lambda _: cluster.time_s < ends_s or is_further(), error)

    def is_further():
        return next(after_outage) in (1, 3)

    after_outage = count()
    injections = [program.fault_at_call(None, where=lambda one: calls.append((one.site, one.is_read)))]
    injections += [refuse_all(fault.number) if fault.kind == "outage" else strike(*fault) for fault in faults]
    tasks = [asyncio.create_task(injection) for injection in injections]
    await asyncio.sleep(0)
    returned = await call(program, function, cluster.fs, *args)
    for task in tasks:
        task.cancel()
    await cluster.sleep(LATE_S * any(fault.kind == "late" for fault in faults))
    return returned


async def try_report(archive, cluster, perform):
    await archive.setup(cluster)
    archive.expect_report(await perform("report"), FAILED)


async def try_salvage(archive, cluster, perform):
    await archive.setup(cluster)
    await archive.expect_salvaged(cluster, PATH, await perform("salvage", PATH), FAILED)
    await archive.expect_no_more_space(cluster)


def run_trials(program, rng, trials):
    """Run each case with its faults, and return the calls of each. The trials share clusters, which saves time."""
    begun = []

    async def scenario(rest, cluster):
        traces = []
        for case, faults in rest:
            if cluster.time_s > 600 or len(program.calls) > 3000:  # A run is limited in both.
                break
            begun.append((case, faults))
            traces.append([])
            await delete_all(cluster.fs)
            await case(cluster, partial(call_with, program, cluster, faults, traces[-1]))
        return traces

    done = []
    try:
        while len(done) < len(trials):
            done += program.run(1, partial(scenario, trials[len(done) :]), rng, **settings(CHUNK_SIZES[0]))
    except Wrong as wrong:
        if len(begun) > 1 and not isinstance(wrong, Inconclusive):
            run_trials(program, rng, begun[-1:])  # Alone, the trial has a short story.
        raise
    return done


def faults_at_new_sites(calls, start, known):
    """Return faults for the first and the last call of each line that is not `known` yet, and make it known."""
    numbers = {}
    for number, (site, _) in enumerate(calls[start:], start):
        if site not in known:
            numbers.setdefault(site, []).append(number)
    known.update(numbers)
    faults = []
    for first, last in ((one[0], one[-1]) for one in numbers.values()):
        faults.append(Fault(last, "refused", error=gs.Timeout))
        if not calls[first][1]:
            faults += [Fault(number, "timeout") for number in sorted({first, last})] + [Fault(last, "late", LATE_S)]
        if not start:
            faults.append(Fault(first, "outage"))
    return faults


def delays_after(late, calls):
    """Return delays that let a late write arrive after each of the reads between it and the next write."""
    reads = takewhile(lambda number: calls[number][1], range(late.number + 1, len(calls)))
    return [Fault(number, "slow", LATE_S) for number in islice(reads, 10)]


@check(points=2, title="Failed calls change no result", hint=FAILED, once=True)
def failed_calls_change_nothing(program, rng):
    """Give each line's calls each fault, and then add a second fault to the calls that the first has caused."""
    archives = archives_of_each_kind(rng)
    files = make_data_set(rng, critical=1, ordinary=1)
    cases = [partial(try_store, files, size_of(files, ordinary_in(files)))]
    cases += [partial(try_report, archive) for archive in (archives[0], archives[-1])]
    cases += [partial(try_salvage, archive) for archive in archives]
    known, singles, pairs = set(), [], []
    for case, calls in zip(cases, run_trials(program, rng, [(case, []) for case in cases])):
        singles += [(case, [fault]) for fault in faults_at_new_sites(calls, 0, known)]
    for (case, [first]), calls in zip(singles, run_trials(program, rng, singles)):
        if first.kind != "outage":
            seconds = faults_at_new_sites(calls, first.number + 1, known)
            seconds += delays_after(first, calls) if first.kind == "late" else []
            pairs += [(case, [first, second]) for second in seconds]
    run_trials(program, rng, pairs)


# the general check


async def call_under_faults(program, cluster, rng, faults, function, *args):
    """Call a function, and give some of its calls these faults in turn. An "outage" begins at one of them too."""
    down = []

    def is_struck(one):
        return rng.random() < (0.3 if one.is_read else 0.7)

    async def inject():
        for fault in faults:
            if fault == "outage":
                await program.fault_at_call(None, where=is_struck)
                down.append(rng.choice(list(cluster.nodes)))
                await cluster.faults.kill(down[0])
                await cluster.sleep(rng.uniform(3, OUTAGE_S / 3))
                await asyncio.shield(cluster.faults.restart(down.pop()))
            else:
                await program.fault_at_call(fault, rng.choice([0.1, 1, LATE_S]), is_struck)

    injection = asyncio.create_task(inject())
    await asyncio.sleep(0)
    returned = await call(program, function, cluster.fs, *args)
    injection.cancel()
    for node in down:
        await cluster.faults.restart(node)
    await cluster.sleep(LATE_S * ("late" in faults))
    await cluster.wait_settled()
    return returned


async def mix_store(program, cluster, rng):
    data_set = make_data_set(rng, critical=rng.randint(0, 2), ordinary=rng.randint(1, 4))
    files = {path.replace("/data", rng.choice(["", "/data", "/data/2026/01"])): one for path, one in data_set.items()}
    least = least_space(files)
    await expect_refusal(program, cluster, files, rng.randrange(least))
    budget = least + rng.choice([0, rng.randrange(size_of(files, files)), rng.randrange(least), 10 * least])
    faults = [rng.choice(["timeout", "refused", "late"]), "outage"]
    returned = await call_under_faults(program, cluster, rng, faults, "store", files, budget)
    expect_best(files, await expect_stored(cluster, files, budget, returned), best_choice(files, budget - least))
    await delete_all(cluster.fs)


async def mix_salvages(program, cluster, rng, chunk_size):
    """Lose both disks of a chunk, and then report and salvage in any order. The archive is the model."""
    shapes = {
        "/data/coast": (rng.uniform(3, 5), 2), "/data/2026/01/north": (rng.uniform(5, 8), 1), "/south": (4, 1),
        "/south2": (0.3, rng.randint(1, 2)), "/data/airport": (1.5, 3),
    }  # fmt: skip
    archive = Archive(rng, chunk_size, shapes)
    await archive.write(cluster)
    await archive.lose_disks(cluster, rng.choice((await cluster.locate_file("/data/coast"))["chunks"])["held"])
    paths = rng.sample(list(shapes), len(shapes))
    plans = [["outage"], ["stop"], ["stop", "timeout"], ["late", "refused"], ["timeout", "late"]]
    for number, (path, faults) in enumerate(zip(paths, rng.sample(plans, len(plans)), strict=True)):
        if number in (0, 3):
            of_report = ["refused"] * 2 if number else ["outage"]
            archive.expect_report(await call_under_faults(program, cluster, rng, of_report, "report"))
        if faults[0] == "stop":
            await stop_salvage(program, cluster, archive, path, rng.randint(1, 2))
        returned = await call_under_faults(program, cluster, rng, faults[faults[0] == "stop" :], "salvage", path)
        await archive.expect_salvaged(cluster, path, returned)
        archive.records[path], archive.holes[path] = [record for _, record in archive.readable(path)], []
    await archive.expect_no_more_space(cluster)


@check(points=2, title="Any mix of calls and faults fits the model", hint=MIXED)
def any_mix_fits_the_model(program, rng):
    chunk_size = rng.choice(CHUNK_SIZES)

    async def scenario(cluster):
        await mix_store(program, cluster, rng)
        await mix_salvages(program, cluster, rng, chunk_size)

    # The names of the files are on all five nodes, so that they survive the loss of two disks.
    options = settings(chunk_size)
    options["fs"]["replicas"] = 3
    program.run(5, scenario, rng, ring={"replicas": 5}, **options)
