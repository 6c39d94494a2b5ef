//! Checks for the tests of a service: its specs, their coverage, and whether old events keep their
//! meaning.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{env, fs, io};

use onebox_input::schema_lock;
use onebox_service::{Service, Spec};
use onebox_spec::fingerprint::{EventInState, Fingerprint, fingerprints, released_fingerprints};
use onebox_spec::older_version::failures_with_older_versions;
use onebox_spec::{Catalogue, Modes, Sandbox, coverage, text};

use crate::run_specs::{cores, require_distinct, run_specs};
use crate::spec_output::Shown;
use crate::spec_report;
use crate::spec_report::Colours;

/// Runs every spec of a service: as written, and again with retries, restarts and other changes
/// that must not affect the result. Also runs the files `specs/*.spec` in the folder of the crate.
///
/// After the first release of the service (`onebox schema release`), it also checks that each
/// released version of `apply` writes the same rows as before for the same events. The file
/// `schema.lock` in the folder of the crate contains their hashes.
///
/// # Panics
/// If a spec fails, or if the meaning of an old event has changed. The message lists all failures.
pub fn check_specs(service: impl Service) {
    let service: Arc<dyn Service> = Arc::new(service);
    let (catalogue, mut specs) = (Catalogue::new(service.schema()), service.specs());
    // Cargo sets the variable for tests.
    let folder = env::var_os("CARGO_MANIFEST_DIR").map(PathBuf::from);
    specs.extend(
        spec_files(&catalogue, &folder.clone().unwrap_or_default())
            .unwrap_or_else(|why| panic!("{why}")),
    );
    require_passed(&service, &catalogue, &specs);
    let failures = failures_with_older_versions(&service, &specs);
    let failures = failures.unwrap_or_else(|fault| panic!("{fault}"));
    assert!(
        failures.is_empty(),
        "\nduring an upgrade, when the older version of apply is still active, these specs fail:\n{}",
        failures.join("\n")
    );
    let checked = folder.map_or(Ok(()), |folder| check_apply(&service, &folder));
    checked.unwrap_or_else(|why| panic!("\n{why}"));
}

/// Like [`check_specs`], for a service whose older versions of `apply` never run its features.
/// `folder` has the files of its project. Returns the number of specs.
///
/// # Errors
/// The report of the failures.
pub fn check_project(service: &Arc<dyn Service>, folder: Option<&Path>) -> Result<usize, String> {
    let (catalogue, mut specs) = (Catalogue::new(service.schema()), service.specs());
    specs.extend(folder.map_or(Ok(Vec::new()), |folder| spec_files(&catalogue, folder))?);
    check_passed(service, &catalogue, &specs)?;
    let failures = failures_with_older_versions(service, &specs).map_err(|it| it.to_string())?;
    if !failures.is_empty() {
        let failures = failures.join("\n");
        return Err(format!(
            "until a tenant has switched its tables, these specs fail:\n{failures}"
        ));
    }
    folder.map_or(Ok(()), |folder| check_apply(service, folder)).map(|()| specs.len())
}

/// Runs specs with a WebAssembly module, like `spec --function`. `specs` is the text of a file of
/// specs. If it is empty, the service's own specs of the module's methods run.
///
/// # Panics
/// If the module is invalid, if there is no spec, or if a spec fails.
#[cfg(feature = "functions")]
pub fn check_function(service: impl Service, module: &[u8], specs: &str) {
    let service = crate::functions::with_module(Arc::new(service), module, None);
    let service = service.unwrap_or_else(|why| panic!("cannot use the module: {why}"));
    let (catalogue, mut own) = (Catalogue::new(service.schema()), service.specs());
    own.retain(|spec| service.methods().contains(&spec.method));
    let specs = match specs {
        "" => own,
        text => text::parse(&catalogue, text).unwrap_or_else(|why| panic!("{why}")),
    };
    assert!(!specs.is_empty(), "no spec calls a method of the module");
    require_passed(&(Arc::new(service) as Arc<dyn Service>), &catalogue, &specs);
}

fn require_passed(service: &Arc<dyn Service>, catalogue: &Catalogue, specs: &[Spec]) {
    check_passed(service, catalogue, specs).unwrap_or_else(|why| panic!("{why}"));
}

fn check_passed(
    service: &Arc<dyn Service>,
    catalogue: &Catalogue,
    specs: &[Spec],
) -> Result<(), String> {
    require_distinct(specs)?;
    let verdicts = run_specs(service, specs, Modes::All, cores(), Shown::Failed)
        .map_err(|fault| fault.to_string())?;
    let report = spec_report::to_text(catalogue, specs, &verdicts, Colours::none());
    if verdicts.iter().all(Result::is_ok) { Ok(()) } else { Err(format!("\n{report}")) }
}

/// Returns the methods, events and refusals of the schema that no spec covers. A test can require
/// that there are none.
pub fn uncovered_by_specs(service: impl Service) -> Vec<String> {
    coverage::uncovered(&Catalogue::new(service.schema()), &service.specs())
}

