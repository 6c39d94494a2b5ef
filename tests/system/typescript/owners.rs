//! Declared owners and handles, in both languages.

mod clerks;
mod ownerless;

use std::collections::BTreeSet;
use std::process::Command;
use std::sync::Arc;

use serde_json::{Value, json};
use test_harness::{Server, await_condition, command_of, transcript};

use super::personal::mailer::Mailer;
use super::{Project, SERVER, check_error, run};
use crate::setup::client::{Request, text};

const FOLDER: &str = "tests/system/typescript/owners";
const RUST: &str = concat!(env!("OUT_DIR"), "/office");
/// The customers 1 to 4. Their alphabetical order differs from that of their ids.
const NAMES: [&str; 4] = ["Cat-Qux", "Ann-Qux", "Dan-Qux", "Bob-Qux"];

struct Office {
    project: Project,
    mailer: Arc<Mailer>,
    binary: &'static str,
}

impl Office {
    fn start(test: &str, binary: &'static str) -> (Office, Server) {
        let office = Office { project: Project::of(FOLDER, test), mailer: Mailer::start(), binary };
        office.project.write("master", "b2xkIG9sZCBvbGQgb2xkIG9sZCBvbGQgb2xkIG9sZCA=");
        office.run("keyring create --persons-only");
        let server = office.serve("data");
        office.run("keyring activate --at data");
        for name in NAMES {
            post(&server, "/customers", json!({ "name": name }));
        }
        (office, server)
    }

    fn command(&self, binary: &str, line: &str) -> Command {
        let settings = [
            ("ONEBOX_ENDPOINTS", &self.mailer.endpoints[..]),
            ("ONEBOX_KEYRING", "keys"),
            ("ONEBOX_MASTER_KEY", "file:master"),
        ];
        let mut command = command_of(&[], binary, &settings);
        command.current_dir(self.project.path("")).env_remove("CI").args(line.split(' '));
        command
    }

    fn run(&self, line: &str) -> String {
        run(&mut self.command(self.binary, line)).expect(line)
    }

    fn serve(&self, data: &str) -> Server {
        let line = format!("serve --listen 127.0.0.1:0 --data {data}");
        Server::run(self.command(self.binary, &line)).until_ready()
    }

    /// Uses the Rust binary, which starts faster.
    fn inspect(&self, server: &Server, line: &str) -> String {
        run(&mut self.command(RUST, &format!("{line} --at {}", server.url()))).expect(line)
    }

    /// Lets a run continue, and waits for its next mail.
    fn release(&self, server: &Server, run: &Value, id: u64) {
        let earlier = self.mailer.keys().len();
        post(server, "/actions", json!({ "id": id, "action": "release", "run": run }));
        await_condition("the mail arrives", || self.mailer.keys().len() > earlier);
    }
}

fn post(server: &Server, path: &str, body: Value) -> Value {
    server.connect().succeed(&Request::post(path, &body))
}

fn get(server: &Server, path: &str) -> Value {
    server.connect().succeed(&Request::get(path))
}

fn act(server: &Server, id: u64, action: &str) {
    post(server, "/actions", json!({ "id": id, "action": action }));
}

