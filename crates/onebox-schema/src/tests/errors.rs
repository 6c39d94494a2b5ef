//! Every schema error names the file, the line and the fix.

use expect_test::{Expect, expect};

use super::{compile_files, compile_text, wrapped};

fn check(text: &str, expected: Expect) {
    let result = match compile_text(text, None) {
        Ok(_) => "compiles".to_owned(),
        Err(error) => wrapped(&error),
    };
    expected.assert_eq(&result);
}

/// A schema with one table whose options are `options`.
fn check_table(options: &str, expected: Expect) {
    let row = "uint64 id = 1; string name = 2; double weight = 3; repeated uint64 parts = 4; optional uint64 rank = 5; \
               map<string, string> tags = 6; oneof either { uint64 left = 7; uint64 right = 8; } Inner inner = 9; float ratio = 10;";
    check(
        &format!(
            "\nmessage Inner {{}}\nmessage Row {{\n option (onebox.table) = {options};\n {row} }}"
        ),
        expected,
    );
}

/// A schema with one method whose request has fields of several types and whose options are
/// `options`.
fn check_method(options: &str, expected: Expect) {
    let request = "message R { uint64 id = 1; repeated uint64 parts = 2; Inner inner = 3; oneof either { uint64 left = 4; } } message Inner {}";
    check(
        &format!(
            "{request}\nmessage A {{}}\nservice S {{\n rpc Do(R) returns (A) {{\n {options}\n }} }}"
        ),
        expected,
    );
}

#[test]
fn a_valid_schema_compiles() {
    check(
        "message Row { option (onebox.table) = { id: 1 name: \"rows\" key: \"id\" }; uint64 id = 1; }",
        expect!["compiles"],
    );
    check_table(
        "{ id: 1 name: \"rows\" key: [\"id\"] index: { fields: [\"name\", \"id\"] } }",
        expect!["compiles"],
    );
    check_method(
        "option (google.api.http) = { post: \"/v1/things/{id}:do\" body: \"*\" };",
        expect!["compiles"],
    );
}

