//! Generates the Rust types of the custom options from the proto files that this crate embeds.

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo::rerun-if-changed=proto");
    let files = protox::Compiler::new(["proto"])?
        .include_imports(false)
        .include_source_info(false)
        .open_files(["onebox/options.proto", "google/api/http.proto"])?
        .file_descriptor_set();
    prost_build::Config::new().compile_fds(files)?;
    Ok(())
}
