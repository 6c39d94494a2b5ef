//! Tests of the option `key_of`.

use expect_test::expect;

use super::{compile_text, wrapped};

fn errors(field: &str, table: &str, key: &str) -> String {
    let text = format!(
        "service S {{ rpc Do(Q) returns (A); }} message A {{}} \
         message Q {{ {field} = 1 [(onebox.field).key_of = \"{table}\"]; }} \
         message Row {{ option (onebox.table) = {{ id: 1 name: \"items\" public_name: \"goods\" \
         key: [{key}] }}; string id = 1; uint64 number = 2; string name = 3; }}"
    );
    compile_text(&text, None).err().as_ref().map_or_else(String::new, wrapped)
}

#[test]
fn a_field_names_a_table_whose_key_begins_with_it() {
    assert_eq!(errors("string id", "items", r#""id""#), "");
    assert_eq!(errors("repeated string id", "items", r#""id", "number""#), "");
    let rejected = [
        errors("string id", "item", r#""id""#),
        errors("uint64 id", "items", r#""id""#),
        errors("string id", "items", r#""id", "name""#),
        errors("map<string, string> id", "items", r#""id""#),
    ];
    expect![[r#"
        shop.proto:1: `key_of` of field `id`: there is no table `item`; the tables are: items
        shop.proto:1: `key_of` of field `id`: the field has the type uint64, and the key of
        `items` begins with `id` (string); put the option on a field that holds this value
        shop.proto:1: `key_of` of field `id`: the key of `items` must be one text or number,
        alone or before an unsigned number; remove the table from the option
        shop.proto:1: `key_of` of field `id`: maps and oneofs are not supported; remove the
        option
    "#]]
    .assert_eq(&rejected.concat());
}

#[test]
fn an_invalid_table_is_not_reported_as_missing() {
    let errors = errors("string id", "items", r#""misspelled""#);
    assert!(errors.contains("misspelled") && !errors.contains("key_of"), "{errors}");
}
