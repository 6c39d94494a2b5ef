"""Each function lets one real program write a random table for each seed, in its usual formats."""

import json
import re
from dataclasses import dataclass
from datetime import datetime, timedelta
from pathlib import Path

import pandas as pd
import spreadsheet
from processes import output, server, unprivileged
from tables import EPOCH, Table, item_of

POSTGRES = Path("target/postgres/bin").resolve()
SCALARS = {
    "title": "text", "remark": "text", "whole": "bigint", "cents": "decimal(20,2)",
    "ratio": "double precision", "flag": "boolean", "size": "text", "moment": "datetime(3)",
    "due": "date", "span": "time",
}
ALL = {
    **SCALARS, "moment": "timestamptz", "span": "interval", "content": "bytea", "tags": "text[]",
    "counts": "bigint[]",
}


@dataclass
class Export:
    format: str
    file: Path
    table: Table
    options: str  # Those with which a user describes the format.
    has_header: bool = True
    has_cents: bool = False  # Else the column `cents` has two decimal places.


def literal(value):
    match value:
        case None:
            return "null"
        case bool() | int() | float():
            return str(value)
        case list():
            return f"array[{','.join(map(literal, value))}]" if value else "'{}'"
        case bytes():
            return f"'\\x{value.hex()}'"
        case timedelta():
            return f"'{value.days} {timedelta(seconds=value.seconds)}'"
        case datetime():
            return f"'{value.replace(tzinfo=None)}'"
    return "'" + str(value).replace("'", "''") + "'"


def statements(table, types):
    columns = ",".join(f"{column} {types.get(column, 'bigint')}" for column in table.columns)
    rows = ",".join(f"({','.join(map(literal, row.values()))})" for row in table.rows)
    return f"drop table if exists t; create table t ({columns}); insert into t values {rows};"


def postgres(folder, seeds, _node):
    def psql(text):
        return output(POSTGRES / "psql", "-XqUtest", "-vON_ERROR_STOP=1", "-h", folder, "postgres", "-c", text)

    output(*unprivileged(), POSTGRES / "initdb", "-Utest", "-EUTF8", "--no-locale", "-N", folder / "db")
    command = [*unprivileged(), POSTGRES / "postgres", "-FD", folder / "db", "-k", folder, "-h", ""]
    with server(command, folder / "log", lambda: psql("select")):
        for seed in seeds:
            table = Table(f"postgres {seed}", list(ALL), digits=18)
            psql("set timezone = 'UTC';" + statements(table, ALL))
            zone = table.random.choice(["UTC", "Asia/Kolkata", "America/New_York"])
            for kind, options in [("text", "--dialect postgres"), ("csv", "--dialect postgres-csv")]:
                file = folder / f"{seed}.{kind}"
                file.write_bytes(psql(f"set timezone = '{zone}'; copy t to stdout (format {kind}, header)"))
                yield Export(f"COPY {kind}", file, table, options)


def mariadb(folder, seeds, _node):
    def client(text):
        flags = ["--batch", "--binary-mode", "--default-character-set=utf8mb4"]
        return output("mariadb", *common, "--protocol=socket", *flags, text=text)

    with_quotes = "fields terminated by ',' optionally enclosed by '\"'"
    common = ["--no-defaults", f"--socket={folder}/socket"]
    command = [*unprivileged(), "/usr/sbin/mariadbd", *common, f"--datadir={folder}", "--skip-networking"]
    command += ["--skip-grant-tables", "--skip-innodb", "--default-storage-engine=myisam"]
    with server(command, folder / "log", lambda: client("create database d charset utf8mb4")):
        for seed in seeds:
            table = Table(f"mariadb {seed}", list(SCALARS), digits=18)
            client("use d; set sql_mode = 'NO_BACKSLASH_ESCAPES';\n" + statements(table, SCALARS))
            for kind, clause in [("mysql", ""), ("mysql-csv", with_quotes)]:
                file = folder / f"{seed}.{kind}"
                client(f"select * from d.t into outfile '{file}' {clause}")
                yield Export(f"OUTFILE {kind}", file, table, f"--dialect {kind}", has_header=False)
            # This format writes the text NULL like a missing value.
            if not any("NULL" in row.values() for row in table.rows):
                file = folder / f"{seed}.batch"
                file.write_bytes(client("select * from d.t"))
                yield Export("--batch", file, table, "--dialect mysql-batch")


