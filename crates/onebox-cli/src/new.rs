//! `onebox new`: writes the project of a new service. The project is a copy of the service
//! `starter`, which this repository compiles and tests, with another name. Its folder `deploy`
//! is a copy of the one for the inventory.

use std::path::Path;
use std::{fs, io};

use crate::origin::{self, Origin};
use crate::pin::Pin;

/// The name in the template that the name of the new service replaces.
const TEMPLATE_NAME: &str = "starter";
/// The maximum number of characters of a service's name.
const NAME_CHARS_MAX: usize = 40;

/// The files of a project, by path. [`manifest`] returns Cargo.toml.
const FILES: &[(&str, &str)] = &[
    ("README.md", include_str!("../template/README.md")),
    ("build.rs", include_str!("../template/build.rs")),
    ("schema.lock", include_str!("../template/schema.lock")),
    ("starter.proto", include_str!("../template/starter.proto")),
    ("src/add_item.rs", include_str!("../template/add_item.rs")),
    ("src/lib.rs", include_str!("../template/lib.rs")),
    ("src/list_items.rs", include_str!("../template/list_items.rs")),
    ("src/main.rs", include_str!("../template/main.rs")),
    ("tests/specs.rs", include_str!("../template/specs.rs")),
    (".gitignore", "/target\n/data\n/data-keys\n/cluster-data\n"),
    (".dockerignore", ".git\ncluster-data\ndata\ndata-keys\ntarget\n"),
];

/// The files of a TypeScript project that do not depend on its [`Pin`], by path.
const TYPESCRIPT_FILES: &[(&str, &str)] = &[
    ("README.md", include_str!("../template/typescript/README.md")),
    ("tsconfig.json", include_str!("../template/typescript/tsconfig.json")),
    ("src/add_item.ts", include_str!("../template/typescript/add_item.ts")),
    ("src/list_items.ts", include_str!("../template/typescript/list_items.ts")),
    ("src/workload.ts", include_str!("../template/typescript/workload.ts")),
    ("web/index.html", include_str!("../template/typescript/index.html")),
    ("web/page.js", include_str!("../template/typescript/page.js")),
    ("schema.lock", include_str!("../template/schema.lock")),
    ("starter.proto", include_str!("../template/starter.proto")),
    (".gitignore", "/cluster-data\n/data\n/data-keys\n/generated\n/mirror-data\n/node_modules\n"),
    (
        ".dockerignore",
        ".git\ncluster-data\ndata\ndata-keys\ngenerated\nmirror-data\nnode_modules\n",
    ),
    (".github/workflows/ci.yml", include_str!("../template/typescript/deploy/ci.yml")),
    ("deploy/install-onebox", include_str!("../template/typescript/deploy/install-onebox")),
];

#[derive(Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Language {
    Rust,
    Typescript,
}

/// The name in [`DEPLOY_FILES`] that the name of the new service replaces.
const DEPLOY_NAME: &str = "inventory";

macro_rules! deploy_files {
    ($($path:literal,)*) => { &[$(($path, include_str!(concat!("../template/deploy/", $path)))),*] };
}

/// The files in the folder `deploy` of a project, by path.
const DEPLOY_FILES: &[(&str, &str)] = deploy_files![
    "Containerfile",
    "compose.yaml",
    "image-files",
    "chart/Chart.yaml",
    "chart/templates/NOTES.txt",
    "chart/templates/_names.tpl",
    "chart/templates/_pods.tpl",
    "chart/templates/check.yaml",
    "chart/templates/gateways.yaml",
    "chart/templates/init.yaml",
    "chart/templates/nodes.yaml",
    "chart/templates/peer-tls.yaml",
    "chart/templates/refusals.yaml",
    "chart/templates/services.yaml",
    "chart/templates/settings.yaml",
    "chart/templates/upgrade.yaml",
    "chart/values.schema.json",
    "chart/values.yaml",
    "monitoring/dashboard.json",
    "monitoring/rules.yml",
];

