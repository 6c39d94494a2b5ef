//! Uses the tokens, the passwords and the API key that the release has given to its callers.
//!
//! The clock showed 2099 while the release wrote the fixture `logins`, so its tokens are valid. Dora
//! has logged out there. The tokens of the other fixtures have expired.

use serde_json::{Value, json};

use super::{read_lines, text, unpack};
use crate::activation::{Format, select_format};
use crate::answers::{Origin, compare_answers};
use crate::http::{Client, Response};
use crate::machine::{Machine, eventually};
use crate::real_release;
use crate::release::F01E182C;
use crate::strict_reader::StrictReader;

const ANN: &str = "ann@rental.example";
const DORA: &str = "dora@rental.example";

#[test]
fn the_logins_continue() {
    continue_logins(Format::Kept);
}

#[test]
fn the_logins_continue_after_the_activation() {
    continue_logins(Format::Activated);
}

#[test]
fn a_retry_across_the_activation_and_a_login_or_a_logout_is_refused() {
    let machine = unpack("logins");
    let node = machine.serve("serve");
    let logins = read_lines(&machine, "logins.jsonl");
    let ann = logins.iter().find(|login| login["email"] == ANN).expect("Ann has a login");
    let stranger = node.client().of(&text(&ann["tenant"]));
    let person = as_user(&stranger, &text(&ann["token"]));
    let log_in = |client: &Client, key| {
        send(&client.with("Idempotency-Key", key), "POST /v1/logins", &credentials(ann)).status
    };
    assert_eq!([log_in(&person, "first"), log_in(&stranger, "second")], [200, 200]);
    select_format(&machine, "data", Format::Activated);
    assert_eq!([log_in(&stranger, "first"), log_in(&person, "second")], [409, 409]);
    assert_eq!([log_in(&person, "first"), log_in(&stranger, "second")], [200, 200]);
    assert_eq!(log_in(&person, "third"), 200);
}

fn continue_logins(format: Format) {
    let mut machine = unpack("logins");
    let node = machine.serve("serve");
    select_format(&machine, "data", format);
    compare_answers(&machine, &node.client(), Origin::Same);
    let mut new_logins = Vec::new();
    for login in read_lines(&machine, "logins.jsonl") {
        let (client, token) = (node.client().of(&text(&login["tenant"])), text(&login["token"]));
        let me = get_me(&client, &token);
        if login["email"] != ANN {
            assert_eq!((me.status, &me.json()["reason"]), (401, &json!("LOGIN_ENDED")), "{me:?}");
            continue;
        }
        assert_eq!(me.json()["email"], ANN, "{me:?}");
        let browser = client.with("Cookie", &format!("rental={token}"));
        assert_eq!(browser.call("GET /v1/me", "")["email"], ANN);

        let retry = client.with("Idempotency-Key", &text(&login["key"]));
        let session = retry.call("POST /v1/customers", &credentials(&login));
        assert_eq!(get_me(&client, &text(&session["token"])).json()["email"], ANN);

        let second = text(&client.call("POST /v1/logins", &credentials(&login))["token"]);
        as_user(&client, &token).call("DELETE /v1/logins", "");
        assert_eq!(get_me(&client, &token).status, 401, "the stored login ends");
        new_logins.push((text(&login["tenant"]), second));
    }
    assert_eq!(new_logins.len(), 2);
    let check = |client: &Client| {
        for (tenant, token) in &new_logins {
            assert_eq!(get_me(&client.of(tenant), token).json()["email"], ANN);
        }
    };
    check(&node.client());
    if format == Format::Kept {
        StrictReader::of(F01E182C).check_node(&machine, "", "data");
    }
    node.stop();
    real_release::open_again(&mut machine, "serve", format, |node| check(&node.client()));
}

/// Checks that a restore has ended the logins, and has kept the passwords.
pub(crate) fn log_in_again(machine: &mut Machine) {
    let node = machine.serve("serve");
    for login in read_lines(machine, "logins.jsonl") {
        let client = node.client().of(&text(&login["tenant"]));
        assert_eq!(get_me(&client, &text(&login["token"])).status, 401);
    }
    check_passwords(machine, &node.client());
}

/// Checks the API key, and that exactly the living customers can log in, with their passwords.
pub(super) fn check_passwords(machine: &Machine, client: &Client) {
    let reader = as_user(client, machine.read("api-key.txt").trim());
    eventually(|| reader.try_get("/onebox/v1/events?limit=1"));
    for mut login in read_lines(machine, "logins.jsonl") {
        let client = client.of(&text(&login["tenant"]));
        if login["email"] == ANN || login["email"] == DORA {
            let session = client.call("POST /v1/logins", &credentials(&login));
            assert!(!text(&session["token"]).is_empty(), "{session}");
            login["password"] = json!("wrong");
        }
        assert_eq!(send(&client, "POST /v1/logins", &credentials(&login)).status, 401, "{login}");
    }
}

fn credentials(login: &Value) -> String {
    json!({ "email": login["email"], "password": login["password"] }).to_string()
}

fn as_user(client: &Client, token: &str) -> Client {
    client.with("Authorization", &format!("Bearer {token}"))
}

fn get_me(client: &Client, token: &str) -> Response {
    send(&as_user(client, token), "GET /v1/me", "")
}

/// Repeats a request while the node is unavailable.
fn send(client: &Client, line: &str, body: &str) -> Response {
    eventually(|| match client.send(line, body)? {
        response if response.status == 503 => Err(response.body),
        response => Ok(response),
    })
}
