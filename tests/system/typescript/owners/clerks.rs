//! The erasure of an employee whom the mail to a living customer names.

use serde_json::json;
use test_harness::{Server, await_condition};

use super::{Office, SERVER, act, get, post};

/// Hires the employee 1, and pushes a mail with her name, after further edits.
fn start(test: &str, edits: &[(&str, &str, &str)]) -> (Office, Server) {
    let (office, server) = Office::start(test, SERVER);
    let clerk = [
        ("office.proto", r#"omit: ["customer"]"#, r#"omit: ["customer", "clerk.id"]"#),
        ("office.proto", "kind = 3;\n}\nmessage L", "kind = 3; Employee clerk = 4; } message L"),
        ("src/office.ts", "text: name }, {", "text: name, clerk: tx.employees.get(1n) }, {"),
    ];
    clerk.iter().chain(edits).for_each(|(file, old, new)| office.project.edit(file, old, new));
    office.run("push --unchecked --at data");
    act(&server, 1, "hire");
    (office, server)
}

fn check_mails(test: &str, edits: &[(&str, &str, &str)]) {
    let (office, server) = start(test, edits);
    for (count, clerk) in [(1, json!({ "name": "Cat-Qux" })), (2, json!({}))] {
        act(&server, 2, "mail");
        await_condition("the mail arrives", || office.mailer.mails().len() == count);
        assert_eq!(office.mailer.mails()[count - 1]["clerk"], clerk);
        let notes = || office.inspect(&server, "events").matches("Noted").count();
        await_condition("its reply is recorded", || notes() == count);
        act(&server, 1, "dismiss");
    }
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn the_mail_is_sent_without_its_erased_clerk() {
    check_mails("clerks-nested", &[]);
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_mail_with_only_nested_persons_is_sent_while_one_lives() {
    let call = "message Copy { option (onebox.call) = { endpoint: 'mail' post: '/mails' returns: \
        'Nobody' omit: 'clerk.id' }; Released to = 1; Employee clerk = 2; } message Nobody {} \
        message CopiedRequest { Nobody response = 1; string refusal = 2; } message Letter {";
    let reply = "feature(Copied, (tx) => (tx.record(Noted, { id: 2n, name: 'Ann-Qux' }), {}));";
    let code = format!("import {{ Copied, Copy }} from '#schema'; {reply} feature(Replied,");
    let edits = [
        ("office.proto", "message Letter {", call),
        (
            "office.proto",
            "  rpc Replied(",
            "  rpc Copied(CopiedRequest) returns (Nobody); rpc Replied(",
        ),
        (
            "src/office.ts",
            "(SendMail, { customer: id, text: name, c",
            "(Copy, { to: { id, name }, c",
        ),
        ("src/office.ts", "[Replied, { id }]", "[Copied, {}]"),
        ("src/office.ts", "feature(Replied,", &code),
    ];
    check_mails("clerks-pair", &edits);
}

/// Starts a run whose signal causes a mail of this kind. The run catches no error.
fn start_run(test: &str, kind: &str) -> (Office, Server, serde_json::Value) {
    let old = "await flow.call(SendMail, { customer: id, text: name, kind: plan });";
    let new = format!(
        "const clerk = flow.transact('clerk', Employee, (tx) => tx.employees.get(1n)!);
         await flow.call(SendMail, {{ customer: id, text: name, kind: '{kind}', clerk }});"
    );
    let edits = [
        ("src/office.ts", "import { Replied,", "import { Employee, Replied,"),
        ("src/office.ts", &format!("{old}\n    return")[..], &format!("{new} return")[..]),
    ];
    let (office, server) = start(test, &edits);
    let run = post(&server, "/invoices", json!({ "plan": "signalled" }))["run"].take();
    (office, server, run)
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn the_refusal_of_the_provider_ends_a_run_with_an_erased_clerk() {
    let (office, server, run) = start_run("clerks-refused", "402");
    act(&server, 1, "dismiss");
    office.release(&server, &run, 2);
    let path = format!("/invoices/{}", run.as_str().unwrap());
    await_condition("the run fails", || get(&server, &path)["refusal"] == "http.402");
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_restored_run_sends_no_other_body_under_the_same_key() {
    let (office, server, run) = start_run("clerks-restored", "mail");
    office.run("backup --to backup --at data");
    office.release(&server, &run, 2);
    office.run("person erase 1 --kind employee --yes --at data");
    server.stop();
    office.run("restore --from backup --data restored");
    let server = office.serve("restored");
    office.run("resume --at restored");
    post(&server, "/actions", json!({ "id": 2, "action": "release", "run": run }));
    let show = format!("workflows show {}", run.as_str().unwrap());
    await_condition("it is parked", || office.inspect(&server, &show).contains("after the backup"));
    assert_eq!(office.mailer.keys().len(), 1);
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_run_is_parked_if_its_waiting_mail_loses_its_clerk() {
    let (office, server, run) = start_run("clerks-waiting", "503");
    office.release(&server, &run, 2);
    act(&server, 1, "dismiss");
    let show = format!("workflows show {}", run.as_str().unwrap());
    await_condition("it is parked", || office.inspect(&server, &show).contains("a living one"));
    office.inspect(&server, &format!("workflows retry {}", run.as_str().unwrap()));
    await_condition("it has the result", || {
        office.inspect(&server, &show).contains("catch that error")
    });
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_reply_is_parked_if_its_waiting_mail_loses_its_clerk() {
    let edit = ("src/office.ts", "text: name, clerk:", "text: name, kind: '503', clerk:");
    let (office, server) = start("clerks-reply", &[edit]);
    act(&server, 2, "mail");
    await_condition("the first attempt", || !office.mailer.keys().is_empty());
    act(&server, 1, "dismiss");
    let messages = || office.inspect(&server, "messages");
    await_condition("it is parked", || messages().contains("a living one"));
    assert_eq!(get(&server, "/customers/2")["note"], "");
    office.inspect(&server, "messages retry office/.parked");
    await_condition("it is recorded", || get(&server, "/customers/2")["note"] == "UNKNOWN");
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_refusal_keeps_its_text_if_the_clerk_is_erased_before_it_arrives() {
    let edits = [
        ("src/office.ts", "text: name, clerk:", "text: name, kind: '402', clerk:"),
        ("src/office.ts", "response, refusal }) => {", "response, reason: refusal }) => {"),
        ("office.proto", "refusal = 3;\n}", "refusal = 3; string reason = 4; }"),
        ("office.proto", r#"returns: "Letter""#, r#"returns: "Letter" refusals: [402]"#),
    ];
    let (office, server) = start("clerks-reason", &edits);
    let held = office.mailer.hold_answers();
    act(&server, 2, "mail");
    await_condition("the mail arrives", || !office.mailer.keys().is_empty());
    act(&server, 1, "dismiss");
    drop(held);
    let note = || get(&server, "/customers/2")["note"].take();
    await_condition("the reply is recorded", || note() != "");
    assert_eq!(note(), r#"{"clerk":{"name":"(personal)"},"text":"Re: (personal)"}"#);
}
