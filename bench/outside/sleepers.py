#!/usr/bin/env python3
"""Measures the memory of a node without workflows, and with many sleeping ones. Needs Linux."""

import argparse
import subprocess
import time
from pathlib import Path
from tempfile import TemporaryDirectory

from servers import Payments, payments, responds

MIB = 1 << 20
SMALL_CACHES = {
    "ONEBOX_CACHE_BYTES": str(16 * MIB),
    "ONEBOX_FLUSH_BYTES": str(8 * MIB),
    "ONEBOX_DIRTY_BYTES_MAX": str(32 * MIB),
}
WAKE_SECONDS_MAX = 30


def resident(node: Payments, idle_seconds: int) -> str:
    time.sleep(idle_seconds)
    status = Path(f"/proc/{node.process}/status").read_text()
    kib = int(status.split("VmRSS:")[1].split()[0])
    return f"{kib / 1024:.0f} MiB"


def verify(node: Payments, count: int) -> None:
    """Checks that all runs still sleep, and that a run with a short sleep wakes among them."""
    command = node.command("workflows", "--state", "running", "--json")
    with subprocess.Popen(command, stdout=subprocess.PIPE) as listing:
        found = sum(1 for _ in listing.stdout or [])
    reminded = f"{node.url}/v1/counters/reminded"
    if found != count or responds(reminded):
        raise SystemExit(f"{found} of {count} workflows sleep")
    node.repeat("Remind", {"after": "1s"}, 1)
    deadline = time.monotonic() + WAKE_SECONDS_MAX
    while not responds(reminded):
        if time.monotonic() > deadline:
            raise SystemExit("a workflow with a short sleep has not woken")
        time.sleep(0.1)


def measure(binary: Path, settings: dict[str, str], count: int, idle_seconds: int) -> list[str]:
    with TemporaryDirectory() as data:
        with payments(binary, data, settings) as node:
            cells = [resident(node, idle_seconds)]
            for part in [count // 2, count - count // 2]:
                node.repeat("Remind", {"after": "86400s"}, part)
                cells.append(resident(node, idle_seconds))
        disk = sum(file.stat().st_blocks * 512 for file in Path(data).rglob("*"))
        with payments(binary, data, settings) as node:
            cells.append(resident(node, idle_seconds))
            verify(node, count)
    return [*cells, f"{disk / MIB:,.0f} MiB"]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path, help="the binary of examples/payments")
    parser.add_argument("--workflows", type=int, default=1_000_000)
    parser.add_argument("--idle-seconds", type=int, default=10, help="before each reading")
    arguments = parser.parse_args()
    count = arguments.workflows
    if count < 2 or arguments.idle_seconds < 0:
        parser.error("use at least 2 workflows, and no negative time")

    print(f"| caches | none | {count // 2:,} | {count:,} | {count:,}, after a restart | disk |")
    print("|---|---|---|---|---|---|")
    for name, settings in [("default", {}), ("small", SMALL_CACHES)]:
        cells = measure(arguments.binary.resolve(), settings, count, arguments.idle_seconds)
        print(f"| {name} | {' | '.join(cells)} |", flush=True)


if __name__ == "__main__":
    main()
