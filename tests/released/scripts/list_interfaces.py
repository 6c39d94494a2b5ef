"""Writes the lists of commands, settings, routes, metrics and cargo features of a release.

Usage: list_interfaces.py COMMIT CHECKOUT BINARIES [LIST]...

The binaries supply each line. A list has only what the manual shows for edition 2027: nothing that
`--help` hides, and nothing in UNLISTED.
Needs the fixtures, curl, tar, and the ports 24080 to 24083 on loopback.
"""

import base64
import http.client
import json
import re
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager
from pathlib import Path
from typing import Any

RELEASED = Path(__file__).resolve().parent.parent
FROZEN = RELEASED / sys.argv[1] / "frozen"
CHECKOUT, BINARIES = Path(sys.argv[2]).resolve(), Path(sys.argv[3]).resolve()
NODE, SITE, GATEWAY, PEER = 24080, 24081, 24082, 24083
EXECUTABLES = {"rental": "released-services", "chain": "released-services"}
# These commands serve only edition 2026, or the versioned migrations of TypeScript. The route is
# part of the protocol between nodes.
UNLISTED = re.compile(r"""onebox(-server)?\ (upgrade|build\ --upgrade-runtime|push\ --migrate|migrate\ (start|switch|back|cancel))\b
                          |POST\ /onebox/v1/admin/relay""", re.VERBOSE)


def write(name: str, lines: list[str]) -> None:
    (FROZEN / "lists" / name).write_text("".join(line + "\n" for line in lines))


