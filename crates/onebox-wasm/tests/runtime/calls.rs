//! Calls: their imports, their limits, and the reset between them. Each runs as machine code and in
//! the interpreter, with the same result and the same fuel.

use onebox_service::function::{Call, Host, Import, Runtime, Stop};
use onebox_wasm::limits::{IMPORT_FUEL, RESET_BYTES_MAX};
use onebox_wasm::{Options, Wasm};

const INPUT: &[u8] = b"input";
const FUEL: u64 = 100_000;
const PAGE_BYTES: usize = 1 << 16;

/// Provides the input and collects the output. Any other import ends the call.
struct Output(Vec<u8>);

impl Host for Output {
    fn call(&mut self, import: Import<'_>) -> Option<i64> {
        match import {
            Import::Take(memory) => memory.get_mut(..INPUT.len())?.copy_from_slice(INPUT),
            Import::Output(bytes) => self.0.extend_from_slice(bytes),
            _ => return None,
        }
        Some(INPUT.len() as i64)
    }
}

#[derive(Debug, PartialEq)]
struct Ran {
    output: Vec<u8>,
    stop: Option<Stop>,
    fuel: u64,
}

pub(crate) fn module(pages: usize, body: &str) -> Vec<u8> {
    let text = format!(
        r#"(module
           (import "onebox" "take" (func $take (param i32)))
           (import "onebox" "output" (func $output (param i32 i32)))
           (import "onebox" "builtin" (func $builtin))
           (memory (export "memory") {pages}) (data (i32.const 0) "data")
           (global $calls (mut i32) (i32.const 0))
           (func (export "run") (param $length i32) {body}))"#
    );
    wat::parse_str(text).unwrap()
}

/// Calls a module twice in each engine, and checks that the four results are equal. The memory of
/// the module may grow by one page.
#[track_caller]
fn run(pages: usize, body: &str) -> Ran {
    let memory_bytes = ((pages + 1) * PAGE_BYTES) as u32;
    let call = Call { export: "run", input_bytes: INPUT.len(), fuel: FUEL, memory_bytes };
    let mut results = Vec::new();
    for interprets in [false, true] {
        let runtime = Wasm::new(Options { interprets, ..Options::default() });
        let program = runtime.compile(&module(pages, body)).unwrap();
        for _ in 0..2 {
            let mut host = Output(Vec::new());
            let ended = program.call(&call, &mut host);
            results.push(Ran { output: host.0, stop: ended.stop, fuel: ended.fuel });
        }
    }
    assert!(results.iter().all(|it| *it == results[0]), "{body}: {results:?}");
    results.remove(0)
}

fn output(at: i64, length: i64) -> String {
    format!("(call $output (i32.const {at}) (i32.const {length}))")
}

#[test]
fn a_module_receives_its_input_and_returns_its_output() {
    let ran = run(
        1,
        "(call $take (i32.const 4))
        (call $output (i32.const 0) (i32.add (i32.const 4) (local.get $length)))",
    );
    assert_eq!((&ran.output[..], ran.stop), (&b"datainput"[..], None));
}

#[test]
fn an_import_costs_a_base_amount_and_a_unit_for_each_byte() {
    let [empty, full] = [0, 1_000].map(|length| run(1, &output(0, length)).fuel);
    assert!((IMPORT_FUEL..IMPORT_FUEL + 10).contains(&empty), "{empty}");
    assert_eq!(full - empty, 1_000);
}

#[test]
fn an_import_that_exceeds_the_fuel_does_not_reach_the_host() {
    let ran = run(2, &output(0, FUEL as i64));
    assert_eq!(ran, Ran { output: Vec::new(), stop: Some(Stop::OutOfFuel), fuel: FUEL });
}

#[test]
fn a_pointer_may_reach_the_end_of_the_memory_and_no_further() {
    assert_eq!(run(1, &output(65_535, 1)).output, [0]);
    for (at, length) in [(65_535, 2), (65_537, 0), (-1, 2), (1, -1)] {
        let why = "a pointer of an import is outside of the memory".to_owned();
        assert_eq!(run(1, &output(at, length)).stop, Some(Stop::Trap(why)), "{at} {length}");
    }
}

#[test]
fn each_limit_and_the_host_can_end_a_call() {
    let grow = |pages| format!("(drop (memory.grow (i32.const {pages})))");
    assert_eq!(run(1, "(loop $again (br $again))").stop, Some(Stop::OutOfFuel));
    assert_eq!(run(1, &grow(1)).stop, None);
    assert_eq!(run(1, &grow(2)).stop, Some(Stop::OutOfMemory));
    let ran = run(1, &format!("(call $builtin) {}", output(0, 4)));
    assert_eq!((ran.output.len(), ran.stop), (0, Some(Stop::ByHost)));
}

#[test]
fn each_call_begins_with_the_first_memory_and_globals() {
    let body = format!(
        "(i32.store8 (i32.const 4) (global.get $calls)) (i32.store8 (i32.const 5) (memory.size)) {}
         (global.set $calls (i32.const 7)) (i32.store (i32.const 0) (i32.const 0))",
        output(0, 6)
    );
    // The larger memory is replaced instead of reset.
    for pages in [1, RESET_BYTES_MAX / PAGE_BYTES + 1] {
        for ending in ["", "(call $builtin)", "(drop (memory.grow (i32.const 1)))"] {
            let expected = [&b"data"[..], &[0, pages as u8]].concat();
            assert_eq!(run(pages, &format!("{body} {ending}")).output, expected, "{ending}");
        }
    }
}

#[test]
fn a_nan_has_the_same_bits_on_every_machine() {
    let divide = "(f32.store (i32.const 0) (f32.div (f32.const 0) (f32.load (i32.const 8))))";
    let ran = run(1, &format!("{divide} {}", output(0, 4)));
    assert_eq!(ran.output, 0x7fc0_0000_u32.to_le_bytes());
}
