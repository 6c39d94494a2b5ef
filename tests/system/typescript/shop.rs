//! A shop on one node, with a provider. Each test supplies the body of its workflow.

use serde_json::{Value, json};
use test_harness::Server;

use super::Project;
use crate::outside::calls::Site;
use crate::setup::client::{Request, text};

pub(super) const SOURCE: &str = "src/add_item.ts";

const PROTO: &str = r#"
syntax = "proto3";
package shop.v1;
import "google/api/annotations.proto";
import "onebox/options.proto";
service Shop {
  option (onebox.service) = { edition: 2027 };
  rpc Order(OrderRequest) returns (OrderRun) {
    option (google.api.http) = { post: "/orders" body: "*" };
    option (onebox.method) = { workflow: true };
  }
  rpc GetOrder(GetOrderRequest) returns (OrderRun) {
    option (google.api.http) = { get: "/orders/{run}" };
    option (onebox.method) = { get_run: "Order" };
  }
  rpc Decide(DecideRequest) returns (Text) { option (google.api.http) = { post: "/decide" body: "*" }; }
  rpc Note(NoteRequest) returns (Text) {
    option (google.api.http) = { post: "/notes" body: "*" };
    option (onebox.method) = { public: false timer: { key: ["text"] } };
  }
  rpc Pay(PayRequest) returns (Text) { option (google.api.http) = { post: "/pay" body: "*" }; }
  rpc Charged(ChargedRequest) returns (Text);
  rpc Show(ShowRequest) returns (Text) {
    option (google.api.http) = { get: "/notes" };
    option (onebox.method) = { read_only: true };
  }
}
message OrderRequest { string kind = 1; }
message GetOrderRequest { uint64 run = 1; }
message OrderRun { uint64 run = 1; bool done = 2; Text response = 3; string refusal = 4; }
message DecideRequest { uint64 run = 1; string decision = 2; }
message NoteRequest { string text = 1; }
message PayRequest { string text = 1; }
message ChargedRequest { string text = 1; Receipt response = 2; string refusal = 3; }
message ShowRequest {}
message Text { string text = 1; }
message Charge {
  option (onebox.call) = { endpoint: "provider" post: "/charges" form: true returns: "Receipt" };
  string card = 1;
}
message Receipt { string id = 1; }
message Approved { option (onebox.event) = { id: 1 }; }
message Rejected { option (onebox.event) = { id: 2 }; }
message Noted { option (onebox.event) = { id: 3 }; string text = 1; }
message Page {
  option (onebox.table) = { id: 1 name: "pages" key: ["id"] };
  uint32 id = 1;
  string content = 2;
}
"#;

const CODE: &str = r##"
import { apply, feature, hours, query, refuse, seconds, workflow } from "#onebox";
import { Approved, Charge, Charged, Decide, Note, Noted, Order, Pay, Rejected, Show } from "#schema";
const IS_BROKEN = true;
function note(tx, { text }) {
  if (IS_BROKEN && text === "throws") throw new Error("a bug");
  while (IS_BROKEN && text === "loops");
  tx.record(Noted, { text });
  return {};
}
feature(Note, note);
feature(Charged, note);
feature(Pay, (tx, { text }) => {
  tx.callEndpoint(Charge, { card: "visa" }, { reply: [Charged, { text }] });
  return {};
});
feature(Decide, (tx, { run, decision }) => {
  if (decision === "cancel") tx.cancelWorkflow(run);
  else tx.signalWorkflow(run, { approve: Approved, reject: Rejected, go: Noted }[decision], {});
  return {};
});
apply(Approved, () => {});
apply(Rejected, () => {});
apply(Noted, (rows, { text }) => {
  rows.pages.put({ id: 1, content: `${rows.pages.get(1)?.content ?? ""} ${text}`.trim() });
});
query(Show, (reader) => ({ text: reader.pages.get(1)?.content }));
"##;

pub(super) struct Shop {
    pub(super) server: Server,
    pub(super) project: Project,
    pub(super) provider: Site,
}

impl Shop {
    pub(super) fn project(name: &str, workflow: &str) -> Project {
        let project = Project::of("services/starter", name);
        for file in ["schema.lock", "src/list_items.ts", "src/workload.ts"] {
            std::fs::remove_file(project.path(file)).unwrap();
        }
        project.write(super::pushes::PROTO, PROTO);
        let order = format!("workflow(Order, async (flow, {{ kind }}) => {{ {workflow} }});");
        project.write(SOURCE, &[CODE, &order].concat());
        project
    }

    pub(super) fn start(name: &str, workflow: &str) -> Shop {
        Shop::serve(name, Shop::project(name, workflow))
    }

    pub(super) fn serve(name: &str, project: Project) -> Shop {
        let provider = Site::new(name);
        let server = project.serve(&[], &[("ONEBOX_ENDPOINTS", &provider.endpoints)]);
        Shop { server, project, provider }
    }

    pub(super) fn run(&self, words: &str) -> Result<String, String> {
        self.project.run_at(&self.server, words)
    }

    pub(super) fn post(&self, path: &str, body: Value) -> Value {
        self.server.connect().succeed(&Request::post(path, &body))
    }

    /// Starts a run, and returns its id.
    pub(super) fn order(&self, kind: &str) -> String {
        text(&self.post("/orders", json!({ "kind": kind }))["run"]).to_owned()
    }

    pub(super) fn decide(&self, run: &str, decisions: &[&str]) {
        for decision in decisions {
            self.post("/decide", json!({ "run": run, "decision": decision }));
        }
    }

    /// Waits for the text or the refusal of a run.
    pub(super) fn result(&self, run: &str) -> String {
        let wait = Request::get(format!("/orders/{run}")).with("Prefer", "wait=50");
        let ended = self.server.connect().succeed(&wait);
        assert_eq!(ended["done"], true, "{:?}", self.run("workflows"));
        ended["response"]["text"].as_str().unwrap_or(text(&ended["refusal"])).to_owned()
    }

    pub(super) fn notes(&self, tenant: &str) -> String {
        let request = Request::get("/notes").with("Onebox-Tenant", tenant);
        text(&self.server.connect().succeed(&request)["text"]).to_owned()
    }

    pub(super) fn admin(&self, name: &str) -> String {
        self.server.connect().succeed(&Request::get(format!("/onebox/v1/admin/{name}"))).to_string()
    }
}
