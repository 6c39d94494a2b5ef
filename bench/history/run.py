#!/usr/bin/env python3
"""Measures the cost of a long history: for a queue, a small tenant, a rebuild and idle partitions.

Usage: bench/history/run.py target/release/onebox-server [--baseline SERVER] [PART...]

README.md in the folder above has the method. Needs Linux, and esbuild and tsc from
tests/system/install/typescript.
"""

import argparse
import http.client
import json
import os
import random
import shutil
import socket
import statistics
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

HERE = Path(__file__).resolve().parent
ENV = {"PATH": f"{HERE.parents[1]}/target/node_modules/.bin:{os.environ['PATH']}"}
# The events of one request of a bulk load.
BATCH = 1_000
TRANSFERS_PER_BATCH = 8_000
OWN_EVENTS = 3
# A node flushes after five idle seconds.
SETTLE_SECONDS = 7

Figures = dict[str, float]


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as probe:
        return int(probe.getsockname()[1])


class Node:
    """The project and the data of one node."""

    def __init__(self, server: Path, folder: Path) -> None:
        self.server, self.folder, self.port, self.pid = server, folder, free_port(), 0
        self.link = http.client.HTTPConnection("127.0.0.1", self.port)
        self.at = f"127.0.0.1:{free_port()}"
        self.env = dict(ENV, ONEBOX_LOG_LEVEL="error")

    def run(self, line: str) -> str:
        command = [str(self.server), *line.split()]
        done = subprocess.run(
            command, cwd=self.folder, env=self.env, capture_output=True, text=True, check=False
        )
        if done.returncode:
            raise RuntimeError(f"{line}: {done.stdout}{done.stderr}")
        return done.stdout

    @contextmanager
    def serving(self, partitions: int = 0) -> Iterator[None]:
        """With a number of partitions, creates the cluster."""
        listen = ["--listen", f"127.0.0.1:{self.port}", "--peer-listen", self.at]
        command = [str(self.server), "serve", "--data", "data", *listen]
        # A node needs room for one segment of each partition.
        room = {"ONEBOX_DISK_FREE_MIN": str(partitions << 26)} if partitions > 1 else {}
        is_pushed = (self.folder / "service.onebox").exists()
        env = self.env | room | ({"ONEBOX_SERVICE": "service.onebox"} if is_pushed else {})
        with subprocess.Popen(command, cwd=self.folder, env=env) as process:
            try:
                self.pid = process.pid
                if partitions:
                    self.run(f"cluster init --at {self.at} --partitions {partitions} --wait 30s")
                self.await_ready()
                yield
            finally:
                self.link.close()
                process.terminate()

    def await_ready(self) -> None:
        for _ in range(1_200):
            with suppress(OSError, RuntimeError):
                self.link.close()
                self.call("/health/ready")
                return
            time.sleep(0.1)
        raise RuntimeError("the node does not become ready")

    def call(self, path: str, body: object = None, tenant: str = "default") -> bytes:
        headers = {"Content-Type": "application/json", "Onebox-Tenant": tenant}
        data = None if body is None else json.dumps(body)
        self.link.request("POST" if data else "GET", path, data, headers)
        response = self.link.getresponse()
        content = response.read()
        if response.status >= 300:
            raise RuntimeError(f"{path}: {content!r}")
        return content

    def book(self, events: int) -> None:
        for first in range(0, events, BATCH):
            self.call("/v1/book", {"first": first, "count": min(BATCH, events - first)})

    def rebuild(self, events: int, query: str) -> float:
        """Returns the events per second. The query counts the events in the new table."""
        time.sleep(SETTLE_SECONDS)
        began = time.monotonic()
        self.run(f"migrate start --at {self.at}")
        self.run(f"migrate switch --at {self.at}")
        seconds = time.monotonic() - began
        self.link.close()
        [[found]] = json.loads(self.call("/onebox/v1/admin/sql", {"query": query}))["rows"]
        if int(found) != events:
            raise RuntimeError(f"the rebuilt table has {found} of {events} events")
        return events / seconds

    def processor_seconds(self) -> float:
        threads = Path(f"/proc/{self.pid}/task").glob("*/schedstat")
        return sum(int(it.read_text().split()[0]) for it in threads) / 1e9

    def bytes_read(self) -> int:
        return int(Path(f"/proc/{self.pid}/io").read_text().split()[1])


@contextmanager
def new_node(server: Path) -> Iterator[Node]:
    with tempfile.TemporaryDirectory(prefix="history-") as area:
        node = Node(server, shutil.copytree(HERE / "typescript", Path(area) / "project"))
        node.run("build --out service.onebox")
        yield node


