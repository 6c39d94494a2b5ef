//! The imports `caller`, `has_role` and `scan_backward`.

use depot::*;
use onebox_service::{Caller, Code};

use crate::examples::QUEUE;
use crate::malicious::{call, module};
use crate::replicas::Replicas;

/// Returns a module that rejects each request with the caller's name. The code is 3, or 5 for a
/// clerk.
fn naming_the_caller(method: &str) -> Vec<u8> {
    let body = "(local.set $length (call $caller)) (call $take (i32.const 8))
        (call $reject
            (select (i32.const 5) (i32.const 3) (call $has_role (i32.const 0) (i32.const 5)))
            (i32.const 8) (local.get $length))";
    module(method, "clerk", body)
}

#[test]
fn reads_and_writes_see_their_caller() {
    let mut replicas = Replicas::new(Depot);
    for method in ["GetBlock", "Enqueue"] {
        replicas.push(&naming_the_caller(method)).unwrap();
    }
    for (name, role, code) in
        [("zoë", "clerk", Code::NotFound), ("bob", "cler", Code::InvalidArgument)]
    {
        replicas.caller = Caller::user(name, &[role]);
        let read = replicas.call::<GetBlock>(&Default::default()).unwrap_err();
        let write = replicas.call::<Enqueue>(&Default::default()).unwrap_err();
        assert_eq!([(read.code, &*read.message), (write.code, &*write.message)], [(code, name); 2]);
    }
}

#[test]
fn a_result_for_several_callers_cannot_depend_on_one() {
    let mut replicas = Replicas::new(Depot);
    replicas.caller = Caller::withheld();
    for import in [call("caller", ""), call("has_role", "0 1")] {
        replicas.push(&module("GetBlock", "", &format!("(drop {import})"))).unwrap();
        let result = replicas.call::<GetBlock>(&Default::default());
        assert_eq!(result, Err(onebox_service::caller::needs_caller()));
    }
}

#[test]
fn a_backward_scan_excludes_its_end_and_includes_its_start() {
    let mut replicas = Replicas::new(Depot);
    replicas.push(QUEUE).unwrap();
    for priority in 1..=30 {
        replicas.call::<Enqueue>(&EnqueueRequest { priority, payload: 0 }).unwrap();
    }
    for (range, expected) in [("0 0 0 0", 1..31), ("0 2 2 2", 3..25), ("2 2 0 2", 0..0)] {
        // The response begins at byte 4, and gets the second byte of each row: its priority.
        let body = format!(
            "(local.set $cursor {})
             (loop $rows (if (i32.ge_s (call $next (local.get $cursor)) (i32.const 0)) (then
                 (call $take (i32.const 100))
                 (i32.store8 offset=6 (local.get $length) (i32.load8_u (i32.const 101)))
                 (local.set $length (i32.add (local.get $length) (i32.const 1)))
                 (br $rows))))
             (i32.store8 (i32.const 5) (local.get $length))
             (call $output (i32.const 4) (i32.add (local.get $length) (i32.const 2)))",
            call("scan_backward", &format!("1 0 {range}"))
        );
        replicas.push(&module("GetBlock", r"\15\03\15\19\0a", &body)).unwrap();
        let priorities = replicas.call::<GetBlock>(&Default::default()).unwrap().data;
        assert_eq!(priorities, Vec::<u8>::from_iter(expected.rev()));
    }
}