/// Creates the service `name` in `folder`, which must not exist or be empty. `git` is the
/// repository of onebox, if the user has named one.
pub(crate) fn create(
    name: &str,
    language: Language,
    folder: &Path,
    git: Option<&str>,
) -> Result<(), String> {
    check_name(name)?;
    let has_files =
        |folder: &Path| fs::read_dir(folder).is_ok_and(|mut files| files.next().is_some());
    if has_files(folder) || folder.is_file() {
        return Err(format!("{} exists already; choose another --dir", folder.display()));
    }
    match (language, Origin::find(git)) {
        (Language::Rust, origin) => create_in_rust(name, folder, &origin?),
        // Only the image and CI need the origin.
        (Language::Typescript, Err(_)) if git.is_none() => create_in_typescript(name, folder, None),
        (Language::Typescript, origin) => create_in_typescript(name, folder, Some(&origin?)),
    }
}

fn create_in_rust(name: &str, folder: &Path, origin: &Origin) -> Result<(), String> {
    write_templates(name, folder, FILES)?;
    write(&folder.join("Cargo.toml"), &manifest(name, origin, is_in_workspace(folder)))?;
    let workspace = if let Origin::Release(release) = origin {
        let vendor = folder.join("vendor");
        release.copy_crates(&vendor).map_err(cannot_vendor(&vendor))?;
        Some(vendor.join("onebox"))
    } else {
        origin::checkout()
    };
    if let Some(workspace) = workspace {
        // The tested versions of all dependencies. Cargo removes those that the project does not
        // use.
        let lock = workspace.join("Cargo.lock");
        fs::copy(&lock, folder.join("Cargo.lock"))
            .map_err(|error| format!("cannot copy {}: {error}", lock.display()))?;
    }
    Ok(())
}

fn create_in_typescript(name: &str, folder: &Path, origin: Option<&Origin>) -> Result<(), String> {
    write_templates(name, folder, TYPESCRIPT_FILES)?;
    let pin = Pin::of(origin);
    let manifest = rename(include_str!("../template/typescript/package.json"), name);
    write(&folder.join("package.json"), &pin.add_to_manifest(&manifest))?;
    let image = rename(include_str!("../template/typescript/deploy/Containerfile"), name);
    write(&folder.join("deploy/Containerfile"), &pin.adapt_containerfile(&image))?;
    if let Some(Origin::Release(release)) = origin {
        let vendor = folder.join("vendor");
        release.copy_npm_packages(&vendor).map_err(cannot_vendor(&vendor))?;
    }
    Ok(())
}

/// Writes the files of a language, and the folder `deploy`.
fn write_templates(name: &str, folder: &Path, files: &[(&str, &str)]) -> Result<(), String> {
    for (path, text) in files {
        write(&folder.join(rename(path, name)), &rename(text, name))?;
    }
    for (path, text) in DEPLOY_FILES {
        write(&folder.join("deploy").join(path), &text.replace(DEPLOY_NAME, name))?;
    }
    Ok(())
}

fn cannot_vendor(vendor: &Path) -> impl Fn(io::Error) -> String {
    move |error| format!("cannot copy onebox to {}: {error}", vendor.display())
}

fn check_name(name: &str) -> Result<(), String> {
    let is_valid = name.starts_with(|first: char| first.is_ascii_lowercase())
        && name.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '_')
        && !name.ends_with('_')
        && !name.contains("__");
    if !is_valid {
        return Err(format!(
            "'{name}' cannot be the name of a service: use lowercase letters, digits and single `_` \
             between them, and begin with a letter"
        ));
    }
    if name.len() > NAME_CHARS_MAX {
        return Err(format!(
            "the name '{name}' has {} characters; at most {NAME_CHARS_MAX} are allowed",
            name.len()
        ));
    }
    if RESERVED_NAMES.contains(&name) {
        return Err(format!("'{name}' is a reserved word in Rust or onebox; choose another name"));
    }
    Ok(())
}

/// Names that cargo, Rust, the schema or the template use already.
const RESERVED_NAMES: &[&str] = &[
    "abstract",
    "as",
    "async",
    "await",
    "become",
    "box",
    "break",
    "build",
    "const",
    "continue",
    "core",
    "crate",
    "deps",
    "do",
    "dyn",
    "else",
    "enum",
    "examples",
    "extern",
    "false",
    "final",
    "fn",
    "for",
    "gen",
    "google",
    "if",
    "impl",
    "in",
    "incremental",
    "item",
    "let",
    "loop",
    "macro",
    "match",
    "mimalloc",
    "mod",
    "move",
    "mut",
    "onebox",
    "override",
    "priv",
    "proc_macro",
    "pub",
    "ref",
    "return",
    "schema",
    "self",
    "static",
    "std",
    "struct",
    "super",
    "test",
    "trait",
    "true",
    "try",
    "type",
    "typeof",
    "unsafe",
    "unsized",
    "use",
    "virtual",
    "where",
    "while",
    "yield",
];

