#!/usr/bin/env python3
"""Release 0.2.0 begins an import in each dialect, and this build finishes it with each row once.

Usage: tests/system/people/import/upgrade.py OLD_LEDGER NEW_LEDGER

Row n moves 4^n cents, so the balance of an account shows how often each row took effect. The ledger
ignores a repeated id, so most ids contain text that the two builds read differently.
"""

import itertools
import json
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

ROWS = 12
SECONDS_MAX = 60
# The rows in the file during the runs of 0.2.0, of this build in format 4, and in the newest one.
SCHEDULES = [(4, 12, 12), (4, 8, 12), (4, 0, 12)]


@dataclass(frozen=True)
class Dialect:
    name: str
    # The id, the amount and the note of rows that alternate. # is the plain value.
    cells: list[tuple[str, str, str]]
    separator: str = ","
    encoding: str = "utf-8"
    options: str = ""
    new_options: str = ""


MYSQL = [("#\\\\a", "#", "\\N"), ("#", "#", "two\\\nlines"), ("#", "#", "a\\\tb")]
POSTGRES = [("#\\\\a", "#", "\\N"), ("#", "#", "two\\nlines"), ('"#"', "#", "a\\tb")]
POLISH = [("# Częstochowa", "#", "dziękuję za pamięć"), ("# Gdańsk", "#", "więcej")]
ACCEPT = "--if-seen continue --if-unsure continue"
DIALECTS = [
    Dialect("postgres", POSTGRES, "\t"),
    Dialect("postgres-named", POSTGRES, "\t", new_options="--dialect postgres"),
    Dialect("postgres-csv", [("#", "#", '""'), ('"#,""a"""', "#", '"two\r\nlines"')]),
    Dialect("mysql-named", MYSQL, "\t", new_options="--dialect mysql"),
    Dialect("nulls", [("#", "#", "NULL"), ("#", "#", '"NULL"')], new_options="--null NULL"),
    Dialect("pandas", [("#", "#.0", "NaN"), ("#", "#.0", "")], new_options="--dialect pandas"),
    Dialect("spreadsheet", [('="#"', "#", "ä"), ("#", "#", '"a\r\nb"')], "\t", "utf-16"),
    Dialect("central-european", POLISH, ";", "cp1250", new_options="--encoding cp1250"),
    Dialect("bank", [("#", "#,00", "Gebühr"), ("#", "#,00 €", "")], ";", "cp1252", "--scale 4=0"),
    Dialect("shop", [("#", "#", "'0123"), ("#", "$#", "x")], options="--scale amount=0"),
    Dialect("sql", [("'=#", "#", "'+1"), ("#", "#", "")], new_options="--dialect onebox"),
]


@dataclass(frozen=True)
class Import:
    dialect: Dialect
    has_key: bool
    schedule: tuple[int, int, int]

    @property
    def name(self) -> str:
        return f"{self.dialect.name}-{self.has_key}-{self.schedule[1]}"

    def text(self, rows: int) -> str:
        lines = [["id", "from", "to", "amount", "note"]]
        for row, (key, amount, note) in zip(range(rows), itertools.cycle(self.dialect.cells)):
            key = key.replace("#", f"{self.name}-{row}")
            lines.append([key, "bank", self.name, amount.replace("#", str(4**row)), note])
        return "".join(self.dialect.separator.join(line) + "\n" for line in lines)


@dataclass
class Ledger:
    binary: Path
    folder: Path
    url: str

    def run(self, *words: str, may_fail: bool = False) -> str:
        command = [str(self.binary), *words, "--at", self.url]
        done = subprocess.run(
            command, cwd=self.folder, capture_output=True, text=True, check=False,
            timeout=SECONDS_MAX,
        )
        if done.returncode != 0 and not (may_fail and done.stdout):
            raise SystemExit(f"{command} failed: {done.stdout}{done.stderr}")
        return done.stdout

    def send(self, job: Import, rows: int, *, is_old: bool = False) -> int:
        """Imports the first rows, and returns the number of those that took effect."""
        (self.folder / job.name).write_bytes(job.text(rows).encode(job.dialect.encoding))
        options = job.dialect.options.split() + (["--key", "id"] if job.has_key else [])
        # The files grow between the runs, and their cells are ambiguous on purpose.
        options += [] if is_old else f"{job.dialect.new_options} {ACCEPT}".split()
        summary = self.run("import", "Transfer", job.name, "--json", *options, may_fail=is_old)
        return int(json.loads(summary)["imported"])

    def check(self, job: Import, rows: int) -> None:
        response = self.run("call", "GetBalances", json.dumps({"accounts": [job.name]}))
        balance = int(json.loads(response)["balances"][0]["balance"])
        effects = [balance // 4**row % 4 for row in range(rows)]
        marks = {it["name"]: it["rows"] for it in json.loads(self.run("imports", "--json"))}
        if effects != [1] * rows or marks[job.name] != rows:
            raise SystemExit(f"{job.name}: effects {effects}, and {marks[job.name]} marks")


@contextmanager
def serve(binary: Path, folder: Path) -> Iterator[Ledger]:
    with socket.create_server(("127.0.0.1", 0)) as free:
        address = free.getsockname()
    listen = f"127.0.0.1:{address[1]}"
    command = [str(binary), "serve", "--listen", listen]
    with (
        (folder / "node.log").open("w") as log,
        subprocess.Popen(command, cwd=folder, stdout=log, stderr=log) as node,
    ):
        try:
            deadline = time.monotonic() + SECONDS_MAX
            while "serving " not in (output := (folder / "node.log").read_text()):
                if node.poll() is not None or time.monotonic() > deadline:
                    raise SystemExit(f"{binary} has not started: {output}")
                time.sleep(0.05)
            yield Ledger(binary, folder, f"http://{listen}")
        finally:
            node.terminate()


def begin(ledger: Ledger, jobs: list[Import]) -> None:
    names = ["bank", *(job.name for job in jobs)]
    accounts = [{"id": name, "currency": "EUR", "mayBeNegative": True} for name in names]
    ledger.run("call", "OpenAccounts", json.dumps({"accounts": accounts}))
    for job in jobs:
        if ledger.send(job, job.schedule[0], is_old=True) == 0:
            raise SystemExit(f"{job.name}: release 0.2.0 has imported no row")


def proceed(ledger: Ledger, jobs: list[Import], stage: int) -> None:
    for job in jobs:
        if rows := job.schedule[stage]:
            ledger.send(job, rows)
            ledger.send(job, rows)
            ledger.check(job, rows)


def main() -> None:
    if len(sys.argv) != 3:
        raise SystemExit(__doc__)
    old, new = (Path(path).resolve() for path in sys.argv[1:])
    jobs = [Import(*job) for job in itertools.product(DIALECTS, [False, True], SCHEDULES)]
    with tempfile.TemporaryDirectory() as folder:
        with serve(old, Path(folder)) as ledger:
            begin(ledger, jobs)
        with serve(new, Path(folder)) as ledger:
            proceed(ledger, jobs, 1)
            print(ledger.run("cluster", "format", "activate"), end="")
            proceed(ledger, jobs, 2)
    print(f"{len(jobs)} imports of {len(DIALECTS)} kinds of files have each of {ROWS} rows once")


if __name__ == "__main__":
    main()
