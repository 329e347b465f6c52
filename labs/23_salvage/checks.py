"""The public checks of lab 23. They learn what a disk has taken from where the chunks were before its loss."""

import asyncio
from collections import Counter
from contextlib import suppress
from itertools import accumulate, combinations

import gostore as gs
from gostore.lab import Hint, Wrong, check

CHUNK_SIZES = (4096, 5000, 6144)
FILES_MAX = 12
OUTAGE_S = 30
DEADLINE_S = 120
STATED_LIMITS = (f"at most {FILES_MAX} files", f"at most {OUTAGE_S} seconds", f"within {DEADLINE_S} seconds")

UNUSUAL_RECORDS = (b">\n", b">7\n", b"> \t \n", b">" + bytes(range(256)).translate(None, b">\n") + b"\n")
CHANGING_CALLS = {
    f"fs.{name}" for name in ("write", "write_many", "append", "write_at", "truncate", "delete", "move", "copy")
}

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
LATE = "Which error does your function wait out, and can that error ever end?"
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
    """Return the least number of disks that hold any part of a file. A file without chunks is in its header."""
    place = await cluster.locate_file(path)
    return min((len(chunk["held"]) for chunk in place["chunks"]), default=len(place["holders"]))


# storing


def make_data_set(rng, critical, ordinary):
    files = {}
    for number, is_critical in enumerate(rng.sample([True] * critical + [False] * ordinary, critical + ordinary)):
        size = rng.randint(500, 9000) if number else 60
        content = b"".join(make_records(rng, size, CHUNK_SIZES[0]))
        files[f"/data/station{number}"] = {"content": content, "worth": rng.randint(1, 99), "critical": is_critical}
    return files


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
    choices = (choice for count in range(len(paths) + 1) for choice in combinations(paths, count))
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
    space = await cluster.fs.size("/", physical=True)
    expect(space <= budget, f"the files take {space:,} bytes, but the budget is {budget:,}", SPACE)
    return copies


async def expect_refused(cluster, files, budget, returned):
    needs = f"the files need {least_space(files):,} bytes, and the budget is {budget:,}"
    expect(returned is False, f"{needs}, but store returns {returned!r:.60}", REFUSAL)
    left = sorted(await files_in(cluster.fs))
    expect(not left, f"store has returned False, but has written {left}", REFUSAL)


def expect_best(files, copies, best):
    def describe(paths):
        return f"{worth_of(files, paths)} in {size_of(files, paths):,} bytes ({', '.join(paths) or 'no file'})"

    chosen = [path for path in ordinary_in(files) if copies[path] >= 2]
    text = f"second copies protect a worth of {describe(chosen)}, but there is room for {describe(best)}"
    expect(worth_of(files, chosen) >= worth_of(files, best), text, WORTH)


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
    least = least_space(files)

    async def scenario(cluster):
        await expect_refused(cluster, files, least - 1, await call(program, "store", cluster.fs, files, least - 1))
        await expect_stored(cluster, files, least, await call(program, "store", cluster.fs, files, least))

    program.run(3, scenario, rng, **settings(CHUNK_SIZES[0]))


@check(points=2, title="Second copies protect the most worth", hint=WORTH)
def the_most_worth_is_protected(program, rng):
    for _ in range(100):  # About every fifth data set defeats the greedy choices.
        files = make_data_set(rng, critical=2, ordinary=FILES_MAX - 2)
        best = best_choice(files, int(size_of(files, ordinary_in(files)) * rng.uniform(0.2, 0.7)))
        if greedy_worth(files, size_of(files, best)) < worth_of(files, best):
            break
    budget = least_space(files) + size_of(files, best)

    async def scenario(cluster):
        copies = await expect_stored(cluster, files, budget, await call(program, "store", cluster.fs, files, budget))
        expect_best(files, copies, best)

    program.run(3, scenario, rng, **settings(CHUNK_SIZES[0]))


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

    async def lose_disks(self, cluster, victims):
        chunks = {path: (await cluster.locate_file(path))["chunks"] for path in self.shapes}
        self.holes = {}
        for path in self.shapes:
            holes = self.holes[path] = []
            for chunk, end in zip(chunks[path], accumulate(chunk["size"] for chunk in chunks[path])):
                if set(chunk["held"]) <= set(victims):
                    start = end - chunk["size"]
                    holes.append((holes.pop()[0] if holes and holes[-1][1] == start else start, end))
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
        expect(len(saved) == len(records), twice, "Which of your calls has stored a record for the second time?")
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