def queue(server: Path, options: argparse.Namespace) -> Figures:
    def micros_of_first_row(node: Node) -> float:
        began = time.monotonic()
        for _ in range(100):
            node.call("/v1/pass", {"add": 100, "take": 1, "times": 100})
        return (time.monotonic() - began) * 1e6 / 10_000

    with new_node(server) as node, node.serving(partitions=1):
        node.call("/v1/pass", {"add": 100})
        early = micros_of_first_row(node)
        for _ in range(options.queued // 2_000):
            node.call("/v1/pass", {"add": 2_000, "take": 2_000, "times": 1})
        late = micros_of_first_row(node)
    return {"µs at the start": early, "µs at the end": late, "end / start": late / early}


def bytes_beside(server: Path, others: int) -> dict[str, int]:
    """Returns the bytes that a restarted node reads for the events of a small tenant."""
    with new_node(server) as node:
        with node.serving(partitions=1):
            node.call("/onebox/v1/tenants", {"name": "small"})
            for _ in range(OWN_EVENTS):
                node.call("/v1/book", {"count": 1}, "small")
                node.book(others // OWN_EVENTS)
            time.sleep(SETTLE_SECONDS)

        def page() -> int:
            count, after = 0, ""
            while True:
                found: Any = json.loads(node.call(f"/onebox/v1/events?{after}", tenant="small"))
                count, after = count + len(found["events"]), f"after={found['next']}"
                if found["isAtEnd"]:
                    return count

        def sql() -> int:
            query = {"query": "select count(*) from events", "timeout": "5m"}
            return int(json.loads(node.call("/onebox/v1/admin/sql", query, "small"))["rows"][0][0])

        bytes_read = {}
        for read in (page, sql):
            with node.serving():
                # The reads of the start must not count.
                time.sleep(SETTLE_SECONDS)
                before, count = node.bytes_read(), read()
                if count != OWN_EVENTS:
                    raise RuntimeError(f"{read.__name__} has found {count} events")
                bytes_read[read.__name__] = node.bytes_read() - before
        return bytes_read


def neighbors(server: Path, options: argparse.Namespace) -> Figures:
    few, many = (bytes_beside(server, others) for others in (100_000, options.others))
    figures: Figures = {}
    for reader in few:
        figures[f"{reader}: KiB beside 100,000"] = few[reader] / 1024
        figures[f"{reader}: KiB beside {options.others:,}"] = many[reader] / 1024
        figures[f"{reader}: many / few"] = many[reader] / few[reader]
    return figures


def rebuild(server: Path, options: argparse.Namespace) -> Figures:
    with new_node(server) as node, node.serving(partitions=1):
        node.run(f"push --at {node.at}")
        began = time.monotonic()
        node.book(options.rebuilt)
        written = time.monotonic() - began
        for source in (node.folder / "journal.proto", node.folder / "src/journal.ts"):
            source.write_text(source.read_text().replace("// v2 ", ""))
        node.run(f"push --at {node.at}")
        rate = node.rebuild(options.rebuilt, "select sum(bookings) from activity")
    return {"written/s": options.rebuilt / written, "rebuilt/s": rate}


def ledger(_: Path, options: argparse.Namespace) -> Figures:
    def batch(first: int) -> list[object]:
        numbers = range(first, first + TRANSFERS_PER_BATCH)
        ends = ((it, *random.sample(accounts, 2)) for it in numbers)
        return [{"id": f"t{it:010}", "from": a, "to": b, "amount": 1} for it, a, b in ends]

    accounts, count = [f"a{it:07}" for it in range(100_000)], options.transfers
    old, new = (it.resolve() for it in options.ledgers)
    with tempfile.TemporaryDirectory(prefix="history-") as area:
        node = Node(old, Path(area))
        with node.serving(partitions=1):
            for first in range(0, len(accounts), BATCH):
                ids = accounts[first : first + BATCH]
                opened = [{"id": it, "currency": "EUR", "mayBeNegative": True} for it in ids]
                node.call("/v1/accounts", {"accounts": opened})
            for first in range(0, count, TRANSFERS_PER_BATCH):
                node.call("/v1/transfers:batch", {"transfers": batch(first)[: count - first]})
        node.server = new
        with node.serving():
            return {"rebuilt/s": node.rebuild(count, "select sum(paid) from turnovers")}


def rest(server: Path, _: argparse.Namespace) -> Figures:
    with new_node(server) as node, node.serving(partitions=64):
        time.sleep(SETTLE_SECONDS)
        before = node.processor_seconds()
        time.sleep(10)
        return {"% of a core": 10 * (node.processor_seconds() - before)}


PARTS: dict[str, Callable[[Path, argparse.Namespace], Figures]] = {
    part.__name__: part for part in (queue, neighbors, rebuild, ledger, rest)
}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("server", type=Path)
    parser.add_argument("parts", nargs="*", metavar="PART", help=f"default: {' '.join(PARTS)}")
    parser.add_argument("--baseline", type=Path, help="another server, which takes turns")
    ledgers = "the Rust ledger, without and with ledger.patch; the part `ledger` needs them"
    parser.add_argument("--ledgers", nargs=2, type=Path, metavar=("OLD", "NEW"), help=ledgers)
    sizes = {"queued": 500_000, "others": 10_000_000, "rebuilt": 300_000}
    sizes |= {"transfers": 1_000_000, "rounds": 3}
    for name, default in sizes.items():
        parser.add_argument(f"--{name}", type=int, default=default, help="default: %(default)s")
    options = parser.parse_intermixed_args()
    if unknown := set(options.parts) - set(PARTS):
        parser.error(f"there is no part {unknown.pop()!r}; choose from {', '.join(PARTS)}")
    if "ledger" in options.parts and not options.ledgers:
        parser.error("the part 'ledger' needs --ledgers")
    parts = options.parts or [it for it in PARTS if it != "ledger" or options.ledgers]
    servers = [it.resolve() for it in (options.server, options.baseline) if it]
    for name in parts:
        rounds = []
        for number in range(1, options.rounds + 1):
            print(f"{name}: round {number}", flush=True)
            rounds.append([PARTS[name](server, options) for server in servers])
        for figure in rounds[0][0]:
            medians = [statistics.median(it[figure] for it in own) for own in zip(*rounds)]
            cells = " | ".join(f"{it:,.2f}" for it in medians)
            print(f"| {name}, {figure} | {cells} |", flush=True)


if __name__ == "__main__":
    main()
