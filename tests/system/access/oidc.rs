//! A client authenticates with a token of a real OpenID Connect provider, which
//! `tests/system/install/oidc-provider` installs.

use std::fs;
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Instant;

use serde_json::Value;
use test_harness::{Server, TestFolder, await_condition};

use crate::access::authentication::output_of;
use crate::setup::client::{Request, text};
use crate::setup::programs;
use crate::setup::server::InventoryServer;

#[test]
#[ignore = "needs node and oidc-provider; run tests/all"]
fn tokens_of_a_provider_are_accepted_through_outages_and_rotations() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    // Node searches modules in the folder of the script.
    let script =
        programs::installed("oidc-provider", "node_modules").with_file_name("provider.mjs");
    fs::copy(root.join("access/oidc_provider.mjs"), &script).expect("it can be copied");
    let mut provider = programs::command("node")
        .arg(script)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .expect("node can be started");
    let output = BufReader::new(provider.stdout.take().expect("standard output is piped"));
    let issuer = output.lines().next().expect("it prints its address").expect("it is text");
    let curl = |arguments: &[&str]| {
        let output = Command::new("curl").arg("--silent").args(arguments).output();
        output.expect("curl can be started").stdout
    };

    let control = |action: &str| -> u64 {
        serde_json::from_slice(&curl(&[&format!("{issuer}/test/{action}")]))
            .expect("it returns the number of fetches")
    };
    let new_token = || {
        let url = format!("{issuer}/token");
        let grant = ["--user", "shop:secret", "--data", "grant_type=client_credentials", &url];
        let response: Value = serde_json::from_slice(&curl(&grant)).expect("the response is JSON");
        text(&response["access_token"]).to_owned()
    };
    let (folder, old, began) = (TestFolder::new("oidc"), new_token(), Instant::now());
    control("down");
    let server = Server::start(
        &folder.join("data"),
        &[
            ("ONEBOX_GATEWAY_AUTHENTICATION", "required"),
            ("ONEBOX_GATEWAY_JWT_AUDIENCE", "inventory"),
            ("ONEBOX_GATEWAY_JWT_ISSUER", &issuer),
            ("ONEBOX_GATEWAY_OIDC_CLIENT_ID", "console"),
        ],
    );
    let status_with = |token: &str| {
        let request = Request::get("/v1/locations/0/stock");
        server.connect().request(&request.with("Authorization", format!("Bearer {token}"))).status
    };
    assert_eq!(status_with(&old), 503);
    control("up");
    await_condition("the node accepts the token", || status_with(&old) == 200);
    let (signed, signature) = old.rsplit_once('.').expect("a JWT has three parts");
    let other = if signature.starts_with('A') { 'B' } else { 'A' };
    assert_eq!(status_with(&format!("{signed}.{other}{}", &signature[1..])), 401);

    let origin = server.url();
    let login = root.join("access/oidc_login.mjs");
    assert_eq!(status_with(&output_of(programs::command("node").arg(login).arg(origin))), 200);

    control("down");
    control("rotate");
    let failures = || server.log().matches("cannot fetch the keys").count();
    let (new, before) = (new_token(), failures());
    await_condition("a fetch fails", || status_with(&new) == 503 && failures() > before);
    assert_eq!(status_with(&old), 200);
    control("up");
    await_condition("the node accepts the new key", || status_with(&new) == 200);
    await_condition("the node rejects the old key", || status_with(&old) == 401);
    assert!(control("count") <= 1 + began.elapsed().as_secs() / 2, "fetches are 2 s apart");
    server.stop();
    drop(provider.stdin.take());
    provider.wait().expect("the provider ends with its standard input");
}
