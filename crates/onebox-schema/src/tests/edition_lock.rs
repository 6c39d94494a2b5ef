//! The edition in the schema and in `schema.lock`.

use super::{compile_files, compile_text};
use crate::load::check_lock_files;
use crate::{Compiled, SchemaErrors};

fn compile(options: &str, lock: Option<&str>) -> Result<Compiled, SchemaErrors> {
    let text = format!(
        "service Shop {{ option (onebox.service) = {{ {options} }}; \
         rpc Ask(AskRequest) returns (Answer); }} message AskRequest {{}} message Answer {{}}"
    );
    compile_text(&text, lock)
}

#[test]
fn an_older_project_is_refused_with_both_ways_out() {
    let new = compile("edition: 2027", None).unwrap().lock;
    let old = new.replace("edition 2027 since_version 1\n", "");
    for (options, lock, place) in [
        ("/* no edition */", None, "shop.proto:1: "),
        ("edition: 2026", None, "shop.proto:1: "),
        ("edition: 2026", Some(&new[..]), "shop.proto:1: "),
        ("edition: 2027", Some(&old[..]), "schema.lock: "),
        ("edition: 2026", Some("version 1\nmethod Ask\n"), "schema.lock: "),
    ] {
        let errors = compile(options, lock).unwrap_err();
        let error = errors.to_string();
        assert!(error.starts_with(place) && !errors.is_draft_change, "{error}");
        assert!(error.contains("add `option (onebox.service) = { edition: 2027 };`"), "{error}");
        assert!(error.contains("`onebox upgrade` of release 0.4.0"), "{error}");
    }
    let error = compile("edition: 2028", None).unwrap_err().to_string();
    assert!(error.contains("onebox has no edition 2028"), "{error}");
}

#[test]
fn a_further_lock_of_an_older_project_is_refused() {
    let folder = std::env::temp_dir().join(format!("onebox-locks-{}", std::process::id()));
    std::fs::create_dir_all(&folder).unwrap();
    let check = || check_lock_files(&folder.join("schema.lock"), "", &folder.join("locked"));
    check().unwrap();
    std::fs::write(folder.join("apply.lock"), "").unwrap();
    let error = check().unwrap_err().to_string();
    std::fs::remove_dir_all(&folder).unwrap();
    assert!(error.contains("apply.lock: ") && error.contains("`onebox upgrade`"), "{error}");
}

#[test]
fn a_new_draft_needs_no_edition_in_its_lock() {
    let expected = compile("edition: 2027", None).unwrap().lock.replace("draft 1", "draft 3");
    for lock in ["version 1\ndraft 3\n", "version 2\ndraft 3\n"] {
        assert_eq!(compile("edition: 2027", Some(lock)).unwrap().lock, expected);
    }
}

#[test]
fn an_imported_service_needs_neither_the_option_nor_its_rules() {
    let head = "syntax = 'proto3'; import 'onebox/options.proto';";
    let shop = format!("{head} package shop.v1; import 'club.proto'; service Shop {{}}");
    let club = format!(
        "{head} package club.v1;
        service Club {{ rpc Join(Q) returns (A); }} message Q {{}}
        message A {{ string name = 1 [(onebox.field).personal = true]; }}
        message Joined {{ option (onebox.event).id = 1;
          uint64 id = 1 [(onebox.field).person = true]; A member = 2; }}"
    );
    compile_files(&[("shop.proto", &shop), ("club.proto", &club)], None).unwrap();
}

#[test]
fn a_build_keeps_the_lines_of_the_upgrade_and_of_the_specs() {
    let options = "edition: 2027 newest_version: 3";
    let lines = "released 3\nedition 2027 since_version 3\nruntime 2 since_version 2";
    let lock = compile(options, None).unwrap().lock.replace("edition 2027 since_version 1", lines)
        + "apply Asked 1 0a 0b\n";
    let compiled = compile(options, Some(&lock)).unwrap();
    assert_eq!(compiled.lock, lock);
    assert!(String::from_utf8_lossy(&compiled.descriptors).contains("version/3 3 edition:2027"));
    let error = compile("edition: 2027", Some(&lock)).unwrap_err().to_string();
    assert!(error.contains("set newest_version to 3"), "{error}");
}
