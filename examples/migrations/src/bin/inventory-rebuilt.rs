//! The inventory with the changes of `rebuilt.patch`.

#![allow(unreachable_pub, unused_imports, reason = "the included code is that of a library")]

include!(concat!(env!("OUT_DIR"), "/rebuilt/src/lib.rs"));

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> std::process::ExitCode {
    binary().run()
}
