#!/usr/bin/env python3
"""Measures the latency of three nodes of the inventory, with delays between them. Linux only.

    bench/regions/run.py target/release/inventory
"""

import asyncio
import contextlib
import json
import os
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import AsyncIterator
from dataclasses import dataclass, field
from pathlib import Path

NAMES = "ABC"
# The round trips A-B, A-C and B-C, in milliseconds. A is in the `leader_zone`.
LAYOUTS = {
    "three zones of a region": (2, 2, 2),
    "two zones, and a far region": (2, 80, 80),
    "three near regions": (20, 30, 30),
    "three continents": (80, 100, 160),
}
SAMPLES = 40
WRITE = ("/v1/locations/1/stock", {"product": 2, "change": 1})


def free_port() -> int:
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        return int(probe.getsockname()[1])


@dataclass
class Node:
    port: int = field(default_factory=free_port)
    peer: int = field(default_factory=free_port)
    # The other nodes connect to this port, which delays their bytes.
    relay: int = field(default_factory=free_port)
    process: subprocess.Popen[bytes] | None = None

    async def call(self, path: str, body: object = None, read: str = "") -> tuple[int, bytes]:
        """Returns the status and the body. `read` is the header `Onebox-Read`."""
        data = b"" if body is None else json.dumps(body).encode()
        head = f"{'POST' if data else 'GET'} {path} HTTP/1.1\r\nHost: 127.0.0.1\r\nConnection: close\r\n"
        head += f"Onebox-Read: {read}\r\n" if read else ""
        head += f"Content-Type: application/json\r\nContent-Length: {len(data)}\r\n\r\n"
        reader, writer = await asyncio.open_connection("127.0.0.1", self.port)
        with contextlib.closing(writer):
            writer.write(head.encode() + data)
            response = await reader.read()
        return int(response[9:12]), response.partition(b"\r\n\r\n")[2]

    def owns(self, sockets: set[str]) -> bool:
        for file in Path(f"/proc/{self.process.pid}/fd").glob("*") if self.process else []:
            with contextlib.suppress(OSError):
                if os.readlink(file) in sockets:
                    return True
        return False


@dataclass
class Cluster:
    binary: str
    folder: Path
    settings: dict[str, str]
    nodes: list[Node] = field(default_factory=lambda: [Node() for _ in NAMES])
    round_trips: tuple[int, int, int] = (0, 0, 0)

    def spawn(self, number: int) -> None:
        node = self.nodes[number]
        own = {"ONEBOX_ZONE": NAMES[number], "ONEBOX_PEER_ADDRESS": f"127.0.0.1:{node.relay}"}
        peers = ",".join(f"127.0.0.1:{it.relay}" for it in self.nodes)
        words = ["serve", "--dev", "--data", str(self.folder / NAMES[number]), "--peers", peers]
        words += ["--listen", f"127.0.0.1:{node.port}", "--peer-listen", f"127.0.0.1:{node.peer}"]
        with open(self.folder / f"{NAMES[number]}.log", "ab") as log:
            env = {**os.environ, **self.settings, **own}
            node.process = subprocess.Popen([self.binary, *words], env=env, stdout=log, stderr=log)

    async def run(self, *words: str) -> None:
        command = [self.binary, *words, "--at", f"127.0.0.1:{self.nodes[0].peer}"]
        await asyncio.to_thread(subprocess.run, command, check=True, stdout=subprocess.DEVNULL)

    async def leads(self, number: int) -> bool:
        return b'\nonebox_leader{partition="0"} 1\n' in (await self.nodes[number].call("/metrics"))[1]

    def sender(self, port: int) -> int | None:
        """Returns the node that has opened the connection from a port."""
        lines = (line.split() for line in Path("/proc/net/tcp").read_text().splitlines()[1:])
        sockets = {f"socket:[{line[9]}]" for line in lines if int(line[1].split(":")[1], 16) == port}
        return next((number for number, node in enumerate(self.nodes) if node.owns(sockets)), None)

    async def listen(self, target: int) -> asyncio.Server:
        async def forward(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            with contextlib.suppress(OSError, asyncio.CancelledError), contextlib.closing(writer):
                far_reader, far_writer = await asyncio.open_connection("127.0.0.1", self.nodes[target].peer)
                source = self.sender(writer.get_extra_info("peername")[1])
                link = None if source in (None, target) else (source or 0) + target - 1
                await asyncio.gather(self.copy(reader, far_writer, link), self.copy(far_reader, writer, link))

        return await asyncio.start_server(forward, "127.0.0.1", self.nodes[target].relay)

    async def copy(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, link: int | None) -> None:
        chunks: asyncio.Queue[tuple[float, bytes]] = asyncio.Queue()

        async def deliver() -> None:
            with contextlib.closing(writer):
                while (chunk := await chunks.get())[1] and not writer.is_closing():
                    await asyncio.sleep(chunk[0] - time.monotonic())
                    writer.write(chunk[1])

        delivery = asyncio.create_task(deliver())
        with contextlib.suppress(OSError):
            while data := await reader.read(1 << 18):
                delay = 0 if link is None else self.round_trips[link] / 2000
                chunks.put_nowait((time.monotonic() + delay, data))
        chunks.put_nowait((0, b""))
        await delivery


@contextlib.asynccontextmanager
async def started(binary: str, settings: dict[str, str]) -> AsyncIterator[Cluster]:
    with tempfile.TemporaryDirectory() as folder:
        cluster = Cluster(binary, Path(folder), settings)
        relays = [await cluster.listen(number) for number in range(len(NAMES))]
        try:
            for number in range(len(NAMES)):
                cluster.spawn(number)
            await cluster.run("cluster", "init", "--wait", "30s")
            await cluster.run("cluster", "wait", "--voters", "3", "--timeout", "1m")
            yield cluster
        finally:
            for process in (node.process for node in cluster.nodes if node.process):
                process.kill()
                process.wait()
            for relay in relays:
                relay.close()


async def median_ms(node: Node, path: str, body: object = None, read: str = "") -> str:
    times = []
    for _ in range(SAMPLES):
        began = time.monotonic()
        status, text = await node.call(path, body, read)
        if status != 200:
            sys.exit(f"{path} has failed: {text.decode()}")
        times.append(time.monotonic() - began)
    return f"{1000 * statistics.median(times):.0f}"


async def add_stock(node: Node) -> None:
    await node.call("/v1/locations", {"locations": [{"name": "shelf"}]})
    await node.call("/v1/products", {"skus": ["GPU"]})


async def main(binary: str) -> None:
    print("| layout | A–B, A–C, B–C | write at A, B, C | read at A, B, C | stale read at C |")
    print("|---|---|---|---|---|")
    for name, round_trips in LAYOUTS.items():
        async with started(binary, {"ONEBOX_LEADER_ZONE": "A"}) as cluster:
            await add_stock(cluster.nodes[0])
            cluster.round_trips = round_trips
            await asyncio.sleep(8)
            writes = [await median_ms(node, *WRITE) for node in cluster.nodes]
            reads = [await median_ms(node, WRITE[0]) for node in cluster.nodes]
            stale = await median_ms(cluster.nodes[2], WRITE[0], read="stale")
            if not await cluster.leads(0):
                sys.exit(f"{name}: A does not lead")
            cells = [", ".join(map(str, each)) for each in (round_trips, writes, reads)]
            print(f"| {name} | {' | '.join(cells)} | {stale} |", flush=True)


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    asyncio.run(main(os.path.abspath(sys.argv[1])))
