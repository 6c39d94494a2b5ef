//! Declared renames change nothing outside of the service.

use std::fs;
use std::path::Path;

use test_harness::succeed;

use crate::node::{Node, command};

const SELL: &str = "POST /v1/sizes/SIZE_BIG/sales";

/// Requests that change nothing, and a part of each response.
const REQUESTS: [(&str, &str, &str); 11] = [
    ("GET /v1/sales?minCents=250", "", r#"{"sales":[{"id":"1","size":"SIZE_BIG","cents":"250"}]}"#),
    ("GET /v1/sales?min_cents=251", "", r#"{"sales":[]}"#),
    ("GET /v1/sales?floor=1", "", r#""status":400"#),
    (SELL, r#"{"cents":5}"#, "kiosk.v1.TooCheap"),
    (SELL, r#"{"cents":5000}"#, r#""field":"cents""#),
    (SELL, r#"{"price_cents":50}"#, "expected `size` or `cents`"),
    (SELL, r#"{"size":"FORMAT_LARGE"}"#, "expected `SIZE_SMALL` or `SIZE_BIG`"),
    (SELL, "7", "kiosk.v1.SellRequest"),
    ("GET /onebox/v1/events?type=Sold", "", r#"{"sale":"1","size":"SIZE_BIG","cents":"250"}"#),
    ("GET /openapi.json", "", "/v1/sizes/{size}/sales"),
    ("GET /web/client.mjs", "", "listSales"),
];

/// Returns everything that a build shows of a data directory.
fn outside(build: &'static str, data: &Path) -> Vec<String> {
    let node = Node::start(build, data).unwrap();
    let mut seen = Vec::new();
    for (line, body, part) in REQUESTS {
        let (_, response) = node.request(line, body);
        assert!(response.contains(part), "{build}: {line} {body}: {response}");
        // The position after the last event depends on the restarts.
        seen.push(response.split(r#","next":"#).next().unwrap_or_default().to_owned());
    }
    let folder = tempfile::tempdir().unwrap();
    for language in ["python", "typescript"] {
        succeed(command(build).args(["client", language, "--out"]).arg(folder.path()));
    }
    let files = fs::read_dir(folder.path()).unwrap().map(|file| file.unwrap().path());
    let mut clients: Vec<String> = files.map(|file| fs::read_to_string(file).unwrap()).collect();
    clients.sort();
    assert!(clients.iter().any(|client| client.contains("    cents: int = 0\n")));
    seen.extend(clients);
    seen.extend([succeed(command(build).arg("schema")), succeed(&mut node.command(&["log"]))]);
    let file = folder.path().join("export.sqlite");
    succeed(node.command(&["export"]).arg("--out").arg(&file));
    let query = "SELECT id || ' ' || size || ' ' || cents FROM sales";
    let row = rusqlite::Connection::open(file).unwrap().query_row(query, [], |row| row.get(0));
    assert_eq!(row, Ok("1 SIZE_BIG 250".to_owned()));
    seen
}

#[test]
fn json_events_clients_and_columns_keep_their_names() {
    for writer in ["released", "renamed"] {
        let data = tempfile::tempdir().unwrap();
        Node::start(writer, data.path()).unwrap().sell();
        let (before, after) = (outside("released", data.path()), outside("renamed", data.path()));
        assert_eq!(before.len(), after.len());
        for (before, after) in before.iter().zip(&after) {
            assert_eq!(before, after);
        }
    }
}
