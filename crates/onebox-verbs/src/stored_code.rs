//! Finds the copy of a cluster on which a verb works, and reads its code.

use std::path::PathBuf;

use clap::ArgMatches;
use onebox_node::Settings;
use onebox_tools::archive::{TimelineId, is_url};
use onebox_tools::backup::RecoveryError;
use onebox_tools::stored_code::CodeSource;

use crate::context::read_settings;

/// Returns a bundle from the data, the backup or the archive that a verb names. Returns `None` for a
/// verb without such a copy.
///
/// # Errors
/// The settings are invalid, or the copy has no readable bundle.
pub fn read_stored_code(matches: &ArgMatches) -> Result<Option<Vec<u8>>, RecoveryError> {
    let Some((verb, mut flags)) = matches.subcommand() else { return Ok(None) };
    while let Some((_, inner)) = flags.subcommand() {
        flags = inner;
    }
    let (data, from) = (first::<PathBuf>(flags, "data"), first::<String>(flags, "from"));
    let mut settings = read_settings(first::<PathBuf>(flags, "settings").as_deref())?;
    let in_archive = |url| CodeSource::Archive(url, first::<TimelineId>(flags, "timeline"));
    let is_past = flags.try_contains_id("until").unwrap_or(false);
    let source = match (verb, from, data) {
        ("serve", ..) if let Some(url) = first::<String>(flags, "follow") => in_archive(url),
        ("serve" | "promote", _, data) | ("cluster", _, data @ Some(_)) => {
            settings = Settings { data: data.unwrap_or(settings.data), ..settings };
            CodeSource::Data(settings.data.clone())
        }
        ("restore", Some(file), _) if !is_url(&file) => CodeSource::Backup(file.into()),
        ("restore" | "archive" | "export", Some(url), _) => in_archive(url),
        _ if (verb == "archive" || is_past) && !settings.archive.is_empty() => {
            in_archive(settings.archive.clone())
        }
        _ => return Ok(None),
    };
    source.read(&settings).map(Some)
}

/// Returns the first value of a flag, if the verb has that flag.
fn first<T: Clone + Send + Sync + 'static>(flags: &ArgMatches, name: &str) -> Option<T> {
    flags.try_get_many::<T>(name).ok()??.next().cloned()
}
