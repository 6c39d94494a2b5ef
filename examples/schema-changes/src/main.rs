//! Runs the build of the kiosk that the variable `KIOSK_BUILD` names.

#![allow(unreachable_pub, reason = "the generated code is that of a library")]

use std::process::ExitCode;

use onebox::Service;

mod released;
mod renamed;

/// Declares a module with a schema that extends the release, and with the code in `open.rs`.
macro_rules! open_build {
    ($name:ident, $fee_cents:literal) => {
        #[path = "."]
        mod $name {
            include!(concat!(env!("OUT_DIR"), "/", stringify!($name), "/schema.rs"));
            /// Version 2 of `apply` adds this fee to each sale.
            const FEE_CENTS: u64 = $fee_cents;
            #[allow(clippy::duplicate_mod, reason = "each copy has another schema")]
            #[path = "open.rs"]
            mod features;
        }
    };
}
open_build!(open, 1);
open_build!(open_retyped, 2);
open_build!(open_indexed, 1);

/// Declares a module with the code in `timed.rs`.
macro_rules! timed_build {
    ($name:ident) => {
        #[path = "."]
        mod $name {
            include!(concat!(env!("OUT_DIR"), "/", stringify!($name), "/schema.rs"));
            #[allow(clippy::duplicate_mod, reason = "each copy has another schema")]
            #[path = "timed.rs"]
            mod features;
        }
    };
}
timed_build!(timed);
timed_build!(timed_wider);
timed_build!(timed_keyed);

fn main() -> ExitCode {
    match std::env::var("KIOSK_BUILD").as_deref().unwrap_or("released") {
        "released" => run(released::Kiosk),
        "renamed" => run(renamed::Stall),
        "open" => run(open::Kiosk),
        "open_retyped" => run(open_retyped::Kiosk),
        "open_indexed" => run(open_indexed::Kiosk),
        "timed" => run(timed::Kiosk),
        "timed_wider" => run(timed_wider::Kiosk),
        "timed_keyed" => run(timed_keyed::Kiosk),
        other => panic!("KIOSK_BUILD is {other:?}; README.md lists the builds"),
    }
}

/// With the single argument `check-specs`, runs the check that a service has in its tests.
fn run(service: impl Service) -> ExitCode {
    if std::env::args().skip(1).eq(["check-specs"]) {
        onebox::check_specs(service);
        return ExitCode::SUCCESS;
    }
    onebox::main(service)
}
