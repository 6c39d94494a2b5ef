//! Compiles the bindings and the starter sources with each toolchain, and runs a module in Node.js.
#![cfg(unix)]

mod programs;

use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::{env, fs};

use onebox_guest::{Entry, Language, files};
use prost_reflect::prost::Message;
use prost_reflect::{DescriptorPool, DynamicMessage};

const CRATE: &str = env!("CARGO_MANIFEST_DIR");

const REQUEST: &str = r#"
    i32: -1 i64: -9223372036854775808 u32: 4294967295 u64: 18446744073709551615 s32: -2147483648
    s64: -256 f32: 4294967295 f64: 1 sf32: -2 sf64: -3 float: 1.5 double: -2.25 bool: true
    text: "ä\0" raw: "\0\xff" colour: COLOUR_RED children: [{}, { right: false }, { left: "" }]
    nested { nested { text: "LONG" } } packed: [0, -1, 300] floats: [0, 0.5] texts: ["", "b"]
    maybe: 0 counts { key: "a" value: -1 } at { seconds: 256 } type { nanos: 1 }
    extra { fields { key: "a" value { list_value { values { null_value: NULL_VALUE } } } } }"#;

#[test]
#[ignore = "needs clang and node; run tests/all"]
fn c_builds_and_runs() {
    let echo = "Keyed row;
        Timestamp at = *request->at;
        keyed_get(request->s64, request->u64, true, request->text, request->raw, at, &row);
        ob_cursor rows = keyed_by_text(request->text);
        ob_assert(!keyed_next(&rows, &row));
        keyed_by_text_backward(request->text);
        ob_assert(ob_equal(ob_caller_name(), OB_TEXT(\"zoë\")));
        ob_assert(ob_caller_has_role(OB_TEXT(\"clerk\")) && !ob_caller_has_role(request->text));
        *response = *request;
        response->i64 = request->i64 * (int64_t)request->f64 - request->maybe;";
    check(Language::C, "// Set the fields of the response here.", echo, &[]);
}

#[test]
#[ignore = "needs AssemblyScript and node; run tests/all"]
fn assemblyscript_builds_and_runs() {
    let echo = "const at = request.at!;
        schema.keyed.get(request.s64, request.u64, true, request.text, request.raw, at);
        assert(!schema.keyed.byText(request.text).next());
        schema.keyed.byTextBackward(request.text);
        assert(onebox.callerName() == 'zoë');
        assert(onebox.callerHasRole('clerk') && !onebox.callerHasRole(request.text));
        request.i64 = onebox.checkedSub(request.i64, request.maybe!.value);
        return request;";
    // asc checks only the functions that an entry file reaches.
    check(Language::AssemblyScript, "return {};", echo, &["schema.ts", "onebox.ts"]);
}

#[test]
#[ignore = "needs Rust for wasm32 and node; run tests/all"]
fn rust_builds_and_runs() {
    let echo = "let at = request.at.as_ref().unwrap();
        keyed::get(request.s64, request.u64, true, &request.text, &request.raw, at);
        assert!(keyed::by_text(&request.text).next().is_none());
        keyed::by_text_backward(&request.text);
        assert!(caller_name() == \"zoë\");
        assert!(caller_has_role(\"clerk\") && !caller_has_role(&request.text));
        Kinds { i64: request.i64 - i64::from(request.maybe.unwrap()), ..request }";
    check(Language::Rust, "Kinds::default()", echo, &[]);
}

#[test]
fn names_and_methods_are_checked() {
    let error = |method: &str, name| {
        let entry = Entry::Methods(vec![method.to_owned()]);
        files(&descriptors(), "echo.v1.Echoes", Language::C, &entry, name).unwrap_err()
    };
    assert_eq!(error("Other", "test"), "echo.v1.Echoes has no function method Other");
    assert!(error("Echo", "a; b").starts_with("cannot name a module \"a; b\""));
}

/// Builds the starter source with `echo` in the place of `placeholder`. `echo` reads a row, scans
/// an index, and returns the request with `i64` reduced by `maybe`.
fn check(language: Language, placeholder: &str, echo: &str, arguments: &[&str]) {
    let descriptors = descriptors();
    let temporary = tempfile::tempdir().unwrap();
    let directory = temporary.path();
    let write = |service, entry| {
        for file in files(&descriptors, service, language, &entry, "test").unwrap() {
            let path = directory.join(file.path);
            let echoes = file.text.replacen(placeholder, echo, 1);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(&path, if file.is_generated { file.text } else { echoes }).unwrap();
            let mode = if file.is_executable { 0o755 } else { 0o644 };
            fs::set_permissions(path, fs::Permissions::from_mode(mode)).unwrap();
        }
    };
    write("inventory.v1.Inventory", Entry::Batch);
    run(directory, &["sh", "build", "dev"]);
    // Unused imports would keep a module from the nodes of older releases. Names have a length.
    let module = fs::read(directory.join("test.wasm")).unwrap();
    let imports = |name| String::from_utf8_lossy(&module).contains(&format!("\x06onebox{name}"));
    let names = ["\x04take", "\x06caller", "\x08has_role", "\x0dscan_backward"];
    assert_eq!(names.map(imports), [true, false, false, false]);
    write("echo.v1.Echoes", Entry::Methods(vec!["Echo".to_owned(), "Delegate".to_owned()]));
    run(directory, &[&["sh", "build", "dev"], arguments].concat());

    let pool = DescriptorPool::decode(&descriptors[..]).unwrap();
    let kinds = pool.get_message_by_name("echo.v1.Kinds").unwrap();
    let encode = |text: &str| {
        let text = text.replace("LONG", &"x".repeat(200));
        DynamicMessage::parse_text_format(kinds.clone(), &text).unwrap().encode_to_vec()
    };
    let call = |request: &[u8]| {
        fs::write(directory.join("request"), request).unwrap();
        run(directory, &["node", &format!("{CRATE}/tests/host.mjs")])
    };
    // The request ends with an unknown field, and an element of `packed` that is not packed.
    let calls = call(&[&encode(REQUEST)[..], b"\xf2\x01\x01x\x98\x01\x0e"].concat());
    let key = "12feff 1cffffffffffffffff 27 02c3a400ff00 0100ffff00 160100 14".replace(' ', "");
    let scan = "scan 9 1 02c3a400ff00 02c3a400ff00ff";
    assert_eq!(calls, format!("get 9 0 {key}\n{scan}\nbackward\n{scan}\npages 1\n"));
    let response = fs::read(directory.join("response")).unwrap();
    assert_eq!(response, encode(&REQUEST.replace("300]", "300, 7]")));

    let calls = call(&encode(&REQUEST.replace("maybe: 0", "maybe: 1")));
    assert!(calls.contains("\nfail ") && calls.contains("overflow"), "{calls}");
}

fn descriptors() -> Vec<u8> {
    let directories = ["tests", "tests/imports"];
    let mut compiler = protox::Compiler::new(directories.map(|d| format!("{CRATE}/{d}"))).unwrap();
    compiler.include_imports(true).open_file("echo.proto").unwrap().encode_file_descriptor_set()
}

/// Returns the output of a command. The script `build` names a missing compiler.
fn run(directory: &Path, command: &[&str]) -> String {
    let toolchains = programs::installed("toolchains", "bin");
    let path = env::var("PATH").unwrap_or_default();
    let output = programs::command(command[0])
        .args(&command[1..])
        .current_dir(directory)
        .env("PATH", format!("{}:{path}", toolchains.display()))
        .env_remove("RUSTFLAGS")
        // The gate names the clippy of another toolchain here.
        .env_remove("RUSTC_WORKSPACE_WRAPPER")
        .output()
        .unwrap();
    assert!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}
