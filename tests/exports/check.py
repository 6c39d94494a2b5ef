"""Imports random tables that real programs have written. `tests/long exports` runs this test.

With the options that describe its format, each file arrives with equal values. Without them, a
value may be missing or different only if a message names the cause.
"""

import argparse
import json
import os
import random
import re
import shutil
import sys
import tempfile
from collections import Counter
from pathlib import Path

from node import Node
from tables import item_of, without_defaults
from writers import WRITERS


def import_file(node, export, options):
    """Returns the finished command, and the stored items by id."""
    tenant, columns = node.new_tenant(), export.table.columns
    options = [*options, "--time-zone", "UTC", "--rejected", node.folder / f"{tenant}.rejected"]
    # An import that stops at a doubt stores no values to compare with its warnings.
    options += ["--if-unsure", "continue"]
    if not export.has_header:
        options += ["--columns", ",".join(columns)]
    if "cents" in columns and not export.has_cents:
        options += ["--scale", "cents=2"]
    done = node.run(tenant, "import", "Put", export.file, *options)
    items = json.loads(node.call("/items", tenant=tenant)).get("items", [])
    return done, {item.get("id"): without_defaults(item) for item in items}


def judge(node, export, is_described):
    """Returns the outcome, and the details of a failure."""
    options = [*export.options.split(), "--totals", "keep"] if is_described else []
    done, stored = import_file(node, export, options)
    expected = {str(row["id"]): item_of(row) for row in export.table.rows}
    if stored == expected and done.returncode == 0:
        return "equal", None
    text = done.stderr.decode()
    changed = {
        field: (expected.get(key, {}).get(field), item.get(field))
        for key, item in stored.items()
        for field in export.table.columns
        if item.get(field) != expected.get(key, {}).get(field)
    }
    # `sql --csv` writes the texts =1 and '=1 alike, so no option can restore both.
    lacks_apostrophes = all(wanted == f"'{found}" for wanted, found in changed.values())
    if stored.keys() == expected.keys() and lacks_apostrophes and "loses its apostrophe" in text:
        return "explained", None
    warnings = re.findall(r"warning: .*line \d.*--.*", text)
    is_warned = all(any(field in it or "--dialect" in it for it in warnings) for field in changed)
    is_rejected = done.returncode == 1 and re.search(r"line \d|--.*nothing was sent", text)
    if not is_described and is_warned and (stored.keys() == expected.keys() or is_rejected):
        return "explained", None
    return "FAILED", f"{export.file} {options}: {len(stored)} of {len(expected)} rows; {changed}\n{text}"


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("server", type=Path, help="the binary onebox-server")
    parser.add_argument("--seed", type=int, default=random.randrange(10**9), help="the first seed")
    parser.add_argument("--seeds", type=int, default=100, help="tables for each writer")
    parser.add_argument("--writer", choices=WRITERS, action="append")
    arguments = parser.parse_args()
    seeds = range(arguments.seed, arguments.seed + arguments.seeds)
    os.environ["PATH"] = f"{Path('target/node_modules/.bin').resolve()}:{os.environ['PATH']}"
    folder, failures = Path(tempfile.mkdtemp(prefix="onebox-exports-")), 0
    folder.chmod(0o755)
    with Node(arguments.server.resolve(), folder).running() as node:
        for writer in arguments.writer or WRITERS:
            (folder / writer).mkdir()
            if os.geteuid() == 0:
                shutil.chown(folder / writer, "nobody")
            counts = Counter()
            for export in WRITERS[writer](folder / writer, seeds, node):
                for mode in ["with options", "without options"]:
                    outcome, details = judge(node, export, mode == "with options")
                    counts[f"{export.format}, {mode}: {outcome}"] += 1
                    if details:
                        failures += 1
                        print(f"FAILED --writer {writer} --seeds 1 --seed {export.file.stem}: {details}")
            for name, count in sorted(counts.items()):
                print(f"{writer} {name} {count}", flush=True)
    if failures:
        sys.exit(f"{failures} imports have failed; the files are in {folder}")
    shutil.rmtree(folder)


main()
