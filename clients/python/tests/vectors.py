"""Reads the test vectors that all client libraries share."""

import json
from datetime import datetime
from pathlib import Path
from typing import Any


def load(name: str) -> Any:
    return json.loads((Path(__file__).parents[2] / "testdata" / name).read_bytes())


def milliseconds(text: str) -> int:
    return round(datetime.fromisoformat(text.replace("Z", "+00:00")).timestamp() * 1000)
