//! Releases `released.proto`, and compiles each schema against that release.

use std::error::Error;
use std::path::PathBuf;
use std::{env, fs};

const TAXED: &str = "
message Taxed {
  option (onebox.event) = { id: 2 since_version: 2 };
  uint64 sale = 1;
  uint64 tax = 2;
}
";

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-changed=released.proto");
    println!("cargo::rerun-if-changed=renamed.proto");
    let draft = onebox_schema::compile("released.proto".as_ref(), &[], None)?.lock;
    let lock = draft.replace("edition 2027", "released 1\nedition 2027");
    let released = fs::read_to_string("released.proto")?;
    let note = "string note = 4 [(onebox.field) = { since_version: 2 }];";
    let open = released
        .replace("edition: 2027", "edition: 2027 newest_version: 2")
        .replace("{ id: 1 };", &format!("{{ id: 1 }}; {note}"))
        + TAXED;
    let index = r#"key: ["id"] index: [{ fields: ["cents"] since_version: 2 }]"#;
    let wider = released.replace("message SellRequest {", "message SellRequest { string till = 3;");
    let timed = |schema: &str, key: &str| {
        let option =
            format!("option (onebox.method) = {{ public: false timer: {{ key: [{key}] }} }};");
        schema.replace("(SellResponse) {", &format!("(SellResponse) {{ {option}"))
    };
    for (name, schema) in [
        ("timed", timed(&released, "'size', 'cents'")),
        ("timed_keyed", timed(&wider, "'size', 'cents'")),
        ("timed_wider", timed(&wider, "'size', 'cents', 'till'")),
        ("released", released),
        ("renamed", fs::read_to_string("renamed.proto")?),
        ("open_retyped", open.replace("uint64 tax", "sint64 tax")),
        ("open_indexed", open.replace(r#"key: ["id"]"#, index)),
        ("open", open),
    ] {
        let folder = PathBuf::from(env::var("OUT_DIR")?).join(name);
        fs::create_dir_all(&folder)?;
        fs::write(folder.join("kiosk.proto"), schema)?;
        let compiled = onebox_schema::compile(&folder.join("kiosk.proto"), &[], Some(&lock))?;
        fs::write(folder.join("schema.rs"), compiled.rust)?;
        fs::write(folder.join("onebox.kiosk.v1.descriptors"), compiled.descriptors)?;
    }
    Ok(())
}