def pandas(folder, seeds, _node):
    for seed in seeds:
        # A missing value turns a column of integers into floats.
        table = Table(f"pandas {seed}", list(ALL), digits=15)
        file = folder / f"{seed}.csv"
        pd.DataFrame(table.rows).to_csv(file, index=table.random.random() < 0.5)
        yield Export("to_csv", file, table, "--dialect pandas")

        table = Table(f"pandas json {seed}", [it for it in ALL if it not in ("content", "ratio")], digits=12)
        file = folder / f"{seed}.jsonl"
        # By default, pandas prints 5507952.34 as 5507952.3399999999, which `--scale` rejects.
        forms = {"date_format": "iso", "double_precision": 2}
        pd.DataFrame(table.rows).to_json(file, orient="records", lines=True, **forms)
        yield Export("to_json", file, table, "")


def sheet(seed, extension):
    table = Table(f"{extension} {seed}", list(SCALARS), digits=14)
    for row in table.rows:
        for column, value in row.items():
            if isinstance(value, str):
                # A cell keeps neither tabs nor carriage returns.
                row[column] = value.replace("\t", "_").replace("\r", "")
            elif isinstance(value, datetime) and extension == "csv":
                # LibreOffice can print second 20 as 19.99. A 128th of a day is exact in a float.
                row[column] = value - (value - EPOCH) % (timedelta(days=1) / 128)
    return table


def libreoffice(folder, seeds, _node):
    csv = "csv:Text - txt - csv (StarCalc):{},34,76,1,,0,false,true,true"
    profile = f"-env:UserInstallation={(folder / 'profile').as_uri()}"
    for name, target, options in [
        ("xlsx", "xlsx", ""),
        ("English", csv.format(ord(",")), "--dialect spreadsheet --decimal point --dates mdy"),
        ("German", csv.format(ord(";")), "--dialect spreadsheet --decimal comma --dates dmy"),
    ]:
        extension = target.partition(":")[0]
        (folder / name).mkdir()
        tables = {folder / name / f"{seed}.fods": sheet(seed, extension) for seed in seeds}
        for file, table in tables.items():
            file.write_text(spreadsheet.document(table, is_german=name == "German"))
        output("soffice", profile, "--headless", "--convert-to", target, "--outdir", folder / name, *tables)
        for file, table in tables.items():
            written = file.with_suffix(f".{extension}")
            # Rarely, LibreOffice still prints a hundredth of a second too little.
            if extension != "csv" or not re.search(rb":\d\d[.,]99", written.read_bytes()):
                yield Export(name, written, table, options)


def onebox(folder, seeds, node):
    for seed in seeds:
        table, tenant = Table(f"onebox {seed}", list(ALL), digits=18), node.new_tenant()
        for row in table.rows:
            node.call("/items", {"item": item_of(row)}, tenant)
        done = node.run(tenant, "sql", "--csv", f"select {','.join(table.columns)} from items")
        done.check_returncode()
        file = folder / f"{seed}.csv"
        file.write_bytes(done.stdout)
        yield Export("sql --csv", file, table, "--dialect onebox", has_cents=True)

        file = folder / f"{seed}.jsonl"
        items = json.loads(node.call("/items", tenant=tenant))["items"]
        file.write_text("".join(json.dumps(item) + "\n" for item in items))
        yield Export("API", file, table, "", has_cents=True)


WRITERS = {it.__name__: it for it in [postgres, mariadb, pandas, libreoffice, onebox]}