/// Parses the files `specs/*.spec` of the crate under test.
fn spec_files(catalogue: &Catalogue, folder: &Path) -> Result<Vec<Spec>, String> {
    let folder = folder.join("specs");
    let files = fs::read_dir(&folder).and_then(|all| all.map(|file| Ok(file?.path())).collect());
    let mut files: Vec<PathBuf> = match files {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
        files => files.map_err(|error| format!("cannot list {}: {error}", folder.display()))?,
    };
    files.retain(|file| file.extension().is_some_and(|extension| extension == "spec"));
    files.sort();
    let mut specs = Vec::new();
    for file in files {
        let name = file.display();
        let text =
            onebox_input::text::read(&file).map_err(|why| format!("cannot read {name}: {why}"))?;
        let invalid = |why| format!("{name}: {why}{}", onebox_input::text::look_alike(&text));
        specs.extend(text::parse(catalogue, &text).map_err(invalid)?);
    }
    Ok(specs)
}

/// Compares `apply` with its committed fingerprints, and updates them.
fn check_apply(service: &Arc<dyn Service>, folder: &Path) -> Result<(), String> {
    let path = folder.join("schema.lock");
    let schema = onebox_input::text::read(&path).unwrap_or_default();
    let number = |key| schema.lines().find_map(|line| line.strip_prefix(key)?.parse::<u32>().ok());
    let released = number("released ").filter(|_| !schema_lock::has_open_layout(&schema));
    let Some(released) = released else { return Ok(()) };
    // The release of an upgraded project can have a higher version, which may be active already.
    let newest = number("released with newest_version ").or_else(|| number("newest_version "));
    let released = released.max(newest.unwrap_or(0));
    let committed = schema_lock::fingerprints(&schema);
    let sandbox = Sandbox::new(Arc::clone(service)).map_err(|fault| fault.to_string())?;
    let current = released_fingerprints(&**service, sandbox.budgets().0, released);
    // A file can also have the hashes of whole events in all versions. It stays as it is while they
    // match, and they are binding while no version is open.
    let whole = fingerprints(&**service, sandbox.budgets().0);
    let mut binding = current.clone();
    if released >= *service.versions().end() {
        binding.extend(whole.clone());
    }
    let changed = changed_events(&committed, &binding);
    if !changed.is_empty() {
        return Err(format!(
            "the meaning of old events has changed. A node that replays its log would get other rows \
             than before:\n{}\nKeep the old code for the old version of apply, \
             see docs/build/changes.md.",
            changed.join("\n")
        ));
    }
    let text = lines_of(&current);
    if committed == text || committed == lines_of(&whole) {
        return Ok(());
    }
    if env::var("CI").is_ok_and(|value| !matches!(value.as_str(), "" | "0" | "false")) {
        return Err(format!(
            "{} does not match the specs; run the tests without the CI environment variable and \
             commit the file",
            path.display()
        ));
    }
    let written = replace_fingerprints(&path, &text);
    written.map_err(|error| format!("cannot write {}: {error}", path.display()))
}

/// A build can use `schema.lock` while the specs run, so the file changes atomically.
fn replace_fingerprints(lock: &Path, fingerprints: &str) -> io::Result<()> {
    let lock = lock.canonicalize()?;
    let writer = format!(".onebox-{}-{:?}", std::process::id(), std::thread::current().id());
    let temporary = lock.with_file_name(writer);
    let text = schema_lock::with_fingerprints(&onebox_input::text::read(&lock)?, fingerprints);
    fs::write(&temporary, text)?;
    fs::rename(temporary, lock)
}

fn lines_of(fingerprints: &BTreeMap<EventInState, Fingerprint>) -> String {
    let mut text = String::new();
    for ((event, version, before), (after, _)) in fingerprints {
        let _ = writeln!(text, "{event} {version} {before:016x} {after:016x}");
    }
    text
}

/// Returns a line for each event and version whose rows differ from those in the file.
fn changed_events(committed: &str, current: &BTreeMap<EventInState, Fingerprint>) -> Vec<String> {
    let mut changed = BTreeMap::new();
    for line in committed.lines() {
        let words: Vec<&str> = line.split(' ').collect();
        let [event, version, before, after] = words[..] else { continue };
        let hash = |text| u64::from_str_radix(text, 16).ok();
        let (Ok(version), Some(before), Some(after)) = (version.parse(), hash(before), hash(after))
        else {
            continue;
        };
        if let Some((now, spec)) = current.get(&(event.to_owned(), version, before))
            && *now != after
        {
            changed.entry((event.to_owned(), version)).or_insert_with(|| spec.clone());
        }
    }
    let line = |((event, version), spec): ((String, u32), String)| {
        format!("  {event}, version {version} of apply, in the spec \"{spec}\"")
    };
    changed.into_iter().map(line).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(event: &str, before: u64, after: u64) -> (EventInState, Fingerprint) {
        ((event.to_owned(), 1, before), (after, format!("{event} happens")))
    }

    #[test]
    fn only_events_with_other_rows_have_changed() {
        let old = lines_of(&BTreeMap::from([of("Added", 1, 10), of("Moved", 2, 20)]));
        assert_eq!(
            changed_events(&old, &BTreeMap::from([of("Added", 1, 10)])),
            Vec::<String>::new()
        );
        // The event is new, or other rows precede it.
        assert_eq!(
            changed_events(&old, &BTreeMap::from([of("Moved", 3, 21)])),
            Vec::<String>::new()
        );
        assert_eq!(
            changed_events(&old, &BTreeMap::from([of("Added", 1, 10), of("Moved", 2, 21)])),
            ["  Moved, version 1 of apply, in the spec \"Moved happens\""]
        );
    }
}
