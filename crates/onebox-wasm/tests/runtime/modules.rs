//! The modules that the runtime accepts, and its cache of them.

use onebox_service::function::registry::MODULE_BYTES_MAX;
use onebox_service::function::{ModuleId, Runtime};
use onebox_wasm::limits::{CACHED_MODULES_MAX, FUNCTIONS_MAX, GLOBALS_MAX};
use onebox_wasm::{Options, Wasm};

use crate::calls::module;
use crate::property_checks::{changed, changes, check};

const FILL: &str = "(memory.fill (i32.const 0) (i32.const 1) (i32.const 65536))";

#[test]
fn a_module_that_cannot_be_limited_is_rejected() {
    let memory = r#"(memory (export "memory") 1)"#;
    let entry = r#"(func (export "Enqueue") (param i32))"#;
    let now = r#"(import "onebox" "now" (func $now (result i64)))"#;
    let complex = format!("(func (local {}) {})", "i32 ".repeat(4_000), "(block)".repeat(1_000));
    let (pushes, drops) = ("i32.const 0 ".repeat(4_000), "drop ".repeat(4_000));
    let deep_stack = format!("(func {pushes} {} {drops})", "(block)".repeat(1_000));
    let padding = format!(r#"(@custom "padding" "{}")"#, "x".repeat(MODULE_BYTES_MAX));
    let rejected = |text: &str, why: &str| {
        let code = wat::parse_str(format!("(module {text})")).unwrap();
        let error = onebox_wasm::of_process().compile(&code).err().expect(why);
        assert!(error.contains(why), "{why}: {error}");
    };
    for (text, why) in [
        (r#"(import "wasi_snapshot_preview1" "clock_time_get" (func))"#, "can import only"),
        (r#"(import "onebox" "clock" (func))"#, "unknown import"),
        (r#"(import "onebox" "now" (func (result i32)))"#, "onebox::now"),
        ("(func $start (loop $again (br $again))) (start $start)", "start function exceeds"),
        (&format!("{now} (func $start (drop (call $now))) (start $start)"), "calls an import"),
        ("(table 1000000 funcref)", "its table has 1000000 elements"),
        ("(table 1 funcref) (func (table.set (i32.const 0) (ref.null func)))", "not enabled"),
        ("(func (drop (v128.const i64x2 0 0)))", "SIMD"),
        ("(memory 1)", "multiple memories"),
        (&"(func)".repeat(FUNCTIONS_MAX as usize), "functions; the limit is"),
        (&"(global i32 (i32.const 0))".repeat(GLOBALS_MAX as usize + 1), "globals; the limit is"),
        (&complex, "blocks times variables"),
        (&deep_stack, "blocks times variables"),
        (&format!("(func (param {}))", "i32 ".repeat(65)), "65 parameters"),
        (&format!("(func $start {FILL} {FILL}) (start $start)"), "start function exceeds"),
        (&padding, "bytes, and the limit is"),
    ] {
        rejected(&format!("{text} {memory} {entry}"), why);
    }
    rejected(entry, "does not export its memory");
    rejected(&format!(r#"(memory (export "memory") 60000) {entry}"#), "begins with more than");
}

#[test]
fn a_program_lists_its_functions_and_marks_its_entries() {
    let code = wat::parse_str(
        r#"(module (memory (export "memory") 2) (global (mut i32) (i32.const 0))
           (func (export "entry") (param i32))
           (func (export "wide") (param i64))
           (func (export "returning") (param i32) (result i32) (i32.const 0)))"#,
    )
    .unwrap();
    let program = onebox_wasm::of_process().compile(&code).unwrap();
    let exports: Vec<_> = program.exports().iter().map(|it| (&it.name[..], it.is_entry)).collect();
    assert_eq!(exports, [("entry", true), ("wide", false), ("returning", false)]);
    assert_eq!((program.id(), program.memory_bytes()), (ModuleId::of(&code), 2 << 16));
}

#[test]
fn a_changed_module_is_compiled_or_rejected_with_a_reason() {
    let runtime = Wasm::new(Options::default());
    let valid = module(1, "(if (local.get $length) (then (call 3 (global.get $calls))))");
    assert!(runtime.compile(&valid).is_ok());
    check(1_024, changes(), |changes| {
        let code = changed(&valid, &changes);
        match runtime.compile(&code) {
            Ok(program) => assert_eq!(program.id(), ModuleId::of(&code)),
            Err(reason) => assert!(!reason.is_empty()),
        }
    });
}

#[test]
fn the_cache_drops_the_module_with_the_oldest_use() {
    let runtime = Wasm::new(Options::default());
    let id = |number: usize| ModuleId::of(&number.to_le_bytes());
    for number in 0..=CACHED_MODULES_MAX {
        assert!(runtime.compile(&number.to_le_bytes()).is_err());
        assert!(runtime.find(id(0)).is_some());
    }
    assert!(runtime.find(id(1)).is_none() && runtime.find(id(2)).is_some());
}
