//! Continues the service in TypeScript with a push of its upgraded project. In each fixture, only
//! the tenant `acme` has switched to the new table of a migration, which the push ends.

use serde_json::json;

use super::{Mails, TENANTS, assert_mails_were_sent_once, continue_work};
use crate::activation::{Format, select_format};
use crate::answers::{Origin, compare_answers_below};
use crate::http::Client;
use crate::machine::Machine;
use crate::payments::run_at;
use crate::provider::Request;

pub(crate) fn push_and_continue(machine: &mut Machine) {
    let mails = push_and_resume(machine, Mails::Sent);
    assert_mails_were_sent_once(machine, &mails);
}

/// The waiting mails have `at_most_once`, and the original of a restored cluster may have sent them.
pub(crate) fn push_restored(machine: &mut Machine) {
    assert!(push_and_resume(machine, Mails::Parked).is_empty(), "a mail may have arrived twice");
}

fn push_and_resume(machine: &mut Machine, mails: Mails) -> Vec<Request> {
    if !machine.path("keys").exists() {
        machine.set("ONEBOX_WITHOUT_KEYRING", "true");
    }
    let node = machine.serve("serve");
    let client = node.client();
    select_format(machine, "data", Format::Activated);
    machine.use_upgraded_project("club");
    // A waiting run has personal values.
    let push = format!("push --accept-loss --at http://{}", client.address);
    let refusal = machine.try_run(&push).expect_err("the push would park a run");
    assert!(refusal.contains("has seen personal values in clear text"), "{refusal}");
    let (_, names) = refusal.rsplit_once("--accept-loss=").expect("the refusal has the flag");
    let names = names.split_whitespace().next().expect("the flag has names");
    run_at(machine, &client, &format!("push --accept-loss={names} --unchecked"));
    compare_answers_below("/v1/members/", machine, &client, Origin::Restored);
    // The visits are from before the migration, and from during it.
    for tenant in TENANTS {
        for place in ["pool", "gym"] {
            let visits = client.of(tenant).call(&format!("GET /v1/places/{place}"), "");
            assert_eq!(visits["count"], 2, "{tenant} {place}");
        }
    }
    check_password(machine, &client);
    repeat_webhook(machine, &client);
    node.stop();
    continue_work(machine, (Format::Activated, mails), |_, _| {})
}

fn check_password(machine: &Machine, client: &Client) {
    let hash = &machine.read_json("session.json")["hash"];
    for (password, is_valid) in [("correct horse", true), ("wrong", false)] {
        let request = json!({ "password": password, "hash": hash });
        let session = client.call("POST /v1/sessions", &request.to_string());
        assert_eq!(session["isValid"], is_valid);
    }
}

fn repeat_webhook(machine: &Machine, client: &Client) {
    let sender = client.with("X-Signature", machine.read("signature.txt").trim());
    let batch = machine.read("batch.json");
    let response = sender.with("X-Place", "door").send("POST /webhooks/batch?tenant=acme", &batch);
    assert_eq!(response.expect("the node responds").body, "accepted");
    assert_eq!(client.of("acme").call("GET /v1/counts/door", ""), 2, "each event counts once");
}
