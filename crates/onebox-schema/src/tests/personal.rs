//! The options `personal` and `person`.

use super::{compile_text, release};

const PERSONAL: &str = "[(onebox.field).personal = true]";
const PERSON: &str = r#"[(onebox.field).person_kind = "person"]"#;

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
             id: 1 name: \"rows\" key: \"id\" {rebuilt} }}; uint64 id = 1 {PERSON}; string name = 2 {name}; \
             string city = 3 {city}; }}"
        )
    };
    let released = |marks| release(&compile_text(&schema(1, marks), None).unwrap().lock);
    let (marked, both) = (released([PERSONAL, ""]), [PERSONAL; 2]);
    check(&schema(1, both), Some(&marked), "finish that migration");
    compile_text(&schema(2, both), Some(&marked)).unwrap();
    compile_text(&schema(1, both), Some(&released(["", ""]))).unwrap();
}

const CUSTOMER: &str = r#"[(onebox.field).person_kind = "customer"]"#;

/// Returns a schema whose method has these options.
fn declared(method: &str, messages: &str) -> String {
    format!(
        "service S {{ rpc F(Q) returns (A) {{ {method} }} \
         }} {messages}"
    )
}

#[test]
fn each_stored_value_needs_an_owner() {
    let name = format!("string name = 1 {PERSONAL};");
    let plain = "message Q {} message A {}";
    let call = |options: &str, fields: &str, other: &str| {
        format!(
            "{plain} message C {{ option (onebox.call) = {{ endpoint: \"e\" post: \"/\" returns: \
             \"R\" {options} }}; {fields} }} {other}"
        )
    };
    let owned = format!("{name} uint64 id = 2 {CUSTOMER};");
    let table = r#"option (onebox.table) = { id: 1 name: "rows" key: ["id"] };"#;
    let refusal = r#"option (onebox.refusal) = { code: NOT_FOUND message: "no" };"#;
    let timer = "option (onebox.method).timer = {};";
    for (method, messages, expected) in [
        (
            "",
            format!("{plain} message M {{ uint64 id = 1 [(onebox.field).person = true]; }}"),
            CUSTOMER,
        ),
        ("", format!("{plain} message M {{ {table} {name} uint64 id = 2; }}"), "row M does not"),
        ("", format!("{plain} message M {{ {refusal} {name} }}"), "remove the field"),
        ("", format!("message Q {{}} message A {{ {name} }}"), "stored response A"),
        (timer, format!("message Q {{ {name} }} message A {{}}"), "timer's request Q"),
        ("", call("", &name, "message R {}"), "list it in `omit`"),
        ("", call("", "", &format!("message R {{ {name} }}")), "the person of its result"),
        ("", call("omit: \"it\"", &owned, "message R {}"), "`omit` has \"it\""),
        (
            "",
            call("error: \"E\"", &owned, &format!("message R {{}} message E {{ {name} }}")),
            "`reason`",
        ),
        (
            "",
            call("", "repeated P all = 1;", &format!("message R {{}} message P {{ {owned} }}")),
            "for each",
        ),
    ] {
        check(&declared(method, &messages), None, expected);
    }
    let renamed =
        "bytes buyer = 2 [(onebox.field) = { person_kind: \"customer\" public_name: \"id\" }];";
    let omitted = call("omit: \"buyer\"", &format!("{name} {renamed}"), "message R {}");
    compile_text(&declared("", &omitted), None).unwrap();
    let sign_up = format!("message Q {{ {name} }} message A {{ {owned} }}");
    compile_text(&declared("", &sign_up), None).unwrap();
    let query = format!("message Q {{ {name} }} message A {{ {name} }}");
    compile_text(&declared("option (onebox.method).read_only = true;", &query), None).unwrap();
}

#[test]
fn stored_values_keep_their_kind_of_person() {
    let event = |mark: &str| {
        format!(
            "message Q {{}} message A {{}} message E {{ option (onebox.event).id = 1; uint64 id = 1 \
             {mark}; string name = 2 {PERSONAL}; }}"
        )
    };
    let lock = compile_text(&declared("", &event(CUSTOMER)), None).unwrap().lock;
    let renamed = declared("", &event(&CUSTOMER.replace("customer", "client")));
    check(&renamed, Some(&lock), "has stored values of the person_kind \"customer\"");

    let upgraded = release(&compile_text(&declared("", &event(PERSON)), None).unwrap().lock);
    check(&declared("", &event(CUSTOMER)), Some(&upgraded), "person_kind = \"person\"");
    compile_text(&declared("", &event(PERSON)), Some(&upgraded)).unwrap();
}

#[test]
fn only_a_table_from_before_an_upgrade_may_lack_its_person() {
    let schema = |id: u32, mark: &str| {
        let messages = format!(
            "message Q {{ uint64 id = 1 {PERSON}; }} message A {{}} message M {{ option \
             (onebox.table) = {{ id: {id} name: 'rows' key: 'id' }}; uint64 id = 1; string name = \
             2 {mark}; }}"
        );
        declared("", &messages)
    };
    check(&schema(1, PERSONAL), None, "row M does not name its person");
    let unmarked = compile_text(&schema(1, ""), None).unwrap().lock;
    let marked = unmarked.replace("name string single", "name string single personal");
    compile_text(&schema(1, PERSONAL), Some(&marked)).unwrap();
    check(&schema(1, PERSONAL), Some(&unmarked), "row M does not name its person");
    check(&schema(2, PERSONAL), Some(&marked), "row M does not name its person");
}
