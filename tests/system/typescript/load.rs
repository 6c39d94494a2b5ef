//! Costly code hurts only its own request, and live queries report the time and their limits.

use serde_json::json;

use super::Project;
use crate::api::events::Stream;
use crate::setup::client::Request;
use crate::turn;

const PROTO: &str = r#"
syntax = "proto3";
package shop.v1;
import "google/api/annotations.proto";
import "onebox/options.proto";
service Shop {
  option (onebox.service) = { edition: 2027 };
  rpc Add(AddRequest) returns (Text) { option (google.api.http) = { post: "/add" body: "*" }; }
  rpc Show(ShowRequest) returns (Text) {
    option (google.api.http) = { get: "/show/{kind}" };
    option (onebox.method) = { read_only: true };
  }
}
message AddRequest { bool searches = 1; }
message ShowRequest { string kind = 1; }
message Text { string text = 1; }
message Added { option (onebox.event) = { id: 1 }; }
message Note { option (onebox.table) = { id: 1 name: "notes" key: ["id"] }; uint32 id = 1; }
"#;

const CODE: &str = r##"
import { apply, feature, query } from "#onebox";
import { Add, Added, Show } from "#schema";
feature(Add, (tx, { searches }) => {
  if (searches) "0".repeat(2e6).includes("0".repeat(1e6) + "1");
  tx.record(Added, {});
  return {};
});
apply(Added, (rows) => rows.notes.put({ id: 1 }));
query(Show, (reader, { kind }) => {
  if (kind === "time") return { text: `${reader.caller().name}${Date.now()}` };
  return { text: reader.notes.get(1) ? "x".repeat(1e8) : "small" };
});
"##;

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_long_built_in_call_is_refused_and_watches_see_the_time_and_their_limits() {
    let (_turn, project) = (turn(), Project::of("services/starter", "load"));
    for file in ["schema.lock", "src/list_items.ts", "src/workload.ts"] {
        std::fs::remove_file(project.path(file)).unwrap();
    }
    project.write("starter.proto", PROTO);
    project.write("src/add_item.ts", CODE);
    let server = project.serve(&[], &[]);
    let mut clock = Stream::open(server.address(), "/show/time", "");
    let times = [(); 3].map(|()| clock.next().1["text"].to_string());
    assert!(times[0] < times[1] && times[1] < times[2], "{times:?}");
    let traces = project.run_at(&server, "trace --slow 60s").unwrap();
    assert!(!traces.contains("UNAVAILABLE"), "{traces}");

    let mut size = Stream::open(server.address(), "/show/size", "");
    assert_eq!(size.next().1["text"], "small");
    let refused = server.connect().request(&Request::post("/add", &json!({ "searches": true })));
    assert!(refused.status == 429 && refused.to_string().contains("processor time"), "{refused}");
    server.connect().succeed(&Request::post("/add", &json!({})));
    assert_eq!(size.next().1["code"], "RESOURCE_EXHAUSTED");
    let watch = Request::get("/show/size").with("Accept", "text/event-stream");
    assert_eq!(server.connect().request(&watch).status, 429);
    server.stop();
}
