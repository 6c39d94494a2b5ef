"""The systems of the benchmark. Each starts its servers on loopback, and runs the transactions."""

import contextlib
import http.client
import json
import os
import re
import shutil
import signal
import socket
import subprocess
import sys
import time
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

HERE = Path(__file__).resolve().parent
TOOLS = HERE.parents[1] / "target/node_modules/.bin"
ENV = {k: v for k, v in os.environ.items() if not k.startswith(("ONEBOX_", "PG")) and k != "CI"}
ENV |= {"PATH": f"{TOOLS}:{ENV['PATH']}", "PGDATABASE": "postgres"}
MIX = {"order": 45, "pay": 43, "status": 4, "deliver": 4, "level": 4}
START_SECONDS_MAX = 60


@dataclass
class Round:
    kinds: Counter[str]
    rate: float
    p50: float
    p99: float


def run(*words: object, cwd: Path | None = None, user: str | None = None, text: str = "") -> str:
    command = [str(word) for word in words]
    done = subprocess.run(
        command, env=ENV, cwd=cwd, user=user, input=text, capture_output=True, text=True, check=False
    )
    if done.returncode:
        raise RuntimeError(f"{command[:3]} failed: {(done.stdout + done.stderr)[-2000:]}")
    return done.stdout


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as probe:
        return int(probe.getsockname()[1])


def wait_for(condition: Callable[[], object], what: str) -> None:
    until = time.monotonic() + START_SECONDS_MAX
    while time.monotonic() < until:
        with contextlib.suppress(OSError, RuntimeError):
            if condition():
                return
        time.sleep(0.1)
    sys.exit(f"gave up waiting for {what}")


class System:
    """A system with the HTTP API of the service."""

    stop_signal = signal.SIGKILL
    sql_path = "/onebox/v1/admin/sql"
    # pgbench counts the refused orders among the orders.
    placed_share_min = 1.0

    def __init__(self, name: str, area: Path, warehouses: int) -> None:
        self.name, self.area, self.warehouses = name, area, warehouses
        self.folder, self.port = area / name, free_port()
        self.processes: list[subprocess.Popen[bytes]] = []
        self.user: str | None = None
        self.folder.mkdir()

    def start(self) -> None:
        raise NotImplementedError

    def spawn(self, *words: object, **settings: str) -> None:
        with open(self.folder / "output", "a") as log:
            process = subprocess.Popen(
                [str(word) for word in words],
                env=ENV | settings,
                cwd=self.folder,
                user=self.user,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
            )
        self.processes.append(process)

    def await_start(self) -> None:
        wait_for(lambda: self.count("select 1"), f"{self.name}; see {self.folder / 'output'}")

    def stop(self) -> None:
        for process in self.processes:
            process.send_signal(self.stop_signal)
            process.wait()

    def usage(self) -> tuple[float, int]:
        """Returns the processor seconds and written bytes of the servers and their children."""
        ticks = written = 0
        own = {str(process.pid) for process in self.processes}
        for folder in Path("/proc").glob("[0-9]*"):
            with contextlib.suppress(OSError):
                fields = (folder / "stat").read_text().rpartition(")")[2].split()
                if own & {folder.name, fields[1]}:
                    ticks += sum(map(int, fields[11:15]))
                    counters = (folder / "io").read_text().split()
                    written += int(counters[counters.index("write_bytes:") + 1])
        return ticks / os.sysconf("SC_CLK_TCK"), written

    def drive(self, *arguments: object) -> str:
        rows = ["-folder", self.area / "rows", "-warehouses", self.warehouses]
        return run(self.area / "driver", "-port", self.port, *rows, *arguments)

    def load(self) -> None:
        self.drive("load")

    def measure(self, clients: int, seconds: float) -> Round:
        result = json.loads(self.drive("-clients", clients, "-seconds", seconds, "run"))
        return Round(Counter(result["kinds"]), result["rate"], result["p50"], result["p99"])

    def settle(self, is_last: bool) -> None:
        """Waits for the deferred work, which must not fall into the round of another system."""
        time.sleep(0.3)

    def count(self, query: str) -> int:
        body = json.dumps({"query": query, "timeout": "2m"})
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.port)) as link:
            link.request("POST", self.sql_path, body, {"Content-Type": "application/json"})
            response = link.getresponse()
            if response.status != 200:
                raise RuntimeError(response.read())
            return int(json.load(response)["rows"][0][0])


class Onebox(System):
    """A Rust binary, or the generic server with a project. The clients call the first node."""

    def __init__(
        self, name: str, area: Path, warehouses: int, program: tuple[Path, Path | None], nodes: int
    ) -> None:
        super().__init__(name, area, warehouses)
        (self.binary, self.project), self.nodes = program, nodes

    def start(self) -> None:
        settings = {}
        if self.project:
            settings["ONEBOX_SERVICE"] = str(self.folder / "service.onebox")
            project = shutil.copytree(self.project, self.folder / "project")
            run(self.binary, "build", "--out", settings["ONEBOX_SERVICE"], cwd=project)
        peers = [f"127.0.0.1:{free_port()}" for _ in range(self.nodes)]
        for number, peer in enumerate(peers):
            listen = f"127.0.0.1:{free_port() if number else self.port}"
            cluster = ["--peer-listen", peer, "--peers", ",".join(peers)] if self.nodes > 1 else []
            serve = ["serve", "--dev", "--listen", listen, "--data", f"data{number}", *cluster]
            self.spawn(self.binary, *serve, **settings)
        if self.nodes > 1:
            cluster = [f"{name}={value}" for name, value in settings.items()]
            cluster = ["env", *cluster, str(self.binary), "cluster"]
            run(*cluster, "init", "--at", peers[0], "--wait", "30s")
            run(*cluster, "wait", "--at", peers[0], "--voters", self.nodes, "--timeout", "60s")
        self.await_start()

    def settle(self, is_last: bool) -> None:
        # A node flushes after five idle seconds.
        time.sleep(5.5)
        for _ in range(40):
            before = self.usage()[0]
            time.sleep(0.5)
            if self.usage()[0] - before < 0.025 * self.nodes:
                return


