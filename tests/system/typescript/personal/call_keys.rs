//! The idempotency keys of a workflow's calls that differ only in their personal values.

use std::collections::BTreeSet;
use std::process::Command;
use std::sync::Arc;

use serde_json::json;
use test_harness::{Server, await_condition, command_of};

use super::{Club, FOLDER, Mailer, Project, RUST, SERVER, run};
use crate::setup::client::Request;
use crate::typescript::pushes::PROTO;
use crate::typescript::shop::{SOURCE, Shop};

struct Site {
    project: Project,
    binary: &'static str,
    mailer: Arc<Mailer>,
}

impl Site {
    fn new(project: Project, binary: &'static str) -> Site {
        let site = Site { project, binary, mailer: Mailer::start() };
        site.project.write("master", "b2xkIG9sZCBvbGQgb2xkIG9sZCBvbGQgb2xkIG9sZCA=");
        site.run("keyring create --persons-only");
        site
    }

    /// Starts a club with the members 1 and 2, and with the run 3, which mails the name in each signal.
    fn start(test: &str, condition: &str) -> (Site, Server) {
        let site = Site::new(Project::of(FOLDER, test), RUST);
        let server = site.serve("data");
        for name in ["Ann", "Bob"] {
            server.connect().succeed(&Request::post("/members", &json!({ "name": name })));
        }
        server.connect().succeed(&Request::post("/welcomes", &json!({ "condition": condition })));
        site.run("backup --to backup --at data");
        site.run("keyring activate --at data");
        (site, server)
    }