fn check_erasures(test: &str, binary: &'static str) {
    let (office, server) = Office::start(test, binary);
    office.run("spec");
    let customer = |id: u64| get(&server, &format!("/customers/{id}"));
    let employee = |id: u64| get(&server, &format!("/employees/{id}"))["name"].take();

    let profile = json!({
        "phones": ["", "Qux-1"], "links": { "home": "Qux-2" }, "title": "Qux-3", "photo": "UXV4",
        "mail": "Qux-4", "scans": { "pages": ["UXV4MQ=="], "cover": "UXV4Mg==", "format": "cG5n" },
        "stamps": { "byCountry": { "at": "UXV4Mw==" } }
    });
    let sign_up = Request::post("/customers", &json!({ "name": "Zoe-Qux", "profile": profile }));
    let [first, twin] = ["first", "twin"].map(|key| sign_up.clone().keyed(key));
    for _ in 0..2 {
        assert_eq!(server.connect().succeed(&first)["profile"], profile);
        let refusal = server.connect().request(&twin).json();
        assert_eq!(refusal["detail"], "Zoe-Qux is a customer");
    }
    assert_eq!(customer(5)["profile"], profile);

    // Only a feature gives a value to another person.
    let copy = Request::post("/actions", &json!({ "id": 5, "action": "copy" }));
    assert_eq!(server.connect().request(&copy).json()["code"], "INTERNAL");
    server.await_line("person customer:5 into office.v1.Employee.name");
    [5, 1].into_iter().for_each(|id| act(&server, id, "hire"));
    act(&server, 5, "erase");
    act(&server, 1, "dismiss");
    assert_eq!([employee(5), customer(5)["name"].take()], ["Zoe-Qux", ""]);
    assert_eq!([employee(1), customer(1)["name"].take()], ["", "Cat-Qux"]);

    let log = office.inspect(&server, "log");
    assert!(log.contains("Dan-Qux") && !log.contains("Qux-1"), "{log}");

    // Both erased customers have an empty name in a unique index, and neither gets a mail.
    post(&server, "/customers", json!({ "name": "Yan-Qux" }));
    act(&server, 6, "erase");
    [5, 6, 2].into_iter().for_each(|id| act(&server, id, "mail"));
    await_condition("the reply is recorded", || customer(2)["note"] == "Re: Ann-Qux");
    await_condition("all are", || office.inspect(&server, "events").matches("Noted").count() == 3);
    let mails = office.mailer.mails();
    assert_eq!(mails, [json!({ "text": "Ann-Qux", "key": mails[0]["key"] })]);

    // The verbs need the kind, and erase only the person of that kind.
    act(&server, 3, "hire");
    let erase = |kind: &str| {
        run(&mut office.command(binary, &format!("person erase 3 --yes --at data{kind}")))
    };
    check_error(erase(""), "name one of: customer, employee");
    check_error(erase(" --kind guest"), "is no kind of person");
    for id in ["03", "customer:3"] {
        let line = format!("person erase {id} --kind customer --at data");
        check_error(run(&mut office.command(binary, &line)), "never has the id");
    }
    let receipt = erase(" --kind employee").unwrap();
    assert!(receipt.contains("kind: employee") && receipt.contains("files: no value"), "{receipt}");
    assert_eq!([employee(3), customer(3)["name"].take()], ["", "Dan-Qux"]);
    for (kind, key, is_living) in [("employee", "destroyed", false), ("customer", "present", true)]
    {
        let status = office.run(&format!("person status 3 --kind {kind} --at data"));
        assert!(status.contains(key), "{status}");
        let export = office.inspect(&server, &format!("person export 3 --kind {kind}"));
        assert_eq!(export.contains("Dan-Qux"), is_living, "{export}");
    }

    // The base64 of a sealed value can contain the three letters by chance.
    let mut grep = Command::new("grep");
    grep.env("LC_ALL", "C").args(["-rqP", r"(?<![\w-]{8})Qux"]);
    assert!(run(grep.arg(office.project.path("data"))).is_err());
}

