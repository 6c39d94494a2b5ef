//! Tests of the options that replace tables.

use expect_test::{Expect, expect};

use super::{compile_text, release, wrapped};

const OLD: &str = "id: 1 name: \"old\" key: \"id\" index: { fields: \"code\" }";
const REPLACED: &str = "replaced_in_version: 2";
const CONVERTED: &str = "id: 2 name: \"new\" key: \"id\" converted_from: \"old\"";
const REBUILT: &str = "id: 3 name: \"built\" key: \"code\" rebuilt_in_version: 2";

/// Returns a schema with these versions and tables.
fn schema((oldest, newest): (u32, u32), tables: &[&str]) -> String {
    let table = |options: &&str| {
        let id = &options[4..options.find(" name").unwrap()];
        format!(
            "\nmessage T{id} {{ option (onebox.table) = {{ {options} }}; uint64 id = 1; \
             string code = 2; }}"
        )
    };
    format!(
        "service S {{ option (onebox.service) = {{ oldest_version: {oldest} newest_version: \
         {newest} }}; rpc Do(Q) returns (A); }} message Q {{}} message A {{}}{}",
        tables.iter().map(table).collect::<String>()
    )
}

/// Compiles and releases each schema in turn. Compares the first errors.
#[track_caller]
fn check(releases: &[String], expected: Expect) {
    let mut lock = None;
    for text in releases {
        match compile_text(text, lock.as_deref()) {
            Ok(compiled) => lock = Some(release(&compiled.lock)),
            Err(errors) => return expected.assert_eq(&wrapped(&errors)),
        }
    }
    expected.assert_eq("compiles");
}