    fn command(&self, line: &str) -> Command {
        let settings = [
            ("ONEBOX_ENDPOINTS", &self.mailer.endpoints[..]),
            ("ONEBOX_KEYRING", "keys"),
            ("ONEBOX_MASTER_KEY", "file:master"),
        ];
        let mut command = command_of(&[], self.binary, &settings);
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

    /// Requests a mail that must wait for an operator.
    fn hold(&self, server: &Server, id: u64) {
        let earlier = self.mailer.keys();
        act(server, id, "signal");
        await_condition("the run is parked", || {
            assert_eq!(self.mailer.keys(), earlier);
            self.workflows(server, "show").contains("may have swapped")
        });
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
fn a_restored_run_repeats_its_keys_after_an_erasure_and_without_the_activation_of_the_keyring() {
    let (site, server) = Site::start("personal-restored-keys", "forward");
    let keys = [1, 2, 2].map(|id| site.mail(&server, id));
    assert_eq!(BTreeSet::from_iter(&keys).len(), 3);
    server.stop();

    let server = site.restore("restored");
    act(&server, 1, "erase");
    site.hold(&server, 1);
    site.workflows(&server, "retry");
    await_condition("the held mail arrives", || site.mailer.keys().len() == 4);
    site.mail(&server, 2);
    site.mail(&server, 2);
    assert_eq!(site.mailer.keys()[3..], keys);
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_restored_run_does_not_use_the_key_of_another_person() {
    let (site, server) = Site::start("personal-swapped-keys", "forward");
    site.mail(&server, 1);
    server.stop();

    let server = site.restore("restored");
    site.hold(&server, 2);
    // An erased value in the journal must not end the run instead.
    act(&server, 2, "erase");
    site.hold(&server, 1);
    site.run(&format!("workflows retry --all --at http://{}", server.address()));
    site.workflows(&server, "abandon");
    await_condition("the run ends", || site.workflows(&server, "show").contains("ABORTED"));
    assert_eq!(site.mailer.keys().len(), 1);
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
    assert_eq!([2, 1].map(attempt), [bob, ann]);
}

/// Returns a shop of edition 2026, whose call `Charge` has a card but names no person.
fn shop_with_cards(test: &str, body: &str) -> Project {
    let project = Shop::project(test, body);
    let (id, card) = ("uint64 id = 2", "string card = 3 [(onebox.field).personal = true];");
    let order = format!("{id} [(onebox.field).person = true]; {card} }}");
    project.edit(PROTO, "string kind = 1; }", &format!("string kind = 1; {order}"));
    project.edit(PROTO, "string card = 1;", &format!("{card} string kind = 4;"));
    project.edit(
        PROTO,
        "\"provider\" post: \"/charges\" form: true",
        "\"mail\" post: \"/refunds\" refusals: [400]",
    );
    project.edit(PROTO, "Receipt { string id", "Receipt { string text");
    project.edit(SOURCE, "(flow, { kind })", "(flow, order)");
    project
}

/// The edit that `onebox upgrade` asks for.
fn name_person(project: &Project, returns: &str, options: &str) {
    let returns = format!("returns: \"{returns}\"");
    let id = "uint64 id = 2 [(onebox.field).person_kind = \"person\"];";
    project.edit(PROTO, &format!("{returns} }};"), &format!("{returns} {options} }}; {id}"));
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_restored_run_has_the_same_keys_before_and_after_an_upgrade_that_names_its_person() {
    let body = "await flow.signal(Approved);
        await flow.call(Charge, { kind: '200', card: order.card });
        await flow.call(Lookup, { kind: '200' });
        return {};";
    let project = shop_with_cards("personal-restored-upgrade", body);
    let lookup = r#"message Lookup {
          option (onebox.call) = { endpoint: "mail" post: "/lookups" returns: "Found" };
          string kind = 1;
        }
        message Found { string text = 1 [(onebox.field).personal = true]; }
        message Approved"#;
    project.edit(PROTO, "message Approved", lookup);
    project.edit(SOURCE, "Decide, Note,", "Decide, Lookup, Note,");
    project.run("build").unwrap();
    let site = Site::new(project, SERVER);
    let server = site.serve("data");
    site.run("keyring activate --at data");
    let order = Request::post("/orders", &json!({ "id": 7, "card": "4242" }));
    let approval = json!({ "run": server.connect().succeed(&order)["run"], "decision": "approve" });
    site.run("backup --to backup --at data");
    let approve = |server: &Server, calls: usize| {
        server.connect().succeed(&Request::post("/decide", &approval));
        await_condition("both calls arrive", || site.mailer.keys().len() == calls);
    };
    approve(&server, 2);
    server.stop();

    let server = site.restore("restored");
    for returns in ["Receipt", "Found"] {
        name_person(&site.project, returns, "omit: [\"id\"]");
    }
    for call in ["Charge", "Lookup"] {
        site.project.edit(
            SOURCE,
            &format!("({call}, {{ kind"),
            &format!("({call}, {{ id: order.id, kind"),
        );
    }
    // The verb ends with the check, which the shop fails because it has no types.
    drop(run(&mut site.command("upgrade")));
    assert!(std::fs::read_to_string(site.project.path(PROTO)).unwrap().contains("edition: 2027"));
    site.run("push --unchecked --at restored");
    approve(&server, 4);
    let mails = site.mailer.mails();
    assert_eq!(mails[..2], mails[2..]);
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn an_upgrade_that_names_the_person_of_a_call_keeps_its_key() {
    let body = "flow.compensate(async () => {
          for (const kind of ['200', '400']) await flow.call(Charge, { kind, card: order.card });
        });
        await flow.signal(Approved);
        return {};";
    let project = shop_with_cards("personal-upgraded-keys", body);
    project.run("build").unwrap();
    project.run("keyring setup").unwrap();
    let mailer = Mailer::start();
    let club = Club::start(project, SERVER, &mailer.endpoints);
    let run = club.post("/orders", json!({ "id": 7, "card": "4242" }))["run"].take();
    let workflows = |verb: &str| {
        club.run(&format!("workflows {verb} {} --at NODE", run.as_str().unwrap())).unwrap()
    };
    workflows("cancel");
    await_condition("the run is parked", || workflows("show").contains("has failed with"));

    name_person(&club.project, "Receipt", "");
    club.project.edit(SOURCE, "{ kind, card:", "{ id: order.id, kind, card:");
    // The verb ends with the check, which the shop fails because it has no types.
    drop(club.run("upgrade"));
    assert!(std::fs::read_to_string(club.project.path(PROTO)).unwrap().contains("edition: 2027"));
    club.run("push --unchecked --at NODE").unwrap();
    workflows("retry");
    await_condition("the refund is repeated", || mailer.keys().len() > 2);
    assert_eq!(mailer.keys()[0], mailer.keys()[2]);
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_run_that_began_before_an_upgrade_replays_without_a_difference() {
    let project = Shop::project("replayed-edition", "await flow.signal(Approved); return {};");
    project.run("build").unwrap();
    let club = Club::start(project, SERVER, &Mailer::start().endpoints.replace("mail", "provider"));
    club.post("/orders", json!({}));
    drop(club.run("upgrade"));
    assert!(std::fs::read_to_string(club.project.path(PROTO)).unwrap().contains("edition: 2027"));
    let summary = club.replay("default");
    assert!(summary.contains("differences: 0; logged requests: 1;"), "{summary}");
}
