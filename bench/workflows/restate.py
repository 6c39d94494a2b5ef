"""Runs one node of Restate with the service of `tally.mjs`."""

import os
import shutil
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from servers import HERE, fetch, free_addresses, running

INSTALLED = HERE.parent.parent / "target/restate"
NODE = INSTALLED / "node/bin/node"
SETTINGS = """
base-dir = "{folder}/data"
listen-mode = "tcp"
bind-ip = "127.0.0.1"
advertised-host = "127.0.0.1"
bind-address = "{peer}"
advertised-address = "http://{peer}"
disable-telemetry = true
log-filter = "warn"
shutdown-timeout = "2s"
default-num-partitions = {partitions}

[admin]
bind-address = "{admin}"
disable-web-ui = true

[ingress]
bind-address = "{ingress}"

[log-server]
rocksdb-disable-wal-fsync = false
"""


def binary() -> Path:
    for found in INSTALLED.glob("node_modules/@restatedev/restate-server-*/bin/restate-server"):
        return found
    raise SystemExit("Restate is not installed; run bench/workflows/install")


def prepare() -> None:
    """Checks the installation, and restarts this script in a network that has only loopback.

    At each start, Restate asks GitHub for its newest release, even with `disable-telemetry`.
    """
    binary()
    if "BENCH_IS_ISOLATED" not in os.environ:
        isolate = ["unshare", "--net", "--map-root-user", sys.executable, *sys.argv]
        os.execvpe("unshare", isolate, {**os.environ, "BENCH_IS_ISOLATED": "1"})
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)


@contextmanager
def node(folder: str, partitions: int) -> Iterator[str]:
    """Yields the URL for requests. Call `prepare` first."""
    peer, admin, ingress, service = free_addresses(4)
    settings = Path(folder, "restate.toml")
    addresses = {"peer": peer, "admin": admin, "ingress": ingress}
    settings.write_text(SETTINGS.format(folder=folder, partitions=partitions, **addresses))
    # Node.js finds the SDK only from a file beside its node_modules.
    script = shutil.copy(HERE / "tally.mjs", INSTALLED)
    quiet = {"NODE_ENV": "production", "RESTATE_LOGGING": "WARN"}
    serve = [str(binary()), "--config-file", str(settings)]
    with (
        running([str(NODE), str(script), service], quiet, None),
        running(serve, {"DO_NOT_TRACK": "1"}, f"http://{admin}/health"),
    ):
        fetch(f"http://{admin}/deployments", {"uri": f"http://{service}"})
        yield f"http://{ingress}"
