//! The idempotency keys of a workflow's calls that differ only in their personal values.

use std::collections::BTreeSet;
use std::process::Command;
use std::sync::Arc;

use serde_json::{Value, json};
use test_harness::{Server, await_condition, command_of};

use super::{FOLDER, Mailer, Project, RUST, run};
use crate::setup::client::Request;

struct Site {
    project: Project,
    mailer: Arc<Mailer>,
}

impl Site {
    /// Starts a club with the members 1 and 2, and with the run 3, which mails the name in each signal.
    fn start(test: &str, condition: &str) -> (Site, Server) {
        let site = Site { project: Project::of(FOLDER, test), mailer: Mailer::start() };
        site.project.write("master", "b2xkIG9sZCBvbGQgb2xkIG9sZCBvbGQgb2xkIG9sZCA=");
        site.run("keyring create --persons-only");
        let server = site.serve("data");
        for name in ["Ann", "Bob"] {
            server.connect().succeed(&Request::post("/members", &json!({ "name": name })));
        }
        server.connect().succeed(&Request::post("/welcomes", &json!({ "condition": condition })));
        site.run("backup --to backup --at data");
        (site, server)
    }

    fn command(&self, line: &str) -> Command {
        let settings = [
            ("ONEBOX_ENDPOINTS", &self.mailer.endpoints[..]),
            ("ONEBOX_KEYRING", "keys"),
            ("ONEBOX_MASTER_KEY", "file:master"),
        ];
        let mut command = command_of(&[], RUST, &settings);
        command.current_dir(self.project.path("")).env_remove("CI").args(line.split(' '));
        command
    }

    fn run(&self, line: &str) -> String {
        run(&mut self.command(line)).expect(line)
    }

    fn serve(&self, data: &str) -> Server {
        let line = format!("serve --listen 127.0.0.1:0 --data {data}");
        Server::run(self.command(&line)).until_ready()
    }

    fn restore(&self, data: &str) -> Server {
        self.run(&format!("restore --from backup --data {data}"));
        let server = self.serve(data);
        self.run(&format!("resume --at {data}"));
        server
    }

    fn workflows(&self, server: &Server, verb: &str) -> String {
        self.run(&format!("workflows {verb} 3 --at http://{}", server.address()))
    }

    /// Returns the key of the mail to a member.
    fn mail(&self, server: &Server, id: u64) -> String {
        let earlier = self.mailer.keys().len();
        act(server, id, "signal");
        await_condition("the mail arrives", || self.mailer.keys().len() > earlier);
        self.mailer.keys().remove(earlier)
    }
}

fn act(server: &Server, id: u64, action: &str) {
    let body = json!({ "id": id, "action": action, "run": 3 });
    server.connect().succeed(&Request::post("/actions", &body));
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_restored_run_repeats_its_keys_after_the_erasure_of_another_person() {
    let (site, server) = Site::start("personal-restored-keys", "forward");
    let keys = [1, 2, 2].map(|id| site.mail(&server, id));
    assert_eq!(BTreeSet::from_iter(&keys).len(), 3);
    server.stop();

    let server = site.restore("restored");
    act(&server, 1, "erase");
    let list = || server.connect().succeed(&Request::get("/onebox/v1/admin/outside-calls"));
    for (id, key) in [1, 2, 2].into_iter().zip(&keys) {
        act(&server, id, "signal");
        let is_parked = |call: &Value| call["isParked"] == true && call["key"] == *key;
        await_condition("the lost key is parked", || is_parked(&list()["calls"][0]));
        let number = list()["calls"][0]["number"].to_string().replace('"', "");
        site.run(&format!("outside-calls complete mail {number} --response {{}} --at restored"));
    }
    assert_eq!(site.mailer.keys().len(), 3);
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_retried_compensation_repeats_the_key_of_each_person_after_a_new_name_or_an_erasure() {
    let (site, server) = Site::start("personal-retried-keys", "undo");
    let workflows = |verb| site.workflows(&server, verb);
    let is_parked = || workflows("show").contains("has failed with");
    let attempt = |id| {
        let key = site.mail(&server, id);
        await_condition("the compensation fails", is_parked);
        workflows("retry");
        key
    };
    let ann = attempt(1);
    act(&server, 1, "rename");
    assert_eq!(attempt(1), ann);
    act(&server, 1, "erase");
    let bob = attempt(2);
    assert_ne!(ann, bob);
    assert_eq!(attempt(2), bob);
}
