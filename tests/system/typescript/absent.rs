//! Absent values in the indexes of a script, and the refusal of a unique index.

use serde_json::json;

use super::Project;
use crate::setup::client::{Request, text};
use crate::turn;

const METHOD: &str = r#"rpc Claim(ClaimRequest) returns (ClaimRun) {
    option (google.api.http) = { post: "/claim" body: "*" };
    option (onebox.method) = { workflow: true };
  }
  rpc AddItem"#;

const MESSAGES: &str = r#"import "google/protobuf/timestamp.proto";
message ClaimRequest {}
message Claimed { string text = 1; }
message ClaimRun { uint64 run = 1; bool done = 2; Claimed response = 3; string refusal = 4; }
message Issued {
  option (onebox.event) = { id: 90 };
  uint32 id = 1; optional string code = 2; google.protobuf.Timestamp expires = 3;
}
message Voucher {
  option (onebox.table) = {
    id: 90 name: "vouchers" key: ["id"]
    index: [{ fields: ["code"] unique: true }, { fields: ["expires"] }]
  };
  uint32 id = 1; optional string code = 2; google.protobuf.Timestamp expires = 3;
}
message AddItemRequest"#;

const SCRIPT: &str = r##"import { apply, feature, refuse, workflow } from "#onebox";
import { AddItem, Claim, Issued, ItemAdded } from "#schema";
apply(ItemAdded, () => {});
apply(Issued, (rows, event) => { try { rows.vouchers.put(event); } catch {} });
workflow(Claim, async (flow) => {
  let text = "";
  for (const row of [{ id: 1, code: "", expires: 0n }, { id: 2, code: "" }, { id: 3 }, { id: 4 }]) {
    try { flow.transact("issue", (tx) => tx.record(Issued, row)); }
    catch (it) { text += it.refusal; }
  }
  return { text };
});
feature(AddItem, (tx, { name }) => {
  if (name === "taken") tx.record(Issued, { id: 5, code: "" });
  const { vouchers } = tx;
  const scans = [vouchers.all(), vouchers.byCodeRange({}), vouchers.byExpiresRange({ before: 9n }),
    vouchers.byExpires(undefined), [vouchers.byCode(undefined)]];
  refuse("ABORTED", scans.map((scan) => [...scan].map((it) => it?.id)).join(";"));
});
"##;

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn only_present_values_collide_and_are_in_ranges() {
    let _turn = turn();
    let project = Project::of("services/starter", "absent");
    project.edit("starter.proto", "rpc AddItem", METHOD);
    project.edit("starter.proto", "message AddItemRequest", MESSAGES);
    project.write("src/add_item.ts", SCRIPT);
    let server = project.serve(&[], &[]);
    let mut connection = server.connect();
    let run = connection.succeed(&Request::post("/claim", &json!({})));
    assert_eq!(run["response"]["text"], "ALREADY_EXISTS");

    let taken =
        "ALREADY_EXISTS table vouchers already has a row with the same code; use another value";
    for (name, expected) in [("taken", taken), ("scans", "ABORTED 1,3,4;1;1;;")] {
        let reply = connection.request(&Request::post("/v1/items", &json!({ "name": name })));
        assert_eq!(format!("{} {}", reply.code(), text(&reply.json()["detail"])), expected);
    }

    for (rest, rows) in [
        ("where code is null order by id", json!([[3], [4]])),
        ("where code < 'a'", json!([[1]])),
        ("order by code, id desc", json!([[4], [3], [1]])),
    ] {
        let query = json!({ "query": format!("select id from vouchers {rest}") });
        let result = connection.succeed(&Request::post("/onebox/v1/admin/sql", &query));
        assert_eq!(result["rows"], rows, "{rest}");
    }
}
