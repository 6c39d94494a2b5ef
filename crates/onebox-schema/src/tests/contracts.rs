//! Tests of shared packages, copied requests and unsupported types. The system test `contracts`
//! compiles and runs such a schema.

use expect_test::expect;

use super::{compile_files, release, wrapped};
use crate::{Compiled, SchemaErrors};

const COMMON: &str = "syntax = 'proto3'; package common.v1; import 'google/protobuf/any.proto';
    message Status { google.protobuf.Any detail = 1; }
    message Price { int64 cents = 1; }";

fn compile(shop: &str, common: &str, lock: Option<&str>) -> Result<Compiled, SchemaErrors> {
    let shop = format!(
        "syntax = 'proto3'; package shop.v1; import 'common.proto'; import 'onebox/options.proto'; \
         import 'google/protobuf/struct.proto'; message Done {{}} {shop}"
    );
    compile_files(&[("shop.proto", &shop), ("common.proto", common)], lock)
}

fn lines_of(kind: &str, shop: &str, common: &str) -> String {
    let lock = compile(shop, common, None).unwrap().lock;
    Vec::from_iter(lock.lines().filter(|line| line.starts_with(kind))).join("\n")
}

#[test]
fn each_method_gets_its_own_request() {
    let shop = "message AddRequest {} message QuoteRequest {} service Shop {
      rpc Put(AddRequest) returns (Done);
      rpc Add(AddRequest) returns (Done);
      rpc Quote(common.v1.Price) returns (common.v1.Price);
      rpc New(Done) returns (Done) { option (onebox.method).public_name = 'Open'; }
      rpc close(Done) returns (Done);
    }";
    expect![[r#"
        method Put PutRequest Done
        method Add AddRequest Done
        method Quote QuoteMethodRequest common.v1.Price
        method Open OpenRequest Done
        method close CloseRequest Done"#]]
    .assert_eq(&lines_of("method", shop, COMMON));
}

#[test]
fn a_new_method_cannot_take_a_released_request() {
    let shop = "service Shop { rpc Open(Done) returns (Done); }";
    let lock = release(&compile(shop, COMMON, None).unwrap().lock);
    let shop = shop.replace("rpc", "rpc Close(Done) returns (Done); rpc");
    expect![[r#"
        shop.proto:1: message OpenRequest was released as Done, and clients, events, mirrors
        or scripts depend on that name; use Done where the release has it
    "#]]
    .assert_eq(&wrapped(&compile(&shop, COMMON, Some(&lock)).unwrap_err()));
}

#[test]
fn the_lock_covers_shared_types_in_events() {
    let shop = "service Shop {} message Price { string text = 1; } message Sold {
      option (onebox.event) = { id: 1 }; common.v1.Price price = 1; Price shown = 2; }";
    let lock = release(&compile(shop, COMMON, None).unwrap().lock);
    let errors = ["string cents = 1;", "int64 cents = 1; bool is_net = 2;"].map(|fields| {
        let common = COMMON.replace("int64 cents = 1;", fields);
        wrapped(&compile(shop, &common, Some(&lock)).unwrap_err())
    });
    expect![[r#"
        common.proto:3: field 1 of common.v1.Price changed from `int64 cents` to `string
        cents`, so stored messages would be misread; restore it, and declare a new field with
        a new number beside it
        common.proto:3: field `is_net` of common.v1.Price is newer than the released version
        1 of apply, so nodes of that release would ignore it during an upgrade, and write
        other rows; add `since_version: 2` to the field, set newest_version of the service to
        2, and set the field only if `tx.version() >= 2`
    "#]]
    .assert_eq(&errors.concat());
}

#[test]
fn the_served_service_is_in_the_main_file_or_has_the_option() {
    let sibling = "syntax = 'proto3'; package shop.v1; service Bank {}";
    assert_eq!(lines_of("service", "service Shop {}", sibling), "service shop.v1.Shop");
    let two = "service Shop {} service Cart { option (onebox.service) = {}; }";
    assert_eq!(lines_of("service", two, sibling), "service shop.v1.Cart");
}

#[test]
fn a_package_of_google_is_shared_despite_its_service() {
    let iam = "syntax = 'proto3'; package google.iam.v1; message Policy {}
      service Policies { rpc Watch(Policy) returns (stream Policy); }";
    let shop = "service Shop { rpc Set(google.iam.v1.Policy) returns (google.iam.v1.Policy); }";
    assert_eq!(lines_of("method", shop, iam), "method Set SetRequest google.iam.v1.Policy");
}

#[test]
fn unsupported_parts_are_refused_with_their_lines() {
    let cases = [
        ("service Shop {} message A { common.v1.Status status = 1; }", COMMON),
        ("service Shop {} message A {\n google.protobuf.NullValue nothing = 1; }", COMMON),
        ("service Shop {\n rpc Put(google.protobuf.Struct) returns (Done); }", COMMON),
        ("service Shop {} message A {\n old.B b = 1; }", "package old; message B {}"),
        ("service Shop {} message A {\n B b = 1; }", "syntax = 'proto3'; message B {}"),
        (
            "service Shop {} enum Mode { OFF = 0; } message A { Mode a = 1;\n Mode set_a = 2; }",
            COMMON,
        ),
    ];
    let errors = cases.map(|(shop, common)| wrapped(&compile(shop, common, None).unwrap_err()));
    expect![[r#"
        common.proto:2: field `detail`: type google.protobuf.Any is not supported; use a
        oneof of the possible messages, or google.protobuf.Struct
        shop.proto:2: field `nothing`: type google.protobuf.NullValue is not supported; use
        an optional field, or google.protobuf.Value
        shop.proto:2: method Put: google.protobuf.Struct cannot be a whole request or
        response; declare a message with such a field
        shop.proto:2: field `b`: type old.B is not supported; declare it in a proto3 file
        shop.proto:2: field `b`: type B is not supported; add a line `package` to its file
        shop.proto:2: fields `a` and `set_a` both get the Rust function `set_a`; rename one,
        and keep its old name as `public_name`
    "#]]
    .assert_eq(&errors.concat());
}

#[test]
fn a_file_from_windows_compiles_and_is_watched() {
    let path = std::env::temp_dir().join(format!("onebox-marked-{}.proto", std::process::id()));
    let text = "\u{feff}syntax = 'proto3';\r\npackage a; import 'google/type/date.proto'; \
        import 'onebox/options.proto'; service S { option (onebox.service).edition = 2027; }";
    std::fs::write(&path, text).unwrap();
    let compiled = crate::compile(&path, &[], None);
    std::fs::remove_file(&path).unwrap();
    assert_eq!(compiled.unwrap().files, [path]);
}