def run(program: str, *words: str, **variables: str) -> tuple[int, str]:
    binary = BINARIES / EXECUTABLES.get(program, program)
    ran = subprocess.run([binary, *words], env={"PROGRAM": program, "COLUMNS": "1000", **variables},
                         stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
    return ran.returncode, ran.stdout + ran.stderr


# Commands.

def commands(program: str, verb: list[str], depth: int) -> Iterator[str]:
    text, name = run(program, *verb, "-h")[1], " ".join([program, *verb])
    sections = {part.split(":\n")[0]: part for part in text.split("\n\n")}
    usage = re.search(r"Usage: .*", text)[0]
    required = re.findall(r"--[a-z-]+", usage)
    arguments = re.findall(r"^  ([<\[]\w+[>\]](?:\.\.\.)?)", sections.get("Arguments", ""), re.MULTILINE)
    yield " ".join([name, ":", *arguments, *required])
    for part in (it for section in sections.values() for it in re.split(r"\n(?=  -\w, | {6}--)", section)[1:]):
        short, flag, value = re.match(r" +(-\w)?,? ?(--[a-z-]+)( <)?", part).groups()
        part = " ".join(part.split())
        values = re.search(r"\[possible values: (.*?)\]", part)
        variable = re.search(r"\[env: (\w+)", part)
        kind = "=" + (values[1].replace(", ", "|") if values else "VALUE") if value else ""
        if flag != "--help":
            yield f"{name} {flag}{kind}" + (f" ${variable[1]}" if variable else "")
            if short:
                yield f"{name} {short}"
    if "COMMAND" in text and depth > 0:
        for child in re.findall(r"^  ([a-z][a-z-]*)(?:  |$)", text, re.MULTILINE):
            if child != "help":
                yield from commands(program, verb + [child], depth - 1)


def list_commands() -> None:
    lines = [
        "# VERB : ARGUMENTS AND REQUIRED FLAGS",
        "# VERB --SWITCH, or VERB --FLAG=VALUES, and the variable that replaces the flag",
        *commands("rental", [], 9),
        # Below the name of a service, `chain` has the commands of `rental`.
        *commands("chain", [], 1),
    ]
    # The test starts a process for each verb, so a program lacks the lines of the previous ones.
    for program in ["onebox-server", "onebox"]:
        listed = {it.partition(" ")[2] for it in lines if not it.startswith("chain ")}
        own = [it for it in commands(program, [], 9) if not UNLISTED.match(it)]
        added = [it for it in own if it.partition(" ")[2] not in listed]
        for line in own:
            verb, is_verb, _ = line.partition(" :")
            if line in added or (is_verb and any(it.startswith(f"{verb} ") for it in added)):
                lines.append(line)
    write("commands.txt", lines)


def list_settings() -> None:
    lines = ["# SETTING VARIABLE and valid values in TOML, of which the first is the default"]
    for name, default in re.findall(r"^  ([a-z_.]+) \[default: (.*)\]$", run("rental", "serve", "-h")[1], re.MULTILINE):
        variable = "ONEBOX_" + name.upper().replace(".", "_")
        error = run("rental", "keyring", "show", **{variable: "?"})[1]
        assert "is not a setting" not in error, error
        others = re.findall(r"`([\w-]+)`", error.partition("unknown variant")[2].partition("expected")[2].split("\n")[0])
        others = ["required", "none"] if name == "gateway.authentication" else others
        values = ["" if default == "empty" else default] + [it for it in others if it != default]
        values = [it.replace(" ", "") if re.fullmatch(r"\d+|true|false|\[.*\]", it) else json.dumps(it) for it in values]
        lines.append(" ".join([name, variable, *values]))
    write("settings.txt", lines)


def list_features() -> None:
    metadata = subprocess.check_output(["cargo", "metadata", "--no-deps", "--format-version", "1"], cwd=CHECKOUT)
    package = next(it for it in json.loads(metadata)["packages"] if it["name"] == "onebox")
    write("cargo-features.txt", sorted(package["features"]))


# Routes. Each exchange may keep values of its response, which replace {NAME} in later requests.

def request(line: str, body: Any = None, keep: dict[str, str] | None = None, **headers: str) -> dict[str, Any]:
    method, path = line.split(" ")
    sent = {name.replace("_", "-"): value for name, value in headers.items()}
    if body is not None and "Content-Type" not in sent:
        sent["Content-Type"], body = "application/json", json.dumps(body)
    return {"method": method, "path": path, "headers": sent, "body": body or "", "keep": keep or {}}


def grpc(path: str, **headers: str) -> dict[str, Any]:
    return request(f"POST /{path}", "\0" * 5, Content_Type="application/grpc", **headers)


def empty_exchanges() -> list[dict[str, Any]]:
    """Returns requests for a new node."""
    module = base64.b64encode((FROZEN / "service/function/visit.wasm").read_bytes()).decode()
    tool, api, admin = {"name": "saw", "shelf": "a", "cents": 1}, "/onebox/v1", "/onebox/v1/admin"
    pull, trace = f"{api}/subscriptions/labels", "00-" + "1" * 32 + "-" + "2" * 16 + "-01"
    spec = {"when": {"@type": "type.googleapis.com/rental.v1.ListCountersRequest"}}
    pages = "/ /health/live /health/ready /metrics /docs /openapi.json /console /web/ /web/index.html"
    return [
        *(request(f"GET {path}") for path in pages.split() + ["/web/client.mjs", f"{api}/login"]),
        request(f"POST {admin}/recording", {}),
        request(f"POST {api}/tenants", {"name": "acme", "partition": 0}),
        request("POST /v1/tools", tool, {"request": "onebox-request-id", "position": "onebox-position"},
                Idempotency_Key="first", traceparent=trace),
        request("POST /v1/tools", tool, Idempotency_Key="first"),
        request("POST /v1/tools", tool),
        request("POST /v1/tools", {"nane": "saw"}),
        request("POST /v1/tools", tool, Onebox_Tenant="acme", Onebox_Timeout="30s"),
        request("POST /v1/counters/a:count"),
        request("PATCH /v1/shops/1/offers/2?update_mask=price", {"price": {"currencyCode": "EUR", "units": "1"}}),
        request("POST /v1/customers", {"email": "no address", "password": "a"}),
        request("POST /v1/customers", {"email": "ann@rental.example", "password": "a"}, {"login": "/token"}),
        request("POST /v1/logins", {"email": "ann@rental.example", "password": "b"}),
        request("GET /v1/me", Authorization="Bearer {login}"),
        request("DELETE /v1/logins", Authorization="Bearer {login}"),
        request("GET /v1/me", Authorization="Bearer {login}"),
        request("POST /v1/customers/2:remind", {"topic": "a", "delay": "86400s"}),
        request(f"POST {api}/calls/rental.v1.Rental/GetCounter", {"name": "a"}),
        request(f"GET {api}/watches?path=/v1/counters/a&path=/v1/tools", Accept="text/event-stream"),
        request("HEAD /v1/tools"),
        request("DELETE /v1/tools"),
        request("GET /v1/tools?shelf=a", Onebox_Read="linearizable"),
        request("GET /v1/tools", Onebox_Read="stale"),
        request("GET /v1/tools", Onebox_Read="at-least {position}"),
        request("GET /v1/tools", Onebox_At_Least="{position}"),
        request("GET /v1/tools", Accept="text/event-stream"),
        request("GET /v1/tools", Origin="http://localhost:3000"),
        request("OPTIONS /v1/tools", Origin="http://localhost:3000", Access_Control_Request_Method="POST"),
        # A node rejects an invalid value, and an unknown header with its prefix.
        *(request("GET /v1/tools", **{name: "?"})
          for name in ["Onebox_Tenant", "Onebox_Timeout", "Onebox_Read", "Onebox_At_Least", "Onebox_Unknown"]),
        request(f"GET {api}/events", Accept="text/event-stream", Last_Event_ID="?"),
        request(f"GET {api}/requests/{{request}}"),
        request(f"GET {api}/events?type=ToolAdded&limit=1&wait=1", keep={"event": "/next"}),
        request(f"GET {api}/events?after={{event}}"),
        request(f"GET {api}/events?after=now", Accept="text/event-stream"),
        request(f"POST {api}/calls", '{"method": "Count", "request": {}, "tenant": "acme", "idempotencyKey": "a"}\n',
                Content_Type="application/x-ndjson"),
        request(f"GET {api}/traces?slow_ms=0"),
        request(f"POST {api}/quotas", {"tenant": "acme", "reset": False, "quota": {
            "requestsPerSecond": 0, "bytes": 0, "keys": 0, "subscriptions": 0, "messages": 0}}),
        request(f"GET {api}/usage?after="),
        request(f"PUT {pull}", {"types": ["ToolAdded"], "start": "beginning"}),
        request(f"GET {api}/subscriptions"),
        request(f"GET {pull}"),
        request(f"POST {pull}:pull", {"limit": 1, "wait": 20, "lease": 60}, {"ack": "/ack"}),
        request(f"POST {pull}:ack", {"ack": "{ack}"}),
        *(request(f"POST {pull}:{action}", {}) for action in ["pause", "resume", "resend"]),
        request(f"POST {pull}:seek", {"to": "beginning"}),
        request(f"DELETE {pull}"),
        request(f"GET {api}/messages"),
        request(f"POST {api}/outboxes/rental:retry", {}),
        request(f"POST {api}/sources/rental:retry", {}),
        request(f"POST {api}/outboxes/rental:return", {"through": 1}),
        request(f"POST {api}/outboxes/rental:skip", {"through": 1}),
        request(f"POST {api}/outboxes/rental:reset", {}),
        request(f"POST {api}/sources/rental:seek", {"to": "beginning"}),
        request(f"POST {api}/messages:receive", "", Content_Type="application/protobuf"),
        request(f"POST {api}/events:read", "", Content_Type="application/protobuf"),
        request(f"GET {api}/specs"),
        request(f"POST {api}/specs:run", spec),
        request(f"GET {admin}/cluster", keep={"node": "/node"}),
        request(f"POST {admin}/cluster", {"action": "drain", "node": "{node}"}),
        request(f"GET {admin}/schema"),
        request(f"GET {admin}/health"),
        request(f"GET {admin}/plan"),
        request(f"GET {admin}/openapi.json"),
        request(f"POST {admin}/activate", {}),
        request(f"POST {admin}/pause", {}),
        request(f"POST {admin}/resume", {}),
        request(f"POST {admin}/partitions", {"total": "2"}),
        request(f"POST {admin}/keys", {"name": "ann", "tenants": "acme", "roles": "events", "days": "30"}),
        request(f"GET {admin}/keys", keep={"key": "/keys/0/id"}),
        request(f"POST {admin}/revoke-key", {"id": "{key}"}),
        request("GET /v1/tools", Onebox_Tenant="missing"),
        request(f"GET {admin}/rows?table=tools&search=saw"),
        request(f"GET {admin}/rows?table=tools&index=by_name&where.name=saw&order=descending"),
        request(f"GET {admin}/count?table=tools"),
        request(f"GET {admin}/events?type=ToolAdded&search=saw"),
        request(f"GET {admin}/request?request={{request}}&position={{position}}"),
        request(f"GET {admin}/traffic"),
        request(f"GET {admin}/sql"),
        request(f"POST {admin}/sql", {"query": "select id from tools", "timeout": "30s", "limit": "1",
                                      "stale": "true", "run": "first"}),
        request(f"GET {admin}/changes"),
        request(f"GET {admin}/timers", keep={"timer": "/timers/0/id"}),
        request(f"POST {admin}/timers", {"action": "cancel", "id": "{timer}"}),
        request(f"GET {admin}/move?tenant=acme"),
        request(f"POST {admin}/move", {"tenant": "acme", "action": "start", "partition": "1"}),
        request(f"POST {admin}/functions", {"action": "store", "name": "visit.wasm", "code": module}),
        request(f"GET {admin}/functions"),
        request(f"POST {admin}/batch", {"run": "first", "code": module, "input": "", "fuel": "1000000"}),
        request(f"GET {admin}/batch?run=first&from=0"),
        request(f"POST {admin}/faults", {"fault": "slowDisk", "seconds": "1"}),
        grpc("rental.v1.Rental/Count", grpc_timeout="30S"),
        grpc("rental.v1.Rental/Count", grpc_timeout="?"),
        *map(grpc, ["onebox.v1.Calls/Stream", "onebox.v1.Events/Stream", "onebox.spec.v1.SpecService/About",
                    "onebox.spec.v1.SpecService/Run", "grpc.health.v1.Health/Check", "grpc.health.v1.Health/Watch",
                    "grpc.reflection.v1.ServerReflection/ServerReflectionInfo",
                    "grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo"]),
    ]


def node_exchanges() -> list[dict[str, Any]]:
    """Returns requests for the fixture `node`."""
    api, admin, acme = "/onebox/v1", "/onebox/v1/admin", {"Onebox_Tenant": "acme"}
    consumer, webhook = f"{api}/consumers/visits", f"{api}/subscriptions/notes"
    row = {"method": "Count", "request": {"name": "a"}, "importName": "stream", "row": "1"}
    options = {"parallel": 2, "parkAfter": 3, "parkAfterSeconds": 60, "pauseIfGone": True}
    return [
        request("POST /v1/rentals", {"customer": 1, "needsConfirmation": True}, Prefer="wait=1", **acme),
        request("GET /v1/rentals/9", Prefer="wait=1", **acme),
        request("GET /v1/counters?pageSize=1", keep={"page": "/nextPageToken"}, **acme),
        request("GET /v1/counters?pageToken={page}", **acme),
        *(request("POST /v1/notes", {}, Idempotency_Key=key) for key in ["key", '"key"']),
        *(request("POST /v1/probes/unknown", {}, Idempotency_Key="refused") for _ in range(2)),
        # The node supports only the first encoding, for which the body is invalid.
        *(request("POST /v1/notes", {}, Content_Encoding=it) for it in ["gzip", "unknown"]),
        *(request(f"POST {api}/calls", json.dumps(row) + "\n", Content_Type="application/x-ndjson") for _ in range(2)),
        request(f"GET {admin}/imports"),
        request(f"POST {admin}/inspect-import", {"name": "stream", "rows": "1"}),
        request(f"POST {admin}/search-imports", {"rows": "1"}),
        request(f"POST {admin}/note-import", {"name": "stream", "notes": "{ }", "epoch": "0", "version": "0", "marks": "1"}),
        request(f"POST {admin}/forget-import", {"name": "stream"}),
        request(f"GET {admin}/outside-calls", **acme),
        request("POST /webhooks/notices", {"id": "unsigned"}),
        request(f"GET {admin}/workflows?state=running", **acme),
        request(f"GET {admin}/workflows?run=9", **acme),
        request(f"GET {admin}/stuck?partitions=0,1"),
        request(f"POST {admin}/workflows", {"action": "cancel", "run": "9"}, **acme),
        request(f"POST {admin}/workflows", {"action": "abandon", "run": "10"}, **acme),
        request(f"GET {api}/subscriptions/tools", **acme),
        # The cluster is paused and the tenant has no such event, so nothing is sent.
        request(f"PUT {webhook}", {"url": f"http://127.0.0.1:{NODE}/", "types": ["NoteAdded"], "orderBy": "author", **options}),
        request(f"PATCH {webhook}", {"secret": "whsec_" + "A" * 32, "overlapSeconds": 1, **options}),
        # Only a build with the feature `kafka` would accept a valid topic.
        request(f"PUT {consumer}", {"topic": "?", "methods": {"*": "Count"}, "start": "end"}),
        request(f"GET {api}/consumers"),
        request(f"GET {consumer}"),
        *(request(f"POST {consumer}:{action}", {}) for action in ["pause", "resume", "retry", "discard", "reset"]),
        # The consumer has no partition yet. The invalid body tells its 404 from that of a missing route.
        *(request(f"POST {consumer}:seek", {"partition": 0, "offset": it}) for it in [1, "?"]),
        request(f"DELETE {consumer}"),
        request(f"GET {admin}/person-data?person=1&kind=customer", **acme),
        request(f"GET {admin}/person?person=2&kind=customer", **acme),
        request(f"GET {admin}/replica"),
        request(f"GET {admin}/partitions"),
        request(f"GET {admin}/confirmed?partition=0"),
        request(f"POST {admin}/copy-rows", {"reader": "1" * 16, "format": "99"}),
        request(f"POST {admin}/copy-log", {"reader": "1" * 16, "format": "99", "from": "1", "last": "2"}),
        request(f"POST {admin}/copy-keyring", {}),
        request(f"POST {admin}/recover-replica", {}),
        request(f"POST {admin}/accept-lost-causes", {"partition": "0"}),
        # Each of these requests lacks a required field, so it changes nothing.
        request(f"GET {admin}/person-erasure"),
        *(request(f"POST {admin}/{it}", {}) for it in [
            "erase-tenant", "erase-person", "activate-keyring", "spare-keyring", "fence", "activate-format",
            "add-member", "promote-member", "transfer-leadership", "remove-member", "drain-node"]),
    ]


def pushed_exchanges() -> list[dict[str, Any]]:
    """Returns requests for the fixture `pushed`."""
    admin, acme = "/onebox/v1/admin", {"Onebox_Tenant": "acme"}
    repair = {"name": "a", "reason": "a test", "events": json.dumps({"type": "Counted", "data": {"name": "a"}})}
    code = base64.b64encode((FROZEN / "bundles/dropped.onebox").read_bytes()).decode()
    rollback = {"action": "rollback", "version": "{version}", "revisions": "{revisions}", "acceptLoss": "false",
                "unchecked": "false", "cursor": "start"}
    return [
        request("GET /web/"),
        request(f"GET {admin}/duplicates", **acme),
        request(f"GET {admin}/timers", **acme),
        request(f"POST {admin}/repairs", repair, {"plan": "/plan"}),
        request(f"POST {admin}/repairs", {**repair, "plan": "{plan}", "allowOtherValues": "true"}),
        request(f"GET {admin}/repairs"),
        request(f"POST {admin}/versions", {"action": "store", "name": "again", "code": code}),
        request(f"GET {admin}/versions", keep={"version": "/serving", "revisions": "/revisions"}),
        request(f"GET {admin}/versions?version={{version}}"),
        # The dropped table prevents this rollback.
        request(f"POST {admin}/versions", rollback),
    ]


def fields(value: Any, path: str = "") -> Iterator[str]:
    """Yields the path and the type of each value. `*` stands for any element of a list."""
    if isinstance(value, dict):
        for name, inner in value.items():
            yield from fields(inner, f"{path}/{name}")
    elif isinstance(value, list):
        yield f"{path} list"
        for inner in value:
            yield from fields(inner, f"{path}/*")
    elif value is not None:
        yield f"{path} " + {bool: "bool", str: "string"}.get(type(value), "number")


def send(port: int, method: str, path: str, body: str = "", headers: dict[str, str] | None = None) -> Any:
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=60)
    connection.request(method, path, body.encode(), headers or {})
    return connection.getresponse()


