#!/usr/bin/env python3
"""Compares the lists of the example `realworld` with PostgreSQL, and a read in SQL with one in code.

Usage: bench/articles/run.py target/release/onebox-server

README.md in the folder above has the method.
"""

import argparse
import json
import re
import shutil
import socket
import statistics
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

HERE = Path(__file__).resolve().parent
sys.path.append(str(HERE.parent / "order-entry"))

from systems import ENV, Onebox, Postgres, run

BATCH = 500
METHODS = """
  rpc Load(LoadRequest) returns (Nothing) { option (google.api.http) = { post: "/load" body: "*" }; }
  rpc ReadInCode(Key) returns (Headline) {
    option (google.api.http).get = "/code/{id}";
    option (onebox.method).read_only = true;
  }
  rpc ReadInSql(Key) returns (Headline) {
    option (google.api.http).get = "/sql/{id}";
    option (onebox.method).sql = { select: "select slug, title, description from articles where id = :id" };
  }
  rpc Register("""
MESSAGES = """
message LoadRequest { uint32 first = 1; uint32 count = 2; }
message Key { uint64 id = 1; }
message Headline { string slug = 1; string title = 2; string description = 3; }
"""
BY_AUTHOR = "author = (select id from users where username = 'user7')"
# The query string of onebox, and the condition of PostgreSQL.
FILTERS = {
    "tag=a1": "tag_list @> '{a1}'",
    "tag=b1": "tag_list @> '{b1}'",
    "author=user7": BY_AUTHOR,
    "author=user7&tag=b3": f"{BY_AUTHOR} and tag_list @> '{{b3}}'",
    "favorited=user7": """id in (select article from favorites
        where "user" = (select id from users where username = 'user7'))""",
    "offset=0": "true",
}
PAGE = """select slug, title, description, tag_list, created_at, updated_at,
    exists (select 1 from favorites where article = a.id and "user" = -1) as favorited,
    (select count(*) from favorites where article = a.id), username, bio, image,
    exists (select 1 from follows where follower = -1 and followed = u.id)
  from (select * from articles where {} order by id desc limit 20) a
  join users u on u.id = a.author order by a.id desc;"""
TOTAL = "select count(*) from articles where {};"


class Planner(Postgres):
    """PostgreSQL may choose any plan."""

    SETTINGS = """shared_buffers=1GB jit=off random_page_cost=1.1 listen_addresses=127.0.0.1
        unix_socket_directories="""

    def psql(self, text: str) -> str:
        return run(self.bin / "psql", "-XAtq", "-v", "ON_ERROR_STOP=1", *self.at, text=text)

    def millis(self, condition: str, seconds: int) -> float:
        statements = f"{PAGE.format(condition)}\n{TOTAL.format(condition)}"
        script = f"\\startpipeline\n{statements}\n\\endpipeline\n"
        pgbench = [self.bin / "pgbench", *self.at, "-n", "-M", "prepared", "-T", seconds, "-f-"]
        [rate] = re.findall(r"\ntps = (\S+)", run(*pgbench, text=script))
        return 1000 / float(rate)


class Link:
    """One connection. `http.client` would take longer than a read by key."""

    def __init__(self, port: int) -> None:
        self.socket = socket.create_connection(("127.0.0.1", port))

    def send(self, line: str, body: str = "") -> bytes:
        content = f"Content-Type: application/json\r\nContent-Length: {len(body)}\r\n" * bool(body)
        self.socket.sendall(f"{line} HTTP/1.1\r\nHost: localhost\r\n{content}\r\n{body}".encode())
        head, _, response = self.socket.recv(1 << 20).partition(b"\r\n\r\n")
        length = int(head.partition(b"content-length: ")[2].partition(b"\r")[0])
        while len(response) < length:
            response += self.socket.recv(1 << 20)
        if not head.startswith(b"HTTP/1.1 200"):
            raise RuntimeError(f"{line}: {response!r}")
        return response

    def millis(self, path: Callable[[int], str], seconds: int) -> tuple[float, int]:
        """Returns the mean time and the number of requests."""
        began, count = time.monotonic(), 0
        while time.monotonic() < began + seconds:
            count += 1
            self.send(f"GET {path(count)}")
        return (time.monotonic() - began) * 1000 / count, count


