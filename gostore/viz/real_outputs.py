"""Removes from two outputs of a notebook's cell what varies between runs of a real cluster.

:mod:`gostore.viz.nbval_plugin` calls this in the notebook's kernel, after nbval has found a difference. Only the kernel
knows whether the cluster is real, and whether a bare number is a process id. A simulation must repeat its output.
"""

from __future__ import annotations

import re
import time
from collections.abc import Callable
from typing import Final

from gostore.testbed.base import Cluster
from gostore.testbed.real_clusters import REAL_CLUSTERS

_FIELDS: Final = {
    r"'mtime_ms': \d{13}": "mtime mtime_ms modified_ns",
    r"'role_in_term': ": "last_index committed applied quiet behind",
    r"'started_ms': \d{13}": "started_ms time_s pid last committed applied quiet timer vote objects",
    r"'pace': \{'late_s'": "pace counters free_bytes rest_port shard_replicas complete overload",
    r"'swim_probes': ": r"comm wal swim_\w+ gossip_\w+ rings_built messages retries leaderless running chunks_scrubbed",
    r"\{'comm': \{": "reads read_bytes writes written_bytes deletes",  # The client chooses any node.
    r"'shards_primary': ": "commits transactions collections objects size_bytes",  # The store's own work counts.
    r"'packets': \d+, 'bytes'": "sent received requests dropped",
    # Nodes that join at the same moment share an epoch, so a launch takes a varying number of epochs.
    r"'orphan_chunks': |'suspects': \[|'numbers_mutations': |'rings_built': |'started_ms': \d{13}": "epoch",
}
"""For the pattern that identifies each report, the fields that depend on clocks, ports or background traffic."""

_VALUE: Final = r"(?:\{[^{}]*\}|\[(?:[^][]|\[(?:[^][]|\[[^][]*\])*\])*\]|'[^']*'|[\w.+-]+)"
_DURATION: Final = r"[\d.,]+ [mµ]?s\b"


def _distinct(pattern: str) -> Callable[[re.Match[str]], str]:
    """Return a replacement that keeps only the set of the matches of ``pattern``."""
    return lambda found: str(sorted(set(re.findall(pattern, found[0]))))


_PATTERNS: Final[dict[str, str | Callable[[re.Match[str]], str]]] = {
    r"('etag': '\d+-|<lease |[/\\]gostore-)[0-9a-f]{16,}": r"\1",
    r"(127\.0\.0\.1)(?::\d+|', \d+, \d+)": r"\1",
    r"'packets': \d+, 'bytes': \d+": "",
    r"('bytes': \d+, 'delay_s': |, true after |<Journal: |<Recording of [^:]*: )[\d.,e-]+": r"\1",
    r"(?:stamp=\d+, )?time_s=[\d.e-]+(?=, (?:event|cause)=)": "",
    r"(?<='voters': )\[[^][]*\]": _distinct(r"'[^']*'"),  # in the order in which they have joined
    r"(?<='replicas': \{)(?:'[^']*': \{'role': [^{}]*\}(?:, )?)+": _distinct(r"'[^']*': \{[^{}]*\}"),  # likewise
    r'(?m)(^The rumour ".*" \(epoch |GoStore · .* · epoch )\d+': r"\1",
    # A rumour takes any path, but reaches the same nodes. A write takes any route, but needs the same majority.
    rf"(?m)(?:^ *{_DURATION}  \S+ learns it .*\n)+": _distinct(r"(\S+) learns it"),
    rf"(had the update after ){_DURATION}": r"\1",
    rf"(?m)(?:^ ?\d+\. +{_DURATION}  .*\n?)+": _distinct(r"log of shard \d+|\d+ of \d+ is a majority|acknowledges"),
    # A load draws its requests at random. Its table keeps the outcomes and results that occur.
    r"(?s)<th>outcome</th>\s*<th>latency_ms</th>\s*<th>result</th>.*?</table>(?:\s*<p>\d+ rows)?": _distinct(
        r"<td>(\w+)</td>\s*<td>[^<]*</td>\s*<td>([^<]*)</td>\s*</tr>"
    ),
    r"(?m)^ +time_s +client +region .*(?:\n[\d.]+  .*|\n\n  +\w.*|\n\n\[\d+ rows .*)+": _distinct(
        r"\b(?:ok|conflict|refused|unavailable|timeout)\b"
    ),
    r'(?s)<gostore-view [^>]*><div [^>]*><img alt="[^"]* events?\b.*?</gostore-view>': "DIAGRAM",
    r'(<img alt="Message diagram [^"]*")[^>]*': r"\1",
    r": [\d,]+ events?(?= of \d+ nodes?>)": "",
    r"(?m)^RuntimeWarning: this film has one frame.*\n.*\n": "",
}


def _mask_varying_parts(text: str) -> str:
    """Return an output without the parts that are known to vary."""
    text = re.sub(r",\n +", ", ", text)  # IPython breaks lines according to the lengths of the values.
    fields = [name for report, names in _FIELDS.items() if re.search(report, text) for name in names.split()]
    if fields:
        text = re.sub(rf"('(?:{'|'.join(fields)})': ){_VALUE}", r"\1", text)
    for pattern, replacement in _PATTERNS.items():
        text = re.sub(pattern, replacement, text)
    return text.replace(", ", ",\n")  # pytest takes minutes to report a difference in one long line.


def _is_reading(number: str, begun_s: float) -> bool:
    """Return whether a number is a node's process id, a launch's duration, or an unrounded time within this cell."""
    is_unrounded = re.fullmatch(r"\d+\.\d{6,}", number) is not None
    for cluster in REAL_CLUSTERS.clusters:
        if number in map(str, [cluster.ready_s, *(node.pid for node in cluster.nodes.values())]):
            return True
        if is_unrounded and isinstance(cluster, Cluster):
            age_s = cluster.time_s - float(number)
            if 0 <= age_s <= time.time() - begun_s:
                return True
    return False


def _shows_version(output: str, begun_s: float) -> bool:
    """Return whether the whole output is the result of this cell's last call, and ends in a version or an epoch."""
    result = REAL_CLUSTERS.versioned_result
    return result is not None and REAL_CLUSTERS.returned_s >= begun_s and output.split() == repr(result).split()


def comparable_outputs(saved: str, new: str, begun_s: float) -> tuple[str, str]:
    """Return both outputs without the differences that a real cluster explains. ``begun_s`` is the cell's Unix time."""
    if not REAL_CLUSTERS.are_in_use:
        return saved, new
    if _shows_version(new, begun_s):  # An object's version is a position in a log that has internal entries too.
        saved, new = (re.sub(r"[1-9]\d*(?=\)?\s*$)", "VERSION", text) for text in (saved, new))
    before, after = (re.split(r"(\d+(?:\.\d+)?)", _mask_varying_parts(text).strip()) for text in (saved, new))
    for index in range(1, min(len(before), len(after)), 2):
        if before[index] != after[index] and _is_reading(after[index], begun_s):
            before[index] = after[index]
    return "".join(before), "".join(after)