#[test]
fn invalid_options_name_their_remedy() {
    let old = &format!("{OLD} {REPLACED}");
    let one = |tables: &[&str]| [schema((1, 2), tables)];
    check(&one(&[old]), expect!["compiles"]);
    check(
        &[schema((1, 3), &[&format!("{OLD} replaced_in_version: 3"), REBUILT])],
        expect![[r#"
        shop.proto:2: table `old` is replaced in version 3, and other tables change in
        version 2; finish the older migration, and raise oldest_version first
    "#]],
    );
    check(
        &one(&[OLD, CONVERTED]),
        expect![[r#"
        shop.proto:3: table `new` is converted from `old`, but no such table has
        `replaced_in_version`; add that option to the old table, or remove converted_from
        together with the old table
    "#]],
    );
    check(
        &[schema((1, 1), &[REBUILT])],
        expect![[r#"
        shop.proto:2: table `built` names version 2, but a migration needs a version from 2
        to newest_version, which is 1; raise newest_version of the service, and name that
        version
    "#]],
    );
    check(
        &one(&[old, CONVERTED, REBUILT]),
        expect![[r#"
        shop.proto:4: table `built` and `new` mix a rebuild and a conversion in version 2;
        rebuild both tables
    "#]],
    );
    check(
        &one(&[old, &CONVERTED.replace("\"id\"", "\"code\"")]),
        expect![[r#"
        shop.proto:3: table `new` has another key than `old`; use the same names and types,
        or replace converted_from by `rebuilt_in_version: 2`
    "#]],
    );
    check(
        &one(&[old, &format!("{CONVERTED} index: {{ fields: \"id\" }}")]),
        expect![[r#"
        shop.proto:3: table `new` has the index `by_id`, which `old` lacks in the oldest
        version; add the index in a later version, or replace converted_from by
        `rebuilt_in_version: 2`
    "#]],
    );
    check(
        &one(&[old, &format!("{CONVERTED} rebuilt_in_version: 2")]),
        expect![[r#"
        shop.proto:3: table of T2: it has rebuilt_in_version and converted_from; remove one
    "#]],
    );
    check(
        &one(&["id: 2147483648 name: \"old\" key: \"id\""]),
        expect![[r#"
        shop.proto:2: table of T2147483648: the id is too large; choose an id up to
        2147483646
    "#]],
    );
    let added = "id: 4 name: \"other\" key: \"id\" index: { fields: \"code\" since_version: 2 }";
    check(
        &one(&[REBUILT, added]),
        expect![[r#"
        shop.proto:3: table `other` gets the index `by_code` in version 2, which also
        replaces tables; add the index in another version
    "#]],
    );
    let dropped = &format!("id: 4 name: \"other\" key: \"id\" {REPLACED}");
    check(
        &one(&[old, CONVERTED, dropped]),
        expect![[r#"
        shop.proto:4: table `other` is replaced in a conversion, but no table is
        `converted_from` it, so `migrate back` could not restore it; convert it, or remove
        replaced_in_version
    "#]],
    );
    let later = "id: 4 name: \"later\" key: \"id\" rebuilt_in_version: 3";
    check(
        &[schema((1, 3), &[REBUILT, later])],
        expect![[r#"
        shop.proto:3: table `later` is filled in version 3, and `built` in version 2; finish
        the older migration, and raise oldest_version first
    "#]],
    );
}

#[test]
fn a_replaced_table_can_be_removed_with_its_version() {
    let (old, plain) = (&format!("{OLD} {REPLACED}"), "id: 2 name: \"new\" key: \"id\"");
    let (first, second) = (schema((1, 1), &[OLD]), schema((1, 2), &[old, CONVERTED]));
    let after = |last: &[String]| [&[first.clone(), second.clone()], last].concat();
    let third = schema((2, 2), &[plain]);
    check(&after(&[third.clone(), third.clone()]), expect!["compiles"]);
    check(
        &after(&[schema((1, 2), &[plain])]),
        expect![[r#"
        shop.proto:1: table `old` (id 1, message T1) was removed, but stored rows can exist;
        restore it, and drop it with `replaced_in_version`
        shop.proto:2: table `new` changes the migration of the released version 2; restore
        its options, and make the change in version 3
    "#]],
    );
    check(
        &after(&[schema((1, 2), &[OLD, plain])]),
        expect![[r#"
        shop.proto:2: table `old` changes the migration of the released version 2; restore
        its options, and make the change in version 3
        shop.proto:3: table `new` changes the migration of the released version 2; restore
        its options, and make the change in version 3
    "#]],
    );
    check(
        &after(&[third, schema((2, 3), &[&format!("{OLD} rebuilt_in_version: 3"), plain])]),
        expect![[r#"
        shop.proto:2: table `old` has the id 1 of a removed table, whose rows can exist;
        choose another id
    "#]],
    );
    check(
        &after(&[schema((1, 2), &[old, CONVERTED]), schema((2, 2), &[OLD, plain])]),
        expect![[r#"
        shop.proto:2: table `old` changes the migration of the released version 2; restore
        its options, and make the change in version 3
    "#]],
    );
    check(
        &[schema((1, 2), &[OLD]), schema((1, 2), &[OLD, REBUILT])],
        expect![[r#"
        shop.proto:3: table `built` changes the migration of the released version 2; restore
        its options, and make the change in version 3
    "#]],
    );
    let stored = &format!("{OLD} rebuilt_in_version: 2");
    check(
        &[first.clone(), schema((1, 2), &[stored])],
        expect![[r#"
        shop.proto:2: table `old` can have stored rows, so no migration can fill it; declare
        a table with a new id
    "#]],
    );
}

#[test]
fn a_draft_can_remove_a_new_table_until_its_migration_is_over() {
    let wrong = compile_text(&schema((1, 2), &[OLD, REBUILT]), None).unwrap();
    let other = "id: 4 name: \"built\" key: \"id\" rebuilt_in_version: 2";
    compile_text(&schema((1, 2), &[OLD, other]), Some(&wrong.lock)).unwrap();
    let late = compile_text(&schema((2, 2), &[OLD]), Some(&wrong.lock)).unwrap_err();
    assert!(late.to_string().contains("was removed"), "{late}");
}
