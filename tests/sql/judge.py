"""Runs random queries on onebox and on PostgreSQL, and exits with 1 if an answer differs."""

import argparse
import contextlib
import functools
import itertools
import json
import math
import re
import shutil
import signal
import sys
import tempfile
import time
from collections.abc import Generator
from pathlib import Path
from random import Random

import mistakes
import servers
from answers import Failure, unmatched
from methods import Method, draw_method
from queries import Query, retry, well_typed
from report import Report, Trial
from schema import Schema
from scope import Scope

QUERIES_PER_SCHEMA = 2000
METHODS_PER_SCHEMA = 16
# The codes with which onebox and PostgreSQL fail on a row.
ROW_FAILURES = {"INVALID_ARGUMENT", "OUT_OF_RANGE"}
DATA_EXCEPTION = "22"


class Round:
    """The schema, the rows and the queries of one seed."""

    def __init__(self, seed: int, postgres: servers.Postgres, report: Report) -> None:
        self._seed, self._postgres, self._report = seed, postgres, report
        self._schema = Schema(Random(seed))

    def run(self, binaries: Path, folder: Path) -> Generator[None]:
        """Yields after each query."""
        self._postgres.load(self._schema)
        project = servers.Project(binaries, folder, self._schema)
        methods = self._build(project)
        with project.serving() as node:
            for number in range(QUERIES_PER_SCHEMA):
                s = self._scope(f"query {number}")
                share = s.random.random()
                if share < 0.04:
                    self._refusal(node, s)
                elif share < 0.06:
                    reason, query = retry(mistakes.fallible, s)
                    s.used.add(reason)
                    self._query(node, s, query, reason)
                elif share < 0.09 and methods:
                    self._pages(node, s, s.pick(*methods))
                else:
                    self._query(node, s, retry(well_typed, s))
                yield

    def _scope(self, name: str) -> Scope:
        random = Random(f"{self._seed} {name}")
        depth = random.choice([0, 1, 1, 1, 1, 2, 2, 3])
        return Scope(random, self._schema, depth, set(), itertools.count())

    def _build(self, project: servers.Project) -> list[Method]:
        """Returns the methods that build. Each other one is a difference."""
        methods = [
            retry(functools.partial(draw_method, name=f"Method{it}"), self._scope(f"method {it}"))
            for it in range(METHODS_PER_SCHEMA)
        ]
        if not project.build(methods):
            return methods
        if failure := project.build([]):
            raise OSError(f"cannot build the schema of seed {self._seed}: {failure.message}")
        accepted: list[Method] = []
        for method in methods:
            if failure := project.build([*accepted, method]):
                trial = Trial(self._seed, method.used, method.query.text.onebox, "", failure, [])
                self._report.difference(trial, "a well-typed method does not build")
            else:
                accepted.append(method)
        project.build(accepted)
        return accepted

    def _refusal(self, node: servers.Node, s: Scope) -> None:
        reason, query = retry(mistakes.ill_typed, s)
        answer = node.query(query.text.onebox)
        trial = Trial(self._seed, {reason}, query.text.onebox, "", answer, [])
        if isinstance(answer, Failure) and answer.status == 400:
            self._report.refused(trial, reason)
        else:
            self._report.difference(trial, "an ill-typed query is not refused")

    def _query(self, node: servers.Node, s: Scope, query: Query, fallible: str = "") -> None:
        text = query.text
        try:
            ours = node.query(text.onebox)
        except OSError as error:
            error.add_note(f"The query of seed {self._seed} was: {text.onebox}")
            raise
        theirs = self._postgres.query(text.postgres)
        self._judge(
            Trial(self._seed, s.used, text.onebox, text.postgres, ours, theirs), query, fallible
        )

    def _pages(self, node: servers.Node, s: Scope, method: Method) -> None:
        request, text = method.call(s.random)
        ours, theirs = node.walk(method, request), self._postgres.query(text)
        used, shown = method.used | {"pages"}, json.dumps(request, ensure_ascii=False)
        trial = Trial(self._seed, used, method.query.text.onebox, text, ours, theirs, shown)
        self._judge(trial, method.query)

    def _judge(self, trial: Trial, query: Query, fallible: str = "") -> None:
        """`fallible` is the reason for which the query may fail, if it does so in both."""
        ours, theirs = trial.onebox, trial.postgres
        if isinstance(theirs, Failure):
            if not (fallible and theirs.code.startswith(DATA_EXCEPTION)):
                self._report.difference(trial, "PostgreSQL fails, by a mistake of the generator")
            elif isinstance(ours, Failure) and ours.code in ROW_FAILURES:
                self._report.failed_in_both(trial, fallible)
            else:
                self._report.difference(trial, "onebox does not fail like PostgreSQL")
        elif isinstance(ours, Failure):
            self._report.difference(trial, "onebox refuses or fails a well-typed query")
        elif detail := unmatched(query.types, ours, theirs, is_ordered=query.is_ordered):
            self._report.difference(trial, "the rows differ", detail)
        else:
            self._report.agreed(trial)


def seconds(text: str) -> int:
    if not (match := re.fullmatch(r"(\d+)([smh])", text)):
        raise argparse.ArgumentTypeError(f"'{text}' is no duration; write 30s, 1m or 2h")
    return int(match[1]) * {"s": 1, "m": 60, "h": 3600}[match[2]]


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="tests/sql/run", description=__doc__)
    parser.add_argument("--binaries", type=Path, required=True, help="the folder of onebox-server")
    parser.add_argument("--seed", type=int, help="the first seed [default: a random one]")
    end = parser.add_mutually_exclusive_group()
    end.add_argument(
        "--queries", type=int, default=QUERIES_PER_SCHEMA, help="their number [default: one seed's]"
    )
    end.add_argument("--budget", type=seconds, help="the time after which no query begins, like 1m")
    return parser.parse_args()


def main() -> None:
    arguments = parse_arguments()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    first = Random().randrange(10**9) if arguments.seed is None else arguments.seed
    began, report = time.monotonic(), Report()
    queries_max = math.inf if arguments.budget else arguments.queries
    count = 0

    def is_over() -> bool:
        return count >= queries_max or time.monotonic() - began > (arguments.budget or math.inf)

    with tempfile.TemporaryDirectory(prefix="sql-judge-") as name:
        folder = Path(name)
        folder.chmod(0o711)
        try:
            with servers.postgres(folder / "postgres") as postgres:
                for seed in itertools.count(first):
                    steps = Round(seed, postgres, report).run(
                        arguments.binaries.resolve(), folder / "node"
                    )
                    with contextlib.closing(steps):
                        for _ in steps:
                            count += 1
                            if is_over():
                                break
                    shutil.rmtree(folder / "node")
                    progress = f"{report.total} queries, {report.differed} differed"
                    print(f"seed {seed}: {progress}, {time.monotonic() - began:.0f} s", flush=True)
                    if is_over():
                        break
        finally:
            report.print()
    sys.exit(1 if report.differed else 0)


if __name__ == "__main__":
    main()
