//! Compiles the files in C.

fn main() {
    let files = ["src/escape.c", "src/written_pages.c"];
    files.iter().for_each(|file| println!("cargo::rerun-if-changed={file}"));
    cc::Build::new().files(files).compile("onebox_signals");
}
