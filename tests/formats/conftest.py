"""Makes the scripts that wrote the files here importable."""

from __future__ import annotations

import sys
from pathlib import Path

from tests.support.modules import load

for _name in ("v1", "v1_1", "v1_3", "v1_4", "tokens_v1", "liveness_tokens", "classes_v1", "hashes_v1"):
    sys.modules[f"write_{_name}"] = load(Path(__file__).with_name(f"write_{_name}.py"))
