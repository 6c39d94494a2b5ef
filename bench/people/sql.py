#!/usr/bin/env python3
"""Compares SQL on a node with the program sqlite3, over the same rows of the inventory.

Also measures writes during a scan, and the first and last page of a list. Prints Markdown.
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
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from threading import Event
from typing import Any
from urllib.parse import urlencode

BATCH_ROWS = 1_000
PAGE_ROWS = 100
GROUPS = 100
GROUPED = "select substr(sku, 1, 3), count(*), sum(id) from products group by 1"
WRITES_PER_SECOND = 200
WRITE_SECONDS = 10


class Node:
    """A connection to the node."""

    def __init__(self, port: int) -> None:
        self.connection = http.client.HTTPConnection("127.0.0.1", port, timeout=60)

    def call(self, path: str, body: object = None) -> Any:
        if body is None:
            self.connection.request("GET", path)
        else:
            headers = {"Content-Type": "application/json"}
            self.connection.request("POST", path, json.dumps(body).encode(), headers)
        response = self.connection.getresponse()
        content = response.read()
        if response.status != 200:
            raise OSError(f"{path} returned {response.status}: {content.decode()}")
        return json.loads(content)

    def query(self, text: str) -> list[str]:
        rows = self.call("/onebox/v1/admin/sql", {"query": text})["rows"]
        return ["|".join(map(str, row)) for row in rows]

    def page(self, token: str, size: int = PAGE_ROWS) -> Any:
        return self.call("/v1/products?" + urlencode({"page_size": size, "page_token": token}))


def query_sqlite(shell: "subprocess.Popen[str]", text: str) -> list[str]:
    assert shell.stdin and shell.stdout
    print(f"{text};\n.print END", file=shell.stdin, flush=True)
    lines: list[str] = []
    for line in shell.stdout:
        if line == "END\n":
            return lines
        lines.append(line.rstrip("\n"))
    raise OSError(f"sqlite3 ended during: {text:.100}")


def progress(text: str) -> None:
    print(text, file=sys.stderr, flush=True)


def timed(work: Callable[[], object]) -> tuple[float, object]:
    """Returns milliseconds and the result."""
    began = time.perf_counter()
    result = work()
    return 1_000 * (time.perf_counter() - began), result


@contextmanager
def serving(binary: str, folder: Path) -> Iterator[int]:
    with socket.create_server(("127.0.0.1", 0)) as free:
        port: int = free.getsockname()[1]
    command = [binary, "serve", "--data", str(folder / "data"), "--listen", f"127.0.0.1:{port}"]
    command.append("--stop-at-end-of-input")
    env = {name: value for name, value in os.environ.items() if not name.startswith("ONEBOX_")}
    with (
        (folder / "log").open("w") as log,
        subprocess.Popen(command, stdin=subprocess.PIPE, stderr=log, env=env) as process,
    ):
        deadline = time.monotonic() + 30
        while not is_ready(port):
            if process.poll() is not None or time.monotonic() > deadline:
                raise OSError(f"the node did not start:\n{(folder / 'log').read_text()}")
            time.sleep(0.1)
        yield port


def is_ready(port: int) -> bool:
    try:
        Node(port).call("/health/ready")
    except OSError:
        return False
    return True


def sku(number: int) -> str:
    return f"g{number % GROUPS:02}-{number:08}"


def load(node: Node, sqlite: Callable[[str], list[str]], rows: int) -> None:
    sqlite("pragma cache_size = -262144; pragma temp_store = memory")
    sqlite("create table products (id integer primary key, sku text unique); begin")
    for first in range(0, rows, BATCH_ROWS):
        if first % (100 * BATCH_ROWS) == 0:
            progress(f"loading: {first:,} of {rows:,} rows")
        skus = [sku(number) for number in range(first, min(first + BATCH_ROWS, rows))]
        ids = node.call("/v1/products", {"skus": skus})["products"]
        values = ",".join(f"({key}, '{text}')" for key, text in zip(ids, skus, strict=True))
        sqlite(f"insert into products values {values}")
    sqlite("commit")


def compare_queries(node: Node, sqlite: Callable[[str], list[str]], rows: int) -> list[str]:
    numbers = random.Random(1).choices(range(rows), k=300)
    cases = {
        "select 1": ["select 1"] * len(numbers),
        "lookup by key": [f"select * from products where id = {n + 1}" for n in numbers],
        "lookup by index": [f"select * from products where sku = '{sku(n)}'" for n in numbers],
        "filtered scan": ["select count(*) from products where sku like '%77'"] * 5,
        "grouped scan": [GROUPED] * 5,
    }
    lines = ["| query, median | node, ms | sqlite3, ms | ratio |", "|---|---|---|---|"]
    for name, queries in cases.items():
        progress(name)
        times = []
        for query in queries:
            ours, result = timed(partial(node.query, query))
            theirs, expected = timed(partial(sqlite, query))
            if result != expected or not result:
                raise OSError(f"the results of `{query}` differ or are empty: {result}, {expected}")
            times.append((ours, theirs))
        ours, theirs = (statistics.median(column) for column in zip(*times, strict=True))
        lines.append(f"| {name} | {ours:.2f} | {theirs:.2f} | {ours / theirs:.1f} |")
    return lines


def compare_pages(node: Node, rows: int) -> list[str]:
    progress("reading all pages")
    token, left = "", rows - PAGE_ROWS
    while left:
        page = node.page(token, min(left, BATCH_ROWS))
        token, left = page["nextPageToken"], left - len(page["products"])
    if len(node.page(token, BATCH_ROWS)["products"]) != PAGE_ROWS:
        raise OSError("the pages do not have each row once")
    times = [[timed(partial(node.page, at))[0] for at in ("", token)] for _ in range(200)]
    first, last = (statistics.median(column) for column in zip(*times, strict=True))
    header = f"| page of {PAGE_ROWS} rows | median, ms |"
    return [header, "|---|---|", f"| first | {first:.2f} |", f"| last | {last:.2f} |"]


def measure_health_check(node: Node) -> str:
    """The cheapest request is the lower bound of a query over HTTP."""
    median = statistics.median(timed(partial(node.call, "/health/ready"))[0] for _ in range(300))
    return f"| no query: `/health/ready` | {median:.2f} | | |"


def measure_writes_beside_loops(port: int) -> str:
    """Separates the cost of busy cores from the cost of SQL. Queries have the same priority."""
    loop = f"nice -n 10 timeout {WRITE_SECONDS + 1} sh -c 'while :; do :; done'"
    with subprocess.Popen(loop, shell=True), subprocess.Popen(loop, shell=True):
        return measure_writes(port, 0, "0, and two busy loops in other processes")


def measure_writes(port: int, scanners: int, label: str) -> str:
    """Writes at a fixed rate. A latency counts from the time at which its write was due."""
    progress(f"writing beside {scanners} scans")
    node, enough, latencies = Node(port), Event(), []

    def scan() -> None:
        own = Node(port)
        while not enough.is_set():
            own.query(GROUPED)

    with ThreadPoolExecutor() as pool:
        scans = [pool.submit(scan) for _ in range(scanners)]
        began = time.perf_counter()
        try:
            for number in range(WRITES_PER_SECOND * WRITE_SECONDS):
                due = began + number / WRITES_PER_SECOND
                time.sleep(max(0, due - time.perf_counter()))
                node.call("/v1/products", {"skus": [f"new-{label}-{number}"]})
                latencies.append(1_000 * (time.perf_counter() - due))
        finally:
            enough.set()
        for finished in scans:
            finished.result()
    percentiles = statistics.quantiles(latencies, n=100)
    return f"| {label} | {percentiles[49]:.2f} | {percentiles[98]:.2f} |"


def run(binary: str, rows: int, folder: Path) -> None:
    command, pipe = ["sqlite3", "-batch", "-bail", "-init", os.devnull, "rows.db"], subprocess.PIPE
    with (
        serving(binary, folder) as port,
        subprocess.Popen(command, cwd=folder, stdin=pipe, stdout=pipe, text=True) as shell,
    ):
        node, sqlite = Node(port), partial(query_sqlite, shell)
        [ours], [theirs] = (query("select sqlite_version()") for query in (node.query, sqlite))
        load(node, sqlite, rows)
        lines = [f"{rows:,} rows. SQLite {ours} over HTTP, and sqlite3 {theirs} over a pipe.", ""]
        lines += [*compare_queries(node, sqlite, rows), measure_health_check(node), ""]
        lines += [*compare_pages(node, rows), ""]
        lines.append(f"| grouped scans beside {WRITES_PER_SECOND} writes/s | p50, ms | p99, ms |")
        lines += ["|---|---|---|", *(measure_writes(port, count, str(count)) for count in range(3))]
        lines.append(measure_writes_beside_loops(port))
    print("\n".join(lines))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("inventory", help="the binary, such as target/release/inventory")
    parser.add_argument("rows", type=int, nargs="?", default=1_000_000)
    arguments = parser.parse_args()
    if arguments.rows < PAGE_ROWS:
        parser.error(f"use at least {PAGE_ROWS} rows")
    if not shutil.which("sqlite3"):
        parser.error("the program sqlite3 is missing; install the package sqlite3")
    try:
        with tempfile.TemporaryDirectory(prefix="onebox-sql-") as folder:
            run(arguments.inventory, arguments.rows, Path(folder))
    except OSError as error:
        sys.exit(f"{parser.prog}: {error}")


if __name__ == "__main__":
    main()