def write_project(area: Path) -> Path:
    project = shutil.copytree(HERE.parents[1] / "examples/realworld", area / "project")
    schema = (project / "conduit.proto").read_text().replace("  rpc Register(", METHODS)
    (project / "conduit.proto").write_text(schema + MESSAGES)
    shutil.copy(HERE / "additions.ts", project / "src")
    return project


def compare_lists(link: Link, postgres: Planner, seconds: int) -> None:
    print("| filter | total | onebox, ms | PostgreSQL, ms | ratio |\n|---|--:|--:|--:|--:|")
    for query, condition in FILTERS.items():
        path = f"/api/articles?{query}"
        page: dict[str, Any] = json.loads(link.send(f"GET {path}"))
        *rows, total = postgres.psql(PAGE.format(condition) + TOTAL.format(condition)).splitlines()
        found = [it["slug"] for it in page["articles"]], page["articlesCount"]
        if found != ([row.partition("|")[0] for row in rows], int(total)):
            sys.exit(f"the results of {query} differ: {found}")
        rounds = [
            (link.millis(path.format, seconds)[0], postgres.millis(condition, seconds))
            for _ in range(3)
        ]
        own, other = map(statistics.median, zip(*rounds))
        print(f"| `{query}` | {int(total):,} | {own:.2f} | {other:.2f} | {own / other:.2f} |")


def compare_reads(link: Link, onebox: Onebox, options: argparse.Namespace) -> None:
    def measure(kind: str) -> tuple[float, float]:
        before = onebox.usage()[0]
        millis, count = link.millis(lambda n: f"/{kind}/{n % 1_000 + 1}", options.seconds)
        return millis * 1000, (onebox.usage()[0] - before) * 1e6 / count

    if link.send("GET /sql/5") != link.send("GET /code/5"):
        sys.exit("the reads by key differ")
    sql, code = zip(*[(measure("sql"), measure("code")) for _ in range(3)])
    print("\n| read by key | SQL, µs | TypeScript, µs | ratio |\n|---|--:|--:|--:|")
    for column, name in enumerate(["time", "processor time of the node"]):
        own, other = (statistics.median(it[column] for it in rounds) for rounds in (sql, code))
        print(f"| {name} | {own:.0f} | {other:.0f} | {own / other:.2f} |")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("server", type=Path)
    parser.add_argument("--articles", type=int, default=100_000, help="default: %(default)s")
    parser.add_argument("--seconds", type=int, default=2, help="of a round; default: %(default)s")
    options = parser.parse_args()
    ENV["ONEBOX_WITHOUT_KEYRING"] = "true"
    with tempfile.TemporaryDirectory(prefix="articles-") as folder:
        area = Path(folder)
        area.chmod(0o755)
        onebox = Onebox("onebox", area, 0, (options.server.resolve(), write_project(area)), 1)
        postgres = Planner("postgres", area, 0, standbys=0)
        try:
            postgres.start()
            schema = (HERE / "postgres.sql").read_text()
            postgres.psql(f"\\set articles {options.articles}\n{schema}checkpoint;")
            onebox.start()
            print(f"loading {options.articles:,} articles", file=sys.stderr)
            loader = Link(onebox.port)
            for first in range(1, options.articles, BATCH):
                loader.send("POST /load", json.dumps({"first": first, "count": BATCH}))
            onebox.settle(is_last=False)
            compare_lists(Link(onebox.port), postgres, options.seconds)
            compare_reads(Link(onebox.port), onebox, options)
        finally:
            onebox.stop()
            postgres.stop()


if __name__ == "__main__":
    main()
