//! An encrypted backup from before an erasure lacks its row. Only the keyring has the erasure.

use serde_json::json;
use test_harness::{Server, await_condition};

use super::{Project, run};
use crate::setup::client::{Request, number};

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_restore_neither_revives_an_erased_person_nor_reuses_the_id() {
    let project = Project::of("tests/system/typescript/personal", "restored-persons");
    project.write("master", "b2xkIG9sZCBvbGQgb2xkIG9sZCBvbGQgb2xkIG9sZCA=");
    project.run("build --out members.onebox").unwrap();
    let command = |line: &str| {
        let mut command = project.command(&[
            ("ONEBOX_SERVICE", "members.onebox"),
            ("ONEBOX_KEYRING", "keys"),
            ("ONEBOX_MASTER_KEY", "file:master"),
        ]);
        command.args(line.split(' '));
        command
    };
    let verb = |line: &str| run(&mut command(line)).expect(line);
    let serve = |data: &str| {
        let line = format!("serve --listen 127.0.0.1:0 --data {data}");
        Server::run(command(&line)).until_ready()
    };
    let sign_up = |server: &Server, name: &str| {
        server.connect().succeed(&Request::post("/members", &json!({ "name": name })))["id"].take()
    };

    verb("keyring create");
    let server = serve("data");
    assert_eq!(["Ann", "Bob"].map(|name| sign_up(&server, name)), ["1", "2"]);
    verb("backup --to backup");
    assert_eq!(sign_up(&server, "Cy"), "3");
    for id in [1, 3] {
        let erase = json!({ "id": id, "action": "erase" });
        server.connect().succeed(&Request::post("/actions", &erase));
    }
    await_condition("the keys are gone", || verb("keyring show").contains("erased persons: 2"));
    let status = verb("person status 1");
    let receipt = verb("person erase 1 --yes");
    assert!(receipt.contains(status.lines().next().unwrap()), "{status}{receipt}");
    assert!(!receipt.contains("marks no field"), "{receipt}");
    server.stop();

    verb("restore --from backup --data restored");
    let server = serve("restored");
    let name =
        |id| server.connect().succeed(&Request::get(format!("/members/{id}")))["name"].take();
    let id = number(&sign_up(&server, "Ann"));
    assert!(id > 3, "{id}");
    assert_eq!([1, 2, id].map(name), ["", "Bob", "Ann"]);
}
