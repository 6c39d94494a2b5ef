//! Tests of schema errors, of the compatibility check, and of the generated code. The generated
//! code is compared with committed files, which `tests/everything.rs` compiles and runs.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use expect_test::expect_file;
use onebox_input::schema_lock::{EDITION, number};
use protox::file::{File, FileResolver};

use crate::{Compiled, SchemaErrors, compile, compile_sources};

mod absent;
mod calls;
mod compatibility;
mod compatibility_of_calls;
mod contracts;
mod declared;
mod edition_lock;
mod errors;
mod functions;
mod imports;
mod key_fields;
mod migrations;
mod open_version;
mod personal;
mod planned;
mod public_names;
mod released;
mod routes;
mod stored;
mod timers;
mod webhooks;
mod workflows;

/// Files in memory.
struct Files(BTreeMap<String, String>);

impl FileResolver for Files {
    fn open_file(&self, name: &str) -> Result<File, protox::Error> {
        match self.0.get(name) {
            Some(source) => File::from_source(name, source),
            None => Err(protox::Error::file_not_found(name)),
        }
    }
}

/// Compiles `text` as the schema `shop.proto`. Adds a header before `text`, and a minimal service
/// if `text` declares none. The additions have no line break, so that line numbers in errors refer
/// to `text`.
fn compile_text(text: &str, lock: Option<&str>) -> Result<Compiled, SchemaErrors> {
    let head = "syntax = \"proto3\"; package shop.v1; import \"onebox/options.proto\"; \
                import \"google/api/annotations.proto\"; ";
    let service = if text.contains("service ") {
        ""
    } else {
        "service Shop { rpc Ask(AskRequest) returns (AskResponse); } message AskRequest {} message \
         AskResponse {} "
    };
    compile_files(&[("shop.proto", &format!("{head}{service}{text}"))], lock)
}

/// Compiles the first file, whose service gets the option `edition` unless the file mentions it.
fn compile_files(files: &[(&str, &str)], lock: Option<&str>) -> Result<Compiled, SchemaErrors> {
    let (main, text) = files[0];
    let mut sources =
        BTreeMap::from_iter(files.iter().map(|(name, text)| ((*name).into(), (*text).into())));
    sources.insert(main.to_owned(), with_edition(text));
    compile_sources(Files(sources), main, lock)
}

fn with_edition(text: &str) -> String {
    const OPTION: &str = "option (onebox.service) = {";
    if text.contains("edition") || !text.contains("onebox/options.proto") {
        return text.to_owned();
    }
    if text.contains(OPTION) {
        return text.replacen(OPTION, &format!("{OPTION} edition: 2027 "), 1);
    }
    let service = regex_lite::Regex::new(r"service \w+ \{").unwrap();
    service.replace(text, "$0 option (onebox.service).edition = 2027;").into_owned()
}

/// Changes a lock like `onebox schema release`.
fn release(lock: &str) -> String {
    let version = number(lock, "newest_version ").unwrap();
    let line = |line: &str| match line.starts_with(EDITION) {
        true => format!("released {version}\n{line}\n"),
        false => format!("{line}\n"),
    };
    lock.lines().filter(|line| !line.starts_with("released ")).map(line).collect()
}

/// Formats errors with line breaks, so that expectations stay readable.
fn wrapped(errors: &SchemaErrors) -> String {
    errors.errors.iter().map(|error| wrapped_text(&error.to_string())).collect()
}

fn wrapped_text(error: &str) -> String {
    const COLUMNS_MAX: usize = 85;
    let (mut text, mut columns) = (String::new(), 0);
    for word in error.split(' ') {
        if columns > 0 {
            let fits = columns + 1 + word.len() <= COLUMNS_MAX;
            text.push(if fits { ' ' } else { '\n' });
            columns = if fits { columns + 1 } else { 0 };
        }
        text.push_str(word);
        columns += word.len();
    }
    text + "\n"
}

#[test]
fn generated_code_equals_the_committed_files() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/everything");
    let compiled = compile(&folder.join("everything.proto"), &[], None).unwrap();
    let descriptors = folder.join("onebox.everything.v1.descriptors");
    if std::env::var_os("UPDATE_EXPECT").is_some() {
        fs::write(&descriptors, &compiled.descriptors).unwrap();
    }
    expect_file![folder.join("onebox.everything.v1.generated")].assert_eq(&compiled.rust);
    expect_file![folder.join("schema.lock")].assert_eq(&compiled.lock);
    assert!(
        fs::read(&descriptors).unwrap() == compiled.descriptors,
        "the descriptors differ from the committed file; run the tests with UPDATE_EXPECT=1"
    );
    assert!(compile(&folder.join("everything.proto"), &[], Some(&compiled.lock)).is_ok());
}

#[test]
fn a_missing_file_is_an_error() {
    let error = compile(Path::new("nowhere/shop.proto"), &[], None).unwrap_err();
    expect_test::expect!["nowhere/shop.proto: file not found"].assert_eq(&error.to_string());
}

#[test]
fn a_package_that_rust_spells_differently_can_have_floats() {
    let text = "syntax = \"proto3\"; package myShop.type.v1; import \"onebox/options.proto\"; \
                service Shop { rpc Ask(AskRequest) returns (AskResponse); } \
                message AskRequest { double price = 1; } message AskResponse {}";
    let compiled = compile_files(&[("shop.proto", text)], None).unwrap();
    assert!(compiled.rust.contains("Floats(&self.price)"));
}
