"""Starts PostgreSQL and nodes on loopback, and queries them. Both end with this process."""

import contextlib
import http.client
import json
import os
import shutil
import socket
import subprocess
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import psycopg
from answers import Answer, Failure, Row, parse_json
from methods import Method
from psycopg import pq
from schema import Schema

HERE = Path(__file__).resolve().parent
POSTGRES = HERE.parents[1] / "target/postgres/bin"
PATIENCE_SECONDS = 120
PAGES_MAX = 3000
IMPORTS = ["api/annotations", "protobuf/duration", "protobuf/timestamp"]
IMPORTS += ["type/date", "type/decimal", "type/money"]


class Postgres:
    def __init__(self, connection: psycopg.Connection[Any]) -> None:
        self._connection = connection

    def load(self, schema: Schema) -> None:
        reset = "drop schema public cascade; create schema public;"
        prelude = (HERE / "prelude.sql").read_text()
        self._connection.execute(f"{reset}{prelude}{schema.postgres()}".encode())

    def query(self, text: str) -> Answer:
        """Returns each value as PostgreSQL prints it."""
        result = self._connection.pgconn.exec_(text.encode())
        if result.status != pq.ExecStatus.TUPLES_OK:
            state = result.error_field(pq.DiagnosticField.SQLSTATE) or b""
            return Failure(state.decode(), result.get_error_message().partition("\n")[0])
        cells = (
            [result.get_value(row, it) for it in range(result.nfields)]
            for row in range(result.ntuples)
        )
        return [[None if it is None else it.decode() for it in row] for row in cells]


@contextlib.contextmanager
def postgres(folder: Path) -> Iterator[Postgres]:
    folder.mkdir()
    user = []
    # PostgreSQL refuses to run as root.
    if os.geteuid() == 0:
        shutil.chown(folder, "nobody")
        user = ["--reuid=nobody", "--regid=nogroup", "--clear-groups"]
    data, port = folder / "data", _free_port()
    locale = ["--no-locale", "--locale-provider=builtin", "--builtin-locale=PG_UNICODE_FAST"]
    initialize = [f"{POSTGRES}/initdb", "-Ujudge", "-Atrust", "-EUTF8", "-N", *locale, str(data)]
    subprocess.run(
        ["setpriv", *user, *initialize], check=True, cwd=folder, stdout=subprocess.DEVNULL
    )
    settings = ["--timezone=UTC", "--jit=off", "--autovacuum=off", "--log_min_messages=fatal"]
    serve = [POSTGRES / "postgres", "-FD", data, "-h127.0.0.1", f"-p{port}", "-k", "", *settings]

    def connect() -> psycopg.Connection[Any]:
        return psycopg.connect(
            host="127.0.0.1", port=port, user="judge", dbname="postgres", autocommit=True
        )

    with _server([*user, *serve], folder, {}, connect) as connection, connection:
        yield Postgres(connection)


class Node:
    def __init__(self, port: int) -> None:
        self._connection = http.client.HTTPConnection("127.0.0.1", port, timeout=PATIENCE_SECONDS)

    def call(self, path: str, body: Any = None) -> Any:
        """Returns the response, or a `Failure`."""
        method, data = ("GET", None) if body is None else ("POST", json.dumps(body).encode())
        try:
            self._connection.request(method, path, data, {"Content-Type": "application/json"})
            response = self._connection.getresponse()
            reply = parse_json(response.read())
        except OSError, http.client.HTTPException:
            self._connection.close()
            raise
        if response.status == 200:
            return reply
        return Failure(reply.get("code", ""), reply.get("detail", ""), response.status)

    def query(self, text: str) -> Answer:
        reply = self.call("/onebox/v1/admin/sql", {"query": text})
        return reply if isinstance(reply, Failure) else list(reply["rows"])

    def walk(self, method: Method, request: dict[str, Any]) -> Answer:
        """Returns the rows of all pages."""
        rows: list[Row] = []
        token = ""
        for _ in range(PAGES_MAX):
            page = self.call(f"/{method.name}", {**request, "pageToken": token})
            if isinstance(page, Failure):
                return page
            if len(page["lines"]) > request["pageSize"]:
                return Failure("PAGES", "a page has more rows than its size")
            rows += [[line.get(it.name) for it in method.columns] for line in page["lines"]]
            if not (token := page["nextPageToken"]):
                return rows
        return Failure("PAGES", "the pages do not end")


