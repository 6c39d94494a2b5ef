//! Compiles the files in `proto` into descriptors for gRPC reflection.

use std::path::Path;
use std::{env, fs};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo::rerun-if-changed=proto");
    let folder = env::var_os("OUT_DIR").ok_or("OUT_DIR is not set")?;
    let mut compiler = protox::Compiler::new(["proto"])?;
    let files = ["onebox/v1/calls.proto", "onebox/v1/events.proto"];
    let descriptors = compiler.open_files(files)?.encode_file_descriptor_set();
    Ok(fs::write(Path::new(&folder).join("events.descriptors"), descriptors)?)
}