def send_grpc(path: str, headers: dict[str, str]) -> tuple[int, dict[str, str]]:
    """Sends an empty message over HTTP/2. Returns the head of the response, which may never end."""
    line = ["curl", "-s", "--http2-prior-knowledge", "--max-time", "1", "--data-binary", "@-", "-D", "-",
            "-o", "/dev/null", f"127.0.0.1:{NODE}{path}", *(f"-H{name}: {value}" for name, value in headers.items())]
    first, *rest = subprocess.run(line, input=b"\0" * 5, capture_output=True, check=False).stdout.decode().split("\r\n\r\n")[0].split("\r\n")
    return int(first.split()[1]), dict(line.split(": ", 1) for line in rest)


def await_true(condition: Callable[[], bool]) -> None:
    for _ in range(600):
        try:
            if condition():
                return
        except OSError:
            pass
        time.sleep(0.1)
    raise TimeoutError


@contextmanager
def serving(folder: str, port: int, *words: str, **variables: str) -> Iterator[None]:
    program = variables.get("PROGRAM", "rental")
    line = [BINARIES / EXECUTABLES.get(program, program), *words, "--listen", f"127.0.0.1:{port}"]
    process = subprocess.Popen(line, cwd=folder, env={"PROGRAM": program, **variables}, stderr=subprocess.DEVNULL)
    try:
        if "--peer-listen" in words:
            await_true(lambda: run("rental", "cluster", "init", "--at", f"127.0.0.1:{PEER}")[0] == 0)
        await_true(lambda: send(port, "GET", "/health/ready").status == 200)
        yield
    finally:
        process.kill()
        process.wait()