def shorten(record):
    return repr(record) if len(record) <= 40 else f"{record[:20]!r}...{record[-12:]!r}"


def large_archive(rng):
    shapes = {"/data/north": (24.5, 1), "/data/2026/south": (16, 1), "/coast": (2.5, 2)}
    return Archive(rng, rng.choice(CHUNK_SIZES[1:]), shapes | {f"/data/buoy{n}": (0.2, 1) for n in range(5)})


def small_archive(rng):
    return Archive(rng, CHUNK_SIZES[0], {"/data/north": (8.5, 1)}, spares_start=True)


@check(points=2, title="The report has exactly the lost bytes", hint=RANGES)
def the_report_is_exact(program, rng):
    archive = large_archive(rng)

    async def scenario(cluster):
        before = await files_in(cluster.fs)
        archive.expect_report(await call(program, "report", cluster.fs))
        changed = sorted({path for path, _ in before.items() ^ (await files_in(cluster.fs)).items()})
        expect(not changed, f"report has changed {changed}", READ_ONLY)

    program.run(3, scenario, rng, **archive.options)


@check(points=3, title="Salvage keeps exactly the readable records", hint=MISSING)
def salvage_is_exact(program, rng):
    archive = large_archive(rng)

    async def scenario(cluster):
        for path in archive.shapes:
            await archive.expect_salvaged(cluster, path, await call(program, "salvage", cluster.fs, path))
        await archive.expect_no_more_space(cluster)

    program.run(3, scenario, rng, **archive.options)


@check(points=1, title="The report waits for an offline node", hint=OFFLINE, once=True)
def the_report_waits(program, rng):
    archive = small_archive(rng)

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


@check(points=2, title="An interrupted salvage loses nothing", hint=ATOMIC, once=True)
def salvage_is_atomic(program, rng):
    archive, path = small_archive(rng), "/data/north"

    async def interrupt(cluster, writes):
        """Cancel a salvage once it has sent this many writes, and return whether it was still running."""
        earlier = len(program.calls)
        task = asyncio.create_task(call(program, "salvage", cluster.fs, path))
        called_s = cluster.time_s
        while not task.done() and sum(one.name in CHANGING_CALLS for one in program.calls[earlier:]) < writes:
            seen = len(program.calls)
            # Polls are closer than two writes, even after a slow read. Only a sleeping program gets fewer.
            await asyncio.sleep(max(0.0005, (cluster.time_s - called_s - 1) / 20))
            if len(program.calls) > seen:
                called_s = cluster.time_s
        was_running = task.cancel()
        with suppress(asyncio.CancelledError):
            await task
        await cluster.sleep(1)
        return was_running

    async def scenario(cluster):
        original = (await cluster.fs.header(path))["checksum"]
        for writes in (1, 2, 3, 5, 8, 13):
            if not await interrupt(cluster, writes):
                break
            if await archive.expect_whole(cluster, path, original, f"salvage was stopped at its write number {writes}"):
                break
        await archive.expect_salvaged(cluster, path, await call(program, "salvage", cluster.fs, path))

    program.run(3, scenario, rng, **archive.options)


def search_intact_file(program, rng):
    """A search repeats its workload many times, so this one uses a single node."""
    files = make_data_set(rng, critical=0, ordinary=1)
    [(path, file)] = files.items()
    content, returned = file["content"], {}

    async def workload(cluster):
        returned["store"] = await call(program, "store", cluster.fs, files, len(content))
        returned["report"] = await call(program, "report", cluster.fs)
        returned["salvage"] = await call(program, "salvage", cluster.fs, path)

    async def nothing_is_lost(cluster):
        stored = {one: await cluster.fs.read(one) for one in await files_in(cluster.fs)}
        expect(stored == {path: content}, f"{path} was given as {content!r}, but the store has {stored!r:.300}", FAILED)
        for function, right in {"store": True, "report": {}, "salvage": content.count(b"\n")}.items():
            text = f"no data is lost, but {function} returns {returned[function]!r:.100}, and not {right}"
            expect(returned[function] == right, text, FAILED)

    program.search(1, workload, nothing_is_lost, rng, faults=["calls"], **settings(CHUNK_SIZES[0]))


