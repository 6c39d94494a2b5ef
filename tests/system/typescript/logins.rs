//! The steps `read`, `prepare` and `finish`, with passwords and signed tokens.

use serde_json::json;

use super::{Project, check_error};
use crate::setup::client::{Request, text};
use crate::turn;

const FOLDER: &str = "tests/system/typescript/logins";
const SOURCE: &str = "src/logins.ts";

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn only_the_password_begins_a_session() {
    let _turn = turn();
    let project = Project::of(FOLDER, "logins");
    let server = project.serve(&[], &[]);
    let mut connection = server.connect();
    let post = |path: &str, name: &str, password: &str| {
        Request::post(path, &json!({ "name": name, "password": password }))
    };
    assert_eq!(connection.request(&post("/users", "ann", "")).code(), "INVALID_ARGUMENT");
    connection.succeed(&post("/users", "ann", "correct horse"));
    let query = json!({ "query": "select hash from users" });
    let hash =
        connection.succeed(&Request::post("/onebox/v1/admin/sql", &query))["rows"][0][0].clone();
    assert!(text(&hash).starts_with("$argon2id$v=19$m=19456,t=2,p=1$"), "{hash}");
    let claim = json!({ "name": "ann", "password": "guess", "prepared": { "matchedHash": hash } });
    for wrong in [post("/sessions", "bob", "correct horse"), Request::post("/sessions", &claim)] {
        assert_eq!(connection.request(&wrong).code(), "UNAUTHENTICATED");
    }
    let keyed = |password| post("/sessions", "ann", password).with("Idempotency-Key", "first");
    let session = connection.succeed(&keyed("correct horse"));
    assert_eq!(connection.request(&keyed("guess")).code(), "ABORTED");
    let other = json!({ "session": "other", "token": session["token"] });
    assert_eq!(
        connection.request(&Request::post("/sessions:end", &other)).code(),
        "UNAUTHENTICATED"
    );
    connection.succeed(&Request::post("/sessions:end", &session));

    // The routes stay with the older version during a trial.
    project.edit(SOURCE, "signer.sign(session)", "'of the trial'");
    project.edit(SOURCE, "hashPassword(password)", "hashPassword(password, { passes: 11 })");
    // A test vector of Argon2 1.0, whose hashes name no version.
    let old = "$argon2i$m=256,t=2,p=1$c29tZXNhbHQ$/U3YPXYsSb3q9XxHvc0MLxur+GP960kN9j7emXX8zwY";
    project.edit(SOURCE, "(password, hash)", &format!("('password', '{old}')"));
    project.run_at(&server, "push --unchecked --tenants default").unwrap();
    assert_eq!(
        connection.succeed(&post("/sessions", "ann", "correct horse"))["token"],
        "of the trial"
    );
    assert_eq!(connection.request(&post("/users", "bob", "costly")).code(), "INTERNAL");
    project.edit(SOURCE, "prepare(LogOut, {", "void (LogOut, {");
    check_error(project.run_at(&server, "push --unchecked"), "the code lacks prepare(LogOut)");
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn specs_and_the_simulator_run_the_steps() {
    let _turn = turn();
    let project = Project::of(FOLDER, "login-specs");
    assert_eq!(project.run("check").unwrap(), "3 specs passed\n");
    project.edit(SOURCE, "hashPassword(password)", "hashPassword(password, { memoryKib: 8 })");
    project.edit(SOURCE, "(password, hash)", "(password, hash, { memoryKib: 8 })");
    project.run("simulate --seed 1 --seeds 1 --duration 2s --jobs 1").unwrap();
}
