"""Builds and locates this checkout's programs with cargo.

Every call names the whole workspace. For a single package, cargo would choose other features for the libraries than
`cargo test` does, and compile the product once more.
"""

import functools
import json
import os
import subprocess
import sys
from pathlib import Path

from . import cache

WHOLE = ["--locked", "--workspace", "--quiet"]
TARGET = cache.ROOT / (os.environ.get("CARGO_TARGET_DIR") or "target")


def program(name: str, *options: str) -> Path:
    command = ["cargo", "build", *WHOLE, *options, "--message-format=json-render-diagnostics"]
    messages = map(json.loads, subprocess.check_output(command, cwd=cache.ROOT).splitlines())
    [path] = (it["executable"] for it in messages if it.get("executable") and it["target"]["name"] == name)
    return Path(path)


def example(name: str) -> Path:
    return program(name, "--example", name)


@functools.cache
def newest_binary(only_optimised: bool = False) -> Path:
    """Returns the most recently built binary. The result is cached, so a suite never switches build profiles."""
    folders = ["*/release", "release", "dist", *([] if only_optimised else ["*/debug", "debug"])]
    found = [path for folder in folders for path in TARGET.glob(f"{folder}/ottla")]
    if not found and only_optimised:
        raise SystemExit("no release binary of ottla: run `cargo build --release`, or name one in OTTLA_BIN")
    if not found:
        raise SystemExit("no binary of ottla: run `scripts/test build`, or name one in OTTLA_BIN")
    newest = max(found, key=lambda path: path.stat().st_mtime)
    print(f"the binary is {newest} (OTTLA_BIN names another)", file=sys.stderr, flush=True)
    return newest
