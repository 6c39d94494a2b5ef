//! Compares the JSON of the generated code with protobuf's Python library, in both directions.
//! `tests/system/install/protobuf` installs the library.

use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Command, Stdio};

use onebox::Service;

use crate::*;

#[test]
#[ignore = "needs protobuf for Python; run tests/all"]
fn json_is_read_and_written_as_by_the_python_library() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let python = programs::installed("protobuf", "bin/python");
    let mut script = Command::new(python)
        .args(["differential.py", "onebox.everything.v1.descriptors"])
        .current_dir(root.join("tests/everything"))
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let (method, mut replies) = (SCHEMA.method("Echo").unwrap(), script.stdin.take().unwrap());
    for request in BufReader::new(script.stdout.take().unwrap()).lines() {
        let reply = match Everything.request_from_json(method, request.unwrap().as_bytes(), &[]) {
            Ok(encoded) => {
                let json = Everything.response_to_json(method, &encoded).unwrap();
                let hex = String::from_iter(encoded.iter().map(|byte| format!("{byte:02x}")));
                format!("{hex} {}", String::from_utf8(json).unwrap())
            }
            Err(error) => format!("refused {:?}", error.to_string()),
        };
        writeln!(replies, "{reply}").unwrap();
    }
    assert!(script.wait().unwrap().success(), "the difference is above");
}
