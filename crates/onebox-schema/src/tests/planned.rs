//! The changes of tables without versions, and the ids and layouts that the lock assigns.

use onebox_input::schema_lock::has_open_layout;

use super::{compile_text, release};
use crate::SchemaErrors;
use crate::load::Checked;

const SERVICE: &str = "service Shop { option (onebox.service) = { edition: 2027 }; rpc Ask(A) returns \
                       (A); } message A {}";

fn item(options: &str, fields: &str) -> String {
    format!(
        r#"{SERVICE} message Item {{ option (onebox.table) = {{ name: "items" {options} }};
        uint32 a = 1; uint32 b = 2; {fields} }}"#
    )
}

fn pushed(text: &str, before: Option<&Checked>) -> Result<Checked, SchemaErrors> {
    let text =
        format!("syntax = \"proto3\"; package shop.v1; import \"onebox/options.proto\"; {text}");
    Checked::of_texts(
        [("shop.proto".into(), text)].into(),
        "shop.proto",
        before.map(|it| &it.lock[..]),
    )
}

#[track_caller]
fn check_error<T>(result: Result<T, SchemaErrors>, expected: &str) {
    let error = result.err().expect("the schema is refused").to_string();
    assert!(error.contains(expected), "{error}");
}

#[test]
fn a_table_gets_another_id_only_if_its_stored_keys_do_not_fit() {
    let first = pushed(&item(r#"id: 1 key: ["a"] index: { fields: ["b"] }"#, ""), None).unwrap();
    for (options, id) in [
        (r#"id: 1 key: ["a"] index: { fields: ["b"] name: "other" }"#, 1),
        (r#"id: 1 key: ["a"] index: { fields: ["b"] } index: { fields: ["b", "a"] }"#, 1),
        (r#"id: 1 key: ["a"] index: { fields: ["b"] unique: true }"#, 255),
        (r#"id: 1 key: ["a"] index: { fields: ["b"] } from_events: true"#, 255),
        (r#"id: 1 key: ["a"]"#, 255),
        (r#"id: 1 key: ["a", "b"] index: { fields: ["b"] }"#, 255),
    ] {
        let next = pushed(&item(options, ""), Some(&first)).unwrap();
        assert_eq!([&next.model, &next.public].map(|it| it.tables[0].id), [id; 2], "{options}");
        next.check_replaces(&first).unwrap();
        assert_eq!(pushed(&item(options, ""), Some(&next)).unwrap().lock, next.lock);
    }
}

#[test]
fn no_id_is_assigned_twice_and_a_rust_build_keeps_the_assigned_one() {
    let [one, other] = [r#"id: 1 key: ["a"]"#, r#"id: 1 key: ["b"]"#].map(|it| item(it, ""));
    let first = pushed(&one, None).unwrap();
    let second = pushed(&other, Some(&first)).unwrap();
    let third = pushed(&one, Some(&second)).unwrap();
    assert_eq!(third.model.tables[0].id, 254);
    third.check_replaces(&first).unwrap();
    check_error(first.check_replaces(&second), "merge the deployed commit");
    assert_eq!(compile_text(&one, Some(&third.lock)).unwrap().lock, third.lock);
    assert!(compile_text(&other, Some(&third.lock)).unwrap().lock.contains("table 253 items"));
    let tag = r#"message Tag { option (onebox.table) = { id: 254 name: "tags" key: ["a"] }; bool a = 1; }"#;
    check_error(pushed(&(one + tag), Some(&third)), "stores another table");
}

#[test]
fn only_a_change_that_keeps_all_values_is_accepted() {
    let typed = |kind: &str| item(r#"id: 1 key: ["a"]"#, &format!("{kind} c = 3;"));
    for (old, new, is_accepted) in [
        ("uint32", "uint64", true),
        ("uint32", "int64", true),
        ("sint32", "sint64", true),
        ("int32", "uint64", false),
        ("uint64", "uint32", false),
        ("fixed32", "fixed64", false),
    ] {
        let first = pushed(&typed(old), None).unwrap();
        assert_eq!(pushed(&typed(new), Some(&first)).is_ok(), is_accepted, "{old} to {new}");
    }
    let first = pushed(&typed("uint32"), None).unwrap();
    check_error(pushed(&item(r#"id: 1 key: ["b"]"#, "string c = 3;"), Some(&first)), "misread");
    check_error(pushed(&typed("uint32").replace("id: 1", "id: 2"), Some(&first)), "would be empty");
}

#[test]
fn first_values_are_refused_where_they_would_have_no_effect() {
    let with = |field: &str| item(r#"id: 1 key: ["a"]"#, field);
    let first = pushed(&with(""), None).unwrap();
    let filled = with(r#"uint32 c = 3 [(onebox.field).backfill = "7"];"#);
    assert_eq!(
        pushed(&filled, Some(&first)).unwrap().model.tables[0].backfills[&3].encoded,
        [24, 7]
    );
    let mut released = pushed(&with(""), None).unwrap();
    released.lock = release(&first.lock);
    let lock = pushed(&filled, Some(&released)).unwrap().lock;
    assert!(has_open_layout(&lock) && !has_open_layout(&release(&lock)));
    assert_eq!(pushed(&with(""), Some(&released)).unwrap().lock, released.lock);
    let replayed = item(r#"id: 1 key: ["a"] from_events: true"#, "");
    check_error(compile_text(&replayed, Some(&first.lock)), "only a push");
    check_error(pushed(&filled.replace("\"7\"", "\"-7\""), None), "no value of the type uint32");
    check_error(pushed(&filled.replace("uint32 c", "repeated uint32 c"), None), "needs a single");
    let request = r#"message A { bool a = 1 [(onebox.field).backfill = "true"]; }"#;
    check_error(pushed(&with("").replace("message A {}", request), None), "is no table");
}

fn released(text: &str) -> Checked {
    let first = pushed(text, None).unwrap();
    Checked { lock: release(&first.lock), ..first }
}

#[test]
fn the_fingerprints_of_a_release_hold_until_its_apply_must_write_other_rows() {
    let first = item(r#"id: 1 key: ["a"]"#, "");
    let table =
        r#"message Tag { option (onebox.table) = { id: 2 name: "tags" key: ["a"] }; bool a = 1; }"#;
    let with_table = format!("{table} message A");
    let backfill = r#"b = 2; bool c = 3 [(onebox.field).backfill = "true"];"#;
    for (old, new, hold_in_same_version, hold_with_later_version) in [
        ("uint32 b", "uint64 b", true, true),
        ("b = 2;", "b = 2; bool c = 3;", false, true),
        ("message A", &with_table[..], false, true),
        ("b = 2;", backfill, false, false),
        ("uint32 b = 2;", "reserved 2;", false, false),
        (r#"["a"]"#, r#"["a"] index: { fields: ["b"] }"#, false, false),
        (r#"["a"]"#, r#"["b"]"#, false, false),
    ] {
        for (newest, hold) in [(1, hold_in_same_version), (2, hold_with_later_version)] {
            let text =
                first.replace(old, new).replace("2027", &format!("2027 newest_version: {newest}"));
            let lock = pushed(&text, Some(&released(&first))).unwrap().lock;
            assert_eq!(!has_open_layout(&lock), hold, "{new} in version {newest}");
        }
    }
}

#[test]
fn a_push_removes_an_index_of_an_open_version() {
    let first = item(r#"id: 1 key: ["a"]"#, "");
    let later = first.replace("2027", "2027 newest_version: 2");
    let indexed = later.replace(r#"["a"]"#, r#"["a"] index: { fields: ["b"] since_version: 2 }"#);
    let running = pushed(&indexed, Some(&released(&first))).unwrap();
    assert!(!has_open_layout(&running.lock));
    let next = pushed(&later, Some(&running)).unwrap();
    assert_eq!(next.model.tables[0].id, 255);
    next.check_replaces(&running).unwrap();
}

#[test]
fn the_lock_remembers_renames_backfills_and_the_demand_for_a_replay() {
    let field = r#"uint32 c = 3 [(onebox.field).backfill = "7"];"#;
    let replayed = item(r#"id: 1 key: ["a"] from_events: true"#, field);
    let first = pushed(&replayed, None).unwrap();
    let renamed =
        item(r#"id: 1 key: ["b"] from_events: true"#, "uint32 d = 3;").replace("items", "things");
    let second = pushed(&renamed, Some(&first)).unwrap();
    let past = pushed(&renamed, Some(&second)).unwrap().past_of(255);
    assert_eq!((past.replayed_as, past.backfilled), (Some(1), [3].into()));
    assert_eq!(past.former_names, [(0, "items".to_owned()), (3, "c".to_owned())].into());

    let without = pushed(&replayed.replace("from_events: true", ""), Some(&first)).unwrap();
    assert_eq!(pushed(&replayed, Some(&without)).unwrap().past_of(1).replayed_as, Some(1));
}

#[test]
fn a_table_that_returns_before_its_drop_is_pushed_is_copied() {
    let text = item(r#"id: 1 key: ["a"]"#, "");
    let first = pushed(&text, None).unwrap();
    let returned = pushed(&text, Some(&pushed(SERVICE, Some(&first)).unwrap())).unwrap();
    assert_eq!((returned.model.tables[0].id, returned.model.tables[0].declared_id), (255, 1));
    returned.check_replaces(&first).unwrap();
}

#[test]
fn a_rust_build_gets_a_layout_only_if_the_stored_rows_do_not_fit_it() {
    let first = item(r#"id: 1 key: ["a"]"#, "") + "message E { option (onebox.event).id = 1; }";
    let draft = compile_text(&first, None).unwrap().lock;
    for (old, new, in_draft, in_release) in [
        ("b = 2;", "b = 2; bool c = 3;", 0, 0),
        ("b = 2;", r#"b = 2; bool c = 3 [(onebox.field).backfill = "true"];"#, 1, 1),
        ("b = 2;", "c = 2;", 0, 1),
        ("b = 2;", r#"c = 2 [(onebox.field).public_name = "b"];"#, 0, 0),
        ("items", "things", 0, 1),
        ("uint32 b = 2;", "reserved 2;", 1, 1),
        ("uint32 b", "uint64 b", 1, 1),
        (r#"["a"]"#, r#"["a"] index: { fields: ["b"] }"#, 1, 1),
        (r#"["a"]"#, r#"["b"]"#, 1, 1),
        (r#"option (onebox.table) = { name: "items" id: 1 key: ["a"] };"#, "", 1, 1),
    ] {
        for (lock, expected) in [(draft.clone(), in_draft), (release(&draft), in_release)] {
            let text = first.replace(old, new);
            let next = compile_text(&text, Some(&lock)).unwrap().lock;
            assert_eq!(next.matches("\nlayout ").count(), expected, "{new}");
            assert_eq!(compile_text(&text, Some(&next)).unwrap().lock, next, "{new}");
            // The edit may have been deployed, so its undoing needs a layout, too.
            if let Ok(undone) = compile_text(&first, Some(&next)) {
                assert!(undone.lock.matches("\nlayout ").count() >= 2 * expected, "{new}");
            }
        }
    }
}

#[test]
fn an_event_gets_a_field_without_a_version_only_with_a_new_layout() {
    let text = |key: &str, fields: &str| {
        item(&format!("id: 1 key: [{key:?}]"), "")
            + &format!("message E {{ option (onebox.event).id = 1; {fields} }}")
    };
    let first = release(&compile_text(&text("a", ""), None).unwrap().lock) + "apply E 1 0a 0b\n";
    check_error(compile_text(&text("a", "bool x = 1;"), Some(&first)), "since_version");
    let second = compile_text(&text("b", "bool x = 1;"), Some(&first)).unwrap().lock;
    assert!(!second.contains("apply E"));
    let longer = text("b", "bool x = 1; bool y = 2;");
    assert_eq!(compile_text(&longer, Some(&second)).unwrap().lock.matches("\nlayout ").count(), 2);
    check_error(compile_text(&longer, Some(&release(&second))), "since_version");
}

#[test]
fn a_replaced_field_of_a_released_request_needs_a_deployment() {
    let schema = |fields: &str| {
        let service = "service Shop { rpc Pay(PayRequest) returns (PayResponse); }";
        format!("{service} message PayResponse {{}} message PayRequest {{ {fields} }}")
    };
    let mut lock = release(&compile_text(&schema("int32 amount = 1;"), None).unwrap().lock);
    for (fields, layouts) in [("reserved 1;", 0), ("reserved 1; uint64 cents = 2;", 1)] {
        lock = compile_text(&schema(fields), Some(&lock)).unwrap().lock;
        assert_eq!(lock.matches("\nlayout ").count(), layouts, "{fields}");
    }
}
