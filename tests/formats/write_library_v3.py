"""Wrote ``library_v3.json`` with the first release whose tokens identify a library's class by name and revision.

Do not run it with a later release: the samples must stay as that release wrote them.
"""

from __future__ import annotations

import json
from pathlib import Path

from tests.formats.write_library_v1 import SAMPLES, token_of
from tests.formats.write_library_v2 import samples as second_samples

FILE = Path(__file__).with_name("library_v3.json")


def samples():
    return second_samples() | {name: SAMPLES[name] for name in ("subclass", "layer")}


if __name__ == "__main__":
    tokens = {name: token_of(sample) for name, sample in samples().items()}
    FILE.write_text(json.dumps(tokens, indent=1) + "\n", "utf-8")