def node(folder: str, fixture: str) -> AbstractContextManager[None]:
    """Serves a fixture, or a new node."""
    if not fixture:
        return serving(folder, NODE, "serve", "--specs", ONEBOX_PARTITIONS="2", ONEBOX_WITHOUT_KEYRING="true")
    subprocess.check_call(["tar", "-xzf", FROZEN / f"fixtures/{fixture}.tar.gz"], cwd=folder)
    variables = {
        "node": {"ONEBOX_ARCHIVE": f"file://{folder}/archive"},
        "pushed": {"PROGRAM": "onebox-server", "ONEBOX_SERVICE": str(FROZEN / "bundles/first.onebox")},
    }
    return serving(folder, NODE, "serve", ONEBOX_SETTINGS="settings.toml", ONEBOX_KEYRING="keys",
                   ONEBOX_MASTER_KEY="file:master.key", **variables[fixture])


def exchange_all(fixture: str, results: list[dict[str, Any]]) -> tuple[list[dict[str, Any]], Any]:
    """Adds the responses to the requests. Also returns the node's list of its routes."""
    kept = {}
    with tempfile.TemporaryDirectory() as folder, node(folder, fixture):
        for it in results:
            fill = lambda text: re.sub(r"\{(\w+)\}", lambda found: kept[found[1]], text)
            # Background work of the previous requests ends meanwhile.
            time.sleep(0.3 if it["method"] == "GET" else 0)
            if it["headers"].get("Content-Type") == "application/grpc":
                status, headers = send_grpc(it["path"], it["headers"])
                assert status == 200 and headers.get("grpc-status") != "12", it
            else:
                response = send(NODE, it["method"], fill(it["path"]), fill(it["body"]),
                                {name: fill(value) for name, value in it["headers"].items()})
                status, headers = response.status, {name.lower(): value for name, value in response.getheaders()}
            is_json = "json" in headers.get("content-type", "") and it["method"] != "HEAD"
            body = json.loads(response.read()) if is_json else None
            for name, place in it["keep"].items():
                value = body
                for step in place.split("/")[1:]:
                    value = value[int(step) if step.isdigit() else step]
                kept[name] = value if place.startswith("/") else headers[place]
            exact = {"content-type", "grpc-status", "onebox-repeated"}
            ignored = {"date", "content-length", "transfer-encoding", "connection", "vary"}
            # The document has paths as keys, and the others depend on the speed of the machine.
            is_stable = lambda field: not re.match(r"/(paths|components|running/|intervals/|traces/\*/spans/|problems/|movingTo)", field)
            it["response"] = {
                "status": status,
                "headers": {name: value if name in exact else None for name, value in headers.items() if name not in ignored},
                "fields": sorted(set(filter(is_stable, fields(body)))),
            }
            if status >= 400 and body and "reason" in body:
                it["response"]["reason"] = body["reason"]
        return results, json.load(send(NODE, "GET", "/"))


