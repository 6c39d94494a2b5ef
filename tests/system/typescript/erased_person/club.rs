//! A cluster with three members of a club. Only its personal fields are encrypted, so a search of
//! its files would find a clear name.

use std::fs;
use std::process::Command;

use serde_json::{Value, json};
use test_harness::Server;

use crate::setup::client::{Reply, Request};
use crate::typescript::{Project, run};

/// The names have no repetitions, which a compression would hide from a search.
pub(super) const ANN: &str = "Zofia-Qux";
pub(super) const BOB: &str = "Wendyl-Krumb";
pub(super) const PLAN: &str = "Platinum-7";
/// More rows than one page of an export has.
pub(super) const VISITS: usize = 60;

pub(super) struct Club {
    pub(super) project: Project,
}

impl Club {
    /// The nodes use the keyring `keys`. A mirror has `own`, and `outdated` lacks all erasures.
    pub(super) fn new(test: &str) -> Club {
        let club = Club { project: Project::of("tests/system/typescript/erased_person", test) };
        club.project.write("master", "b2xkIG9sZCBvbGQgb2xkIG9sZCBvbGQgb2xkIG9sZCA=");
        club.project.run("build --out club.onebox").unwrap();
        club.run("keyring create --persons-only");
        for copy in ["own", "outdated"].map(|it| club.project.path(it)) {
            fs::create_dir(&copy).unwrap();
            fs::copy(club.project.path("keys/club.keyring"), copy.join("club.keyring")).unwrap();
        }
        club
    }

    pub(super) fn archive(&self) -> String {
        format!("file://{}", self.project.path("archive").display())
    }

    /// Without a keyring, the command has no keys.
    pub(super) fn command(&self, keyring: Option<&str>, line: &str) -> Command {
        let mut command = self.project.command(&[("ONEBOX_SERVICE", "club.onebox")]);
        if let Some(keyring) = keyring {
            command.envs([("ONEBOX_KEYRING", keyring), ("ONEBOX_MASTER_KEY", "file:master")]);
        }
        command.args(line.split(' '));
        command
    }

    #[track_caller]
    pub(super) fn run(&self, line: &str) -> String {
        run(&mut self.command(Some("keys"), line)).expect(line)
    }

    /// Starts a cluster of one node, with the tenant `acme` in the first of two partitions.
    pub(super) fn start(&self, settings: &[(&str, &str)]) -> Server {
        let mut serve =
            self.command(Some("keys"), "serve --listen 127.0.0.1:0 --peer-listen 127.0.0.1:0");
        serve.env("ONEBOX_PARTITIONS", "2").envs(settings.iter().copied());
        let node = Server::run(serve);
        self.run(&format!("cluster init --at {}", node.peer_address()));
        node.await_ready();
        self.run("keyring activate --at data");
        let acme = json!({ "name": "acme", "partition": 0 });
        node.connect().succeed(&Request::post("/onebox/v1/tenants", &acme));
        node
    }

    pub(super) fn erase(&self, person: &str) {
        self.run(&format!("person erase {person} --tenant acme --yes --at data"));
    }
}

pub(super) fn serve(mut command: Command) -> Server {
    command.args(["--listen", "127.0.0.1:0"]);
    Server::run(command).until_ready()
}

pub(super) fn join(id: &str, name: &str) -> Request {
    let body = json!({ "id": id, "name": name, "plan": PLAN, "visits": VISITS });
    Request::post("/v1/members", &body).keyed(id)
}

pub(super) fn send(server: &Server, request: Request) -> Reply {
    server.connect().request(&request.with("Onebox-Tenant", "acme"))
}

#[track_caller]
pub(super) fn call(server: &Server, request: Request) -> Value {
    server.connect().succeed(&request.with("Onebox-Tenant", "acme"))
}

#[track_caller]
pub(super) fn get(server: &Server, path: &str) -> Value {
    call(server, Request::get(path))
}
