//! The lines of `schema.lock` that programs without the schema compiler read.

/// Precedes the version of `apply` with which a project was upgraded, or 1.
pub const EDITION: &str = "edition 2027 since_version ";
/// Precedes a number that the upgrade of a TypeScript project has written, and that has no effect.
pub const RUNTIME: &str = "runtime 2 since_version ";
/// The advice for a project from before edition 2027.
pub const UPGRADE: &str = "run `onebox upgrade` of release 0.4.0 (see \
                           docs/reference/old-data.md#upgrade-an-older-project)";
/// The line of a TypeScript project whose tables have changed since its release.
pub const CHANGED_TABLES: &str = "released without the changed tables";
/// Precedes a fingerprint of `apply`. The specs write these lines, and the build keeps them.
const APPLY: &str = "apply ";

/// Returns the number in the first line that has only this prefix and a number.
pub fn number(lock: &str, prefix: &str) -> Option<u32> {
    lock.lines().find_map(|line| line.trim().strip_prefix(prefix)?.parse().ok())
}

/// Returns true if the lock describes a schema from before edition 2027. The lock of a new draft
/// describes no schema.
pub fn predates_edition(lock: &str) -> bool {
    let describes_schema = |line: &str| {
        ["newest_version ", "event ", "table ", "method "].iter().any(|it| line.starts_with(it))
    };
    number(lock, EDITION).is_none() && lock.lines().any(describes_schema)
}

/// Returns true if the tables have changed since the release, whose fingerprints then no longer hold.
pub fn has_open_layout(lock: &str) -> bool {
    lock.lines().any(|line| line.starts_with("released without layout ") || line == CHANGED_TABLES)
}

/// Returns the fingerprints, one on each line.
pub fn fingerprints(lock: &str) -> String {
    lock.lines().filter_map(|line| line.strip_prefix(APPLY)).flat_map(|it| [it, "\n"]).collect()
}

/// Replaces the fingerprints by the lines of `fingerprints` that are no comments.
pub fn with_fingerprints(lock: &str, fingerprints: &str) -> String {
    let mut text: String = lock.split_inclusive('\n').filter(|it| !it.starts_with(APPLY)).collect();
    for line in fingerprints.lines().filter(|it| !it.is_empty() && !it.starts_with('#')) {
        let gap = if text.ends_with('\n') { "" } else { "\n" };
        text.extend([gap, APPLY, line, "\n"]);
    }
    text
}
