//! `onebox upgrade`: moves a project in either language to the newest edition.
//!
//! The edits of TypeScript code come first, because they are valid in both editions.

use std::error::Error;
use std::path::Path;

use onebox::generic_server::print_line;
use onebox_input::schema_lock::has_edition;
use onebox_schema::model::Edition;
use onebox_schema::upgrade::{Language, SchemaFiles, Upgraded, rust_schemas};

use super::{build, read_schema, runtime_lock, whole_rows};

/// The flags of the verb.
#[derive(clap::Args)]
pub(crate) struct UpgradeFlags {
    /// Confirms that no code relies on an absent time counting as 1970-01-01 in a key or an index
    #[arg(long)]
    accept_absent_times: bool,
}

/// Edits the project, and prints the edits and the next steps.
pub(crate) fn upgrade(folder: &Path, flags: &UpgradeFlags) -> Result<Language, Box<dyn Error>> {
    if !folder.is_dir() {
        return Err("ONEBOX_SERVICE names no folder; set it to the folder of the project".into());
    }
    let has = |name: &str| folder.join(name).exists();
    let (language, schemas) = match has("Cargo.toml") && (has("build.rs") || !has("package.json")) {
        true => (Language::Rust, rust_schemas(folder)?),
        false => (Language::TypeScript, vec![typescript_schema(folder)?]),
    };
    if !flags.accept_absent_times {
        schemas.iter().try_for_each(refuse_absent_times)?;
    }
    if language == Language::TypeScript {
        edit_typescript(folder)?;
    }
    for schema in schemas {
        let upgraded = schema.upgrade()?;
        upgraded.changes.iter().try_for_each(|change| print_line(change))?;
        let already = if upgraded.changes.is_empty() { " already" } else { "" };
        print_line(&format!("The project has edition 2027{already}. To deploy it:"))?;
        for (number, step) in (1..).zip(next_steps(language, &upgraded)) {
            print_line(&format!("  {number}. {step}"))?;
        }
    }
    Ok(language)
}

/// No edit keeps the meaning of these, such as "one open row" in a unique index on an end time.
fn refuse_absent_times(schema: &SchemaFiles) -> Result<(), Box<dyn Error>> {
    let lines = String::from_iter(schema.absent_times()?.iter().map(|it| format!("{it}\n")));
    if lines.is_empty() {
        return Ok(());
    }
    let advice = "Nothing was changed. Where a range, a list, a key or a unique index must count \
                  such rows, first store a time in them. Then add --accept-absent-times.";
    Err(format!("the upgrade changes the meaning of absent times:\n{lines}{advice}").into())
}

fn edit_typescript(folder: &Path) -> Result<(), Box<dyn Error>> {
    let schema = read_schema(folder)?;
    let has_begun = schema.lock.as_deref().is_some_and(has_edition);
    if !has_begun && schema.check()?.model.edition < Edition::NEWEST {
        build(folder, &mut Vec::new())?;
        whole_rows::complete_puts(folder)?.iter().try_for_each(|edit| print_line(edit))?;
        if runtime_lock::keeps_first_runtime(folder) {
            runtime_lock::warn_of_node_env(folder)?;
        }
    }
    Ok(())
}

fn typescript_schema(folder: &Path) -> Result<SchemaFiles, Box<dyn Error>> {
    Ok(SchemaFiles {
        language: Language::TypeScript,
        proto: folder.join(read_schema(folder)?.main),
        imports: vec![folder.join("imports")],
        sources: folder.join("src"),
    })
}

fn next_steps(language: Language, upgraded: &Upgraded) -> Vec<&'static str> {
    let mut steps = match language {
        Language::Rust => vec![
            "Use this release of onebox in Cargo.toml, and pass `cargo test`.",
            "Run `onebox schema release` and `cargo test`, and commit all changes.",
            "Restart one node after the other with the new build.",
            "Activate format 6: `cargo run -- cluster format activate`.",
        ],
        Language::TypeScript => vec![
            "Pin this release of onebox in package.json, and pass `onebox check`.",
            "Upgrade all nodes, and activate format 6: `onebox cluster format activate`.",
            "Run `onebox push`, and commit all changes.",
            "To change tables without versions, run `onebox schema reopen`, and push again.",
        ],
    };
    if upgraded.since_version > 1 && upgraded.has_migration {
        steps.insert(1, "If `migrate status` shows an unfinished migration, finish it.");
    }
    if upgraded.since_version > 1 && language == Language::Rust {
        steps.push("Activate the new version of apply: `cargo run -- cluster activate`.");
    }
    steps
}
