//! Schemathesis sends thousands of valid and invalid requests, and compares each response with
//! `/openapi.json`. `tests/system/install/schemathesis` installs it.

use std::process::Command;

use test_harness::{Server, TestFolder, number_from};

use crate::setup::programs;
use crate::setup::server::InventoryServer;

const CHECKS: &str = "not_a_server_error,status_code_conformance,content_type_conformance,\
                      response_headers_conformance,response_schema_conformance,\
                      negative_data_rejection,unsupported_method";
const CONFIGURATION: &str = r#"
# A random tenant does not exist, and a random timeout may be too short for any response.
headers = { Onebox-Tenant = "default", Onebox-Timeout = "30s" }

# The method is unimplemented until an operator pushes its function.
[[operations]]
include-path = "/v1/quotes"
checks.not_a_server_error.expected-statuses = ["2xx", "4xx", 501]
"#;

#[test]
#[ignore = "needs Schemathesis; run tests/all"]
fn every_response_is_as_documented() {
    let program = programs::installed("schemathesis", "bin/schemathesis");
    let folder = TestFolder::new("openapi");
    let server = Server::start(&folder.join("data"), &[]);
    std::fs::write(folder.join("schemathesis.toml"), CONFIGURATION).unwrap();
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
