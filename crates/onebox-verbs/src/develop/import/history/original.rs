//! Finds the import under whose name a file was sent before.
//!
//! Marks depend on the key and the options of their run, so the file is also read as the other
//! imports read theirs. The values of `--set` are not stored. A hash of the first rows replaces the
//! marks that depend on them. Hashes of single fields reveal a copy with more or fewer columns.

use onebox_admin::ImportState;

use super::notes::Notes;
use super::remote::RemoteImport;
use crate::develop::import::conversion::{Conversion, FieldHashes};
use crate::develop::import::reading::Reading;
use crate::develop::import::source::Source;
use crate::process::logging::print_error;

/// The rows with which a renamed copy is recognized.
pub(super) const SAMPLE_ROWS: usize = 40;
/// Each of these opens the file again.
const KEYED_READINGS_MAX: usize = 64;

#[derive(PartialEq)]
struct KeyedReading {
    key: Option<String>,
    reading: Reading,
}

/// Returns the name of another import with rows of the file. `sample` has their identities in the
/// `current` reading.
pub(super) fn find(
    import: RemoteImport<'_>,
    source: &Source<'_>,
    current: &Reading,
    (sample, fields): (&[String], &FieldHashes),
) -> Result<Option<String>, String> {
    if let Some(name) = import.find_original(&current.method, sample)? {
        return Ok(Some(name));
    }
    let head = source.head()?;
    let others = import.search(&current.method, &[])?;
    let has_rows = |it: &&ImportState| {
        it.marks > 0
            && it.name != import.name
            && Notes::of(it).is_ok_and(|it| it.shares_rows_with(fields))
    };
    if let Some(other) = others.iter().find(has_rows) {
        return Ok(Some(other.name.clone()));
    }
    for former in keyed_readings(&others, current, source.options.key.as_deref()) {
        let is_current = former.reading == *current && former.key == source.options.key;
        if is_current && source.options.set.is_empty() {
            continue;
        }
        // The head of a workbook is unreadable, and so is a head that ends within quotes.
        let opened = former.open(&head, current).or_else(|| former.open(source, current));
        let Some(mut conversion) = opened else { continue };
        let hash = conversion.table.hash_first_rows()?;
        let has_hash = |it: &&ImportState| {
            former.key.is_none() && Notes::of(it).is_ok_and(|it| it.first_rows.contains(&hash))
        };
        if let Some(other) = others.iter().find(has_hash) {
            return Ok(Some(other.name.clone()));
        }
        let rows = conversion.sample(SAMPLE_ROWS)?;
        if let Some(name) = import.find_original(&current.method, &rows)? {
            return Ok(Some(name));
        }
    }
    Ok(None)
}

/// Returns the distinct readings of the imports. Those without notes get the current options.
fn keyed_readings(
    imports: &[ImportState],
    current: &Reading,
    current_key: Option<&str>,
) -> Vec<KeyedReading> {
    let mut ignoring_key = current.clone();
    ignoring_key.flags.extend(current_key.map(|key| ("--ignore".to_owned(), key.to_owned())));
    let mut all = Vec::new();
    for import in imports {
        let mut readings = Notes::of(import).unwrap_or_default().readings_of(&current.method);
        if readings.is_empty() {
            readings = vec![current.clone(), ignoring_key.clone()];
        }
        for reading in readings {
            let key = (!import.key.is_empty()).then(|| import.key.clone());
            let keyed = KeyedReading { key, reading };
            if all.contains(&keyed) {
                continue;
            }
            if all.len() == KEYED_READINGS_MAX {
                print_error(&format!(
                    "note: the file was not read with the options of the imports from {:?} on; \
                     remove old ones with `imports forget`",
                    import.name
                ));
                return all;
            }
            all.push(keyed);
        }
    }
    all
}

impl KeyedReading {
    /// Omits each `--set` for which this run has no value.
    fn open<'s>(&self, source: &Source<'s>, current: &Reading) -> Option<Conversion<'s>> {
        let mut reading = self.reading.clone();
        reading.flags.retain(|flag| flag.0 != "--set" || current.flags.contains(flag));
        source.replay_with_key(&reading, self.key.as_deref(), current)
    }
}