class Sqlite(System):
    sql_path = "/v1/sql"

    def start(self) -> None:
        tools = HERE.parents[1] / "target/order-entry"
        if not (tools / "node_modules").exists():
            run("micromamba", "create", "-qy", "-p", tools, "-c", "conda-forge", "nodejs=22")
            run("npm", "install", "--ignore-scripts", "--prefix", tools, "better-sqlite3@13")
        server = [tools / "bin/node", HERE / "peers/sqlite.mjs", "data.db", self.port]
        self.spawn(*server, NODE_PATH=str(tools / "node_modules"))
        self.await_start()


class Postgres(System):
    """Stored procedures under pgbench. Of the standbys, any one is synchronous."""

    stop_signal = signal.SIGQUIT
    placed_share_min = 0.97
    SETTINGS = """fsync=on synchronous_commit=on shared_buffers=1GB wal_buffers=64MB
        max_wal_size=8GB checkpoint_timeout=30min jit=off random_page_cost=1.1 enable_seqscan=off
        enable_bitmapscan=off plan_cache_mode=force_generic_plan listen_addresses=127.0.0.1
        unix_socket_directories= wal_keep_size=4GB"""

    def __init__(self, name: str, area: Path, warehouses: int, standbys: int) -> None:
        super().__init__(name, area, warehouses)
        initdb = shutil.which("initdb") or max(Path("/usr/lib/postgresql").glob("*/bin/initdb"))
        self.bin, self.standbys = Path(initdb).resolve().parent, standbys
        self.at = ["-h", "127.0.0.1", "-p", str(self.port), "-U", "postgres"]
        if os.getuid() == 0:
            self.user = "nobody"
            shutil.chown(self.folder, self.user)

    def serve(self, data: str, port: int, *settings: str) -> None:
        flags = [f"--{it}" for it in (*self.SETTINGS.split(), *settings)]
        self.spawn(self.bin / "postgres", "-D", data, "-p", port, *flags)

    def start(self) -> None:
        initdb = [self.bin / "initdb", "-NA", "trust", "-U", "postgres", "--locale=C", "data"]
        run(*initdb, cwd=self.folder, user=self.user)
        replication = ["synchronous_standby_names=ANY 1 (*)"] if self.standbys else []
        self.serve("data", self.port, *replication)
        self.await_start()
        for number in range(self.standbys):
            copy = [self.bin / "pg_basebackup", *self.at, "-RNc", "fast", "-D", f"standby{number}"]
            run(*copy, cwd=self.folder, user=self.user)
            self.serve(f"standby{number}", free_port())
        streaming = "select count(*) from pg_stat_replication where state = 'streaming'"
        wait_for(lambda: self.count(streaming) == self.standbys, "the standbys")

    def count(self, query: str) -> int:
        psql = [self.bin / "psql", "-XAtq", "-v", "ON_ERROR_STOP=1", *self.at]
        return int(run(*psql, text=query) or 0)

    def load(self) -> None:
        schema = [(HERE / "peers" / it).read_text() for it in ("tables.sql", "procedures.sql")]
        updated = ("stock", "customers", "orders", "lines")
        room = [f"alter table {it} set (fillfactor = 85);" for it in updated]
        copies = [f"\\copy {it.stem} from '{it}' csv" for it in self.area.glob("rows/*.csv")]
        self.count("\n".join([*schema, *room, *copies, "vacuum analyze; checkpoint;"]))

    def measure(self, clients: int, seconds: float) -> Round:
        scripts = [f"-f{HERE}/peers/{name}.pgbench@{share}" for name, share in MIX.items()]
        load = ["-c", clients, "-T", round(seconds), f"-Dwarehouses={self.warehouses}"]
        pgbench = [self.bin / "pgbench", *self.at, "-nl", "-M", "prepared", "--max-tries=10"]
        [rate] = re.findall(r"\ntps = (\S+)", run(*pgbench, *load, *scripts, cwd=self.folder))
        [log] = self.folder.glob("pgbench_log.*")
        lines = [line.split() for line in log.read_text().splitlines()]
        log.unlink()
        times = sorted(int(line[2]) / 1000 for line in lines)
        kinds = Counter(list(MIX)[int(line[3])] for line in lines)
        return Round(kinds, float(rate), times[len(times) // 2], times[len(times) * 99 // 100])

    def settle(self, is_last: bool) -> None:
        if is_last:
            self.count("checkpoint")
        time.sleep(0.5)
