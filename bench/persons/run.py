#!/usr/bin/env python3
"""Measures the cost of personal fields, of erasures, and of lookups after restarts.

Usage: bench/persons/run.py target/release/onebox-server [--persons N] [--erasures N]

One encrypted node runs the same service without and with personal fields. It then grows to
three nodes, which restart one after the other. Needs Linux, and esbuild and tsc from
tests/system/install/typescript.
"""

import argparse
import base64
import json
import os
import random
import shutil
import socket
import subprocess
import sys
import tempfile
import threading
import time
import urllib.error
import urllib.request
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from pathlib import Path

HERE = Path(__file__).resolve().parent
BATCH_CALLS = 1_000
WAIT_SECONDS_MAX = 600
HTTP = urllib.request.build_opener(urllib.request.ProxyHandler({}))

Figures = dict[str, float]


def customer(number: int) -> dict[str, object]:
    return {"id": number, "name": f"Customer {number}", "email": f"c{number}@example.com"}


def only_id(number: int) -> dict[str, object]:
    return {"id": number}


def free_address() -> str:
    with socket.create_server(("127.0.0.1", 0)) as probe:
        return f"127.0.0.1:{probe.getsockname()[1]}"


class Node:
    """The project, the keyring and the data of one node."""

    def __init__(self, server: Path, folder: Path) -> None:
        self.server, self.folder, self.pid = server, folder, 0
        self.address, self.peer_address = free_address(), free_address()
        self.environment = {
            "PATH": f"{HERE.parents[1]}/target/node_modules/.bin:{os.environ['PATH']}",
            "ONEBOX_KEYRING": "keys",
            "ONEBOX_MASTER_KEY": "file:master",
            "ONEBOX_LOG_LEVEL": "error",
        }

    def create(self, is_personal: bool) -> None:
        shutil.copytree(HERE / "typescript", self.folder)
        if not is_personal:
            schema = self.folder / "persons.proto"
            schema.write_text(schema.read_text().replace(" [(onebox.field).personal = true]", ""))
        (self.folder / "master").write_bytes(base64.b64encode(os.urandom(32)))
        self.run("build --out service.onebox")
        self.environment["ONEBOX_SERVICE"] = "service.onebox"
        self.run("keyring create")

    def peer(self, name: str) -> Node:
        """Returns a node with this project and this keyring, but without data."""
        node = Node(self.server, self.folder.with_name(name))
        shutil.copytree(self.folder, node.folder, ignore=shutil.ignore_patterns("data"))
        node.environment = dict(self.environment)
        return node

    def run(self, line: str) -> None:
        subprocess.check_output([self.server, *line.split()], cwd=self.folder, env=self.environment)

    @contextmanager
    def running(self) -> Iterator[None]:
        command = [str(self.server), "serve", "--dev", "--listen", self.address]
        with subprocess.Popen(command, cwd=self.folder, env=self.environment) as process:
            try:
                self.pid = process.pid
                yield
            finally:
                process.terminate()

    @contextmanager
    def serving(self) -> Iterator[None]:
        with self.running():
            self.await_success("/health/ready")
            yield

    def send(self, path: str, body: str | None = None, kind: str = "json") -> tuple[int, bytes]:
        """Returns the status 0 while the node does not listen."""
        data, headers = body.encode() if body else None, {"Content-Type": f"application/{kind}"}
        request = urllib.request.Request(f"http://{self.address}{path}", data, headers)
        try:
            with HTTP.open(request, timeout=WAIT_SECONDS_MAX) as response:
                return response.status, response.read()
        except urllib.error.HTTPError as error:
            return error.code, error.read()
        except OSError:
            return 0, b""

    def await_success(self, path: str) -> None:
        deadline = time.monotonic() + WAIT_SECONDS_MAX
        while (reply := self.send(path))[0] != 200:
            if reply[0] not in (0, 503, 504) or time.monotonic() > deadline:
                raise SystemExit(f"{path} failed: {reply}")
            time.sleep(0.01)

    def cpu_seconds(self) -> float:
        fields = Path(f"/proc/{self.pid}/stat").read_text().rpartition(")")[2].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")

    def memory_mib(self) -> float:
        status = Path(f"/proc/{self.pid}/status").read_text()
        return int(status.partition("RssAnon:")[2].split()[0]) / 1024

    def keyring_kib(self) -> float:
        return sum(file.stat().st_size for file in (self.folder / "keys").iterdir()) / 1024

    def write(self, method: str, numbers: range, request: Callable[[int], object]) -> float:
        """Sends one request for each number. Returns the processor time of each, in microseconds."""
        before = self.cpu_seconds()
        for first in range(0, len(numbers), BATCH_CALLS):
            if first % (100 * BATCH_CALLS) == 0:
                print(f"{method}: {first:,} of {len(numbers):,}", file=sys.stderr)
            batch = numbers[first : first + BATCH_CALLS]
            calls = (json.dumps({"method": method, "request": request(it)}) for it in batch)
            _, replies = self.send("/onebox/v1/calls", "\n".join(calls) + "\n", "x-ndjson")
            if replies.count(b'"response"') != len(batch):
                raise SystemExit(f"{method} failed: {replies[-500:]!r}")
        return (self.cpu_seconds() - before) / len(numbers) * 1e6


