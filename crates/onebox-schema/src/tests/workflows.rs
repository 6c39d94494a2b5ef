//! Tests of the errors of the options `workflow` and `get_run`.

use super::compile_text;

const VALID: &str = "service S {
      rpc Do(Q) returns (Run) { option (onebox.method) = { workflow: true }; }
      rpc Get(G) returns (Run) { option (onebox.method) = { get_run: 'Do' }; } }
    message Q { string card = 1; } message G { uint64 run = 7; } message A {}
    message Run { uint64 run = 1; bool done = 2; A response = 3; string refusal = 4; }";

#[test]
fn each_mistake_names_its_correction() {
    assert!(compile_text(VALID, None).is_ok());
    for (old, new, expected) in [
        ("workflow: true", "workflow: true read_only: true", "cannot be read-only"),
        ("card = 1", "card = 1 [(onebox.field) = { secret: true }]", "remove secret"),
        ("bool done = 2;", "", "declare `message Run { uint64 run = 1; bool done"),
        ("refusal = 4;", "refusal = 4; uint64 order = 5;", "describes its run"),
        ("done = 2", "done = 2 [json_name = 'ended']", "remove `json_name`"),
        ("'Do'", "'Get'", "no method Get has the option `workflow`"),
        ("(G) returns (Run)", "(G) returns (A)", "return Run, as Do does"),
        ("uint64 run = 7", "string run = 7", "the one field `uint64 run`"),
    ] {
        let error = compile_text(&VALID.replace(old, new), None).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}
