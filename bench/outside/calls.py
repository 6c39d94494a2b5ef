#!/usr/bin/env python3
"""Measures outside calls per second against a provider with a latency."""

import argparse
import subprocess
import time
from pathlib import Path
from tempfile import TemporaryDirectory

from servers import HERE, Payments, fetch, free_addresses, payments, responds, running

LATENCY_MS = 200
STALL_SECONDS_MAX = 60


def await_results(node: Payments, count: int) -> None:
    """Waits until the service has executed this number of replies."""
    url = f"{node.url}/v1/counters/payments"
    replies, changed = 0, time.monotonic()
    while replies < count:
        time.sleep(0.05)
        if responds(url) and (newest := int(fetch(url)["value"])) > replies:
            replies, changed = newest, time.monotonic()
        if replies > count or time.monotonic() > changed + STALL_SECONDS_MAX:
            raise SystemExit(f"{count} calls have {replies} replies")


def stored_charges(node: Payments) -> int:
    query = "select count(*) from payments where charge != ''"
    return int(subprocess.check_output(node.command("sql", "--csv", query)).split()[-1])


def measure(binary: Path, count: int, concurrency: str) -> str:
    [address] = free_addresses(1)
    provider = f"http://{address}"
    settings = {"ONEBOX_ENDPOINTS": f"provider={provider}"}
    if concurrency != "default":
        settings["ONEBOX_ENDPOINT_CONCURRENCY"] = f"provider={concurrency}"
    with (
        running(["node", str(HERE / "provider.mjs"), address, str(LATENCY_MS)], {}, provider),
        TemporaryDirectory() as data,
        payments(binary, data, settings) as node,
    ):
        began = time.monotonic()
        node.repeat("Pay", {"amount": 900, "card": "visa"}, count)
        await_results(node, count)
        seconds = time.monotonic() - began
        seen, stored = fetch(provider), stored_charges(node)
    if seen["keys"] != count or stored != count:
        raise SystemExit(f"{count} calls have {seen['keys']} keys and {stored} stored charges")
    return f"{count / seconds:,.0f} | {seen['openMax']:,} | {seen['answered'] - count:,}"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path, help="the binary of examples/payments")
    parser.add_argument("--calls", type=int, default=40_000)
    parser.add_argument("--concurrency", nargs="+", default=["default", "1000"])
    arguments = parser.parse_args()
    if arguments.calls < 1:
        parser.error("use at least 1 call")

    print("| `endpoint_concurrency` | calls | per second | most at a time | repeated |")
    print("|---|---|---|---|---|")
    for concurrency in arguments.concurrency:
        cells = measure(arguments.binary.resolve(), arguments.calls, concurrency)
        print(f"| {concurrency} | {arguments.calls:,} | {cells} |", flush=True)


if __name__ == "__main__":
    main()
