"""Starts the servers of the benchmarks on free loopback ports, and ends them."""

import json
import os
import socket
import subprocess
import sys
import tempfile
import time
import urllib.request
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Any

HERE = Path(__file__).resolve().parent
START_SECONDS_MAX = 300
HTTP = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def free_addresses(count: int) -> list[str]:
    with ExitStack() as stack:
        bound = [stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(count)]
        return [f"127.0.0.1:{one.getsockname()[1]}" for one in bound]


def fetch(url: str, body: object = None) -> Any:
    """Sends GET, or POST if there is a body. Returns the JSON of the response."""
    data = None if body is None else json.dumps(body).encode()
    request = urllib.request.Request(url, data, {"content-type": "application/json"})
    with HTTP.open(request, timeout=20) as response:
        return json.load(response)


@contextmanager
def running(command: list[str], settings: dict[str, str], ready_url: str | None) -> Iterator[int]:
    """Runs a server with only these settings. Yields its process id once the URL responds."""
    environment = {"PATH": os.environ["PATH"], **settings}
    with (
        tempfile.TemporaryFile("w+") as log,
        subprocess.Popen(
            command, env=environment, stdin=subprocess.PIPE, stdout=log, stderr=log
        ) as process,
    ):
        try:
            deadline = time.monotonic() + START_SECONDS_MAX
            while ready_url and not responds(ready_url):
                if process.poll() is not None or time.monotonic() > deadline:
                    raise SystemExit(f"{command[0]} has not started")
                time.sleep(0.1)
            yield process.pid
        except (OSError, SystemExit, subprocess.SubprocessError):
            log.seek(0)
            print(f"The log of {command[0]} ends with:\n{log.read()[-2000:]}", file=sys.stderr)
            raise
        finally:
            process.terminate()
            with suppress(subprocess.TimeoutExpired):
                process.wait(60)
            process.kill()


def responds(url: str) -> bool:
    with suppress(OSError), HTTP.open(url, timeout=5):
        return True
    return False


@contextmanager
def payments(binary: Path, data: str) -> Iterator[str]:
    """Runs a node of the service `payments`, and yields its URL."""
    [address] = free_addresses(1)
    serve = [str(binary), "serve", "--dev", "--data", data, "--listen", address]
    serve.append("--stop-at-end-of-input")
    with running(serve, {}, f"http://{address}/health/ready"):
        yield f"http://{address}"
