//! Marks that are added to the results of calls and transactions after runs have received them.

use serde_json::json;
use test_harness::await_condition;

use super::{Club, FOLDER, Mailer, Project, SERVER};
use crate::setup::client::{Request, text};
use crate::world::assert_contains;

const MAIL: &str = r#"await flow.call(SendMail, { id, text: name, kind: "loop" });"#;
const UNMARKED: &str = "message Copy { string text = 1; }";
const MARKED: &str = "message Copy { string text = 1 [(onebox.field).personal = true]; }";

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn the_receipt_names_the_older_result_of_a_call() {
    let mailer = Mailer::start();
    let project = Project::of(FOLDER, "later-mark");
    let call = format!(
        r#"{UNMARKED}
        message Notify {{
          option (onebox.call) = {{ endpoint: "mail" post: "/mails" returns: "Copy" }};
          uint64 id = 1 [(onebox.field).person_kind = "member"];
        }}
        message Letter {{"#
    );
    project.edit("members.proto", "message Letter {", &call);
    project.edit("src/members.ts", "import { SignedUp,", "import { Notify, SignedUp,");
    let step = "if (condition === 'notify') return flow.call(Notify, { id }).then(() => ({}));
      const { name } = flow";
    project.edit("src/members.ts", "const { name } = flow", step);
    let club = Club::start(project, SERVER, &mailer.endpoints);
    let notify = |id: u64| {
        let started = club.post("/welcomes", json!({ "id": id, "condition": "notify" }));
        let state = Request::get(format!("/welcomes/{}", text(&started["run"])));
        await_condition("the run ends", || club.send(&state)["done"] == true);
    };
    [71, 72, 72].into_iter().for_each(notify);
    club.project.edit("members.proto", UNMARKED, MARKED);
    club.run("push --unchecked --at NODE").unwrap();
    [71, 73].into_iter().for_each(notify);

    let receipt = |id: u64| club.run(&format!("person erase {id} --yes")).unwrap();
    assert_contains(
        receipt(71),
        "1 value of members.v1.Copy.text in results, from before the mark",
    );
    assert_contains(receipt(72), "2 values of members.v1.Copy.text in results");
    assert_contains(receipt(73), "still in files: no value");
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_journal_hides_the_erased_member_in_a_result_from_before_the_marks() {
    let project = Project::of(FOLDER, "later-mark-journal");
    let marked = remove_marks(&project);
    let club = Club::start(project, SERVER, &Mailer::start().endpoints);
    for (id, name) in [(1, "Ann"), (3, "Bob")] {
        club.post("/members", json!({ "name": name }));
        club.post("/welcomes", json!({ "id": id, "condition": "never" }));
    }
    push_marks(&club, &marked);
    club.act("erase");
    assert!(!club.inspect("workflows show 2").contains("Ann"));
    assert!(club.inspect("workflows show 4").contains("Bob"));
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_run_sends_no_value_of_an_erased_member_from_a_result_from_before_the_marks() {
    let mailer = Mailer::start();
    let (club, marked) =
        start_loop("later-mark-mail", &format!("try {{ {MAIL} }} catch {{}}"), &mailer);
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
    let (club, marked) = start_loop("later-mark-others", MAIL, &mailer);
    push_marks(&club, &marked);
    club.act("erase");
    signal(&club);
    await_condition("the run is parked", || {
        club.inspect("workflows show 5").contains("could end without its steps for other persons")
    });
    assert!(mailer.keys().is_empty());
}

/// Starts a club without marks, and the run 5. That run takes `step` for each of the members 1 to 4,
/// each after a signal. Also returns the schema with its marks.
fn start_loop(test: &str, step: &str, mailer: &Mailer) -> (Club, String) {
    let project = Project::of(FOLDER, test);
    let list = "message Listed { repeated Member all = 1; }\nmessage Letter {";
    project.edit("members.proto", "message Letter {", list);
    project.edit("src/members.ts", "import { SignedUp,", "import { Listed, SignedUp,");
    let each = format!(
        "const {{ all }} = flow.transact('all', Listed, (tx) => ({{ all: [...tx.members.all()] }}));
         for (const {{ id, name }} of all) {{
           await flow.signal(Noted);
           {step}
         }}
         return {{}};
         const {{ name }} = flow"
    );
    project.edit("src/members.ts", "const { name } = flow", &each);
    let marked = remove_marks(&project);
    let club = Club::start(project, SERVER, &mailer.endpoints);
    for name in ["Ann", "Bob", "Cat", "Zed"] {
        club.post("/members", json!({ "name": name }));
    }
    club.post("/welcomes", json!({ "id": 1 }));
    (club, marked)
}

fn signal(club: &Club) {
    club.post("/actions", json!({ "id": 1, "action": "signal", "run": 5 }));
}

/// Returns the schema with its marks.
fn remove_marks(project: &Project) -> String {
    let marked = std::fs::read_to_string(project.path("members.proto")).unwrap();
    let plain = marked
        .replace("personal = true", "personal = false")
        .replace("personal: true", "")
        .replace(r#"[(onebox.field).person_kind = "member"]"#, "")
        .replace(r#"person_kind: "member""#, "");
    project.write("members.proto", &plain);
    std::fs::remove_file(project.path("schema.lock")).unwrap();
    project.run("build").unwrap();
    marked
}

fn push_marks(club: &Club, marked: &str) {
    club.project.write("members.proto", marked);
    club.run("push --unchecked --at NODE").unwrap();
}