/// Replaces the name of the template, in both spellings.
fn rename(text: &str, name: &str) -> String {
    text.replace(TEMPLATE_NAME, name).replace(&camel_case(TEMPLATE_NAME), &camel_case(name))
}

fn camel_case(name: &str) -> String {
    let word = |word: &str| word[..1].to_ascii_uppercase() + &word[1..];
    name.split('_').map(word).collect()
}

/// Returns the Cargo.toml of a service.
fn manifest(name: &str, origin: &Origin, is_in_workspace: bool) -> String {
    let workspace = if matches!(origin, Origin::Release(_)) {
        "\n# The copy of onebox is a workspace of its own.\n[workspace]\nexclude = [\"vendor\"]\n"
    } else if is_in_workspace {
        "\n# This project does not belong to the workspace in the folders above it.\n[workspace]\n"
    } else {
        ""
    };
    format!(
        r#"[package]
name = "{name}"
version = "0.1.0"
edition = "2024"

[features]
# Archives in object stores, as in the image. This line keeps their libraries in Cargo.lock.
cloud = ["onebox/cloud"]

[dependencies]
mimalloc = {{ version = "0.1", default-features = false, features = ["v2"] }}
# `default-features = false` omits SQLite, which `sql`, `explore`, `export` and `mirror` need.
onebox = {{ {} }}

[build-dependencies]
onebox-schema = {{ {} }}
{workspace}
# A sum that is too large fails the request, as in the tests, and does not become a wrong number.
[profile.release]
overflow-checks = true

# `cargo run` and `cargo test` share this profile, so that they compile each dependency once.
[profile.dev]
debug = "line-tables-only"
lto = "off"

# Build scripts use some dependencies, too. With equal profiles, cargo compiles these once.
[profile.dev.package."*"]
debug = false
debug-assertions = false
incremental = false

# The crates that `simulate` runs. Your own code stays quick to compile.
[profile.dev.package]
onebox-client = {{ opt-level = 1 }}
onebox-copies = {{ opt-level = 1 }}
onebox-replica = {{ opt-level = 1 }}
onebox-service = {{ opt-level = 1 }}
onebox-simulator = {{ opt-level = 1 }}
onebox-store = {{ opt-level = 2 }}
raft = {{ opt-level = 1 }}
redb = {{ opt-level = 1 }}
"#,
        origin.dependency("onebox"),
        origin.dependency("onebox-schema"),
    )
}

fn is_in_workspace(folder: &Path) -> bool {
    let folder = std::path::absolute(folder).unwrap_or_else(|_| folder.to_owned());
    folder.ancestors().skip(1).any(|above| above.join("Cargo.toml").exists())
}

fn write(path: &Path, text: &str) -> Result<(), String> {
    let folder = path.parent().expect("files of a project are in a folder");
    fs::create_dir_all(folder)
        .and_then(|()| fs::write(path, text))
        .map_err(|error| format!("cannot write {}: {error}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_must_be_valid_in_rust_and_protobuf() {
        for name in ["lockers", "parcel_lockers", "v2"] {
            assert_eq!(check_name(name), Ok(()), "{name}");
        }
        let long = "a".repeat(NAME_CHARS_MAX + 1);
        for name in ["", "Lockers", "2lockers", "parcel-lockers", "a__b", "a_", "fn", "test", &long]
        {
            assert!(check_name(name).is_err(), "{name}");
        }
    }

    #[test]
    fn both_spellings_of_the_name_are_replaced() {
        assert_eq!(
            rename("starter::Starter, starter.v1", "parcel_lockers"),
            "parcel_lockers::ParcelLockers, parcel_lockers.v1"
        );
    }

    #[test]
    fn a_published_command_refers_to_published_crates() {
        let manifest = manifest("lockers", &Origin::Registry, true);
        assert!(
            manifest.contains(&format!("onebox = {{ version = {:?}", env!("CARGO_PKG_VERSION"))),
            "{manifest}"
        );
        assert!(manifest.contains("[workspace]"), "{manifest}");
    }
}
