//! Personal values on each path through a service, in both languages. Nothing else is encrypted, so
//! a search of the files would find a clear value.

mod call_keys;
mod later_mark;
mod local_cluster;
pub(super) mod mailer;

use std::fs;
use std::process::Command;

use onebox_service::person::is_sealed;
use serde_json::{Value, json};
use test_harness::{Server, await_condition, command_of};

use self::mailer::Mailer;
use super::{Project, SERVER, check_error, run};
use crate::setup::client::{Request, text};
use crate::world::assert_contains;

const FOLDER: &str = "tests/system/typescript/personal";
const RUST: &str = concat!(env!("OUT_DIR"), "/members");
const NAME: &str = "Zofia-Qux";
const CITY: &str = "Wroxeby";
const MARK: &str = "[(onebox.field).personal = true]";

struct Club {
    server: Server,
    project: Project,
    binary: &'static str,
}

impl Club {
    fn start(project: Project, binary: &'static str, endpoints: &str) -> Club {
        let mut setup = command_of(&[], binary, &[]);
        run(setup.current_dir(project.path("")).env_remove("CI").args(["keyring", "setup"]))
            .unwrap();
        let archive = format!("file://{}", project.path("archive").display());
        let settings = [("ONEBOX_ENDPOINTS", endpoints), ("ONEBOX_ARCHIVE", &archive[..])];
        let mut serve = command_of(&[], binary, &settings);
        serve.current_dir(project.path("")).args(["serve", "--listen", "127.0.0.1:0"]);
        let server = Server::run(serve).until_ready();
        Club { server, project, binary }
    }

    fn run(&self, line: &str) -> Result<String, String> {
        let line = line
            .replace("NODE", &self.server.url())
            .replace("ARCHIVE", &format!("file://{}", self.project.path("archive").display()));
        let mut command = command_of(&[], self.binary, &[]);
        run(command.current_dir(self.project.path("")).env_remove("CI").args(line.split(' ')))
    }

    /// Uses the Rust binary, which starts faster.
    fn inspect(&self, line: &str) -> String {
        let line = format!("{line} --at http://{}", self.server.address());
        run(command_of(&[], RUST, &[]).args(line.split(' '))).unwrap()
    }

    fn stored_token(&self) -> String {
        let mut grep = Command::new("grep");
        grep.env("LC_ALL", "C").args(["-rahoE", "\u{fdd0}[A-Za-z0-9_-]+"]);
        let found = run(grep.arg(self.project.path("data"))).unwrap();
        found.lines().find(|line| is_sealed(line.as_bytes())).unwrap().to_owned()
    }

    fn send(&self, request: &Request) -> Value {
        self.server.connect().request(request).json()
    }

    fn post(&self, path: &str, body: Value) -> Value {
        self.server.connect().succeed(&Request::post(path, &body))
    }

    fn act(&self, action: &str) {
        self.post("/actions", json!({ "id": 1, "action": action }));
    }

    fn await_note(&self, kind: &str) -> Value {
        let note = || self.send(&Request::get(format!("/members/1/notes/{kind}")));
        await_condition(kind, || note()["kind"] == kind);
        note()
    }

    fn finish(&self, run: &Value) -> Value {
        self.post("/actions", json!({ "id": 1, "action": "signal", "run": run["run"] }));
        let state = || self.send(&Request::get(format!("/welcomes/{}", text(&run["run"]))));
        await_condition("the run ends", || state()["done"] == true);
        state()
    }

    fn greetings(&self) -> usize {
        self.inspect("timers").matches("Greet").count()
    }

    fn has_stored(&self, value: &str) -> bool {
        let mut grep = Command::new("grep");
        run(grep.args(["-rqF", value]).arg(self.project.path("data"))).is_ok()
    }

    fn replay(&self, tenant: &str) -> String {
        self.run("backup --to ARCHIVE --at NODE").unwrap();
        self.run(&format!("replay --from ARCHIVE --tenant {tenant}")).unwrap()
    }
}

fn is_empty(value: &Value) -> bool {
    value.as_str().unwrap_or_default().is_empty()
}