def list_routes() -> None:
    results = []
    for name, fixture, exchanges in [("http-pushed", "pushed", pushed_exchanges),
                                     ("http-node", "node", node_exchanges), ("http", "", empty_exchanges)]:
        (first, index), (second, _) = exchange_all(fixture, exchanges()), exchange_all(fixture, exchanges())
        assert first == second, [(one, other) for one, other in zip(first, second) if one != other]
        write(f"{name}.jsonl", [json.dumps(it) for it in first])
        results += first
    # The scripts and the style of the console are parts of its page, and no interface.
    for route in (it for it in index["platform"] if not it.startswith(("GET /console/", "GET /docs/"))):
        pattern = re.sub(r"\\\{\w+\\\}", "[^/:]+", re.escape(route))
        is_used = any(re.fullmatch(pattern, f"{it['method']} {it['path'].split('?')[0]}") for it in results)
        assert is_used or UNLISTED.match(route), route
    for service in index["grpc"]:
        assert any(it["path"].startswith(f"/{service}/") for it in results), service


def list_metrics() -> None:
    lines = ["# PROCESS TYPE SAMPLE LABELS"]
    with tempfile.TemporaryDirectory() as folder, ExitStack() as stack:
        archive, peer = f"file://{folder}/archive", f"127.0.0.1:{PEER}"
        public = {"ONEBOX_WITHOUT_KEYRING": "true"}
        stack.enter_context(serving(folder, NODE, "serve", "--peer-listen", peer, ONEBOX_ARCHIVE=archive, **public))
        assert send(NODE, "POST", "/v1/counters/a:count", "{}", {"Content-Type": "application/json"}).status == 200
        assert run("rental", "backup", "--to", archive, "--at", peer)[0] == 0
        stack.enter_context(serving(folder, SITE, "serve", "--data", "site", "--follow", archive, "--primary", peer, **public))
        stack.enter_context(serving(folder, GATEWAY, "gateway", "--peers", peer))
        for process, port in [("node", NODE), ("site", SITE), ("gateway", GATEWAY)]:
            headers = {"Content-Type": "application/x-ndjson", "Onebox-Read": "stale"}
            send(port, "POST", "/onebox/v1/calls", '{"method": "ListCounters"}\n', headers).read()
            send(port, "POST", "/onebox/v1/admin/sql", '{"query": "select 1"}', {"Content-Type": "application/json"}).read()
            found = set()
            for line in send(port, "GET", "/metrics").read().decode().splitlines():
                if line.startswith("# TYPE"):
                    kind = line.split()[3]
                elif not line.startswith("#"):
                    labels = sorted(it[0] + (f"={it[1]}" if it[0] in ("part", "outcome") else "") for it in re.findall(r'(\w+)="([^"]*)"', line))
                    found.add(" ".join([process, kind, re.match(r"\w+", line)[0], *labels]))
            lines += sorted(found)
    write("metrics.txt", lines)


LISTS = {"commands": list_commands, "settings": list_settings, "features": list_features,
         "routes": list_routes, "metrics": list_metrics}
for selected in sys.argv[4:] or LISTS:
    LISTS[selected]()
