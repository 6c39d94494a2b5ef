//! The options `personal` and `person`.

use super::{compile_text, release};

const PERSONAL: &str = "[(onebox.field).personal = true]";
const PERSON: &str = "[(onebox.field).person = true]";

#[track_caller]
fn check(text: &str, lock: Option<&str>, expected: &str) {
    let error = compile_text(text, lock).unwrap_err().to_string();
    assert!(error.contains(expected), "{error}");
}

#[test]
fn marks_that_cannot_work_are_refused() {
    let both =
        |other: &str| format!("string a = 1 [(onebox.field) = {{ personal: true {other} }}];");
    let table = r#"option (onebox.table) = { id: 1 name: "rows" key: ["a"] };"#;
    for (fields, expected) in [
        (format!("uint32 a = 1 {PERSONAL};"), "only strings and bytes"),
        (format!("map<string, M> a = 1 {PERSONAL};"), "only strings and bytes"),
        (both("person: true"), "is never erased"),
        (both("secret: true"), "never stores it"),
        (both("personal_since: 2"), "raise newest_version"),
        (format!("repeated uint64 a = 1 {PERSON};"), "must be one integer"),
        (format!("uint64 a = 1 {PERSON}; string b = 2 {PERSON};"), "the second `person`"),
        (format!("option (onebox.event).id = 1; {}", both("")), "does not name its person"),
        (format!("{table} {}", both("")), "cannot be in the key"),
    ] {
        check(&format!("message M {{ {fields} }}"), None, expected);
    }
    let function = "service S { rpc F(M) returns (M) { option (onebox.method).function = {}; } }";
    check(&format!("{function} message M {{ {} }}", both("")), None, "a function cannot have");
}

#[test]
fn a_mark_needs_a_version_after_a_release_and_then_stays() {
    let schema = |version: u32, mark: &str| {
        format!(
            "service S {{ option (onebox.service).newest_version = {version}; rpc F(R) returns (R); \
             }} message R {{}} message E {{ option (onebox.event).id = 1; uint64 id = 1 {PERSON}; \
             string name = 2 {mark}; }}"
        )
    };
    let draft = compile_text(&schema(1, ""), None).unwrap().lock;
    let marked = compile_text(&schema(1, PERSONAL), Some(&draft)).unwrap().lock;
    check(&schema(1, ""), Some(&marked), "no longer marked personal");
    check(&schema(2, PERSONAL), Some(&release(&draft)), "add `personal_since: 2`");
    let later = schema(2, "[(onebox.field) = { personal: true personal_since: 2 }]");
    compile_text(&later, Some(&release(&draft))).unwrap();
}

#[test]
fn a_further_mark_waits_for_the_end_of_a_released_migration() {
    let schema = |oldest: u32, [name, city]: [&str; 2]| {
        let rebuilt = if oldest == 1 { "rebuilt_in_version: 2" } else { "" };
        format!(
            "service S {{ option (onebox.service) = {{ oldest_version: {oldest} newest_version: 2 \
             }}; rpc F(R) returns (R); }} message R {{}} message T {{ option (onebox.table) = {{ \
             id: 1 name: \"rows\" key: \"id\" {rebuilt} }}; uint64 id = 1; string name = 2 {name}; \
             string city = 3 {city}; }}"
        )
    };
    let released = |marks| release(&compile_text(&schema(1, marks), None).unwrap().lock);
    let (marked, both) = (released([PERSONAL, ""]), [PERSONAL; 2]);
    check(&schema(1, both), Some(&marked), "finish that migration");
    compile_text(&schema(2, both), Some(&marked)).unwrap();
    compile_text(&schema(1, both), Some(&released(["", ""]))).unwrap();
}
