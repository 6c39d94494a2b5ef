//! Collects the output of each route and verb that shows stored data.

use std::collections::BTreeMap;
use std::fs;

use onebox_service::person::MARK;
use serde_json::json;
use test_harness::Server;

use super::club::{ANN, BOB, Club, call, get, join, send};
use crate::api::events::Stream;
use crate::capabilities::erasure::all_files;
use crate::setup::client::{Reply, Request};
use crate::typescript::run;

/// Each output has the data of both Ann and Bob.
#[derive(Default)]
pub(super) struct Outputs(BTreeMap<String, String>);

impl Outputs {
    pub(super) fn add(&mut self, source: &str, text: impl ToString) {
        self.0.entry(source.to_owned()).or_default().push_str(&text.to_string());
    }

    /// Checks that each output has no token, has Bob's name, and has Ann's name or not.
    #[track_caller]
    pub(super) fn check(&self, shows_ann: bool) {
        let is_wrong = |text: &str| {
            text.contains(MARK)
                || text.contains("ufdd0")
                || !text.contains(BOB)
                || text.contains(ANN) != shows_ann
        };
        let wrong = self.0.iter().filter(|(_, text)| is_wrong(text));
        let wrong =
            String::from_iter(wrong.map(|(source, text)| format!("\n{source}: {text:.1500}")));
        assert!(wrong.is_empty(), "shows_ann must be {shows_ann}:{wrong}");
    }

    /// Adds the routes that a restored cluster has, too.
    pub(super) fn add_routes(&mut self, server: &Server) {
        for path in [
            "/v1/members",
            "/onebox/v1/events?type=Joined",
            "/onebox/v1/events?type=Met",
            "/onebox/v1/events?type=onebox.TimerSet",
            "/onebox/v1/events?type=onebox.MessageSent",
            "/onebox/v1/admin/rows?table=members",
            "/onebox/v1/admin/rows?table=members&index=by_name",
            "/onebox/v1/admin/rows?table=meetings",
            "/onebox/v1/admin/events",
            "/onebox/v1/admin/timers",
            "/onebox/v1/admin/workflows?run=1",
        ] {
            self.add(path, get(server, path));
        }
        for (id, name) in [("ann", ANN), ("bob", BOB)] {
            self.add("get", get(server, &format!("/v1/members/{id}")));
            self.add("retry", send(server, join(id, name)));
            for search in [
                "rows?table=members&search",
                "rows?table=members&index=by_name&where.name",
                "events?search",
            ] {
                self.add(search, get(server, &format!("/onebox/v1/admin/{search}={name}")));
            }
        }
        let lookup = format!("SELECT name FROM members WHERE name IN ('{ANN}', '{BOB}')");
        for query in ["SELECT * FROM meetings", "SELECT * FROM events", &lookup] {
            self.add(
                query,
                call(server, Request::post("/onebox/v1/admin/sql", &json!({ "query": query }))),
            );
        }
        self.add(
            "following service",
            send(server, Request::post_text("/onebox/v1/events:read", "")),
        );
        let mut stream =
            Stream::open(server.address(), "/onebox/v1/events?type=Met", "Onebox-Tenant: acme\r\n");
        self.add("stream", stream.next().1);
    }

    pub(super) fn add_requests(&mut self, server: &Server, replies: &[Reply]) {
        for reply in replies {
            let [id, position] =
                ["onebox-request-id", "onebox-position"].map(|it| reply.header(it).unwrap());
            self.add("outcome", get(server, &format!("/onebox/v1/requests/{id}")));
            let logged =
                get(server, &format!("/onebox/v1/admin/request?request={id}&position={position}"));
            for part in ["request", "response", "events"] {
                self.add(&format!("logged {part}"), &logged[part]);
            }
        }
        let changes = get(server, "/onebox/v1/admin/changes");
        for request in changes["requests"].as_array().unwrap() {
            self.add("recorded events", &request["events"]);
            self.add("recorded rows", &request["rows"]);
        }
    }

    /// Adds the first pull of a new subscription, which a personal field orders.
    pub(super) fn add_pull(&mut self, server: &Server, name: &str) {
        let path = format!("/onebox/v1/subscriptions/{name}");
        let new = json!({ "start": "beginning", "types": ["Joined"], "orderBy": "name" });
        call(server, Request { method: "PUT", ..Request::post(&path, &new) });
        self.add(
            "pull",
            call(server, Request::post(format!("{path}:pull"), &json!({ "wait": 30 }))),
        );
    }

    /// The keyring of these verbs still has the keys of all erased persons.
    pub(super) fn add_verbs(&mut self, club: &Club, server: &Server) {
        let output = |line: &str| {
            let line = format!("{line} --at http://{}", server.address());
            run(&mut club.command(Some("outdated"), &line)).expect(&line)
        };
        for line in [
            "events --tenant acme",
            "log --partition 0",
            "log --partition 1 --json",
            "timers --tenant acme",
            "timers --tenant acme --json",
            "workflows show 1 --tenant acme",
        ] {
            self.add(line, output(line));
        }
        for id in ["ann", "bob"] {
            self.add("person export", output(&format!("person export {id} --tenant acme")));
        }
        fs::create_dir(club.project.path("out")).unwrap();
        output("export --tenant acme --out out/sqlite");
        output("export --all-tenants --parquet --out out/parquet");
        club.run(&format!("export --tenant acme --out out/archived --from {}", club.archive()));
        for file in ["out/sqlite", "out/parquet", "out/archived"] {
            self.add(file, all_files(&club.project.path(file)));
        }
        fs::remove_dir_all(club.project.path("out")).unwrap();
    }
}
