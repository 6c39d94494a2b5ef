"""Writes the rustdoc JSON of the crates with public items into CHECKOUT/target/doc.

Usage: document_crates.py CHECKOUT

It uses the libraries from `build-services`, because `cargo doc` would check all dependencies again.
"""

import json
import os
import re
import subprocess
import sys
from pathlib import Path

CRATES = ["onebox", "onebox_schema", "onebox_script", "onebox_service", "onebox_simulator",
          "onebox_api", "onebox_verbs"]

os.chdir(sys.argv[1])
os.environ["RUSTC_BOOTSTRAP"] = "1"
messages = [json.loads(line) for line in Path("artifacts.jsonl").read_text().splitlines()]
metadata = json.loads(subprocess.check_output(["cargo", "metadata", "--no-deps", "--format-version", "1"]))
libraries = [it for it in messages if it["reason"] == "compiler-artifact" and it["target"]["kind"] != ["bin"]]
by_stem = {Path(file).stem: it for it in libraries for file in it["filenames"]}


def linked(library: dict) -> dict[str, dict]:
    """Returns the libraries that one was compiled with. A crate can have several builds."""
    listing = subprocess.check_output(["rustc", "-Zls=root", library["filenames"][0]], text=True)
    stems = [f"lib{it}" for it in re.findall(r"^\d+ (\S+)", listing, re.MULTILINE)]
    return {by_stem[it]["target"]["name"]: by_stem[it] for it in stems if it in by_stem}


folders = sorted({Path(file).parent for it in libraries for file in it["filenames"]})
by_name = {it["target"]["name"]: it for it in libraries}
by_name |= linked(by_name["onebox"])
for name in filter(by_name.__contains__, CRATES):
    library = by_name[name]
    package = next(it for it in metadata["packages"] if it["id"] == library["package_id"])
    direct = {it["name"].replace("-", "_") for it in package["dependencies"]}
    variables = {"CARGO_PKG_VERSION": package["version"], "CARGO_PKG_NAME": package["name"]}
    for it in messages:
        if it["reason"] == "build-script-executed" and it["package_id"] == package["id"]:
            variables |= dict(it["env"], OUT_DIR=it["out_dir"])
    subprocess.check_call([
        "rustdoc", library["target"]["src_path"], "--crate-name", name, "--edition", package["edition"],
        "-Zunstable-options", "--output-format=json", "--out-dir=target/doc",
        *(f"-Ldependency={it}" for it in folders),
        *(f'--cfg=feature="{it}"' for it in library["features"]),
        *(f"--extern={crate}={it['filenames'][0]}" for crate, it in linked(library).items() if crate in direct),
    ], env=os.environ | variables)
