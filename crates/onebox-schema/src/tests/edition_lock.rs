//! The edition in `schema.lock`.

use super::compile_text;
use crate::upgrade::reminder;
use crate::{Compiled, SchemaErrors};

fn compile(options: &str, lock: Option<&str>) -> Result<Compiled, SchemaErrors> {
    let text = format!(
        "service Shop {{ option (onebox.service) = {{ {options} }}; \
         rpc Ask(AskRequest) returns (Answer); }} message AskRequest {{}} message Answer {{}}"
    );
    compile_text(&text, lock)
}

#[test]
fn only_a_new_draft_can_change_its_edition_by_hand() {
    let [old, new] = ["", "edition: 2027"].map(|options| compile(options, None).unwrap().lock);
    let upgraded = new.replace("_version 1", "_version 2");
    for (options, lock, advice) in [
        ("edition: 2027", &old, "run `onebox upgrade`"),
        ("", &new, "add `edition: 2027`"),
        ("edition: 2026", &new, "add `edition: 2027`"),
        ("edition: 2027", &upgraded, "set newest_version to 2"),
    ] {
        let error = compile(options, Some(lock.as_str())).unwrap_err().to_string();
        assert!(error.starts_with("shop.proto:1: ") && error.contains(advice), "{error}");
    }
    assert_eq!(compile("edition: 2026", Some(&old)).unwrap().lock, old);
    assert_eq!(compile("edition: 2027", Some("version 1\ndraft 1\n")).unwrap().lock, new);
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
}

#[test]
fn only_a_schema_without_an_edition_gets_the_reminder() {
    let line = |options: &str| Some(reminder(&compile(options, None).unwrap().descriptors)?.line);
    assert_eq!(["", "edition: 2026", "edition: 2027"].map(line), [Some(1), None, None]);
}
