//! Runs of edition 2026 over several persons, whose function sees empty values after an erasure.

use serde_json::json;
use test_harness::await_condition;

use super::{Club, FOLDER, Mailer, Project, SERVER};
use crate::setup::client::{Request, text};

/// The members 1 to 4, whose run has the id 5.
const NAMES: [&str; 4] = ["Ann", "Bob", "Cat", "Zed"];
const MAIL: &str = r#"await flow.call(SendMail, { text: name, kind: "loop" });"#;

/// Starts a run that takes `step` for each member in alphabetical order, each after a signal.
fn start(test: &str, step: &str, mailer: &Mailer) -> Club {
    start_loop(project_with_loop(test, step), mailer)
}

fn project_with_loop(test: &str, step: &str) -> Project {
    let project = Project::of(FOLDER, test);
    let list = "message Listed { repeated Member all = 1; }\nmessage Letter {";
    project.edit("members.proto", "message Letter {", list);
    project.edit("src/members.ts", "import { SignedUp,", "import { Listed, SignedUp,");
    let each = format!(
        "const {{ all }} = flow.transact('all', Listed, (tx) => ({{ all: [...tx.members.all()] }}));
         for (const {{ id, name }} of all.toSorted((a, b) => (a.name < b.name ? -1 : 1))) {{
           await flow.signal(Noted);
           {step}
         }}
         return {{}};
         const {{ name }} ="
    );
    project.edit("src/members.ts", "const { name } = flow", &format!("{each} flow"));
    project
}

fn start_loop(project: Project, mailer: &Mailer) -> Club {
    let club = Club::start(project, SERVER, &mailer.endpoints);
    for name in NAMES {
        club.post("/members", json!({ "name": name }));
    }
    club.post("/welcomes", json!({}));
    club
}

fn signal(club: &Club) {
    club.post("/actions", json!({ "id": 1, "action": "signal", "run": 5 }));
}

fn await_problem(club: &Club, problem: &str) {
    await_condition(problem, || club.inspect("workflows show 5").contains(problem));
}

