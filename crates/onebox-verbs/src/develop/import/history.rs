//! Relates a file to the earlier runs of its import, before the first row is sent.
//!
//! The identity of a row depends on how the file is read. The cluster therefore keeps each reading,
//! and a run also looks its rows up in the former ones. If each mark belongs to a row of the file,
//! no row can take effect twice. Other marks indicate another file, or unknown options.

mod comparison;
mod doubt;
mod evidence;
mod notes;
mod original;
mod remote;

use std::hash::{DefaultHasher, Hash, Hasher};

use onebox_admin::ImportState;

pub(super) use self::comparison::Lines;
use self::doubt::Doubt;
pub(super) use self::doubt::IfSeen;
use self::evidence::Evidence;
use self::notes::{FileNote, Notes, UnknownReading};
pub(super) use self::remote::RemoteImport;
use super::conversion::Conversion;
use super::source::Source;

/// The comparisons of one run, while other runs change the import.
const ATTEMPTS_MAX: usize = 8;

/// The conditions under which a run sends its rows.
#[derive(Default)]
pub(super) struct Plan {
    /// The rows that took effect in another reading.
    pub(super) reread: Lines,
    /// `None` if the run leaves no note.
    pub(super) epoch: Option<u32>,
}

struct Run<'r, 's> {
    import: RemoteImport<'r>,
    source: &'r Source<'s>,
    current: &'r mut Conversion<'s>,
    if_seen: Option<IfSeen>,
    sample: Vec<String>,
}

/// Returns an error if the run must send nothing. Otherwise the cluster has noted the run.
pub(super) fn plan<'s>(
    import: RemoteImport<'_>,
    source: &Source<'s>,
    current: &mut Conversion<'s>,
    if_seen: Option<IfSeen>,
) -> Result<Plan, String> {
    let sample = current.sample(original::SAMPLE_ROWS)?;
    if sample.is_empty() {
        // No row is valid, so the run leaves no note. But a row that took effect in another reading
        // must not count as rejected, or it would be mended and sent again.
        let state = import.inspect(&[])?;
        if state.marks == 0 || state.refuses_rows {
            return Ok(Plan::default());
        }
        let notes = Notes::of(&state)?;
        notes.check_comparable(&state, &current.reading.method)?;
        let evidence =
            Evidence::collect(source, current, &notes, state.marks, &|rows| import.look_up(rows))?;
        return Ok(Plan { reread: evidence.comparison.reread, epoch: None });
    }
    let mut run = Run { import, source, current, if_seen, sample };
    for _ in 0..ATTEMPTS_MAX {
        let state = import.inspect(&run.sample[..1])?;
        if let Some(plan) = run.attempt(&state)? {
            return Ok(plan);
        }
    }
    Err(format!("another run is changing the import {:?}; wait until it has ended", import.name))
}

impl Run<'_, '_> {
    /// Returns `None` if the import has changed meanwhile.
    fn attempt(&mut self, state: &ImportState) -> Result<Option<Plan>, String> {
        if state.refuses_rows {
            // The refusal of the first row states the reason.
            return Ok(Some(Plan { epoch: Some(0), ..Plan::default() }));
        }
        let mut notes = Notes::of(state)?;
        let reading = self.current.reading.clone();
        notes.check_comparable(state, &reading.method)?;
        let table = &self.current.table;
        let file = table
            .import
            .is_none()
            .then(|| FileNote::of(self.source, table.row_count, &self.sample));
        let is_same_file = file == notes.file && file.is_some_and(|it| it.digest.is_some());
        if is_same_file && notes.readings == std::slice::from_ref(&reading) {
            return Ok(Some(Plan { epoch: Some(state.epoch), ..Plan::default() }));
        }
        let import = self.import;
        let evidence = match state.marks {
            0 => Evidence::default(),
            marks => Evidence::collect(self.source, self.current, &notes, marks, &|rows| {
                import.look_up(rows)
            })?,
        };
        // Without notes, only the marks can show that the options are the same.
        if notes.readings.is_empty() && file.is_some() && evidence.missing() > 0 {
            return Err(UnknownReading::of(state).into());
        }
        if let Some(lines) = evidence.comparison.shared_mark {
            Doubt::SharedMark { lines }.settle(self.if_seen)?;
        }
        if let Some(doubt) = evidence.doubt(&reading, file, notes.file) {
            doubt.settle(self.if_seen)?;
            if let Doubt::Incomparable { contrast, .. } = &doubt {
                notes.accepted = Some(hash(contrast));
            }
        }
        if file.is_some() && notes::is_public(self.source) {
            notes.fields = self.current.hash_fields()?;
        }
        if evidence.comparison.explained == 0
            && file.is_some()
            && let Some(original) =
                original::find(import, self.source, &reading, (&self.sample, &notes.fields))?
        {
            Doubt::Copy { original }.settle(self.if_seen)?;
        }
        let reread = evidence.comparison.reread;
        // A counter would repeat its values after `imports forget` or a restore.
        let is_new_epoch = state.epoch == 0 || notes.excludes(&reading);
        let epoch = if is_new_epoch { fastrand::u32(1..) } else { state.epoch };
        notes.add(evidence.former, &reading)?;
        notes.original_marks = match file {
            None => notes.original_marks.or(Some(state.marks)),
            Some(_) => notes.original_marks.filter(|_| file == notes.file),
        };
        if file.is_some() && notes::needs_first_rows(self.source) {
            notes.add_first_rows(self.current.table.hash_first_rows()?);
        }
        notes.file = file.or(notes.file);
        Ok(import.store(state, &notes, epoch)?.then_some(Plan { reread, epoch: Some(epoch) }))
    }
}

/// If a build has another function, it only compares a known file again.
fn hash(value: &impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}
