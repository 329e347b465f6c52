"""The planted bugs of lab 23."""

import checks

from gostore.lab import Mistake, ServiceSubject

WRITE = '    await retry(fs.write, path, b"".join(records))\n'
WRITE_NEW = WRITE.replace("path", 'path + ".new"').replace("))", "), replicas=copies)")
COPIES = '    copies = (await retry(fs.header, path))["replicas"]\n'
STORE = 'await retry(fs.write, path, file["content"], replicas=copies[path])'
READ = "            data = await retry(fs.read, path, start, size)\n        except gs.Corrupt:"
ANY_ERROR = (READ, "            data = await fs.read(path, start, size)\n        except gs.GoStoreError:")
FIND = 're.findall(rb">[^\\n]*\\n", run)'
BEST = '    for path in max(fitting, key=lambda choice: sum(files[path]["worth"] for path in choice)):\n'
GREEDY = """    for path in sorted(ordinary, key=lambda path: size[path] / files[path]["worth"]):
        if size[path] > spare:
            continue
        spare -= size[path]
"""
BY_STAT = """async def report(fs):
    damage = {}
    for entry in await retry(fs.list, "/data"):
        path, start = "/data/" + entry["name"], 0
        for chunk in (await retry(fs.stat, path))["place"]["chunks"]:
            if not chunk["held"]:
                ranges = damage.setdefault(path, [])
                ranges.append((ranges.pop()[0] if ranges and ranges[-1][1] == start else start, start + chunk["size"]))
            start += chunk["size"]
    return damage


async def unused(fs):"""
REPEATS_ALL = """async def salvage(fs, path):
    return await retry(attempt, fs, path)


async def attempt(fs, path):"""
TRUSTS_LOST = """async def read_or_none(fs, *args):
    for _ in range(3):
        try:
            return await fs.read(*args)
        except gs.OUTAGE_ERRORS:
            await asyncio.sleep(1)


async def read_chunks(fs, path):
    await retry(fs.lost)"""