/// Returns the recipients if a member is erased after two mails.
fn mails_with_erasure(test: &str, erased: u64, problem: &str) -> Vec<String> {
    let mailer = Mailer::start();
    let club = start(test, MAIL, &mailer);
    (0..2).for_each(|_| signal(&club));
    await_condition("two results", || club.inspect("workflows show 5").contains("Re: Bob"));
    club.post("/actions", json!({ "id": erased, "action": "erase" }));
    (0..2).for_each(|_| signal(&club));
    await_problem(&club, problem);
    mailer.texts("loop")
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn the_erasure_of_a_later_member_repeats_no_mail() {
    assert_eq!(mails_with_erasure("guessed-later", 4, "catch that error"), ["Ann", "Bob", "Cat"]);
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn no_member_takes_the_result_of_an_erased_one() {
    assert_eq!(mails_with_erasure("guessed-earlier", 2, "order of its steps"), ["Ann", "Bob"]);
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn transactions_whose_order_may_have_changed_wait_for_an_operator() {
    let step = "flow.record(Noted, { id, kind: `bill ${flow.now()}` });";
    let club = start("guessed-transactions", step, &Mailer::start());
    let bills = || club.inspect("events").matches("bill ").count();
    signal(&club);
    await_condition("Ann is billed", || bills() > 0);
    let before = bills();
    club.post("/actions", json!({ "id": 4, "action": "erase" }));
    signal(&club);
    await_problem(&club, "if the order of its steps");
    assert_eq!(bills(), before);
    club.inspect("workflows retry 5");
    (0..2).for_each(|_| signal(&club));
    await_condition("the run ends", || club.send(&Request::get("/welcomes/5"))["done"] == true);
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_mail_to_a_living_member_confirms_no_transaction() {
    let step = format!("{MAIL} flow.record(Noted, {{ id, kind: 'bill ' + id }});");
    let club = start("guessed-mixed", &step, &Mailer::start());
    let bills = || club.inspect("events").matches("bill ").count();
    signal(&club);
    await_condition("Ann is billed", || bills() > 0);
    let before = bills();
    club.post("/actions", json!({ "id": 4, "action": "erase" }));
    signal(&club);
    await_problem(&club, "order of its steps");
    assert_eq!(bills(), before);
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_member_with_an_empty_value_is_not_taken_for_an_erased_one() {
    let mailer = Mailer::start();
    let club = start("guessed-empty", MAIL, &mailer);
    club.project.edit(
        "src/members.ts",
        "[...tx.members.all()]",
        "[tx.members.get(4n)!, { id: 9n }]",
    );
    club.run("push --unchecked --at NODE").unwrap();
    let run = club.post("/welcomes", json!({}))["run"].take();
    let signal = || club.post("/actions", json!({ "id": 1, "action": "signal", "run": run }));
    let show = || club.inspect("workflows show 6");
    signal();
    await_condition("the result for the empty name", || show().contains("Re: "));
    club.post("/actions", json!({ "id": 4, "action": "erase" }));
    signal();
    await_condition("the run is parked", || show().contains("order of its steps"));
    assert_eq!(mailer.keys().len(), 1);
}

/// Starts a club whose mail has no value of a member, so onebox guesses all that the code has met.
fn start_with_constant_mail(test: &str, (old, new): (&str, &str), mailer: &Mailer) -> Club {
    let project = Project::of(FOLDER, test);
    project.edit("src/members.ts", old, new);
    let club = Club::start(project, SERVER, &mailer.endpoints);
    for name in &NAMES[..3] {
        club.post("/members", json!({ "name": name }));
    }
    club
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn the_reply_to_a_withdrawn_call_of_a_guessed_person_waits_for_an_operator() {
    let mailer = Mailer::start();
    let call = "else if (kind === '503' && [...tx.members.all()].length)
      tx.callEndpoint(SendMail, { text: 'Sale', kind }, { reply: [Replied, { id, kind }] });
    else tx.callEndpoint";
    let club = start_with_constant_mail("guessed-reply", ("else tx.callEndpoint", call), &mailer);
    club.post("/actions", json!({ "id": 3, "action": "erase" }));
    club.act("503");
    await_condition("the erased member stops no call", || !mailer.texts("503").is_empty());
    club.post("/actions", json!({ "id": 2, "action": "erase" }));
    await_condition("the reply is parked", || club.inspect("messages").contains("living one"));
    assert_eq!(club.send(&Request::get("/members/1/notes/503"))["kind"], json!(null));
    club.inspect("messages retry members/.parked");
    assert!(text(&club.await_note("503")["error"]).starts_with("UNKNOWN"));
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_run_is_parked_before_it_catches_the_withdrawn_call_of_a_guessed_person() {
    let mailer = Mailer::start();
    let body = "flow.transact('both', Member, (tx) => (tx.members.get(2n), tx.members.get(1n)!));
      try {
        await flow.call(SendMail, { text: 'Sale', kind: '503' });
      } catch {}
      return {};
      const { name } = flow";
    let club = start_with_constant_mail("guessed-caught", ("const { name } = flow", body), &mailer);
    club.post("/welcomes", json!({}));
    await_condition("the first attempt", || !mailer.texts("503").is_empty());
    club.post("/actions", json!({ "id": 2, "action": "erase" }));
    await_condition("the run is parked", || {
        club.inspect("workflows show 4").contains("living one")
    });
    club.inspect("workflows retry 4");
    await_condition("the run ends", || club.send(&Request::get("/welcomes/4"))["done"] == true);
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_value_that_a_request_erases_is_sealed_for_no_bystander() {
    let mailer = Mailer::start();
    let call = "else if (kind === 'leave' && tx.members.get(2n)) {
      tx.erasePerson(id);
      tx.callEndpoint(SendMail, { text: `${name[0]}. left`, kind }, { reply: [Replied, { id, kind }] });
    } else tx.callEndpoint";
    let club = start_with_constant_mail("guessed-leave", ("else tx.callEndpoint", call), &mailer);
    club.act("leave");
    await_condition("the reply is parked", || club.inspect("messages").contains("living one"));
    assert!(!club.inspect("events").contains("A. left") && mailer.keys().is_empty());
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_result_that_loses_the_value_of_a_guessed_person_waits_for_an_operator() {
    let mailer = Mailer::start();
    let call = "else if (kind === 'sale' && tx.members.get(2n))
      tx.callEndpoint(SendMail, { text: 'Sale', kind }, { reply: [Replied, { id, kind }] });
    else tx.callEndpoint";
    let club = start_with_constant_mail("guessed-result", ("else tx.callEndpoint", call), &mailer);
    let held = mailer.hold_answers();
    club.act("sale");
    await_condition("the mail arrives", || !mailer.keys().is_empty());
    club.post("/actions", json!({ "id": 2, "action": "erase" }));
    drop(held);
    await_condition("the reply is parked", || club.inspect("messages").contains("living one"));
    club.inspect("messages retry members/.parked");
    assert_eq!(club.await_note("sale")["text"], "");
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_message_that_loses_the_value_of_a_guessed_person_waits_for_an_operator() {
    let send = "else if (kind === 'sale' && tx.members.get(2n))
      tx.send(Greet, { name: 'Sale', kind }, { tenant: 'other' });
    else tx.callEndpoint";
    let edit = ("else tx.callEndpoint", send);
    let club = start_with_constant_mail("guessed-message", edit, &Mailer::start());
    club.act("sale");
    club.post("/actions", json!({ "id": 2, "action": "erase" }));
    club.post("/onebox/v1/tenants", json!({ "name": "other" }));
    await_condition("it is parked", || club.inspect("messages").contains("living one"));
    let events = || club.inspect("events --tenant other");
    assert!(!events().contains("sale"));
    club.inspect("messages retry members/other");
    await_condition("it is delivered", || events().contains("sale"));
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_run_is_parked_if_its_transaction_loses_the_value_of_a_guessed_person() {
    let mailer = Mailer::start();
    let body = "const both = flow.transact('both', Member, (tx) => ({
        name: `${tx.members.get(1n)!.name} and ${tx.members.get(2n)!.name}` }));
      await flow.signal(Noted);
      await flow.call(SendMail, { text: both.name, kind: 'both' });
      return {};
      const { name } = flow";
    let club = start_with_constant_mail("guessed-input", ("const { name } = flow", body), &mailer);
    club.post("/welcomes", json!({}));
    club.post("/actions", json!({ "id": 1, "action": "erase" }));
    club.post("/actions", json!({ "id": 3, "action": "signal", "run": 4 }));
    await_condition("it is parked", || club.inspect("workflows show 4").contains("living one"));
    assert!(mailer.keys().is_empty());
    club.inspect("workflows retry 4");
    await_condition("the run ends", || club.send(&Request::get("/welcomes/4"))["done"] == true);
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_journal_hides_the_erased_member_in_a_result_from_before_the_marks() {
    let project = Project::of(FOLDER, "guessed-older");
    let marked = remove_marks(&project);
    let club = Club::start(project, SERVER, &Mailer::start().endpoints);
    for (id, name) in [(1, "Ann"), (3, "Bob")] {
        club.post("/members", json!({ "name": name }));
        club.post("/welcomes", json!({ "id": id, "condition": "never" }));
    }
    push_marks(&club, &marked);
    club.post("/actions", json!({ "id": 1, "action": "erase" }));
    assert!(!club.inspect("workflows show 2").contains("Ann"));
    assert!(club.inspect("workflows show 4").contains("Bob"));
}

/// Returns the schema with its marks.
fn remove_marks(project: &Project) -> String {
    let marked = std::fs::read_to_string(project.path("members.proto")).unwrap();
    let plain = ["personal = true", "person = true", "personal: true", "person: true"]
        .iter()
        .fold(marked.clone(), |text, mark| text.replace(mark, &mark.replace("true", "false")));
    project.write("members.proto", &plain);
    std::fs::remove_file(project.path("schema.lock")).unwrap();
    project.run("build").unwrap();
    marked
}

fn push_marks(club: &Club, marked: &str) {
    let row = "[\"name\"] } };\n  uint64 id = 1";
    let named = marked.replace(row, &format!("{row} [(onebox.field).person = true]"));
    club.project.write("members.proto", &named);
    club.run("push --unchecked --at NODE").unwrap();
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_run_sends_no_value_of_an_erased_member_from_a_result_from_before_the_marks() {
    let mailer = Mailer::start();
    let step = format!("try {{ {MAIL} }} catch {{}}");
    let project = project_with_loop("guessed-older-mail", &step);
    let marked = remove_marks(&project);
    let club = start_loop(project, &mailer);
    signal(&club);
    await_condition("a result", || club.inspect("workflows show 5").contains("Re: Ann"));
    push_marks(&club, &marked);
    club.post("/actions", json!({ "id": 3, "action": "erase" }));
    (0..3).for_each(|_| signal(&club));
    await_condition("the last mail", || mailer.texts("loop").contains(&"Zed".to_owned()));
    assert_eq!(mailer.texts("loop"), ["Ann", "Bob", "Zed"]);
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_run_is_parked_if_only_a_result_from_before_the_marks_names_its_living_members() {
    let mailer = Mailer::start();
    let project = project_with_loop("guessed-older-others", MAIL);
    let marked = remove_marks(&project);
    let club = Club::start(project, SERVER, &mailer.endpoints);
    for name in NAMES {
        club.post("/members", json!({ "name": name }));
    }
    club.post("/welcomes", json!({ "id": 1 }));
    push_marks(&club, &marked);
    club.post("/actions", json!({ "id": 1, "action": "erase" }));
    signal(&club);
    await_problem(&club, "could end without its steps for other persons");
}