def erase(node: Node, persons: int, erasures: int) -> Figures:
    """Erases persons, and signs their addresses up again under new ids."""
    erased = range(1, persons + 1, persons // erasures)[:erasures]
    began = time.monotonic()
    node.write("Leave", erased, only_id)
    node.run(f"person erase {erased[-1]} --yes --at data")
    return {
        "all erasures, until the last receipt, s": time.monotonic() - began,
        "keyring after the erasures, KiB": node.keyring_kib(),
        "sign-up of an erased address, CPU µs": node.write(
            "SignUp", erased, lambda number: customer(number) | {"id": persons + number}
        ),
    }


def restart(node: Node, persons: int) -> Figures:
    """Writes while the first lookup waits."""
    began = time.monotonic()
    with ThreadPoolExecutor() as pool, node.serving():
        ready = time.monotonic()
        lookup = pool.submit(node.await_success, f"/v1/customers?email={customer(persons)['email']}")
        latencies: list[float] = []
        while not (latencies and lookup.done()):
            sent = time.monotonic()
            if (reply := node.send("/v1/visits", '{"id":1}'))[0] != 200:
                raise SystemExit(f"a write failed during the warm-up: {reply}")
            latencies.append(time.monotonic() - sent)
            time.sleep(0.01)
        lookup.result()
        return {
            "restart until ready, s": ready - began,
            "ready until the first lookup, s": time.monotonic() - ready,
            "start until the first lookup, CPU s": node.cpu_seconds(),
            "slowest write in that time, ms": max(latencies) * 1e3,
            "memory after that time, MiB": node.memory_mib(),
        }


def look_up(nodes: list[Node], numbers: range, is_over: threading.Event) -> list[float]:
    """Looks up addresses at random nodes, ready or not. Returns the seconds until each answer."""
    latencies: list[float] = []
    while not is_over.wait(0.01):
        path = f"/v1/customers?email={customer(random.choice(numbers))['email']}"
        sent = time.monotonic()
        while (reply := random.choice(nodes).send(path))[0] != 200:
            if reply[0] not in (0, 503, 504) or time.monotonic() > sent + WAIT_SECONDS_MAX:
                raise SystemExit(f"{path} failed: {reply}")
        latencies.append(time.monotonic() - sent)
    return latencies


def rolling_restart(first: Node, persons: int) -> Figures:
    """Restarts each of three nodes as soon as the previous one is ready."""
    nodes = [first, first.peer("second"), first.peer("third")]
    for node in nodes:
        node.environment["ONEBOX_PEER_LISTEN"] = node.peer_address
        node.environment["ONEBOX_PEERS"] = ",".join(it.peer_address for it in nodes)
    is_over, restarts = threading.Event(), []
    with ExitStack() as cleanup:
        processes = [cleanup.enter_context(ExitStack()) for _ in nodes]
        for node, process in zip(nodes, processes):
            process.enter_context(node.running())
        for node in nodes:
            node.await_success("/health/live")
        first.run(f"cluster init --at {first.peer_address}")
        for node in nodes:
            node.await_success("/health/ready")
        wait = f"cluster wait --voters 3 --timeout {WAIT_SECONDS_MAX}s"
        first.run(f"{wait} --at {first.peer_address}")
        first.await_success(f"/v1/customers?email={customer(persons)['email']}")
        pool = cleanup.enter_context(ThreadPoolExecutor())
        cleanup.callback(is_over.set)
        lookups = pool.submit(look_up, nodes, range(1, persons + 1), is_over)
        for node, process in zip(nodes, processes):
            process.close()
            began = time.monotonic()
            process.enter_context(node.serving())
            restarts.append(time.monotonic() - began)
        is_over.set()
        latencies = lookups.result()
    return {
        "rolling restart, longest time until ready, s": max(restarts),
        "lookups in that restart": len(latencies),
        "slowest of them, ms": max(latencies) * 1e3,
    }


def measure(server: Path, persons: int, erasures: int, is_personal: bool) -> Figures:
    with tempfile.TemporaryDirectory() as folder:
        node = Node(server, Path(folder) / "project")
        node.create(is_personal)
        with node.serving():
            figures = {
                "sign-up, CPU µs": node.write("SignUp", range(1, persons + 1), customer),
                "visit, CPU µs": node.write("Visit", range(1, persons + 1, 5), only_id),
                "keyring, KiB": node.keyring_kib(),
            }
            if is_personal:
                figures |= erase(node, persons, erasures)
        return figures | restart(node, persons) | rolling_restart(node, persons)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("server", type=Path)
    parser.add_argument("--persons", type=int, default=1_000_000)
    parser.add_argument("--erasures", type=int, default=10_000)
    options = parser.parse_args()
    if not 0 < options.erasures <= options.persons:
        parser.error("--erasures must be between 1 and the number of persons")
    plain, personal = (
        measure(options.server.resolve(), options.persons, options.erasures, is_personal)
        for is_personal in (False, True)
    )
    print(f"| {options.persons:,} persons, {options.erasures:,} erasures | unmarked | personal |")
    print("|---|---|---|")
    for name, value in personal.items():
        unmarked = f"{plain[name]:,.1f}" if name in plain else ""
        print(f"| {name} | {unmarked} | {value:,.1f} |")


if __name__ == "__main__":
    main()