def search_damaged_file(program, rng):
    """Some calls are made only for a damaged file. The single node loses one chunk instead of its whole disk."""
    path, chunk_size, returned = "/data/north", CHUNK_SIZES[0], {}
    archive = Archive(rng, chunk_size, {path: (2.5, 1)})
    archive.holes = {path: [(chunk_size, 2 * chunk_size)]}

    async def setup(cluster):
        await cluster.fs.write(path, b"".join(archive.records[path]), replicas=1)
        chunk = (await cluster.locate_file(path))["chunks"][1]["chunk"]
        await cluster.faults.kill("n1")
        cluster.sim.node("n1").disk.remove(f"blobs/{chunk[:2]}/{chunk}")
        await cluster.faults.restart("n1")
        await cluster.wait_settled()

    async def workload(cluster):
        returned["report"] = await call(program, "report", cluster.fs)
        returned["salvage"] = await call(program, "salvage", cluster.fs, path)

    async def results_are_exact(cluster):
        archive.expect_report(returned["report"], FAILED)
        await archive.expect_salvaged(cluster, path, returned["salvage"], FAILED)

    program.search(1, workload, results_are_exact, rng, setup=setup, faults=["calls"], **settings(chunk_size))


@check(points=2, title="Failed calls change no result", hint=FAILED, once=True)
def failed_calls_change_nothing(program, rng):
    search_intact_file(program, rng)
    search_damaged_file(program, rng)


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
                await program.fault_at_call(fault, rng.choice([0.1, 1, 3]), is_struck)

    injection = asyncio.create_task(inject())
    await asyncio.sleep(0)
    returned = await call(program, function, cluster.fs, *args)
    injection.cancel()
    for node in down:
        await cluster.faults.restart(node)
    await cluster.sleep(3 * ("late" in faults))
    await cluster.wait_settled()
    return returned


async def stop_salvage(program, cluster, rng, archive, path):
    """Look at a file before each write of its salvage, and stop that at one of its first writes."""
    original = (await cluster.fs.header(path))["checksum"]
    salvage = asyncio.create_task(call(program, "salvage", cluster.fs, path))

    async def look():
        for number in range(1, rng.randint(2, 3) + 1):
            await program.fault_at_call("slow", 0.5, lambda one: not one.is_read)
            await archive.expect_whole(cluster, path, original, f"salvage was stopped before its write number {number}")

    looking = asyncio.create_task(look())
    done, pending = await asyncio.wait([salvage, looking], return_when=asyncio.FIRST_COMPLETED)
    for task in pending:
        task.cancel()
    await asyncio.gather(*done)
    await cluster.sleep(1)  # The last write was on its way, and arrives.
    await archive.expect_whole(cluster, path, original, "salvage was stopped")


async def mix_store(program, cluster, rng):
    data_set = make_data_set(rng, critical=rng.randint(0, 2), ordinary=rng.randint(1, 4))
    files = {path.replace("/data", rng.choice(["", "/data", "/data/2026/01"])): one for path, one in data_set.items()}
    least = least_space(files)
    budget = rng.randrange(least)
    await expect_refused(cluster, files, budget, await call(program, "store", cluster.fs, files, budget))
    budget = least + rng.choice([0, rng.randrange(size_of(files, files)), rng.randrange(least), 10 * least])
    faults = [rng.choice(["timeout", "refused", "late"]), "outage"]
    returned = await call_under_faults(program, cluster, rng, faults, "store", files, budget)
    expect_best(files, await expect_stored(cluster, files, budget, returned), best_choice(files, budget - least))
    for entry in await cluster.fs.list("/"):
        await cluster.fs.delete(f"/{entry['name']}", recursive=True)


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
            await stop_salvage(program, cluster, rng, archive, path)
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
