//! `onebox schema`: decides whether `schema.lock` protects the data of a service.
//!
//! Until its first release a schema is a draft. Each draft has a number. The data of an earlier
//! draft cannot be read.
//!
//! The commands edit lines of the lock. `onebox-schema` defines its format.

use std::error::Error;
use std::fs;
use std::path::Path;

use onebox_input::schema_lock::{EDITION, UPGRADE, predates_edition, with_fingerprints};

/// Accepts any change of a draft. Returns what happened.
pub(crate) fn accept(folder: &Path) -> Result<String, String> {
    let text = read(folder)?;
    if let Some(version) = value_of(&text, "released") {
        return Err(format!(
            "the schema was released with version {version} of apply, so its data must stay readable; \
             undo the change, or follow the advice of the build"
        ));
    }
    let next =
        value_of(&text, "draft").and_then(|number| number.parse::<u32>().ok()).unwrap_or(0) + 1;
    // The build adds the new shape to a lock without any.
    write(folder, &format!("version 2\ndraft {next}\n"))?;
    Ok(format!(
        "Accepted: this is draft {next} of the schema. It cannot read data of earlier drafts, so delete \
         the data directory (./data)."
    ))
}

/// Protects the data and the public names from now on. Returns what happened.
pub(crate) fn release(folder: &Path) -> Result<String, String> {
    let text = read(folder)?;
    let check = if crate::server::is_typescript(folder) { "onebox check" } else { "cargo test" };
    let version = value_of(&text, "newest_version")
        .ok_or("schema.lock is incomplete; build the service once, then run the command again")?;
    // The lines about the previous release all begin with this word.
    let kept = text.lines().filter(|line| !line.starts_with("released "));
    let lines = kept.map(|line| match line.starts_with(EDITION) {
        true => format!("released {version}\n{line}\n"),
        false => format!("{line}\n"),
    });
    write(folder, &lines.collect::<String>())?;
    Ok(format!(
        "The schema of the last build is released with version {version} of apply. From now on, the build and the tests \
         reject changes that existing data or clients would not survive. Run `{check}`, then commit schema.lock."
    ))
}

/// Leaves the protection of the data to the cluster. Returns what happened.
pub(crate) fn reopen(folder: &Path) -> Result<String, Box<dyn Error>> {
    let text = read(folder)?;
    if !crate::server::is_typescript(folder) {
        return Err("only the release protects the data of a Rust service, so it must stay".into());
    } else if value_of(&text, "released").is_none() {
        return Ok("The schema is not released.".to_owned());
    }
    let kept = text.split_inclusive('\n').filter(|line| !line.starts_with("released "));
    write(folder, &with_fingerprints(&String::from_iter(kept), ""))?;
    Ok("The build no longer compares the schema and apply with a release. The cluster still checks each \
        push. Run `onebox push` before you change a table, then commit schema.lock."
        .to_owned())
}

fn value_of<'t>(text: &'t str, name: &str) -> Option<&'t str> {
    text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '))
}

fn read(folder: &Path) -> Result<String, String> {
    let path = folder.join("schema.lock");
    let text = onebox_input::text::read(&path).map_err(|error| {
        format!(
            "cannot read {}: {error}; run the command in the folder of the service",
            path.display()
        )
    })?;
    if predates_edition(&text) {
        return Err(format!("{} is older than edition 2027; first {UPGRADE}", path.display()));
    }
    Ok(text)
}

fn write(folder: &Path, text: &str) -> Result<(), String> {
    let path = folder.join("schema.lock");
    fs::write(&path, text).map_err(|error| format!("cannot write {}: {error}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs a command in a folder with this lock. Returns its result, and the lock after it.
    fn run(command: fn(&Path) -> Result<String, String>, lock: &str) -> (bool, String) {
        let folder = tempfile::tempdir().unwrap();
        write(folder.path(), lock).unwrap();
        let is_ok = command(folder.path()).is_ok();
        (is_ok, fs::read_to_string(folder.path().join("schema.lock")).unwrap())
    }

    #[test]
    fn a_release_keeps_the_edition_and_the_fingerprints() {
        let rest = "edition 2027 since_version 2\nnewest_version 2\napply Done 1 0a 0b\n";
        let lock = |version: u32| format!("version 2\ndraft 1\nreleased {version}\n{rest}");
        assert_eq!(run(release, &lock(1)), (true, lock(2)));
    }

    #[test]
    fn only_a_typescript_project_reopens() {
        let (head, edition) = ("version 2\ndraft 3\n", "edition 2027 since_version 2\n");
        let rest = "newest_version 2\nreleased with newest_version 1\napply Done 1 0a 0b\n";
        let folder = tempfile::tempdir().unwrap();
        let reopens = |edition: &str| {
            write(folder.path(), &format!("{head}released 1\n{edition}{rest}")).unwrap();
            reopen(folder.path()).is_ok()
        };
        fs::write(folder.path().join("package.json"), "{}").unwrap();
        assert!(!reopens("") && reopens(edition));
        assert_eq!(read(folder.path()).unwrap(), format!("{head}{edition}newest_version 2\n"));
        fs::write(folder.path().join("Cargo.toml"), "").unwrap();
        assert!(!reopens(edition));
    }

    #[test]
    fn a_release_replaces_the_previous_one() {
        let built = "edition 2027 since_version 1\nnewest_version 2\nevent 1 Done since 2\n";
        let lock = format!(
            "version 2\ndraft 1\nreleased 1\n{built}released without event 1 Done since 2\n\
             released with newest_version 1\n"
        );
        assert_eq!(run(release, &lock), (true, format!("version 2\ndraft 1\nreleased 2\n{built}")));
    }

    #[test]
    fn no_command_changes_the_lock_of_an_older_project() {
        for lock in ["version 1\nmethod Look\n", "version 2\ndraft 1\nnewest_version 1\n"] {
            assert_eq!(run(accept, lock), (false, lock.to_owned()));
            assert_eq!(run(release, lock), (false, lock.to_owned()));
        }
    }
}