MISTAKES = [
    Mistake("two copies are critical enough", "critical_files_survive", checks.CRITICAL, ("3 if file", "2 if file")),
    Mistake(
        "never doubles all files", "critical_files_survive", checks.WORTH, ("len(ordinary) + 1", "len(ordinary)")
    ),
    Mistake(
        "leaves its plan in the store", "critical_files_survive", checks.STORED,
        ("    return True", '    await retry(fs.write, "/plan", repr(copies))\n    return True'),
    ),
    Mistake("leaves the copies to the store", "the_budget_is_kept", checks.SPACE, (", replicas=copies[path]", "")),
    Mistake("refuses an exact budget", "the_budget_is_kept", checks.REFUSAL, ("spare < 0", "spare <= 0")),
    Mistake(
        "writes before it refuses", "the_budget_is_kept", checks.REFUSAL,
        ("    if spare < 0:", f"    for path, file in files.items():\n        {STORE}\n    if spare < 0:"),
    ),
    Mistake(
        "deletes what it has written before it refuses", "the_budget_is_kept", checks.REFUSAL,
        ("    if spare < 0:\n", f"    if spare < 0:\n        for path, file in files.items():\n            {STORE}\n"
         "            await retry(fs.delete, path)\n"),
    ),
    Mistake(
        "counts equal files once", "the_budget_is_kept", checks.REFUSAL,
        ("sum(size[path] * copies[path] for path in files)",
         'sum({file["content"]: size[path] * copies[path] for path, file in files.items()}.values())'),
    ),
    Mistake(
        "greedy by worth per byte", "the_most_worth_is_protected", checks.WORTH, (BEST, GREEDY),
        origin="Cormen and others, Introduction to Algorithms: the greedy strategy fails for the 0-1 knapsack problem",
    ),
    Mistake("leaves a byte spare", "the_most_worth_is_protected", checks.WORTH, ("<= spare", "< spare")),
    Mistake(
        "assumes chunks of 4,096 bytes", "the_report_is_exact", checks.RANGES,
        ('for _, size in (await retry(fs.header, path))["chunks"]:',
         'total = (await retry(fs.header, path))["size"]\n'
         "    for size in [min(4096, total - offset) for offset in range(0, total, 4096)]:"),
        origin="notebook 06, whose salvage knows the size of its chunks",
    ),
    Mistake(
        "reads a field that an entry lacks", "the_report_is_exact", ServiceSubject.RAISED,
        ('damage[file["path"]]', 'damage[file["name"]]'),
    ),
    Mistake(
        "skips a chunk that it has seen", "the_report_is_exact", checks.RANGES,
        ('for _, size in (await retry(fs.header, path))["chunks"]:',
         'for size in dict((await retry(fs.header, path))["chunks"]).values():'),
    ),
    Mistake("a range for each chunk", "the_report_is_exact", checks.MERGED, ("if ranges and", "if False and")),
    Mistake(
        "the end is inclusive", "the_report_is_exact", checks.RANGES,
        ("ranges.append((start, end))", "ranges.append((start, end - 1))"), ("[1] == start", "[1] + 1 == start"),
    ),
    Mistake(
        "the report salvages too", "the_report_is_exact", checks.READ_ONLY,
        ("    return damage", "    for path in damage:\n        await salvage(fs, path)\n    return damage"),
    ),
    Mistake(
        "waits for a lost chunk", "the_report_is_exact", checks.LATE, ("gs.OUTAGE_ERRORS", "gs.GoStoreError"),
    ),
    Mistake(
        "joins the pieces around a hole", "salvage_is_exact", checks.INVENTED, ('runs.append(b"")', "pass"),
        origin="notebook 06, whose chunks hold whole lines",
    ),
    Mistake(
        "parses each chunk alone", "salvage_is_exact", checks.MISSING, ("runs[-1] += data", "runs.append(data)"),
        origin="White, Hadoop: The Definitive Guide: records do not respect the boundaries of blocks",
    ),
    Mistake(
        "drops the first line after a hole", "salvage_is_exact", checks.MISSING,
        ("for run in runs", "for number, run in enumerate(runs)"), (", run)]", ", run[1:] if number else run)]"),
    ),
    Mistake(
        "splits at carriage returns", "salvage_is_exact", checks.MISSING,
        (FIND, 'run.splitlines(True) if record[:1] + record[-1:] == b">\\n"'),
    ),
    Mistake("drops an empty record", "salvage_is_exact", checks.MISSING, (FIND, 're.findall(rb">.+\\n", run)')),
    Mistake(
        "removes equal records", "salvage_is_exact", checks.MISSING,
        (WRITE, "    records = list(dict.fromkeys(records))\n" + WRITE),
    ),
    Mistake("sorts the records", "salvage_is_exact", checks.ORDER, ("join(records)", "join(sorted(records))")),
    Mistake("counts the runs", "salvage_is_exact", checks.COUNT, ("len(records)", "len(runs)")),
    Mistake(
        "salvages with three copies", "salvage_is_exact", checks.FOOTPRINT,
        ("join(records))", "join(records), replicas=3)"), origin="notebook 06, which has no budget",
    ),
    Mistake(
        "keeps the damaged version", "salvage_is_exact", checks.FOOTPRINT, ("join(records))", "join(records), keep=1)")
    ),
    Mistake("a chunk without a holder is lost", "the_report_waits", checks.OFFLINE, ("async def report(fs):", BY_STAT)),
    Mistake(
        "lists the files of an offline node", "the_report_waits", checks.RANGES, ("(fs.lost)", "(fs.lost, away=True)")
    ),
    Mistake("gives up after a few seconds", "salvage_waits", ServiceSubject.UNHANDLED, ("range(40)", "range(3)")),
    Mistake(
        "gives up after 25 seconds", "salvage_waits", ServiceSubject.UNHANDLED,
        ("for _ in range(40):", "now = asyncio.get_running_loop().time\n    end = now() + 25\n    while now() < end:"),
        ("sleep(2)", "sleep(1)"),
    ),
    Mistake(
        "ten failures mean a loss", "salvage_waits", checks.OFFLINE,
        ("range(40)", "range(10)"), ("sleep(2)", "sleep(1)"), ("except gs.Corrupt:", "except gs.GoStoreError:"),
    ),
    Mistake("any error means a loss", "salvage_waits", checks.OFFLINE, ANY_ERROR),
    Mistake(
        "deletes the file first", "salvage_is_atomic", checks.ATOMIC,
        (WRITE, "    await retry(fs.delete, path)\n" + WRITE),
        origin="Pillai and others, OSDI 2014: updates that are not atomic across system calls",
    ),
    Mistake(
        "empties the file, and appends", "salvage_is_atomic", checks.HALF_DONE,
        (WRITE, "    await retry(fs.truncate, path)\n" + WRITE.replace("fs.write", "fs.append")),
    ),
    Mistake(
        "deletes a file without records first", "salvage_is_atomic", checks.ATOMIC,
        (WRITE, COPIES + "    if not records:\n        await retry(fs.delete, path)\n"
         + WRITE.replace("))", "), replicas=copies)")),
    ),
    Mistake(
        "leaves the backup of a stopped salvage", "salvage_is_atomic", checks.FOOTPRINT,
        (WRITE, "    if len(runs) > 1:\n    " + WRITE.replace("))", "), keep=1)")
         + "        await retry(fs.prune, path)\n"),
    ),
    Mistake(
        "restores the copies afterwards", "salvage_is_atomic", checks.FOOTPRINT,
        (WRITE, COPIES + WRITE.replace("))", "), replicas=1)")
         + "    await retry(fs.update, path, replicas=copies)\n"),
    ),
    Mistake(
        "knows only three errors", "failed_calls_change_nothing", ServiceSubject.UNHANDLED,
        ("gs.OUTAGE_ERRORS", "(gs.Unavailable, gs.Unreachable, gs.Timeout)"),
    ),
    Mistake(
        "expects each failure to take a while", "failed_calls_change_nothing", ServiceSubject.UNHANDLED,
        ("range(40)", "range(25)"), ("sleep(2)", "sleep(1)"),
    ),
    Mistake(
        "never shortens its pauses", "failed_calls_change_nothing", checks.LATE,
        ("async def retry", "PAUSES = (2**n for n in range(99))\n\n\nasync def retry"),
        ("sleep(2)", "sleep(next(PAUSES))"),
    ),
    Mistake(
        "waits for an outage only at first", "failed_calls_change_nothing", checks.FAILED,
        ("async def read_chunks(fs, path):", TRUSTS_LOST), ("retry(fs.read, ", "read_or_none(fs, "),
    ),
    Mistake(
        "reads again while its write is on its way", "failed_calls_change_nothing", checks.FAILED,
        ("async def salvage(fs, path):", REPEATS_ALL), (WRITE, WRITE.replace("retry(fs.write, ", "fs.write(")),
    ),
    Mistake(
        "repeats an append", "failed_calls_change_nothing", checks.TWICE,
        (WRITE, COPIES + WRITE_NEW.replace("fs.write", "fs.append")
         + '    await retry(fs.copy, path + ".new", path, overwrite=True)\n'
         + '    try:\n        await retry(fs.delete, path + ".new")\n    except gs.NotFound:\n        pass\n'),
    ),
    Mistake(
        "repeats a rename", "failed_calls_change_nothing", ServiceSubject.RAISED,
        (WRITE, COPIES + WRITE_NEW + '    await retry(fs.move, path + ".new", path, overwrite=True)\n'),
    ),
    Mistake(
        "repeats the rename of a damaged file", "failed_calls_change_nothing", ServiceSubject.RAISED,
        (WRITE, COPIES + "    if len(runs) > 1:\n    " + WRITE_NEW
         + '        await retry(fs.move, path + ".new", path, overwrite=True)\n'),
    ),
    Mistake(
        "repeats only reads", "failed_calls_change_nothing", ServiceSubject.UNHANDLED,
        (WRITE, WRITE.replace("retry(fs.write, ", "fs.write(")),
    ),
    Mistake(
        "salvages a damaged file with one copy", "any_mix_fits_the_model", checks.FOOTPRINT,
        (WRITE, "    if len(runs) > 1:\n    " + WRITE.replace("))", "), replicas=1)")),
    ),
]  # fmt: skip
