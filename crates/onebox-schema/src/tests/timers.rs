//! Tests of the option `timer`.

use super::compile_text;

const VALID: &str = "service S {
      rpc Bill(Q) returns (A) { option (onebox.method) = { timer: { key: ['customer'] } }; } }
    message Q { string plan = 1;
                uint64 customer = 7 [(onebox.field) = { public_name: 'client' person_kind: 'person' }];
                A address = 8; }
    message A { string street = 1 [(onebox.field) = { personal: true }];
                uint64 of = 2 [(onebox.field).person_kind = 'person']; }";

#[test]
fn a_key_has_the_numbers_of_its_fields() {
    for (key, numbers) in [("key: ['customer']", "[7]"), ("", "[]")] {
        let rust = compile_text(&VALID.replace("key: ['customer']", key), None).unwrap().rust;
        let line = rust.lines().find(|line| line.starts_with("const TIMER_KEY")).unwrap();
        assert!(line.ends_with(&format!("Some(&{numbers});")), "{line}");
    }
}

#[test]
fn a_method_without_a_key_cannot_be_scheduled() {
    let forbids = |text: &str| {
        compile_text(text, None).unwrap().rust.contains("const FORBIDS_TIMERS: bool = true")
    };
    assert!(forbids(&VALID.replace("timer: { key: ['customer'] }", "")));
    assert!(!forbids(VALID));
}

#[test]
fn each_mistake_names_its_correction() {
    for (old, new, expected) in [
        ("'customer'", "'id'", r#"has `id`, but Q has only the fields ["plan", "customer""#),
        ("'customer'", "'plan', 'plan'", "has `plan` twice"),
        ("'customer'", "'address'", "`address` has personal data"),
        ("timer:", "read_only: true timer:", "cannot execute a query"),
        ("plan = 1", "plan = 1 [(onebox.field) = { secret: true }]", "or store secret fields"),
    ] {
        let error = compile_text(&VALID.replace(old, new), None).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}
