"""Plans by dynamic programming, asks `stat` for the lost chunks, renames a new file, and repeats whole phases."""

import asyncio
from contextlib import suppress

import gostore as gs


async def until_done(operation):
    for attempt in range(15):
        with suppress(*gs.OUTAGE_ERRORS):
            return await operation()
        await asyncio.sleep(min(2**attempt, 8))
    return await operation()


async def store(fs, files, budget):
    needed = sum(len(file["content"]) * (3 if file["critical"] else 1) for file in files.values())
    best = {needed: (0, [])}  # for each total space, the highest worth and the files with a second copy
    for path, file in files.items():
        if not file["critical"]:
            for space, (worth, doubled) in list(best.items()):
                larger = space + len(file["content"])
                best[larger] = max(best.get(larger, (0, [])), (worth + file["worth"], [*doubled, path]))
    plans = [plan for space, plan in best.items() if space <= budget]
    if not plans:
        return False
    _, doubled = max(plans)

    async def write_all():
        for replicas in (1, 2, 3):
            paths = [path for path in files if (3 if files[path]["critical"] else 1 + (path in doubled)) == replicas]
            await fs.write_many([(path, files[path]["content"]) for path in paths], replicas=replicas)

    await until_done(write_all)
    return True


async def holes_of(fs, path):
    holes, offset = {}, 0  # the start of each hole, by its end
    for chunk in (await fs.stat(path))["place"]["chunks"]:
        if chunk["health"] == "lost":
            holes[offset + chunk["size"]] = holes.pop(offset, offset)
        elif not chunk["held"]:
            raise gs.Unavailable(f"an offline node may have a chunk of {path}")
        offset += chunk["size"]
    return [[start, end] for end, start in holes.items()]


async def report(fs):
    async def walk(directory=""):
        damage = {}
        for entry in await fs.list(directory or "/"):
            path = f"{directory}/{entry['name']}"
            if entry["directory"]:
                damage |= await walk(path)
            elif holes := await holes_of(fs, path):
                damage[path] = holes
        return damage

    return await until_done(walk)


async def salvage(fs, path):
    async def read_records():
        header = await fs.header(path)
        start, lines = 0, []
        for end, following in [*await holes_of(fs, path), [header["size"], None]]:
            if start < end:
                *ended, _ = (await fs.read(path, start, end - start)).split(b"\n")
                lines += [line + b"\n" for line in ended if line.startswith(b">")]
            start = following
        return lines, header["replicas"]

    async def replace():
        await fs.write(path + ".new", b"".join(lines), replicas=replicas)
        with suppress(gs.NotFound):  # An earlier move has taken effect late.
            await fs.move(path + ".new", path, overwrite=True)

    # A move that has timed out may still replace the file, so the file is not read again after one.
    lines, replicas = await until_done(read_records)
    await until_done(replace)
    return len(lines)
