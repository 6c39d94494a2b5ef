#!/usr/bin/env python3
"""Order entry, derived from TPC-C: onebox in both languages, PostgreSQL, and Node with SQLite.

Usage: bench/order-entry/run.py target/release

README.md in the folder above has the method. The results are not comparable with audited ones.
"""

import argparse
import contextlib
import signal
import statistics
import sys
import tempfile
import time
from collections import Counter
from dataclasses import dataclass, field
from pathlib import Path

from systems import HERE, Onebox, Postgres, Round, Sqlite, System, run

NAMES = "typescript,rust,postgres,sqlite,typescript-3,postgres-3"
TITLES = {
    "typescript": "onebox in TypeScript",
    "rust": "onebox in Rust",
    "postgres": "PostgreSQL",
    "sqlite": "Node with SQLite",
}
# The rows of `orders` and of `receipts` that the load creates for each warehouse.
LOADED_ROWS = 30_000
TRIAL_SECONDS = 2
OWN = "x where x.warehouse = d.warehouse and x.district = d.id"
# Each query counts the violations of one consistency condition.
CONDITIONS = [
    """select count(*) from warehouses w
        where ytd <> (select sum(d.ytd) from districts d where d.warehouse = w.id)""",
    f"""select count(*) from districts d
        where next_order - 1 <> (select max(x.id) from orders {OWN})
        or next_order - 1 <> (select max(x.id) from open_orders {OWN})""",
    f"""select count(*) from districts d
        where 0 <> (select max(x.id) - min(x.id) + 1 - count(*) from open_orders {OWN})""",
    f"""select count(*) from districts d
        where (select sum(line_count) from orders {OWN}) <> (select count(*) from lines {OWN})""",
]


@dataclass
class Contestant:
    system: System
    clients: int = 0
    load_seconds: float = 0
    # All transactions, also those of the trials.
    kinds: Counter[str] = field(default_factory=Counter)
    rounds: list[Round] = field(default_factory=list)
    seconds_used: float = 0
    bytes_written: int = 0

    def prepare(self, clients: list[int]) -> None:
        """Loads the rows, and chooses the number of clients with the best rate."""
        self.system.start()
        began = time.monotonic()
        self.system.load()
        self.load_seconds = time.monotonic() - began
        # The first trial warms the caches up.
        rates = {count: self.measure(count, TRIAL_SECONDS).rate for count in [clients[0], *clients]}
        self.clients = max(rates, key=lambda count: rates[count])
        trials = ", ".join(f"{rate:.0f}/s with {count}" for count, rate in rates.items())
        loaded = f"{self.system.name}: loaded in {self.load_seconds:.1f} s"
        print(f"{loaded}; {trials} clients", file=sys.stderr)
        self.system.settle(is_last=False)

    def measure(self, clients: int, seconds: float) -> Round:
        result = self.system.measure(clients, seconds)
        self.kinds.update(result.kinds)
        return result

    def add_round(self, seconds: float, is_last: bool) -> None:
        before = self.system.usage()
        result = self.measure(self.clients, seconds)
        self.system.settle(is_last)
        after = self.system.usage()
        self.rounds.append(result)
        self.seconds_used += after[0] - before[0]
        self.bytes_written += after[1] - before[1]
        micros = (after[0] - before[0]) * 1e6 / result.kinds.total()
        figures = f"{result.rate:.0f}/s, {micros:.0f} µs"
        print(f"round {len(self.rounds)}, {self.system.name}: {figures}", file=sys.stderr)

    def violations(self) -> list[str]:
        count = self.system.count
        wrong = [f"condition {n}" for n, query in enumerate(CONDITIONS, 1) if count(query)]
        loaded = LOADED_ROWS * self.system.warehouses
        orders = count("select count(*) from orders") - loaded
        receipts = count("select count(*) from receipts") - loaded
        sent, paid = self.kinds["order"], self.kinds["pay"]
        if not sent * self.system.placed_share_min <= orders <= sent or receipts != paid:
            wrong.append(f"{orders} orders and {receipts} receipts after {dict(self.kinds)}")
        return wrong

    def median(self, figure: str) -> float:
        return float(statistics.median(getattr(it, figure) for it in self.rounds))

    def per_transaction(self, total: float) -> float:
        return total / sum(it.kinds.total() for it in self.rounds)


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    add = parser.add_argument
    add("binaries", type=Path, help="the folder with onebox-server and wholesale")
    add("--systems", default=NAMES, help="default: %(default)s; -3 stands for three nodes")
    add("--other", nargs=3, action="append", default=[], metavar=("NAME", "SERVER", "PROJECT"),
        help="also runs this TypeScript project on this generic server")
    add("--clients", default="8,16,32,64", help="each system gets its best; default: %(default)s")
    add("--warehouses", type=int, default=2, help="default: %(default)s")
    add("--seconds", type=int, default=10, help="of each round; default: %(default)s")
    add("--rounds", type=int, default=3, help="default: %(default)s")
    options = parser.parse_args()
    if unknown := set(options.systems.split(",")) - set(NAMES.split(",")):
        parser.error(f"there is no system {unknown.pop()!r}; choose from {NAMES}")
    return options


def create(name: str, area: Path, options: argparse.Namespace) -> System:
    kind, _, nodes = name.partition("-")
    common, count = (name, area, options.warehouses), int(nodes or 1)
    if kind == "postgres":
        return Postgres(*common, standbys=count - 1)
    if kind == "sqlite":
        return Sqlite(*common)
    binary, project = ("wholesale", None) if kind == "rust" else ("onebox-server", HERE / kind)
    return Onebox(*common, (options.binaries.resolve() / binary, project), count)


def title(name: str) -> str:
    kind, _, nodes = name.partition("-")
    return TITLES[kind] + (", three nodes" if nodes else "") if kind in TITLES else name


def report(all: list[Contestant]) -> bool:
    """Prints the table. Returns true if the data of each system is consistent."""
    print("\n| system | clients | per second | p50 ms | p99 ms | CPU µs | bytes written | load s |")
    print("|---" + "|--:" * 7 + "|")
    for it in all:
        micros, written = map(it.per_transaction, (it.seconds_used * 1e6, it.bytes_written))
        print(
            f"| {title(it.system.name)} | {it.clients} | {it.median('rate'):,.0f} "
            f"| {it.median('p50'):.1f} | {it.median('p99'):.1f} "
            f"| {micros:.0f} | {written:,.0f} | {it.load_seconds:.1f} |"
        )
    wrong = [f"{it.system.name}: {problem}" for it in all for problem in it.violations()]
    print("", *wrong or ["The consistency conditions hold in each system."], sep="\n")
    return not wrong


def main() -> None:
    options = parse()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    with contextlib.ExitStack() as cleanup:
        area = Path(cleanup.enter_context(tempfile.TemporaryDirectory(prefix="order-entry-")))
        area.chmod(0o755)
        (area / "rows").mkdir()
        run("go", "build", "-o", area / "driver", ".", cwd=HERE / "driver")
        systems = [create(name, area, options) for name in options.systems.split(",")]
        for name, server, project in options.other:
            program = (Path(server).resolve(), Path(project))
            systems.append(Onebox(name, area, options.warehouses, program, nodes=1))
        systems[0].drive("generate")
        all = [Contestant(system) for system in systems]
        for it in all:
            cleanup.callback(it.system.stop)
            it.prepare([int(count) for count in options.clients.split(",")])
        for number in range(1, options.rounds + 1):
            for it in all:
                it.add_round(options.seconds, is_last=number == options.rounds)
        sys.exit(not report(all))


if __name__ == "__main__":
    main()
