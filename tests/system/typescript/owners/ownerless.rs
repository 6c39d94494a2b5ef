//! Results whose personal values cannot be sealed.

use serde_json::json;
use test_harness::await_condition;

use super::{Office, SERVER, act, get, post};

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_result_of_no_person_is_an_unknown_outcome_instead_of_an_empty_value() {
    let (office, server) = Office::start("ownerless", SERVER);
    let person = r#"message Letter { uint64 id = 2 [(onebox.field).person_kind = "customer"];"#;
    let step = "if (plan === 'nobody') await flow.call(SendMail, {});\n  if (plan === \"first\")";
    for (file, old, new) in [
        ("office.proto", "message Letter {", person),
        ("src/office.ts", "if (plan === \"first\")", step),
        (
            "src/office.ts",
            "{ customer: id, text: name }, { reply: [Replied, { id }]",
            "{}, { reply: [Replied, {}]",
        ),
        (
            "src/office.ts",
            "{ id, name, note: response?",
            "{ id: 2n, name: name ?? 'Ann-Qux', note: response?",
        ),
    ] {
        office.project.edit(file, old, new);
    }
    office.run("push --unchecked --at data");

    let run = post(&server, "/invoices", json!({ "plan": "nobody" }))["run"].take();
    let show = format!("workflows show {}", run.as_str().unwrap());
    await_condition("the result has arrived", || {
        office.inspect(&server, &show).contains("result of")
    });
    let shown = office.inspect(&server, &show);
    assert!(shown.contains("UNKNOWN"), "{shown}");

    act(&server, 2, "mail");
    await_condition("the reply is recorded", || get(&server, "/customers/2")["note"] != "");
    assert_eq!(get(&server, "/customers/2")["note"], "UNKNOWN");
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_result_with_too_many_values_is_an_unknown_outcome() {
    let (office, server) = Office::start("too-many", SERVER);
    // The provider returns the field `clerk` of the request, in which nothing is personal.
    let echo = "kind = 3; Phones clerk = 4; } message Phones { repeated string phones = 1; }\n\
                message Letter { Profile clerk = 2;";
    let mail = "text: name, clerk: { phones: Array(id === 2n ? 6000 : 10).fill('1') } }, {";
    office.project.edit("office.proto", "kind = 3;\n}\nmessage Letter {", echo);
    office.project.edit("src/office.ts", "text: name }, {", mail);
    office.run("push --unchecked --at data");
    for (id, expected) in [(1, "Re: Cat-Qux"), (2, "UNKNOWN")] {
        act(&server, id, "mail");
        let note = || get(&server, &format!("/customers/{id}"))["note"].take();
        let replies = || office.inspect(&server, "events").matches("Noted").count() as u64;
        await_condition("the reply is recorded", || replies() == id);
        assert_eq!(note(), expected);
    }
}
