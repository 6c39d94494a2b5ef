//! Applies each patch to a copy of the inventory, and compiles the patched schema.

use std::error::Error;
use std::path::{Path, PathBuf};
use std::{env, fs, io};

const INVENTORY: &str = "../../services/inventory";

fn main() -> Result<(), Box<dyn Error>> {
    let lock = fs::read_to_string(Path::new(INVENTORY).join("schema.lock"))?;
    for name in ["converted", "rebuilt"] {
        let folder = PathBuf::from(env::var("OUT_DIR")?).join(name);
        for part in ["src", "inventory.proto"] {
            println!("cargo::rerun-if-changed={INVENTORY}/{part}");
            copy(&Path::new(INVENTORY).join(part), &folder.join(part))?;
        }
        println!("cargo::rerun-if-changed={name}.patch");
        apply(&fs::read_to_string(format!("{name}.patch"))?, &folder)?;
        let schema = onebox_schema::compile(&folder.join("inventory.proto"), &[], Some(&lock))?;
        fs::write(folder.join("src/schema.rs"), schema.rust)?;
        fs::write(folder.join("src/onebox.inventory.v1.descriptors"), schema.descriptors)?;
        // A binary includes this file, so it cannot have a header.
        let root = fs::read_to_string(folder.join("src/lib.rs"))?.replace("//!", "//");
        let root = root.replace("onebox::schema!(\"inventory.v1\")", "include!(\"schema.rs\")");
        fs::write(folder.join("src/lib.rs"), root)?;
    }
    Ok(())
}

fn copy(from: &Path, to: &Path) -> io::Result<()> {
    if from.is_file() {
        return fs::copy(from, to).map(drop);
    }
    fs::create_dir_all(to)?;
    fs::read_dir(from)?.try_for_each(|entry| {
        let name = entry?.file_name();
        copy(&from.join(&name), &to.join(&name))
    })
}

/// Applies a unified diff. Finds each hunk by its text, and ignores its line numbers.
fn apply(patch: &str, folder: &Path) -> Result<(), Box<dyn Error>> {
    for file in patch.split("--- a/").skip(1) {
        let name = file.lines().next().unwrap_or_default();
        let mut text = fs::read_to_string(folder.join(name))?;
        for hunk in file.split("\n@@ ").skip(1) {
            let [old, new] = ['+', '-'].map(|other_side| {
                let lines = hunk.lines().skip(1).filter(|line| !line.starts_with(other_side));
                lines.map(|line| format!("{}\n", line.get(1..).unwrap_or(""))).collect::<String>()
            });
            if text.matches(&old).count() != 1 {
                return Err(format!("update the patch: {name} must contain once:\n{old}").into());
            }
            text = text.replace(&old, &new);
        }
        fs::write(folder.join(name), text)?;
    }
    Ok(())
}
