//! Pushes random modules from wasm-smith, and calls them. No call may crash or leave the replicas
//! with different states, and the interpreter must agree with the machine code.
//!
//! `RANDOM_PROGRAMS` sets the number of modules, and `RANDOM_PROGRAMS_SEED` the first seed.

use std::collections::BTreeMap;
use std::sync::Arc;

use arbitrary::Unstructured;
use depot::*;
use onebox_service::Outcome;

use onebox_service::with_function::WithFunction;
use onebox_wasm::{Options, Wasm};

use crate::malicious::IMPORTS;
use crate::replicas::Replicas;

/// The programs that share a state. A new state limits the memory of the test itself.
const PROGRAMS_PER_STATE: u64 = 50;

/// Returns a module whose method Enqueue calls a random function, and writes its result and a part
/// of the memory to the canvas. The random code itself rarely passes valid arguments to an import.
fn program(seed: u64) -> Vec<u8> {
    let mut random = fastrand::Rng::with_seed(seed);
    let exports = r#"(module (memory (export "memory") 1)
        (func (export "random") (param i32 i64) (result i64) unreachable))"#;
    let config = wasm_smith::Config {
        available_imports: Some(wat::parse_str(format!("(module {IMPORTS})")).unwrap()),
        exports: Some(wat::parse_str(exports).unwrap()),
        disallow_traps: random.bool(),
        allow_start_export: random.u8(..10) == 0,
        // The module `exports` adds the only memory.
        max_memories: 0,
        max_tables: 1,
        max_table_elements: 100,
        max_instructions: 300,
        max_funcs: 12,
        min_types: 1,
        bulk_memory_enabled: random.u8(..10) == 0,
        custom_page_sizes_enabled: false,
        exceptions_enabled: false,
        gc_enabled: false,
        memory64_enabled: false,
        multi_value_enabled: false,
        reference_types_enabled: false,
        relaxed_simd_enabled: false,
        simd_enabled: false,
        tail_call_enabled: false,
        threads_enabled: false,
        wide_arithmetic_enabled: false,
        ..wasm_smith::Config::default()
    };
    let bytes = Vec::from_iter((0..random.usize(500..8_000)).map(|_| random.u8(..)));
    let module = wasm_smith::Module::new(config, &mut Unstructured::new(&bytes)).unwrap();
    let mut text = String::new();
    // With names instead of indexes, the text stays valid after a further import.
    let mut printer = wasmprinter::Config::new();
    let out = &mut wasmprinter::PrintFmtWrite(&mut text);
    printer.name_unnamed(true).print(&module.to_bytes(), out).unwrap();
    let (_, function) = text.split_once(r#"(export "random" (func "#).unwrap();
    let (function, _) = function.split_once("))").unwrap();
    let body = text.trim_end().strip_suffix(')').unwrap().strip_prefix("(module").unwrap();
    wat::parse_str(format!(
        r#"(module {IMPORTS} {body}
           (func (export "Enqueue") (param i32)
             (call $canvas_read (i32.const 3) (i64.const 0) (i32.const 8) (i32.const 56))
             (i64.store (i32.const 0) (call {function} (local.get 0) (call $random)))
             (call $canvas_write (i32.const 3) (i64.const 0) (i32.const 0) (i32.const 5000))))"#
    ))
    .unwrap()
}

#[test]
fn random_programs_neither_crash_nor_divide_the_replicas() {
    let setting = |name, default| std::env::var(name).map_or(default, |it| it.parse().unwrap());
    let (first, count): (u64, u64) =
        (setting("RANDOM_PROGRAMS_SEED", 0), setting("RANDOM_PROGRAMS", 40));
    let interpreter = Wasm::new(Options { interprets: true, ..Options::default() });
    let (mut replicas, mut results) = (Replicas::new(Depot), BTreeMap::<String, u64>::new());
    for seed in first..first + count {
        if seed.is_multiple_of(PROGRAMS_PER_STATE) {
            replicas = Replicas::new(Depot);
        }
        let code = program(seed);
        let result = match replicas.push(&code) {
            Err(_) => "rejected at the push",
            Ok(_) => {
                let result = enqueue(&mut replicas);
                compare_engines(seed, &code, &interpreter);
                result.map_or_else(|refusal| refusal.code.name(), |_| "succeeded")
            }
        };
        *results.entry(result.to_owned()).or_default() += 1;
        if (seed - first + 1).is_multiple_of(1_000) || seed + 1 == first + count {
            println!("{} programs: {results:?}; {}", seed - first + 1, peak_memory());
        }
    }
    assert!(results["succeeded"] > count / 10 && results.len() > 1, "{results:?}");
}

/// Calls the module in both tenants. The second call reuses the instance of the first.
fn enqueue(replicas: &mut Replicas) -> Outcome<EnqueueResponse> {
    let [_, result] = ["other", "default"].map(|tenant| {
        replicas.tenant = tenant;
        replicas.call::<Enqueue>(&EnqueueRequest { priority: 1, payload: 2 })
    });
    result
}

fn compare_engines(seed: u64, code: &[u8], interpreter: &Wasm) {
    let [compiled, interpreted] = [onebox_wasm::of_process(), interpreter].map(|runtime| {
        let service = WithFunction::new(Arc::new(Depot), runtime.compile(code).unwrap()).unwrap();
        let mut replicas = Replicas::new(service);
        // The engines have frames of different sizes, so they can fail for different reasons.
        (enqueue(&mut replicas).ok(), replicas.state().digest())
    });
    assert_eq!(compiled, interpreted, "RANDOM_PROGRAMS_SEED={seed} RANDOM_PROGRAMS=1");
}

fn peak_memory() -> String {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
    format!("peak memory {}", peak.unwrap_or("unknown").trim())
}
