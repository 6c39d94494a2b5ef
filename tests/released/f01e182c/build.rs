//! Compiles the frozen schema after the upgrade steps of the changelog.

use std::env;
use std::error::Error;
use std::fs::{self, File};
use std::path::PathBuf;
use std::process::Command;
use std::time::SystemTime;

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-changed=upgrade/service.patch");
    let folder = PathBuf::from(env::var("OUT_DIR")?).join("upgraded");
    fs::create_dir_all(&folder)?;
    let [proto, lock] = ["rental.proto", "schema.lock"].map(|name| folder.join(name));
    fs::copy("frozen/service/rental.proto", &proto)?;
    fs::copy("frozen/service/schema.lock", &lock)?;
    let patched =
        Command::new("patch").arg("-s").arg(&proto).arg("upgrade/service.patch").status()?;
    assert!(patched.success(), "upgrade/service.patch does not apply");
    // With a newer input, cargo would run this script again.
    for file in [&proto, &lock] {
        File::open(file)?.set_modified(SystemTime::UNIX_EPOCH)?;
    }
    onebox_schema::build_with_imports(proto, &["frozen/service"]);
    Ok(())
}
