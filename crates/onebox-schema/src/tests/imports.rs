//! Tests of schemas that import other services. `services/orders` compiles and runs such a schema.

use expect_test::{Expect, expect};

use super::{compile_files, wrapped};
use crate::{Compiled, SchemaErrors};

const STOCK: &str = "package stock.v1;
    service Stock {
      rpc Take(TakeRequest) returns (Done);
      rpc Count(CountRequest) returns (Done) { option (onebox.method) = { read_only: true }; }
      rpc Unlock(UnlockRequest) returns (Done);
    }
    message TakeRequest { uint64 count = 1 [(onebox.field) = { min: 1 }]; }
    message CountRequest {}
    message UnlockRequest { string code = 1 [(onebox.field) = { secret: true }]; }
    message Done { uint64 left = 1; }
    message Taken { option (onebox.event) = { id: 1 }; TakeRequest request = 1; }";

const SHOP: &str = "service Shop {
      rpc Bill(stock.v1.Taken) returns (Done);
      rpc Note(NoteRequest) returns (Done);
    }
    message NoteRequest { stock.v1.Done response = 2; string refusal = 3; }";

fn compile(shop: &str, stock: &str, lock: Option<&str>) -> Result<Compiled, SchemaErrors> {
    let head = "syntax = 'proto3'; import 'onebox/options.proto'; \
                import 'google/api/annotations.proto';";
    let shop = format!("{head} package shop.v1; import 'stock.proto'; {shop} message Done {{}}");
    compile_files(&[("shop.proto", &shop), ("stock.proto", &format!("{head} {stock}"))], lock)
}

#[track_caller]
fn check(shop: &str, stock: &str, expected: Expect) {
    expected.assert_eq(&wrapped(&compile(shop, stock, None).unwrap_err()));
}

#[test]
fn requests_are_sendable_and_events_can_be_followed() {
    let rust = compile(SHOP, STOCK, None).unwrap().rust;
    let words = ["Sendable", "Received", "FIELDS: (", "Rules for Taken", "::Event for"];
    let lines = rust.lines().filter(|line| words.iter().any(|word| line.contains(word)));
    expect![[r#"
        impl onebox_private::Rules for Taken {}
        impl onebox_private::Sendable for TakeRequest {
        impl onebox_private::Sendable for NoteRequest {
        type Received = stock::Done;
        const FIELDS: (u32, u32, u32) = (2, 3, 0);"#]]
    .assert_eq(&lines.collect::<Vec<_>>().join("\n"));
    assert!(rust.contains(r#"{ &[("stock", "stock.v1.Taken")] }"#));
    assert!(rust.contains(r#"allow: &["service:stock"], is_public: false, routes: &[]"#));
}

#[test]
fn a_declared_method_of_an_import_gets_no_code() {
    let stock = STOCK.replace("read_only: true", "get: { table: 'bins' owner: 'user' }")
        + "message Bin { option (onebox.table) = { id: 1 name: 'bins' key: 'user' };
           string user = 1; uint64 left = 2; }";
    let rust = compile(SHOP, &stock, None).unwrap().rust;
    assert!(rust.contains("pub struct CountRequest"));
    assert!(!rust.contains("Query for Count") && !rust.contains("Sendable for CountRequest"));
}

#[test]
fn the_lock_covers_imported_messages() {
    let lock = compile(SHOP, STOCK, None).unwrap().lock;
    let with = |field| compile(SHOP, &STOCK.replace("uint64 left = 1;", field), Some(&lock));
    assert!(with("uint64 left = 1; bool is_last = 2;").is_ok());
    expect![[r#"
        stock.proto:10: field 1 of stock.v1.Done changed from `uint64 left` to `string left`,
        so stored messages would be misread; restore it, and declare a new field with a new
        number beside it
    "#]]
    .assert_eq(&wrapped(&with("string left = 1;").unwrap_err()));
}

#[test]
fn a_following_method_has_an_event_and_no_options() {
    let shop = "service Shop {
      rpc A(stock.v1.TakeRequest) returns (Done);
      rpc B(stock.v1.Taken) returns (Done) { option (onebox.method) = { read_only: true }; }
      rpc C(stock.v1.Taken) returns (Done) { option (onebox.method) = { allow: ['clerk'] }; }
      rpc D(stock.v1.Taken) returns (Done) { option (google.api.http) = { post: '/v1/d' }; }
      rpc F(stock.v1.Taken) returns (Done);
      rpc G(stock.v1.Taken) returns (Done);
    }";
    check(
        shop,
        STOCK,
        expect![[r#"
            shop.proto:2: method A cannot follow stock.v1.TakeRequest: the message is not an
            event; follow an event, or declare a request in this package
            shop.proto:3: method B cannot follow stock.v1.Taken: the method is read-only; remove
            `read_only`
            shop.proto:4: method C cannot follow stock.v1.Taken: only the followed service may
            call the method; remove `allow`
            shop.proto:5: method D cannot follow stock.v1.Taken: the method has an HTTP route;
            remove `google.api.http`
            shop.proto:7: methods F and G have the same request message Taken; follow each event
            with one method
        "#]],
    );
}

#[test]
fn events_contain_no_imported_types() {
    let shop = "service Shop {} message Part { map<string, stock.v1.Done> results = 1; }
      message Billed { option (onebox.event) = { id: 1 }; Part part = 1; }";
    check(
        shop,
        STOCK,
        expect![[r#"
        shop.proto:1: field `results` has a type that another service can change, but event
        Billed would store it; declare the type in package shop.v1
    "#]],
    );
}

#[test]
fn an_import_needs_a_file_and_a_free_name() {
    let shop = "service Shop {}";
    check(
        "import 'bank.proto';",
        STOCK,
        expect![[r#"
        shop.proto:1: import 'bank.proto' not found; in TypeScript, copy the file to the
        folder imports; in Rust, copy it beside the schema, or pass its folder to
        `onebox_schema::build_with_imports`
    "#]],
    );
    check(
        shop,
        "package other.v1; service Shop {}",
        expect![[r#"
        stock.proto:1: cannot import other.v1.Shop: shop.v1.Shop has the same short name;
        rename one service
    "#]],
    );
    check(
        shop,
        "package shop; service Stock {}",
        expect![[r#"
        stock.proto:1: cannot import shop.Stock: its package and package shop.v1 are nested;
        rename one package
    "#]],
    );
    let rust = compile("service Shop {} message Stock { message Item {} }", STOCK, None);
    assert!(rust.unwrap().rust.contains("pub mod stock_package {"));
}
