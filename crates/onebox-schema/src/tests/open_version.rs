//! Tests of the additions since the last release, which stay open to any change.

use expect_test::expect;
use onebox_input::schema_lock::has_open_layout;
use prost::Message;

use super::{compile_text, release};
use crate::stored_parts::Extension;

const SHOP: &str = "service Shop { option (onebox.service) = { newest_version: 1 };
      rpc Buy(BuyRequest) returns (Receipt); /* methods */ }
    message BuyRequest { /* request */ } message Receipt {}
    message Bought { option (onebox.event) = { id: 1 }; uint64 a = 1; /* event */ }
    message Thing {
      option (onebox.table) = { id: 1 name: 'things' key: 'a' /* table */ };
      uint64 a = 1; uint64 b = 2; uint64 c = 3;
    }";

/// Returns the schema with version 2, with `text` at a mark, and with more declarations.
fn second(mark: &str, text: &str, more: &str) -> String {
    SHOP.replace("newest_version: 1", "newest_version: 2").replace(&format!("/* {mark} */"), text)
        + more
}

fn table(options: &str) -> String {
    format!(
        "message New {{ option (onebox.table) = {{ id: 2 name: 'new' {options} }}; \
         uint64 a = 1; uint64 b = 2; }}"
    )
}

fn index(field: &str) -> String {
    format!("index: {{ fields: '{field}' since_version: 2 }}")
}

/// Each of these schemas is incompatible with the one before it, or with the one after it.
fn edits() -> Vec<String> {
    let event = |name: &str, field: &str| {
        let option = "option (onebox.event) = { id: 2 since_version: 2 };";
        second("", "", &format!("message {name} {{ {option} {field} }}"))
    };
    let field =
        |field| second("event", &format!("{field} [(onebox.field).since_version = 2];"), "");
    let method = |name: &str, field: &str| {
        let route = format!("option (google.api.http) = {{ post: '/{name}' }};");
        let method = format!("rpc {name}(Request) returns (Receipt) {{ {route} }}");
        second("methods", &method, &format!("message Request {{ {field} }}"))
    };
    vec![
        event("Paid", "uint64 cents = 1;"),
        event("Charged", "string amount = 1;"),
        field("uint64 note = 2"),
        field("string text = 2"),
        second("table", &index("b"), ""),
        second("table", &(index("c") + &index("b")), ""),
        second("table", "replaced_in_version: 2", &table("key: 'a' converted_from: 'things'")),
        second("", "", &table("key: 'b' rebuilt_in_version: 2")),
        method("Sell", "uint64 a = 1;"),
        method("Lend", "string a = 1;"),
        second("request", "reserved 7; bool is_gift = 1;", ""),
    ]
}

#[test]
fn edits_share_one_version_and_can_be_undone() {
    let released = release(&compile_text(SHOP, None).unwrap().lock);
    let mut lock = released.clone();
    for schema in edits() {
        let compile = |lock: &str| match compile_text(&schema, Some(lock)) {
            Ok(compiled) => compiled.lock,
            Err(errors) => panic!("{schema}\n{errors}"),
        };
        lock = compile(&lock);
        assert_eq!(lock, compile(&released), "earlier builds leave no trace");
        assert_eq!(lock, compile(&lock));
        assert!(compile_text(&schema.replace("Bought", "Ordered"), Some(&lock)).is_err());
    }
    assert_eq!(compile_text(SHOP, Some(&lock)).unwrap().lock, released);
}

#[test]
fn the_next_release_closes_the_version() {
    let first = release(&compile_text(SHOP, None).unwrap().lock);
    for pair in edits().windows(2) {
        let lock = release(&compile_text(&pair[0], Some(&first)).unwrap().lock);
        // Other indexes need a new layout, for which `migrate prepare` copies the table.
        let next = compile_text(&pair[1], Some(&lock)).ok();
        assert!(next.is_none_or(|it| has_open_layout(&it.lock)), "{}", pair[1]);
    }
}

#[test]
fn the_lock_describes_the_release_as_a_difference() {
    let first = release(&compile_text(SHOP, None).unwrap().lock);
    let schema = second("table", &index("b"), &table("key: 'a'"));
    let lock = compile_text(&schema, Some(&first)).unwrap().lock;
    let lines = lock.lines().filter(|line| line.starts_with("released"));
    expect![[r#"
        released 1
        released without newest_version 2
        released without table 2 new New
        released without message New
        released with newest_version 1
        released with table 1 things Thing
        released with   key a"#]]
    .assert_eq(&lines.collect::<Vec<_>>().join("\n"));
}

#[test]
fn indexes_of_a_draft_share_its_newest_version() {
    let first = compile_text(SHOP, None).unwrap().lock;
    let lock = compile_text(&second("table", &index("b"), ""), Some(&first)).unwrap().lock;
    let needs_layout =
        |schema: &str| compile_text(schema, Some(&lock)).unwrap().lock.contains("\nlayout ");
    assert!(!needs_layout(&second("table", &(index("b") + &index("c")), "")));
    assert!(needs_layout(&second("table", &(index("b") + "index: { fields: 'c' }"), "")));
}

#[test]
fn the_build_lists_its_stored_parts() {
    let first = release(&compile_text(SHOP, None).unwrap().lock);
    let more = "message Paid {
          option (onebox.event) = { id: 2 since_version: 2 };
          map<string, Node> nodes = 1;
        }
        message Node { repeated Node children = 1; Size size = 2; } enum Size { SIZE_NONE = 0; }";
    let schema = second("table", &index("b"), more).replace("/* request */", "bool is_gift = 1;");
    let descriptors = compile_text(&schema, Some(&first)).unwrap().descriptors;
    let Extension { parts, newest_version } = Extension::decode(&descriptors[..]).unwrap();
    assert_eq!(newest_version, 2);
    expect![[r#"
        version/2 2 index:1:1:2 2
        event/1 Bought message released
        event/1/1 a uint64 released
        event/2 Paid message 2
        event/2/1 nodes message,map:string 2
        event/2/1/1 children message,repeated 2
        event/2/1/2 size enum 2
        event/2/1/2/0 SIZE_NONE value 1
        request/Buy Buy message released
        request/Buy/1 is_gift bool 1
        response/Buy Buy message released
        table/1 things key:1 released
        table/1/1 a uint64 released
        table/1/2 b uint64 released
        table/1/3 c uint64 released"#]]
    .assert_eq(&parts.join("\n"));
}
