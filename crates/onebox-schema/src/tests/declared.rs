//! Tests of the errors of the options `get`, `list` and `public`.

use super::compile_text;

const PAGE: &str = "int32 page_size = 8; string page_token = 9;";
const ORDERS: &str = "repeated Order orders = 1; string next_page_token = 2;";
const ID: &str = "uint64 id = 1;";

fn schema(options: &str, request: &str, response: &str) -> String {
    format!(
        "service S {{ rpc Do(Q) returns (A) {{ option (onebox.method) = {{ {options} }}; }} }}
         message Q {{ {request} }} message A {{ {response} }}
         message Order {{
           option (onebox.table) = {{ id: 1 name: 'orders' key: 'id'
             index: {{ fields: ['buyer', 'day'] name: 'of' }} }};
           uint64 id = 1; string buyer = 2; uint32 day = 3; oneof paid {{ string card = 4; }}
         }}"
    )
}

#[track_caller]
fn check(options: &str, (request, response): (&str, &str), expected: &str) {
    let error = compile_text(&schema(options, request, response), None).unwrap_err().to_string();
    assert!(error.starts_with("shop.proto:1: method Do") && error.contains(expected), "{error}");
}

#[test]
fn options_name_a_table_and_do_not_contradict_each_other() {
    for (options, expected) in [
        ("get: { table: 'order' }", "there is no table `order`; the tables are: orders"),
        ("get: { table: 'orders' index: 'by' }", "there is no index `by`; use one of [\"of\"]"),
        ("get: { table: 'orders' owner: 'day' }", "Order needs the field `string day`"),
        ("get: { table: 'orders' owner: 'card' }", "Order needs the field `string card`"),
        ("get: { table: 'orders' descending: true }", "has no order"),
        ("get: {} list: {}", "keep only one of"),
        ("get: {} function: {}", "keep only one of"),
        ("get: { table: 'orders' owner: 'buyer' } public: true", "remove `public` or `owner`"),
        ("public: true allow: 'clerk'", "is public, but also requires the role clerk"),
    ] {
        check(options, (ID, ID), expected);
    }
}

#[test]
fn a_get_has_a_whole_key_and_fields_of_the_row() {
    let get = "get: { table: 'orders' owner: 'buyer' }";
    check(get, ("", ID), "add the key's field `id`");
    check(get, ("uint64 id = 1; string buyer = 2;", ID), "`buyer` is the caller's name");
    check(get, (PAGE, ID), "`page_size` would have no effect");
    for request in ["uint32 id = 1;", "optional uint64 id = 1;", "repeated uint64 id = 1;"] {
        check(get, (request, ID), "the field `id` of Q needs the name and the type");
    }
    for response in ["string note = 1;", "string day = 1;", "optional string card = 1;"] {
        check(get, (ID, response), "of A needs the name and the type of a field of Order");
    }
    check("get: { table: 'orders' index: 'of' }", ("", ID), "needs a unique index");
}

#[test]
fn a_list_has_the_fields_of_pages_and_selects_by_its_index() {
    let list = "list: { table: 'orders' index: 'of' }";
    check(list, (&format!("{PAGE} uint32 day = 1;"), ORDERS), "(buyer, day), without a gap");
    check(list, ("string page_token = 1;", ORDERS), "Q needs the field `int32 page_size`");
    check(list, ("int32 page_size = 1;", ORDERS), "Q needs the field `string page_token`");
    let required = PAGE.replace("9;", "9 [(onebox.field).required = true];");
    check(list, (&required, ORDERS), "a caller can omit `page_token`");
    check(list, (PAGE, "repeated Order orders = 1;"), "`string next_page_token`");
    check(list, (PAGE, &format!("{ORDERS} int32 total_size = 3;")), "exactly two fields");
    check("list: { table: 'orders' owner: 'buyer' }", (PAGE, ORDERS), "begins with `buyer`");
}

#[test]
fn a_table_in_a_migration_needs_a_query() {
    let text = schema("get: { table: 'orders' }", ID, ID)
        .replace("service S {", "service S { option (onebox.service) = { newest_version: 2 };")
        .replace("key: 'id'", "key: 'id' rebuilt_in_version: 2");
    let error = compile_text(&text, None).unwrap_err().to_string();
    assert!(error.contains("`orders` is part of a migration"), "{error}");
}

#[test]
fn options_use_the_names_of_the_schema_after_a_rename() {
    let text = schema("list: { table: 'orders' index: 'of' owner: 'buyer' }", PAGE, ORDERS)
        .replace("index: 'of'", "index: 'of' fields: ['id', 'buyer', 'day', 'card']")
        .replace("key: 'id'", "key: 'id' public_name: 'sales'")
        .replace("buyer = 2", "buyer = 2 [(onebox.field).public_name = 'customer']");
    assert!(compile_text(&text, None).unwrap().rust.contains("starting_with(1, &owner)"));
}

#[test]
fn whole_rows_are_an_error() {
    let get = schema("get: { table: 'orders' }", ID, "Order order = 1;");
    let list = schema("list: { table: 'orders' }", PAGE, ORDERS);
    let fields = r#"fields: ["id", "buyer", "day", "card"]"#;
    for text in [get.replace("returns (A)", "returns (Order)"), get, list] {
        let error = compile_text(&text, None).unwrap_err().to_string();
        assert!(error.starts_with("shop.proto:1: method Do") && error.contains(fields), "{error}");
        let advised = text.replace("table: 'orders'", &format!("table: 'orders' {fields}"));
        compile_text(&advised, None).unwrap();
    }
}

#[test]
fn each_field_of_a_row_is_either_published_or_hidden() {
    let list = |rest: &str| format!("list: {{ table: 'orders' fields: ['id', 'buyer', {rest} }}");
    for (rest, expected) in [
        ("'card']", "`day` of Order is undecided"),
        ("'card', 'date']", "Order has no field `date`"),
        ("'card', 'day'] hidden: 'day'", "`day` of Order is in both"),
        ("'day'] hidden: 'card'", "`card` of Order is in a oneof"),
    ] {
        check(&list(rest), (PAGE, ORDERS), expected);
    }
    check("get: { table: 'orders' hidden: 'id' }", (ID, ID), "A selects the fields already");
    let text = schema(&list("'card'] hidden: 'day'"), PAGE, ORDERS);
    assert!(compile_text(&text, None).unwrap().rust.contains("row.day = ::core::default"));
}
