//! Workflows of the service `payments` on real nodes. This file has the steps that the tests share.

mod gateway;
mod repair;
mod survival;
mod waiting;

use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};
use test_harness::{Server, exits_with};

use crate::setup::client::{Request, number, text};
use crate::setup::server::example;
use crate::world::assert_contains;

fn payments(settings: &[(&str, &str)]) -> Command {
    example("payments", settings)
}

fn serve(command: Command, data: &Path) -> Server {
    Server::serve(command, data).until_ready()
}

fn verb(node: &Server, line: &str) -> Command {
    let mut command = payments(&[]);
    command.args(line.split(' ')).args(["--at", &node.url()]);
    command
}

/// A tenant at a node.
#[derive(Clone, Copy)]
struct Tenant<'n>(&'n Server, &'static str);

impl Tenant<'_> {
    fn create_in(self, partition: u32) -> Self {
        self.post("/onebox/v1/tenants", json!({ "name": self.1, "partition": partition }));
        self
    }

    fn send(self, request: Request) -> Value {
        self.0.connect().succeed(&request.with("Onebox-Tenant", self.1))
    }

    fn post(self, path: &str, body: Value) -> Value {
        self.send(Request::post(path, &body))
    }

    fn start_payout(self, account: &str) -> String {
        text(&self.post("/v1/payouts", json!({ "account": account }))["run"]).to_owned()
    }

    fn approve(self, run: &str) {
        assert_eq!(self.post(&format!("/v1/payouts/{run}:approve"), json!({}))["wasOpen"], true);
    }

    fn freeze(self, account: &str, is_frozen: bool) {
        self.post("/v1/freezes", json!({ "account": account, "isFrozen": is_frozen }));
    }

    fn wait(self, run: &str, seconds: u32) -> Value {
        let request = Request::get(format!("/v1/payouts/{run}"));
        self.send(request.with("Prefer", format!("wait={seconds}")))
    }

    #[track_caller]
    fn ends_with(self, run: &str, refusal: &str) {
        let ended = self.wait(run, 60);
        assert_eq!((&ended["done"], text(&ended["refusal"])), (&json!(true), refusal), "{ended}");
    }

    fn counter(self, name: &str) -> i64 {
        number(&self.send(Request::get(format!("/v1/counters/{name}")))["value"])
    }

    #[track_caller]
    fn check(self, line: &str, code: i32, words: &str) -> String {
        let output = exits_with(code, verb(self.0, line).args(["--tenant", self.1]));
        assert_contains(&output, words);
        output
    }
}