#[test]
fn versions_of_apply() {
    let text = |options: &str| {
        format!(
            "message R {{}}\nmessage A {{}}\nservice S {{\n option (onebox.service) = {options};\n rpc Do(R) returns (A); }}"
        )
    };
    let generated = |options: &str| {
        compile_text(&text(options), None)
            .map_or_else(|error| error.to_string(), |compiled| compiled.rust)
    };
    assert!(generated("{ newest_version: 3 }").contains("{ 1..=3 }"), "starts at version 1");
    assert!(generated("{ oldest_version: 2 newest_version: 3 }").contains("{ 2..=3 }"));
    assert!(
        !generated("{ newest_version: 1 }").contains("fn versions"),
        "version 1 alone is the default"
    );
    check(
        &text("{ oldest_version: 2 }"),
        expect![[r#"
        shop.proto:4: oldest_version 2 is greater than newest_version 1; set newest_version
        to 2 or more
    "#]],
    );
}

#[test]
fn syntax_and_unknown_types() {
    check(
        "\n\nmessage Row { uint64 id = ; }",
        expect![[r#"
        shop.proto:3: expected an integer, but found ';'
    "#]],
    );
    check(
        "\nmessage Row { Nothing id = 1; }",
        expect![[r#"
        shop.proto:2: name 'Nothing' is not defined
    "#]],
    );
    check(
        "\nmessage Row { option (onebox.tabel) = { id: 1 }; }",
        expect![[r#"
        shop.proto:2: 'onebox.tabel' resolves to 'onebox.tabel', which is not defined
    "#]],
    );
    check(
        "\nmessage Row { option (onebox.table) = { idd: 1 }; }",
        expect![[r#"
            shop.proto:2: invalid value of type 'onebox.TableOptions' for option
            '(onebox.table)'; allowed fields: `id` (uint32), `name` (string), `key` (string),
            `index` (IndexOptions), `replaced_in_version` (uint32), `rebuilt_in_version`
            (uint32), `converted_from` (string), `canvas` (bool), `public_name` (string),
            `from_events` (bool), `from_rows` (string)
        "#]],
    );
    check(
        "\nmessage Row { uint64 id = 1; uint64 other = 1; }",
        expect![[r#"
        shop.proto:2: field number '1' is already used
    "#]],
    );
    check(
        "import \"nowhere.proto\";",
        expect![[r#"
            shop.proto:1: import 'nowhere.proto' not found; in TypeScript, copy the file to the
            folder imports; in Rust, copy it beside the schema, or pass its folder to
            `onebox_schema::build_with_imports`
        "#]],
    );
}

#[test]
fn file_and_package() {
    let refused = |text: &str| wrapped(&compile_files(&[("a.proto", text)], None).unwrap_err());
    expect![[r#"
        a.proto:1: the schema has no package; add a line like `package inventory.v1;`
    "#]]
    .assert_eq(&refused("syntax = \"proto3\"; service S {}"));
    expect![[r#"
        a.proto:1: only proto3 is supported; begin the file with `syntax = "proto3";`
    "#]]
    .assert_eq(&refused("syntax = \"proto2\"; package a.v1; service S {}"));
    expect![[r#"
        a.proto:1: the schema declares no service; add `service Name { ... }` with its
        methods
    "#]]
    .assert_eq(&refused("syntax = \"proto3\"; package a.v1;"));
}

#[test]
fn a_package_can_have_several_files() {
    let other = ("b.proto", "syntax = \"proto3\"; package a.v1; message B {}");
    let main = (
        "a.proto",
        "syntax = \"proto3\"; package a.v1; import \"b.proto\"; import \"onebox/options.proto\"; \
         service S { rpc Do(B) returns (B); }",
    );
    let compiled = compile_files(&[main, other], None).unwrap();
    assert!(compiled.rust.contains("pub struct B {"), "{}", compiled.rust);
}

#[test]
fn keys_and_indexes() {
    check_table(
        "{ id: 1 name: \"rows\" key: [\"idd\"] }",
        expect![[r#"
        shop.proto:4: table of Row: the key contains `idd`, but Row has no such field; its
        fields are `id`, `name`, `weight`, `parts`, `rank`, `tags`, `left`, `right`, `inner`,
        `ratio`
    "#]],
    );
    check_table(
        "{ id: 1 name: \"rows\" key: [\"id\"] index: { fields: [\"nome\"] } }",
        expect![[r#"
            shop.proto:4: table of Row: the index contains `nome`, but Row has no such field; its
            fields are `id`, `name`, `weight`, `parts`, `rank`, `tags`, `left`, `right`, `inner`,
            `ratio`
        "#]],
    );
    check_table(
        "{ id: 1 name: \"rows\" key: [\"weight\"] }",
        expect![[r#"
            shop.proto:4: table of Row: the key contains `weight` of type double; use only
            integers, bools, strings, bytes, enums, times, Decimal and Money
        "#]],
    );
    check_table(
        "{ id: 1 name: \"rows\" key: [\"ratio\"] }",
        expect![[r#"
            shop.proto:4: table of Row: the key contains `ratio` of type float; use only
            integers, bools, strings, bytes, enums, times, Decimal and Money
        "#]],
    );
    check_table(
        "{ id: 1 name: \"rows\" key: [\"inner\"] }",
        expect![[r#"
            shop.proto:4: table of Row: the key contains `inner` of type Inner; use only
            integers, bools, strings, bytes, enums, times, Decimal and Money
        "#]],
    );
    check_table(
        "{ id: 1 name: \"rows\" key: [\"parts\"] }",
        expect![[r#"
            shop.proto:4: table of Row: the key contains the list `parts`; put the list into an
            index
        "#]],
    );
    check_table(
        "{ id: 1 name: \"rows\" key: [\"rank\"] }",
        expect![[r#"
        shop.proto:4: table of Row: the key contains `rank`, which is optional; remove
        `optional`, or put the field into an index
    "#]],
    );
    check_table(
        "{ id: 1 name: \"rows\" key: [\"tags\"] }",
        expect![[r#"
            shop.proto:4: table of Row: the key contains `tags`, which is a map or in a oneof;
            use a field outside of a oneof
        "#]],
    );
    check_table(
        "{ id: 1 name: \"rows\" key: [\"left\"] }",
        expect![[r#"
            shop.proto:4: table of Row: the key contains `left`, which is a map or in a oneof;
            use a field outside of a oneof
        "#]],
    );
    check_table(
        "{ id: 1 name: \"rows\" key: [\"id\", \"id\"] }",
        expect![[r#"
        shop.proto:4: table of Row: the key contains field `id` twice; remove one
    "#]],
    );
    check_table(
        "{ id: 1 name: \"rows\" }",
        expect![[r#"
        shop.proto:4: table of Row: the primary key is missing; list its fields, for example
        `key: ["id"]`
    "#]],
    );
    check_table(
        "{ id: 1 name: \"rows\" key: [\"id\"] index: {} }",
        expect![[r#"
        shop.proto:4: table of Row: an index has no fields; list them, for example `index: [{
        fields: ["parent"] }]`
    "#]],
    );
    check_table(
        "{ id: 1 name: \"rows\" key: [\"id\"] index: [{ fields: \"name\" }, { fields: \"name\" unique: true }] }",
        expect![[r#"
            shop.proto:4: table of Row: two indexes have the name `by_name`; remove one of them,
            or set its `name`
        "#]],
    );
    check_table(
        "{ id: 1 name: \"rows\" key: [\"id\"] index: { fields: \"name\" name: \"by name\" } }",
        expect![[r#"
            shop.proto:4: table of Row: the index name `by name` is invalid; use letters, digits
            and `_`, for example `by_parent`
        "#]],
    );
}

#[test]
fn table_ids_and_names() {
    check_table(
        "{ name: \"rows\" key: [\"id\"] }",
        expect![[r#"
        shop.proto:4: table of Row: the id is missing; add `id: N` with an N from 1 that no
        table has ever used
    "#]],
    );
    check_table(
        "{ id: 0 name: \"rows\" key: [\"id\"] }",
        expect![[r#"
        shop.proto:4: table of Row: the id is missing; add `id: N` with an N from 1 that no
        table has ever used
    "#]],
    );
    check_table(
        "{ id: 1 key: [\"id\"] }",
        expect![[r#"
        shop.proto:4: table of Row: the name is missing; add the plural name of the rows, for
        example `name: "locations"`
    "#]],
    );
    check_table(
        "{ id: 1 name: \"Rows\" key: [\"id\"] }",
        expect![[r#"
        shop.proto:4: table of Row: the name `Rows` is not a valid Rust method name; write it
        in lower_snake_case, for example `locations`
    "#]],
    );
    check_table(
        "{ id: 1 name: \"type\" key: [\"id\"] }",
        expect![[r#"
        shop.proto:4: table of Row: the name `type` is not a valid Rust method name; write it
        in lower_snake_case, for example `locations`
    "#]],
    );
    check_table(
        "{ id: 1 name: \"scan\" key: [\"id\"] }",
        expect![[r#"
        shop.proto:4: table of Row: the name `scan` is reserved for onebox; choose another
        name
    "#]],
    );
    let two = |first: &str, second: &str| {
        format!(
            "message A {{ option (onebox.table) = {{ {first} key: \"id\" }}; uint64 id = 1; }}\n\
             message B {{ option (onebox.table) = {{ {second} key: \"id\" }}; uint64 id = 1; }}"
        )
    };
    check(
        &two("id: 1 name: \"rows\"", "id: 1 name: \"lines\""),
        expect![[r#"
        shop.proto:2: table of B: id 1 is already used by the table of A; choose an id that
        no table has ever used
    "#]],
    );
    check(
        &two("id: 1 name: \"rows\"", "id: 2 name: \"rows\""),
        expect![[r#"
            shop.proto:2: table of B: the name `rows` generates the same Rust type as `rows` of
            A; choose another name
        "#]],
    );
    check(
        &two("id: 1 name: \"rows2\"", "id: 2 name: \"rows_2\""),
        expect![[r#"
            shop.proto:2: table of B: the name `rows_2` generates the same Rust type as `rows2`
            of A; choose another name
        "#]],
    );
}

#[test]
fn events() {
    check(
        "\nmessage Done { option (onebox.event) = {}; }",
        expect![[r#"
        shop.proto:2: event Done has no id; add `(onebox.event) = { id: N }` with an N from 1
        that no event has ever used
    "#]],
    );
    check(
        "\nmessage Done { option (onebox.event) = { id: 0 }; }",
        expect![[r#"
        shop.proto:2: event Done has no id; add `(onebox.event) = { id: N }` with an N from 1
        that no event has ever used
    "#]],
    );
    check(
        "message Done { option (onebox.event) = { id: 3 }; }\nmessage Gone {\n option (onebox.event).id = 3; }",
        expect![[r#"
            shop.proto:3: event Gone has id 3, which event Done already uses; choose an id that
            no event has ever used
        "#]],
    );
    check(
        "\nmessage Done { option (onebox.event) = { id: 134217728 }; }",
        expect![[r#"
        shop.proto:2: event Done has id 134217728; ids from 134217728 on are reserved for
        onebox
    "#]],
    );
    check(
        "message Done { option (onebox.event) = { id: 3 };\n option (onebox.table) = { id: 1 name: \"a\" key: \"id\" }; uint64 id = 1; }",
        expect![[r#"
            shop.proto:1: message Done is both an event and a table row; declare two messages, so
            that each can change independently
        "#]],
    );
    check(
        "message Outer {\n message Done { option (onebox.event) = { id: 3 }; } }",
        expect![[r#"
        shop.proto:2: message Done is an event and cannot be nested; move it out of Outer
    "#]],
    );
}

#[test]
fn new_ids() {
    let event =
        |field: &str| format!("message Done {{ option (onebox.event) = {{ id: 3 }};\n {field} }}");
    check(&event("repeated uint64 ids = 1 [(onebox.field).new_id = true];"), expect!["compiles"]);
    check(
        &event("int64 id = 1 [(onebox.field) = { new_id: true }];"),
        expect![[r#"
        shop.proto:2: field `id` is marked new_id; declare it as `uint64` or `repeated
        uint64`, not optional and not in a oneof
    "#]],
    );
    check(
        &event("optional uint64 id = 1 [(onebox.field) = { new_id: true }];"),
        expect![[r#"
        shop.proto:2: field `id` is marked new_id; declare it as `uint64` or `repeated
        uint64`, not optional and not in a oneof
    "#]],
    );
    check(
        &event("map<string, uint64> ids = 1 [(onebox.field) = { new_id: true }];"),
        expect![[r#"
        shop.proto:2: field `ids` is marked new_id; declare it as `uint64` or `repeated
        uint64`, not optional and not in a oneof
    "#]],
    );
    check(
        "message Row {\n uint64 id = 1 [(onebox.field) = { new_id: true }]; }",
        expect![[r#"
        shop.proto:2: field `id` is marked new_id, but Row is not an event; declare the field
        in the event itself, as `repeated uint64` if there can be several ids
    "#]],
    );
}

#[test]
fn routes() {
    let route = |rule: &str| format!("option (google.api.http) = {{ {rule} }};");
    check_method(
        &route("post: \"/v1/{idd}\""),
        expect![[r#"
        shop.proto:5: route of Do: the path `/v1/{idd}` has the variable {idd}, but R has no
        field `idd`
    "#]],
    );
    check_method(
        &route("post: \"/v1/{parts}\""),
        expect![[r#"
        shop.proto:5: route of Do: the path `/v1/{parts}` has the variable {parts}, but
        `parts` of R is not a single number, bool, string, bytes or enum
    "#]],
    );
    check_method(
        &route("post: \"/v1/{inner}\""),
        expect![[r#"
        shop.proto:5: route of Do: the path `/v1/{inner}` has the variable {inner}, but
        `inner` of R is not a single number, bool, string, bytes or enum
    "#]],
    );
    check_method(&route("post: \"/v1/{left}\""), expect!["compiles"]);
    check_method(
        &route("post: \"/v1/{inner.nothing}\""),
        expect![[r#"
        shop.proto:5: route of Do: the path `/v1/{inner.nothing}` has the variable
        {inner.nothing}, but R has no field `inner.nothing`
    "#]],
    );
    check_method(
        &route("post: \"/v1/{id=things/*}\""),
        expect![[r#"
        shop.proto:5: route of Do: the path `/v1/{id=things/*}` has the variable {id}, whose
        pattern has a `/`; make the field a string
    "#]],
    );
    check_method(
        &route("post: \"/v1/{id}/{id}\""),
        expect![[r#"
        shop.proto:5: route of Do: the path `/v1/{id}/{id}` contains the variable {id} twice;
        use each field once
    "#]],
    );
    check_method(
        &route("post: \"/v1/x{id}\""),
        expect![[r#"
        shop.proto:5: route of Do: the path `/v1/x{id}` has the invalid segment `x{id}`; use
        letters, digits, `-`, `_`, `.` and `~`, or one {variable}
    "#]],
    );
    check_method(
        &route("post: \"/v1/**/a/**\""),
        expect![[r#"
        shop.proto:5: route of Do: the path `/v1/**/a/**` contains `**` twice; replace one by
        `*`
    "#]],
    );
    check_method(
        &route("post: \"v1/things\""),
        expect![[r#"
        shop.proto:5: route of Do: the path `v1/things` does not start with `/`; write
        `/v1/things`
    "#]],
    );
    check_method(
        &route("post: \"/v1//things\""),
        expect![[r#"
        shop.proto:5: route of Do: the path `/v1//things` has an empty segment; remove the
        extra `/` or `:`
    "#]],
    );
    check_method(
        &route("post: \"/v1/things:\""),
        expect![[r#"
        shop.proto:5: route of Do: the path `/v1/things:` has an empty segment; remove the
        extra `/` or `:`
    "#]],
    );
    check_method(
        &route("post: \"/onebox/things\""),
        expect![[r#"
        shop.proto:5: route of Do: paths under `/onebox` are reserved for onebox; choose
        another path
    "#]],
    );
    check_method(
        &route("body: \"*\""),
        expect![[r#"
        shop.proto:5: route of Do: the path is missing; add one of `get`, `post`, `put`,
        `patch` or `delete`, for example `get: "/v1/locations"`
    "#]],
    );
    check_method(
        &route("custom: { kind: \"HEAD\" path: \"/v1\" }"),
        expect![[r#"
        shop.proto:5: route of Do: `custom` is not supported; use `get`, which also serves
        HEAD, or `post`, `put`, `patch` or `delete`
    "#]],
    );
    check_method(
        &route("post: \"/v1\" body: \"inner.name\""),
        expect![[r#"
        shop.proto:5: route of Do: body "inner.name" is not a field of R; name one of its own
        fields, or write "*"
    "#]],
    );
    check_method(
        &route("post: \"/**\""),
        expect![[r#"
        shop.proto:5: route of Do: the path `/**` matches routes of onebox; begin it with a
        segment like `/v1`
    "#]],
    );
    check_method(
        &route("get: \"/v1\" body: \"*\""),
        expect![[r#"
        shop.proto:5: route of Do: a GET request has no body; remove `body` to send the
        fields as query parameters
    "#]],
    );
    check_method(&route("get: \"/v1\""), expect!["compiles"]);
    check_method(
        &route("post: \"/v1/a\" additional_bindings: { post: \"/v1/{nothing}\" }"),
        expect![[r#"
            shop.proto:5: route of Do: the path `/v1/{nothing}` has the variable {nothing}, but R
            has no field `nothing`
        "#]],
    );
    check_method(
        &route("post: \"/v1/a\" additional_bindings: { post: \"/v1/a\" }"),
        expect![[r#"
        shop.proto:5: route of Do: `/v1/a` matches the same requests as a route of Do; change
        one of the paths
    "#]],
    );
    check_method(
        &route("post: \"/v1/{id}:a\" additional_bindings: { post: \"/v1/{id}:b\" }"),
        expect!["compiles"],
    );
    check_method("option deprecated = true;", expect!["compiles"]);
}

#[test]
fn two_methods_with_the_same_route() {
    check(
        "message R { uint64 id = 1; } message T { uint64 other = 2; }\nservice S {\n rpc One(R) returns (R) { option (google.api.http) = { post: \"/v1/{id}\" }; }\n \
         rpc Two(T) returns (R) {\n option (google.api.http) = { post: \"/v1/{other}\" }; } }",
        expect![[r#"
            shop.proto:5: route of Two: `/v1/{other}` matches the same requests as a route of
            One; change one of the paths
        "#]],
    );
}

#[test]
fn methods_and_services() {
    check(
        "message R {} service S {\n rpc Do(stream R) returns (R); }",
        expect![[r#"
        shop.proto:2: method Do: streaming is not supported; remove `stream`, and return long
        results in pages
    "#]],
    );
    check(
        "message R {} service S {\n rpc Do(R) returns (stream R); }",
        expect![[r#"
        shop.proto:2: method Do: streaming is not supported; remove `stream`, and return long
        results in pages
    "#]],
    );
    check(
        "message R {} service S {}\nservice T {} // Neither has an edition.",
        expect![[r#"
            shop.proto:2: a schema serves one service; give only that one `option
            (onebox.service) = { edition: 2027 };`, or move the methods of T to S
        "#]],
    );
}

#[test]
fn hooks() {
    let hook = |options: &str| {
        format!(
            "message Choice {{}}\nmessage Question {{\n option (onebox.hook) = {{ {options} }};\n}}"
        )
    };
    check(&hook("name: \"ask\" returns: \"Choice\""), expect!["compiles"]);
    check(
        &hook("name: \"Ask\" returns: \"Choice\""),
        expect![[r#"
        shop.proto:3: hook Question needs a name in lower_snake_case, for example `name:
        "reserve"`
    "#]],
    );
    check(
        &hook("name: \"ask\" returns: \"Choices\""),
        expect![[r#"
        shop.proto:3: hook Question returns "Choices", which is no message of this schema;
        add `returns: "NAME"`
    "#]],
    );
    let twice = hook("name: \"ask\" returns: \"Choice\"")
        + "\nmessage Again { option (onebox.hook) = { name: \"ask\" returns: \"Choice\" }; }";
    check(
        &twice,
        expect![[r#"
        shop.proto:5: hook Again has the name "ask", which Question already has
    "#]],
    );
}

#[test]
fn refusals() {
    let refusal = |options: &str| {
        format!(
            "message No {{\n option (onebox.refusal) = {{ {options} }};\n uint64 free = 1; repeated uint64 parts = 2; bytes raw = 3; }}"
        )
    };
    check(&refusal("code: NOT_FOUND message: \"{{ only {free} }} left\""), expect!["compiles"]);
    check(
        &refusal("code: NOT_FOUND message: \"only {fre} left\""),
        expect![[r#"
        shop.proto:2: refusal No: the message contains {fre}, but No has no field `fre`;
        write `{{` for a literal brace
    "#]],
    );
    check(
        &refusal("code: NOT_FOUND message: \"only {free left\""),
        expect![[r#"
        shop.proto:2: refusal No: the message has an unmatched brace; write `{field}` to
        insert a field, and `{{` or `}}` for a literal brace
    "#]],
    );
    check(
        &refusal("code: NOT_FOUND message: \"only free} left\""),
        expect![[r#"
        shop.proto:2: refusal No: the message has an unmatched brace; write `{field}` to
        insert a field, and `{{` or `}}` for a literal brace
    "#]],
    );
    check(
        &refusal("code: NOT_FOUND message: \"only {parts} left\""),
        expect![[r#"
        shop.proto:2: refusal No: the message contains {parts}; only single numbers, bools
        and strings can be inserted
    "#]],
    );
    check(
        &refusal("code: NOT_FOUND message: \"only {raw} left\""),
        expect![[r#"
        shop.proto:2: refusal No: the message contains {raw}; only single numbers, bools and
        strings can be inserted
    "#]],
    );
    let with_secret = |options| {
        refusal(options).replace("bytes raw = 3", "string token = 4 [(onebox.field).secret = true]")
    };
    check(
        &with_secret("code: NOT_FOUND message: \"no\""),
        expect![[r#"
        shop.proto:3: field `token` is secret, but refusal No would store it; store a hash
        instead, in a field that is not secret
    "#]],
    );
    check(
        &with_secret("code: NOT_FOUND message: \"only {token} left\""),
        expect![[r#"
        shop.proto:2: refusal No: the message contains {token}, which is a secret field;
        remove it from the message
        shop.proto:3: field `token` is secret, but refusal No would store it; store a hash
        instead, in a field that is not secret
    "#]],
    );
    check(
        &refusal("message: \"no\""),
        expect![[r#"
        shop.proto:2: refusal No: the code is missing; add one, for example `code:
        FAILED_PRECONDITION`
    "#]],
    );
    check(
        &refusal("code: NOT_FOUND"),
        expect![[r#"
        shop.proto:2: refusal No: the message is missing; add the text that callers receive,
        for example `message: "only {free} left"`
    "#]],
    );
    check(
        &refusal("code: NOT_THERE message: \"no\""),
        expect![[r#"
            shop.proto:2: invalid value of type 'onebox.RefusalOptions' for option
            '(onebox.refusal)'; allowed fields: `code` (Code), `message` (string), `status`
            (uint32), `body` (string)
        "#]],
    );
}

#[test]
fn prepared_fields() {
    let is_valid = |fields: &str, method: &str| {
        let fields = fields.replace('!', "[(onebox.field).prepared = true];");
        let text = format!(
            "service S {{ rpc Do(Login) returns (Done) {{ {method} }} }} message Done {{}} \
             message Login {{ {fields} }}"
        );
        super::compile_text(&text, None).is_ok()
    };
    assert!(is_valid("Done a = 1 !", ""));
    assert!(!is_valid("Done a = 1 !", "option (onebox.method).read_only = true;"));
    for fields in [
        "string a = 1 !",
        "repeated Done a = 1 !",
        "Done a = 1 ! Done b = 2 !",
        "Done a = 1 ! repeated Login batch = 2;",
        "message Inner { Done a = 1 ! }",
    ] {
        assert!(!is_valid(fields, ""), "{fields}");
    }
}

#[test]
fn secrets() {
    let secret = "string password = 1 [(onebox.field) = { secret: true }];";
    check(&format!("message Login {{\n {secret} }}"), expect!["compiles"]);
    check(
        &format!("message Done {{ option (onebox.event) = {{ id: 1 }};\n {secret} }}"),
        expect![[r#"
            shop.proto:2: field `password` is secret, but event Done would store it; store a hash
            instead, in a field that is not secret
        "#]],
    );
    check(
        &format!(
            "message Row {{ option (onebox.table) = {{ id: 1 name: \"rows\" key: \"id\" }}; uint64 id = 2;\n {secret} }}"
        ),
        expect![[r#"
            shop.proto:2: field `password` is secret, but table row Row would store it; store a
            hash instead, in a field that is not secret
        "#]],
    );
    check(
        &format!(
            "message Done {{ option (onebox.event) = {{ id: 1 }}; repeated Inner inner = 1; }}\nmessage Inner {{\n {secret} }}"
        ),
        expect![[r#"
            shop.proto:3: field `password` is secret, but event Done would store it; store a hash
            instead, in a field that is not secret
        "#]],
    );
    check(
        &format!(
            "message Done {{ option (onebox.event) = {{ id: 1 }}; map<string, Inner> inner = 1; }}\nmessage Inner {{\n {secret} }}"
        ),
        expect![[r#"
            shop.proto:3: field `password` is secret, but event Done would store it; store a hash
            instead, in a field that is not secret
        "#]],
    );
    let login = |rule: &str| {
        format!(
            "message Login {{ {secret} }}\nservice S {{ rpc Do(Login) returns (Login) {{\n option (google.api.http) = {{ {rule} }}; }} }}"
        )
    };
    check(&login("post: \"/v1/login\" body: \"*\""), expect!["compiles"]);
    check(
        &login("post: \"/v1/login\""),
        expect![[r#"
        shop.proto:3: route of Do: Login has a secret field, which would appear in the URL;
        use `post` with `body: "*"`
    "#]],
    );
    check(
        &login("post: \"/v1/login/{password}\" body: \"*\""),
        expect![[r#"
        shop.proto:3: route of Do: the path `/v1/login/{password}` has the variable
        {password}, which is a secret field and would appear in the URL; send it in the body
    "#]],
    );
    check(
        "message Login { oneof how {\n string password = 1 [(onebox.field).secret = true]; } }",
        expect![[r#"
            shop.proto:2: field `password` is secret or contains a secret field, which is not
            supported in a oneof; move it out of the oneof
        "#]],
    );
}

#[test]
fn all_errors_are_reported() {
    check(
        "import 'google/protobuf/any.proto';\nmessage Row { google.protobuf.Any one = 1;\n google.protobuf.Any other = 2; }\nmessage Done { option (onebox.event) = {}; }",
        expect![[r#"
            shop.proto:2: field `one`: type google.protobuf.Any is not supported; use a oneof of
            the possible messages, or google.protobuf.Struct
            shop.proto:3: field `other`: type google.protobuf.Any is not supported; use a oneof
            of the possible messages, or google.protobuf.Struct
            shop.proto:4: event Done has no id; add `(onebox.event) = { id: N }` with an N from 1
            that no event has ever used
        "#]],
    );
}

#[test]
fn rules() {
    check(
        "\nmessage R {\n\
         bool flag = 1 [(onebox.field).required = true];\n\
         string name = 2 [(onebox.field).min = 1];\n\
         int32 count = 3 [(onebox.field).max = 1.5];\n\
         int32 range = 4 [(onebox.field) = { min: 2 max: 1 }];\n\
         int32 size = 5 [(onebox.field).max_length = 1];\n\
         int32 items = 6 [(onebox.field).max_items = 1];\n\
         int32 word = 7 [(onebox.field).pattern = \"a\"];\n\
         string bad = 8 [(onebox.field).pattern = \"(\"];\n\
         oneof either { string left = 9 [(onebox.field).required = true]; }\n}\n\
         message Done { option (onebox.event) = { id: 1 };\n string name = 1 [(onebox.field).required = true]; }",
        expect![[r#"
            shop.proto:3: field `flag`: a bool always has a value; declare it `optional` to
            require one
            shop.proto:4: field `name`: `min` and `max` are for numbers; use `max_length` for
            texts
            shop.proto:5: field `count`: `min` and `max` of an integer must be integers between
            -2^53 and 2^53
            shop.proto:6: field `range`: `min` 2 is greater than `max` 1
            shop.proto:7: field `size`: `max_length` is for strings and bytes; use `max_items`
            for lists
            shop.proto:8: field `items`: `max_items` is for repeated fields and maps
            shop.proto:9: field `word`: `pattern` is for strings
            shop.proto:10: field `bad`: the pattern `(` is invalid: found open group without
            closing ')'
            shop.proto:11: field `left`: rules are not supported in a oneof; move the field out
            of it
            shop.proto:14: field `name`: rules are checked in requests only, and Done is an
            event; remove them
        "#]],
    );
}

#[test]
fn events_of_a_later_version() {
    check(
        "\nmessage Done { option (onebox.event) = { id: 1 since_version: 2 }; }",
        expect![[r#"
            shop.proto:2: event Done has since_version 2, but the newest version of apply is 1;
            add `option (onebox.service) = { newest_version: 2 };` to the service
        "#]],
    );
}

#[test]
fn integers_can_be_json_numbers() {
    let text = |options: &str| {
        format!(
            "message R {{}} message A {{ uint64 id = 1; repeated int64 ids = 2; optional uint64 other = 3; map<string, uint64> by_name = 4; }} service S {{ {options} rpc Do(R) returns (A); }}"
        )
    };
    let strings = compile_text(&text(""), None).unwrap().rust;
    let numbers =
        compile_text(&text("option (onebox.service).json_numbers = true;"), None).unwrap().rust;
    assert!(strings.contains("ToString::to_string") && strings.contains("v.to_string()"));
    assert!(!numbers.contains("ToString::to_string") && !numbers.contains("v.to_string()"));
    let fields: Vec<&str> =
        numbers.lines().filter(|line| line.contains("serialize_field(")).map(str::trim).collect();
    expect![[r#"
        struct_ser.serialize_field("id", &self.id)?;
        struct_ser.serialize_field("ids", &self.ids)?;
        struct_ser.serialize_field("other", &v)?;
        struct_ser.serialize_field("byName", &v)?;"#]]
    .assert_eq(&fields.join("\n"));
}
