//! Tests of the options of functions, limits and canvases.

use expect_test::{Expect, expect};

use super::{compile_text, wrapped};

const PAGES: &str = "uint64 page = 1; bytes data = 2;";

#[track_caller]
fn check(method: &str, (table, fields): (&str, &str), expected: Expect) {
    let text = format!(
        "service S {{ rpc Do(Q) returns (A) {{ option (onebox.method) = {{ {method} }}; }} }} \
         message Q {{}} message A {{}} message Done {{ option (onebox.event) = {{ id: 1 }}; }}\n\
         message Heap {{ option (onebox.table) = {{ id: 1 name: \"heap\" {table} }}; {fields} }}"
    );
    let errors = compile_text(&text, None).err();
    expected.assert_eq(&errors.as_ref().map_or_else(String::new, wrapped));
}

#[test]
fn a_function_names_its_events_and_canvases() {
    let canvas = ("canvas: true", PAGES);
    check("function: { records: \"Done\" writes: \"heap\" }", canvas, expect![[""]]);
    check(
        "function: { records: \"A\" }",
        canvas,
        expect![[r#"
        shop.proto:1: method Do: `records` contains "A", which is no event of this schema
    "#]],
    );
    check(
        "function: { writes: \"heap\" }",
        ("key: \"page\"", PAGES),
        expect![[r#"
        shop.proto:1: method Do: `writes` contains "heap", which is no canvas of this schema;
        a function changes tables by recording events
    "#]],
    );
    check(
        "read_only: true function: { records: \"Done\" }",
        canvas,
        expect![[r#"
        shop.proto:1: method Do: it is read-only; remove `records` and `writes`
    "#]],
    );
}

#[test]
fn limits_have_bounds() {
    let canvas = ("canvas: true", PAGES);
    check(
        "limits: { fuel: 5 }",
        canvas,
        expect![[r#"
        shop.proto:1: method Do: fuel and memory_bytes limit only functions; add `function:
        {}`
    "#]],
    );
    check(
        "function: {} limits: { fuel: 100000001 }",
        canvas,
        expect![[r#"
        shop.proto:1: method Do: fuel must be from 1 to 100000000
    "#]],
    );
    check(
        "function: {} limits: { memory_bytes: 67108865 }",
        canvas,
        expect![[r#"
        shop.proto:1: method Do: memory_bytes must be from 65536 to 67108864
    "#]],
    );
}

#[test]
fn a_canvas_has_a_fixed_shape() {
    check(
        "",
        ("canvas: true key: \"page\"", PAGES),
        expect![[r#"
        shop.proto:2: table of Heap: a canvas has only an id and a name; remove its other
        options
    "#]],
    );
    check(
        "",
        ("canvas: true", "uint64 page = 1; string data = 2;"),
        expect![[r#"
        shop.proto:2: table of Heap: a canvas has exactly the fields `uint64 page = 1;` and
        `bytes data = 2;`
    "#]],
    );
}

#[test]
fn a_page_of_a_canvas_cannot_be_written_as_a_row() {
    let is_row = |option| {
        let table = format!("option (onebox.table) = {{ id: 1 name: \"heap\" {option} }};");
        let compiled = compile_text(&format!("message Heap {{ {table} {PAGES} }}"), None).unwrap();
        compiled.rust.contains("Row for Heap")
    };
    assert_eq!([is_row("key: \"page\""), is_row("canvas: true")], [true, false]);
}

#[test]
fn a_stored_table_cannot_become_a_canvas() {
    let schema = |option| {
        format!(
            "message Heap {{ option (onebox.table) = {{ id: 1 name: \"heap\" {option} }}; \
             {PAGES} }}"
        )
    };
    let (table, canvas) = (schema("key: \"page\""), schema("canvas: true"));
    for (old, new) in [(&table, &canvas), (&canvas, &table)] {
        let lock = compile_text(old, None).unwrap().lock;
        let lock = lock.replace("newest_version", "released 1\nnewest_version");
        let errors = compile_text(new, Some(&lock)).err().unwrap();
        assert!(wrapped(&errors).contains("the option `canvas`"), "{errors}");
    }
}
