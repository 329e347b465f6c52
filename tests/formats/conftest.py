"""Makes the scripts that wrote the files here importable."""

from __future__ import annotations

import sys
from pathlib import Path

from tests.support.modules import load

for _name in ("write_v1", "write_v1_1", "write_v1_3", "write_v1_4", "write_tokens_v1", "write_liveness_tokens"):
    sys.modules[_name] = load(Path(__file__).with_name(f"{_name}.py"))
