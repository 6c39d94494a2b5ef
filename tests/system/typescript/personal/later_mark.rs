//! A mark that is added to the response of a call after runs have received it.

use serde_json::json;
use test_harness::await_condition;

use super::{Club, FOLDER, Mailer, Project, SERVER, run};
use crate::setup::client::{Request, text};
use crate::world::assert_contains;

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
          uint64 id = 1 [(onebox.field).person = true];
        }}
        message Letter {{"#
    );
    project.edit("members.proto", "message Letter {", &call);
    project.edit("src/members.ts", "import { SignedUp,", "import { Notify, SignedUp,");
    let step = "if (condition === 'notify') return flow.call(Notify, { id }).then(() => ({}));
      const { name } = flow";
    project.edit("src/members.ts", "const { name } = flow", step);
    run(project.command(&[]).args(["keyring", "setup"])).unwrap();
    let club = Club::start(project, SERVER, &mailer.endpoints);
    club.run("keyring activate").unwrap();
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