fn check_all_paths(test: &str, binary: &'static str) {
    let mailer = Mailer::start();
    let club = Club::start(Project::of(FOLDER, test), binary, &mailer.endpoints);
    club.run("spec").unwrap();
    club.post("/onebox/v1/tenants", json!({ "name": "other" }));
    let profile = json!({
        "phones": ["", "Qux-1"], "links": { "home": "Qux-2" }, "title": "Qux-3", "photo": "UXV4"
    });
    let body = json!({ "name": NAME, "city": CITY, "profile": profile });
    let [sign_up, twin] = ["first", "twin"].map(|key| Request::post("/members", &body).keyed(key));
    let member = club.send(&sign_up);
    assert_eq!(member, json!({ "id": "1", "name": NAME, "city": CITY, "profile": profile }));
    assert_eq!(club.send(&sign_up), member);
    assert_eq!(club.send(&Request::get("/members/1")), member);
    for _ in 0..2 {
        assert_eq!(club.send(&twin).to_string().matches(NAME).count(), 2);
    }
    let mut stranger = body.clone();
    stranger["name"] = "Quentin".into();
    for key in ["first", "twin"] {
        assert_eq!(club.send(&Request::post("/members", &stranger).keyed(key))["code"], "ABORTED");
    }

    let token = club.stored_token();
    let pasted =
        Request::post("/members", &json!({ "name": token, "city": token })).keyed("pasted");
    for request in [&pasted, &pasted, &Request::get("/members/2")] {
        let member = club.send(request);
        assert!(member["name"] == token && member["city"] == token, "{member}");
    }

    let prefixes = [("soon", ""), ("own", "Hello "), ("other", "Hello "), ("mail", "Re: Dear ")];
    for (action, prefix) in prefixes {
        club.act(action);
        assert_eq!(club.await_note(action)["text"], format!("{prefix}{NAME}"));
    }
    ["400", "503", "later", "later"].into_iter().for_each(|action| club.act(action));
    assert!(text(&club.await_note("400")["error"]).contains("Re: (personal)"));
    let conditions = ["Z", "always", "Zofia"];
    let [ended, always, dependent] = conditions.map(|condition| {
        let run = club.post("/welcomes", json!({ "id": 1, "condition": condition }));
        let show = format!("workflows show {}", text(&run["run"]));
        await_condition("the run waits", || club.inspect(&show).contains("Noted"));
        run
    });
    assert_eq!(club.finish(&ended)["response"]["text"], format!("Hello {NAME}"));

    let summary = club.replay("default");
    assert!(!summary.contains("erased"), "{summary}");

    club.act("erase");
    let erased = club.send(&Request::get("/members/1"));
    assert!(is_empty(&erased["name"]) && erased["city"] == CITY, "{erased}");
    assert_eq!(erased["profile"]["phones"], json!(["", ""]));
    assert_eq!(club.send(&sign_up), erased);
    let refusal = club.send(&twin).to_string();
    assert!(refusal.contains("NameTaken") && !refusal.contains(NAME), "{refusal}");
    assert_eq!(club.greetings(), 1);
    club.act("cancel");
    assert_eq!(club.greetings(), 0);
    assert!(text(&club.await_note("503")["error"]).starts_with("UNKNOWN"));
    assert!(mailer.texts("503").iter().all(|it| it.contains(NAME)));
    for run in [ended, always, dependent].map(|run| club.finish(&run)) {
        assert!(is_empty(&run["refusal"]) && is_empty(&run["response"]["text"]), "{run}");
    }
    conditions.into_iter().for_each(|kind| assert_eq!(mailer.texts(kind), [NAME]));
    let elsewhere = Request::get("/members/1/notes/greeting").with("Onebox-Tenant", "other");
    assert_eq!(club.send(&elsewhere)["text"], NAME);

    assert_contains(club.replay("default"), "differences: 0;");
    assert!(club.has_stored(CITY) && !club.has_stored(NAME) && !club.has_stored("Qux-"));
    assert!(!club.server.log().contains(NAME), "{}", club.server.log());
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn no_path_of_a_rust_service_stores_a_clear_value() {
    check_all_paths("personal-rust", RUST);
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn no_path_of_a_script_stores_a_clear_value() {
    check_all_paths("personal-script", SERVER);
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn no_journal_keeps_a_value_that_a_transaction_has_formatted() {
    let project = Project::of(FOLDER, "personal-intl");
    fs::remove_file(project.path("schema.lock")).unwrap();
    let formatted = "({ id, name: new Intl.ListFormat().format([tx.members.get(id).name]) })";
    project.edit("src/members.ts", "tx.members.get(id) ?? {}", formatted);
    project.run("build --out members.onebox").unwrap();
    let mailer = Mailer::start();
    let club = Club::start(project, SERVER, &mailer.endpoints);
    club.post("/members", json!({ "name": NAME, "city": CITY }));
    assert_eq!(club.post("/welcomes", json!({ "id": 1, "condition": "never" }))["done"], false);
    assert!(club.has_stored(CITY) && !club.has_stored(NAME));
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn no_journal_of_a_rust_service_keeps_a_part_of_a_value() {
    let club = Club::start(Project::of(FOLDER, "personal-part"), RUST, &Mailer::start().endpoints);
    club.post("/members", json!({ "name": NAME, "city": CITY }));
    let run = club.post("/welcomes", json!({ "id": 1, "condition": "marked part" }));
    let bare = Request::post("/welcomes", &json!({ "id": 1, "condition": "bare part" }));
    assert_eq!(club.send(&bare)["code"], "INTERNAL");
    club.server.await_line("return a message of the schema");
    assert_eq!(club.inspect("workflows show 2").matches("Zofia").count(), 2);
    club.act("erase");
    let journal = club.inspect("workflows show 2");
    assert!(journal.contains(CITY) && !journal.contains("Zofia"), "{journal}");
    assert!(is_empty(&club.finish(&run)["refusal"]));
    assert!(club.has_stored(CITY) && !club.has_stored("Zofia"));
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_push_marks_a_field_for_ever() {
    let project = Project::of(FOLDER, "personal-push");
    let marked = fs::read_to_string(project.path("members.proto")).unwrap();
    project.write("members.proto", &marked.replace(MARK, "").replace("personal: true", ""));
    fs::remove_file(project.path("schema.lock")).unwrap();
    project.run("build --out old.onebox").unwrap();
    let mailer = Mailer::start();
    let club = Club::start(project, SERVER, &mailer.endpoints);
    club.post("/members", json!({ "name": "Oldham" }));
    club.act("later");
    club.post("/onebox/v1/tenants", json!({ "name": "other" }));
    let sign_up = Request::post("/members", &json!({ "name": "Oldham" }));
    assert_eq!(club.send(&sign_up.with("Onebox-Tenant", "other"))["id"], "1");
    let welcome = || club.post("/welcomes", json!({ "id": 1, "condition": "always" }));
    let waiting = welcome();
    club.project.write("members.proto", &marked);
    club.run("push --at NODE").unwrap();
    club.post("/members", json!({ "name": NAME }));
    let names = [1, 3].map(|id| club.send(&Request::get(format!("/members/{id}")))["name"].take());
    assert_eq!(names, ["Oldham", NAME]);
    assert!(club.has_stored("Oldham") && !club.has_stored(NAME));
    club.act("later");
    assert_eq!(club.greetings(), 1);
    club.act("mail");
    assert_eq!(club.await_note("mail")["text"], "Re: Dear Oldham");
    for run in [waiting, welcome()] {
        assert_eq!(club.finish(&run)["response"]["text"], "Hello Oldham");
    }
    assert_eq!(mailer.texts("always"), ["Oldham"; 2]);
    club.replay("other");
    check_error(club.run("rollback --at NODE"), "stored data depends on it");
    let mut push = club.project.command(&[("ONEBOX_SERVICE", "old.onebox")]);
    push.args(["push", "--unchecked", "--at", &club.server.url()]);
    check_error(run(&mut push), "no longer marked personal");
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_run_keeps_the_name_that_an_erased_person_shared() {
    let project = Project::of(FOLDER, "personal-namesakes");
    let both = "[1n, id].map((it) => tx.members.get(it))[1] ?? {}";
    project.edit("src/members.ts", "tx.members.get(id) ?? {}", both);
    let club = Club::start(project, SERVER, &Mailer::start().endpoints);
    club.post("/members", json!({ "name": NAME.to_lowercase() }));
    club.post("/members", json!({ "name": NAME }));
    club.post("/welcomes", json!({ "id": 2, "condition": "never" }));
    club.act("erase");
    let journal = club.inspect("workflows show 3");
    assert!(journal.contains(NAME), "{journal}");
    let export = club.run("person export 2 --at NODE").unwrap();
    let is_run = |line: &str| line.contains(r#""kind":"run""#) && line.contains(NAME);
    assert!(export.lines().any(is_run), "{export}");
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_run_without_a_person_stores_no_fetched_value() {
    let project = Project::of(FOLDER, "personal-fetch");
    let read = "const { name } = flow.transact";
    let fetch = "await flow.sleep(1_000_000n); await flow.call(SendMail, { kind: condition });";
    project.edit("src/members.ts", read, &format!("{fetch} {read}"));
    let mailer = Mailer::start();
    let club = Club::start(project, SERVER, &mailer.endpoints);
    club.post("/welcomes", json!({ "condition": "fetch" }));
    let journal = || club.inspect("workflows show 1");
    await_condition("the outcome is unknown", || journal().contains("UNKNOWN"));
    assert_eq!(mailer.keys().len(), 1);
    assert!(!journal().contains("Re: ") && !club.has_stored("Re: "), "{}", journal());
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn specs_find_missing_marks_and_changed_tokens() {
    let project = Project::of(FOLDER, "personal-mistakes");
    fs::remove_file(project.path("schema.lock")).unwrap();
    let check = |file, old: &str, new: &str, error| {
        project.edit(file, old, new);
        check_error(project.run("spec SignUp"), error);
        project.edit(file, new, old);
    };
    check("members.proto", "{ personal: true required", "{ required", "SignUpRequest.name has");
    let apply = |new, error| check("src/members.ts", "put(member)", new, error);
    apply("put({ ...member, name: 'ann' })", "Member.name that is no copy");
    apply("put({ ...member, city: member.name })", "Member.city is the handle of a personal value");
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn the_invariants_hold_while_persons_are_erased() {
    let project = Project::of(FOLDER, "personal-simulation");
    project.run("simulate --seed 1 --seeds 1 --duration 2s --jobs 1").unwrap();
}
