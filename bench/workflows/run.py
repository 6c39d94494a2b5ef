#!/usr/bin/env python3
"""Measures completed workflows of three steps per second, in onebox and in Restate."""

import argparse
import shutil
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory

import restate
from servers import HERE, fetch, payments


@dataclass(order=True)
class Result:
    rate: float
    median_ms: float


@dataclass
class Load:
    by_calls: bool
    clients: int
    seconds: int

    def on_onebox(self, binary: Path) -> Result:
        with TemporaryDirectory() as data, payments(binary, data) as url:
            result = self.generate(url, "/v1/tallies")
            stored = int(fetch(f"{url}/v1/counters/done")["value"])
        if stored < round(result.rate * self.seconds):
            raise SystemExit(f"onebox has reported more workflows than the {stored} stored ones")
        return result

    def on_restate(self, partitions: int) -> Result:
        with TemporaryDirectory() as folder, restate.node(folder, partitions) as url:
            return self.generate(url, "/Tally/%d/run")

    def generate(self, url: str, path: str) -> Result:
        # A new server may delay its first workflow.
        fetch(url + path.replace("%d", "first"), {"account": "first", "byCalls": False})
        warm_up = self.seconds // 2
        command = ["wrk", "-t1", f"-c{self.clients}", f"-d{1 + warm_up + self.seconds}s"]
        command += ["--timeout", "60s", "--script", str(HERE / "tally.lua"), url, "--", path]
        command += [str(self.by_calls).lower(), str(warm_up), str(self.seconds)]
        last_line = subprocess.check_output(command, text=True).splitlines()[-1]
        completed, median, problem = last_line.split("\t")
        if problem or completed == "0":
            raise SystemExit(f"{self} has failed at {path}: {problem or 'no workflow completed'}")
        result = Result(int(completed) / self.seconds, float(median) / 1000)
        print(self, path, result, file=sys.stderr)
        return result


def summarize(results: list[Result]) -> tuple[float, str]:
    """Returns the rate of the median run, and the cells of a system."""
    middle = sorted(results)[len(results) // 2]
    spread = f"{min(results).rate:,.0f} to {max(results).rate:,.0f}"
    return middle.rate, f"{middle.rate:,.0f} ({spread}) | {middle.median_ms:,.1f} ms"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path, help="the binary of examples/payments")
    parser.add_argument("--seconds", type=int, default=10, help="of a run, without its warm-up")
    parser.add_argument("--runs", type=int, default=3)
    parser.add_argument("--clients", type=int, nargs="+", default=[256])
    parser.add_argument("--partitions", type=int, default=1, help="of Restate")
    arguments = parser.parse_args()
    if min(arguments.seconds, arguments.runs, arguments.partitions, *arguments.clients) < 1:
        parser.error("all numbers must be at least 1")
    if not shutil.which("wrk"):
        parser.error("the load generator wrk is missing; on Debian, run `apt-get install wrk`")
    restate.prepare()

    print("| steps | clients | onebox, per second | p50 | Restate, per second | p50 | ratio |")
    print("|---|---|---|---|---|---|---|")
    for steps in ["local", "calls"]:
        for clients in arguments.clients:
            load = Load(steps == "calls", clients, arguments.seconds)
            ours, theirs = [], []
            for _ in range(arguments.runs):
                ours.append(load.on_onebox(arguments.binary.resolve()))
                theirs.append(load.on_restate(arguments.partitions))
            (our_rate, our_cells), (their_rate, their_cells) = summarize(ours), summarize(theirs)
            cells = f"{our_cells} | {their_cells} | {our_rate / their_rate:.1f}"
            print(f"| {steps} | {clients} | {cells} |", flush=True)


if __name__ == "__main__":
    main()
