//! Activates a format, and keeps the records of a format out of the log until it is active.
//!
//! Invariant: the header of an entry has the format that is active at the end of the entry. An older
//! build therefore stops at the entry with the activation, before it applies any of its records.

use onebox_service::mutant::mutant;
use onebox_service::{Fault, Format, format};
use onebox_store::LogIndex;

use super::{Executor, cannot_apply};
use crate::log::entry::{Entry, EntryHeader};
use crate::log::record_kind::RecordKind;
use crate::protocol::stop_reason::StopReason;

impl Executor {
    /// Returns the active format, which may not be committed yet.
    pub(crate) fn active_format(&self) -> Result<Format, Fault> {
        format::active(&self.state)
    }

    /// Returns the format after the last entry since the start, without reading a row.
    pub(crate) fn format_of_last_entry(&self) -> Format {
        self.open.format
    }

    /// Activates a newer format, in the open entry.
    pub(crate) fn activate_format(&mut self, format: Format) -> Result<(), Fault> {
        self.assert_entry_has_begun();
        assert!(format > self.open.format, "format {format} follows {}", self.open.format);
        format::set_active(&mut self.state, format)?;
        self.open.format = format;
        self.add_platform_record(RecordKind::ActivateFormat, &format.encode());
        Ok(())
    }

    /// The admission of each command must have checked this, with [`Format::require`].
    pub(super) fn assert_format_has(&self, kind: RecordKind) {
        if mutant("record written before its format is active") {
            return;
        }
        let active = self.open.format;
        assert!(kind.format() <= active, "format {active} has no record {kind:?}");
    }

    /// Checks that an entry has the active format, or activates the format that it has.
    pub(super) fn check_format(
        &self,
        index: LogIndex,
        entry: &Entry<'_>,
    ) -> Result<(), StopReason> {
        let (format, format_max) = (entry.header.format, self.format_max);
        if format > format_max {
            let what = format!("it has format {format}, and this build supports {format_max}");
            return Err(cannot_apply(index, &what));
        }
        let active = self.active_format().map_err(StopReason::Fault)?;
        let activates = || {
            entry.records().map_while(Result::ok).any(|it| it.kind == RecordKind::ActivateFormat)
        };
        if format == active || (format > active && activates()) {
            return Ok(());
        }
        Err(cannot_apply(index, &format!("it has format {format}, and format {active} is active")))
    }

    pub(super) fn apply_activation(
        &mut self,
        index: LogIndex,
        header: EntryHeader,
        request: &[u8],
    ) -> Result<(), StopReason> {
        let format = Format::decode(request).filter(|format| *format <= header.format);
        let format = format.ok_or_else(|| cannot_apply(index, "an activated format is invalid"))?;
        self.open.format = format;
        format::set_active(&mut self.state, format).map_err(StopReason::Fault)
    }
}
