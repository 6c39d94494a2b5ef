//! Applies an entry one record at a time, so that a replay can run requests between the records.

use onebox_service::Time;
use onebox_store::LogIndex;

use super::Executor;
use crate::log::entry::{Entry, EntryHeader, Private, Record};
use crate::protocol::stop_reason::StopReason;

impl Executor {
    /// Seals an entry whose records `each` applies with [`Executor::apply_one`]. Returns the
    /// entry's time, and a difference outside of the records.
    pub fn apply_by_record(
        &mut self,
        index: LogIndex,
        data: &[u8],
        mut each: impl FnMut(
            &mut Self,
            EntryHeader,
            &Record<'_>,
            &Private<'_>,
        ) -> Result<(), StopReason>,
    ) -> Result<(Time, Option<String>), StopReason> {
        let undecodable = |what| StopReason::CannotApply { at: index, what };
        let data = self.begin_applying(index, data)?;
        let entry = Entry::decode(&data).map_err(undecodable)?;
        self.check_versions(index, &entry)?;
        for record in entry.records() {
            let record = record.map_err(undecodable)?;
            each(self, entry.header, &record, &record.private().map_err(undecodable)?)?;
        }
        self.apply_entry_end(index, entry.header)?;
        self.writer.close_entry(entry.chain_after().map_err(undecodable)?);
        Ok((entry.header.time, self.difference.take()))
    }

    /// Applies a record. Returns how the rows of its tenant differ from the leader's rows.
    pub fn apply_one(
        &mut self,
        index: LogIndex,
        header: EntryHeader,
        record: &Record<'_>,
        private: &Private<'_>,
    ) -> Result<Option<String>, StopReason> {
        match self.apply_record(index, header, record, private) {
            Err(StopReason::CannotApply { what, .. }) if record.event_count > 0 => {
                // Later records need the session and the hash key of this record.
                self.apply_record(index, header, record, &private.without_events())?;
                self.difference = None;
                Ok(Some(what))
            }
            applied => applied.map(|()| self.difference.take()),
        }
    }
}
