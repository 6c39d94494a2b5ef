//! Schemathesis sends thousands of valid and invalid requests, and compares each response with
//! `/openapi.json`. `tests/system/install/schemathesis` installs it.

use std::path::Path;
use std::process::Command;

use crate::number_from;
use crate::setup::server::Server;
use crate::setup::test_folder::TestFolder;

const CHECKS: &str = "not_a_server_error,status_code_conformance,content_type_conformance,\
                      response_headers_conformance,response_schema_conformance,\
                      negative_data_rejection,unsupported_method";

#[test]
fn every_response_is_as_documented() {
    let program =
        Path::new(env!("CARGO_MANIFEST_DIR")).join("../../target/schemathesis/bin/schemathesis");
    if !program.exists() {
        eprintln!("SKIPPED: Schemathesis is not installed; run tests/system/install/schemathesis");
        return;
    }
    let folder = TestFolder::new("openapi");
    let server = Server::start(&folder.join("data"), &[]);
    let examples = number_from("ONEBOX_OPENAPI_EXAMPLES", 50).to_string();
    let output = Command::new(program)
        .args(["run", &format!("http://{}/openapi.json", server.address())])
        .args(["--checks", CHECKS, "--max-examples", &examples])
        .current_dir(folder.join(""))
        .output()
        .expect("Schemathesis can be started");
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success(), "{text}\n{}", String::from_utf8_lossy(&output.stderr));
    server.stop();
}