fn check_runs(test: &str, binary: &'static str) {
    let (office, server) = Office::start(test, binary);
    let start = |plan: &str| post(&server, "/invoices", json!({ "plan": plan }));
    let state = |run: &Value| get(&server, &format!("/invoices/{}", text(run)));
    assert_eq!(start("first")["response"]["all"][0]["name"], "Ann-Qux");
    let mistake = Request::post("/invoices", &json!({ "plan": "another person" }));
    assert_eq!(server.connect().request(&mistake).json()["code"], "INTERNAL");
    server.await_line("whose message names the person customer:99");

    let [all, uncaught] = ["all", "uncaught"].map(|plan| start(plan)["run"].take());
    for run in [&all, &uncaught] {
        office.release(&server, run, 1);
    }
    await_condition("Ann has her note", || get(&server, "/customers/2")["note"] == "RE: ANN-QUX");
    // Ann has had her turn, and Cat has not.
    [2, 1].into_iter().for_each(|id| act(&server, id, "erase"));
    for run in [&all, &uncaught] {
        for _ in 0..3 {
            post(&server, "/actions", json!({ "id": 3, "action": "release", "run": run }));
        }
    }
    await_condition("the run ends", || state(&all)["done"] == true);
    assert_eq!(office.mailer.texts("all"), ["Ann-Qux", "Bob-Qux", "Dan-Qux"]);
    let listed = state(&all)["response"]["all"].take();
    assert_eq!([0, 1, 2, 3].map(|at| &listed[at]["name"]), ["", "Bob-Qux", "", "Dan-Qux"]);
    for (id, note) in [(3, "RE: DAN-QUX"), (4, "RE: BOB-QUX")] {
        assert_eq!(get(&server, &format!("/customers/{id}"))["note"], note);
    }

    let show = format!("workflows show {}", text(&uncaught));
    await_condition("it is parked", || office.inspect(&server, &show).contains("catch that error"));
    assert_eq!(office.mailer.texts("uncaught"), ["Ann-Qux", "Bob-Qux"]);
    office.inspect(&server, &format!("workflows cancel {}", text(&uncaught)));
    await_condition("the run fails", || state(&uncaught)["refusal"] == "FAILED_PRECONDITION");

    // A run that has met only an erased person may still owe something to others.
    let single = start("signalled")["run"].take();
    post(&server, "/actions", json!({ "id": 1, "action": "release", "run": single }));
    let show = format!("workflows show {}", text(&single));
    await_condition("it is parked", || office.inspect(&server, &show).contains("catch that error"));
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn an_erasure_in_a_script_touches_one_person_of_one_kind() {
    check_erasures("owners-script", SERVER);
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn an_erasure_in_rust_touches_one_person_of_one_kind() {
    check_erasures("owners-rust", RUST);
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_run_of_a_script_serves_each_living_person_once() {
    check_runs("owners-script-runs", SERVER);
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_run_in_rust_serves_each_living_person_once() {
    check_runs("owners-rust-runs", RUST);
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_restored_run_parks_its_call_after_a_signal_with_values() {
    let (office, server) = Office::start("owners-restored", RUST);
    let run = post(&server, "/invoices", json!({ "plan": "signalled" }))["run"].take();
    office.run("backup --to backup --at data");
    office.release(&server, &run, 1);
    server.stop();
    office.run("restore --from backup --data restored");
    let server = office.serve("restored");
    office.run("resume --at restored");
    post(&server, "/actions", json!({ "id": 2, "action": "release", "run": run }));
    let call = || get(&server, "/onebox/v1/admin/outside-calls")["calls"][0].clone();
    await_condition("the call is parked", || call()["isParked"] == true);
    assert_eq!(office.mailer.keys(), [call()["key"].as_str().unwrap()]);

    office.inspect(&server, "outside-calls retry mail 1");
    await_condition("the mail arrives", || office.mailer.keys().len() == 2);
    assert_eq!(BTreeSet::from_iter(office.mailer.keys()).len(), 2);
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn the_check_names_each_line_that_compares_or_tests_a_handle() {
    let project = Project::of(FOLDER, "owners-check");
    let lines = [
        ("if (name) {}", "tests a personal value"),
        ("if (!rows.customers.get(id)?.name) {}", "tests a personal value"),
        ("const a = rows.customers.get(id)?.profile?.title || name;", "tests a personal value"),
        ("if (rows.customers.get(id)!.name === name) {}", "compares"),
        ("const b = [name].toSorted((x, y) => (x < y ? -1 : 1));", "compares"),
        ("const c = `Dear ${name}`;", "compares or converts"),
        ("if (rows.customers.get(id)?.profile?.title !== undefined) {}", ""),
        ("const d = rows.customers.get(id)?.name ?? name;", ""),
        ("if (Symbol.iterator === Symbol.for(`${id}`)) {}", ""),
        ("const e = rows.customers.get(id)\n  ?.profile;", ""),
    ];
    let code = lines.map(|(code, _)| code).join("\n");
    project.write(
        "src/mistakes.ts",
        &format!(
            "import type {{ Rows, Sealed }} from '#onebox'; import type {{ Released }} from \
             '#schema'; export function f(rows: Rows, {{ id, name }}: Sealed<Released>) {{\n{code}}}"
        ),
    );
    let errors = project.run("check").unwrap_err();
    for (line, (code, problem)) in (2..).zip(lines) {
        let is_reported = errors.contains(&format!("src/mistakes.ts:{line}: {problem}"));
        assert_eq!(is_reported, !problem.is_empty(), "{code}\n{errors}");
    }
    assert!(errors.contains("tx.openPersonal(") && !errors.contains("office.ts"), "{errors}");
    project.edit("src/mistakes.ts", "if (name) {}", "const f: string = name;");
    check_error(project.run("check"), "fits only a field with the mark");
    let incomplete = "const g = { name }; const h: { id: bigint } = g;";
    project.edit("src/mistakes.ts", "const f: string = name;", incomplete);
    let errors = project.run("check").unwrap_err();
    assert!(errors.contains("Handle<") && !errors.contains("with the mark"), "{errors}");
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_handle_that_escapes_the_types_throws() {
    let project = Project::of(FOLDER, "owners-throws");
    let old = r#"{ ...customer, note: "" }"#;
    for mistake in
        ["`${name}`", "name.length", "JSON.stringify(name)", "Map.groupBy([1], () => name)"]
    {
        let new = format!("(({{ name }}) => ({mistake}, {old}))(customer)");
        project.edit("src/office.ts", old, &new);
        check_error(project.run("spec"), "can only pass a personal value on");
        project.edit("src/office.ts", &new, old);
    }
    project.edit("src/office.ts", old, &format!("(console.log({{ ...customer }}), {old})"));
    let (_, printed) = transcript(project.command(&[]).args(["spec", "employee"]));
    assert!(printed.contains(r#""id":"1","name":"(personal)""#), "{printed}");
}

fn check_comparisons(test: &str, binary: &'static str) {
    let (_office, server) = Office::start(test, binary);
    act(&server, 2, "hire");
    let namesake = Request::post("/actions", &json!({ "id": 2, "action": "copy" }));
    assert_eq!(server.connect().request(&namesake).json()["code"], "INTERNAL");
    server.await_line("can only pass a personal value on");

    let distinct = |plan: &str| Request::post("/invoices", &json!({ "plan": plan }));
    let one = server.connect().succeed(&distinct("distinct names of one"));
    assert_eq!(one["response"]["all"].as_array().map(Vec::len), Some(1), "{one}");
    for plan in ["distinct names", "distinct names deeply", "distinct names by case"] {
        assert_eq!(server.connect().request(&distinct(plan)).json()["code"], "INTERNAL", "{plan}");
    }
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_generic_helper_cannot_compare_the_values_of_two_persons() {
    check_comparisons("owners-script-equal", SERVER);
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn rust_cannot_compare_the_values_of_two_persons() {
    check_comparisons("owners-rust-equal", RUST);
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_spec_finds_a_value_without_its_mark_in_the_result_of_a_transaction() {
    let project = Project::of(FOLDER, "owners-result");
    let spec = "specs(Invoice, (spec) => [spec('the first customer').given(SignedUp, { id: 1n, \
        name: 'Ann' }).when({ plan: 'first' }).returns({ run: 2n, done: true, response: { all: [{ \
        id: 1n, name: 'Ann' }] } }).completes(Invoice, { all: [{ id: 1n, name: 'Ann' }] })]); \
        specs(Act,";
    project.edit("src/office.ts", "specs(Act,", spec);
    project.run("spec").unwrap();
    let copy =
        "flow.transact('plan', InvoiceRequest, (tx) => ({ plan: tx.customers.get(1n)?.name }));
        const { all } =";
    project.edit("src/office.ts", "const { all } =", copy);
    project.edit("src/office.ts", "import { Replied,", "import { InvoiceRequest, Replied,");
    check_error(project.run("spec"), "in the result of the transaction `plan` has the value");
}