class Project:
    """A TypeScript service that only stores rows. Each other method is SQL."""

    def __init__(self, binaries: Path, folder: Path, schema: Schema) -> None:
        self._program, self._folder, self._schema = binaries / "onebox-server", folder, schema
        (folder / "src").mkdir(parents=True)
        imports = {"#onebox": "./generated/onebox.ts", "#schema": "./generated/schema.ts"}
        (folder / "package.json").write_text(json.dumps({"type": "module", "imports": imports}))
        puts = "".join(
            f"  for (const row of event.{it.name}) rows.{it.name}.put(row);\n"
            for it in schema.tables
        )
        (folder / "src/put.ts").write_text(f"""import {{ apply, feature }} from "#onebox";
import {{ Put, Stored }} from "#schema";
feature(Put, (tx, request) => {{
  tx.record(Stored, request);
  return {{}};
}});
apply(Stored, (rows, event) => {{
{puts}}});
""")

    def build(self, methods: list[Method]) -> Failure | None:
        imports = "".join(f'import "google/{it}.proto";\n' for it in IMPORTS)
        (self._folder / "judge.proto").write_text(f"""syntax = "proto3";
package judge.v1;
{imports}import "onebox/options.proto";
service Judge {{
  option (onebox.service) = {{ edition: 2027 }};
  rpc Put(PutRequest) returns (PutResponse) {{
    option (google.api.http) = {{ post: "/put" body: "*" }};
  }}
{"".join(it.rpc() for it in methods)}}}
{self._schema.proto()}{"".join(it.messages() for it in methods)}""")
        (self._folder / "schema.lock").unlink(missing_ok=True)
        command = [str(self._program), "build", "--out", "judge.onebox"]
        done = subprocess.run(
            command,
            cwd=self._folder,
            env=_environment(),
            capture_output=True,
            text=True,
            check=False,
        )
        return Failure("BUILD", done.stderr.strip(), 400) if done.returncode else None

    @contextlib.contextmanager
    def serving(self) -> Iterator[Node]:
        port = _free_port()
        node = Node(port)

        def ready() -> None:
            if isinstance(node.call("/health/ready"), Failure):
                raise ConnectionError("the node is not ready")

        serve = [self._program, "serve", "--dev", "--listen", f"127.0.0.1:{port}", "--data", "data"]
        with _server(serve, self._folder, {"ONEBOX_SERVICE": "judge.onebox"}, ready):
            stored = node.call("/put", self._schema.request())
            if isinstance(stored, Failure):
                raise OSError(f"cannot store the rows: {stored}")
            yield node


def _environment() -> dict[str, str]:
    """Settings of the caller's own cluster must not reach the node, and `CI` forbids a new lock."""
    return {k: it for k, it in os.environ.items() if not k.startswith("ONEBOX_") and k != "CI"}


def _free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as probe:
        return int(probe.getsockname()[1])


@contextlib.contextmanager
def _server[T](
    command: list[Any], folder: Path, variables: dict[str, str], connect: Callable[[], T]
) -> Iterator[T]:
    """Runs `setpriv` with these arguments, and enters when `connect` succeeds."""
    log = folder / "log"
    with log.open("w") as file:
        child = subprocess.Popen(
            ["setpriv", "--pdeathsig=KILL", *command],
            cwd=folder,
            env=_environment() | variables,
            stdin=subprocess.DEVNULL,
            stdout=file,
            stderr=file,
        )
    try:
        deadline = time.monotonic() + PATIENCE_SECONDS
        while True:
            try:
                connection = connect()
                break
            except OSError, psycopg.OperationalError:
                if child.poll() is not None or time.monotonic() > deadline:
                    raise
                time.sleep(0.05)
        yield connection
    except Exception as error:
        error.add_note(f"The log in {folder.name} ends with:\n{log.read_text()[-2000:]}")
        raise
    finally:
        child.terminate()
        try:
            child.wait(10)
        except subprocess.TimeoutExpired:
            child.kill()
            child.wait()
