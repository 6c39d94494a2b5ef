//! Applies the entries that another replica has executed, and compares the rows with its hashes.
//!
//! Invariant: the header of an entry has the format that is active at the end of the entry. An
//! older build therefore stops at the entry with the activation, before it applies any of its
//! records.

use std::borrow::Cow;

use onebox_service::attempt::SessionId;
use onebox_service::mutant::mutant;
use onebox_service::{Fault, FaultKind, TenantId, Time, execute, version};
use onebox_store::LogIndex;

use super::Executor;
use crate::capabilities::erasure::removal::skip_if_erased;
use crate::capabilities::migrations::deployments;
use crate::capabilities::seam::Logged;
use crate::capabilities::{self, versions};
use crate::log::encryption::decrypt_entry;
use crate::log::entry::{Entry, EntryHeader, LoggedEvent, Private, Record, RecordKind, Retention};
use crate::protocol::stop_reason::{StopReason, cannot_apply, stop_reason};
use crate::requests::EffectiveRequest;
use crate::tenants::{bounds, directory};
use crate::writer::reexecution;
use crate::writer::turn_time::Work;

impl Executor {
    /// Applies and seals an entry that another replica executed. Returns the entry's time.
    ///
    /// # Errors
    /// The reason why the replica must stop: the entry cannot be applied, or the state diverged.
    pub fn apply_entry(&mut self, index: LogIndex, data: &[u8]) -> Result<Time, StopReason> {
        match self.apply_and_compare(index, data)? {
            (time, None) => Ok(time),
            (_, Some(what)) => Err(StopReason::Diverged { at: index, what }),
        }
    }

    /// Applies and seals an entry that another replica executed. Returns the entry's time, and the
    /// first difference between the rows written here and those written at the entry's leader.
    ///
    /// # Errors
    /// The reason why the replica must stop: the entry cannot be applied.
    pub(crate) fn apply_and_compare(
        &mut self,
        index: LogIndex,
        data: &[u8],
    ) -> Result<(Time, Option<String>), StopReason> {
        self.memory.timers.search_again();
        let data = self.begin_applying(index, data)?;
        let entry =
            Entry::decode(&data).map_err(|what| StopReason::CannotApply { at: index, what })?;
        let header = entry.header;
        let chain = self.writer.state.chain().0;
        self.compare(header.chain_before == chain, || {
            format!(
                "the hash chain before the entry is {chain:032x}, and {:032x} at its leader",
                header.chain_before
            )
        });
        self.check_versions(index, &entry)?;
        let undecodable = |what| StopReason::CannotApply { at: index, what };
        let records = entry.records().collect::<Result<Vec<_>, _>>().map_err(undecodable)?;
        let chain = entry.chain_of(&records);
        match self.apply_records(index, header, &records) {
            // In a state that differs, an apply function may fail.
            Err(StopReason::CannotApply { .. }) if self.difference.is_some() => {}
            applied => applied?,
        }
        self.writer.close_entry(chain);
        Ok((header.time, self.difference.take()))
    }

    /// Returns the decrypted entry.
    pub(super) fn begin_applying<'e>(
        &mut self,
        index: LogIndex,
        data: &'e [u8],
    ) -> Result<Cow<'e, [u8]>, StopReason> {
        self.is_entry_partial = self.is_partial();
        decrypt_entry(self.writer.state.keys(), data).map_err(|what| {
            StopReason::Fault(Fault::new(
                FaultKind::Keyring,
                "read",
                format!("entry {index}"),
                what,
            ))
        })
    }

    /// Records the first difference between this replica and the leader of an entry. The rest of
    /// the entry is applied nevertheless: the replica needs the complete state after the entry to
    /// compare it with those of its peers.
    fn compare(&mut self, is_equal: bool, difference: impl FnOnce() -> String) {
        if !is_equal && self.difference.is_none() && !mutant("hashes not compared") {
            self.difference = Some(difference());
        }
    }

    /// Writes the rows of an entry, and compares them with those of its leader.
    fn apply_records(
        &mut self,
        index: LogIndex,
        header: EntryHeader,
        records: &[Record<'_>],
    ) -> Result<(), StopReason> {
        let undecodable = |what| StopReason::CannotApply { at: index, what };
        for record in records {
            let private = record.private().map_err(undecodable)?;
            self.apply_record(index, header, record, &private)?;
            self.writer.time.add(Work::Apply);
            self.writer.running.advance();
        }
        self.apply_entry_end(index, header)
    }

    /// Writes the rows after the last record, and compares them with those of the leader.
    pub(super) fn apply_entry_end(
        &mut self,
        index: LogIndex,
        header: EntryHeader,
    ) -> Result<(), StopReason> {
        let rows_hash = self
            .writer
            .finish_entry((index, header.format), header.time, header.retention)
            .map_err(StopReason::Fault)?;
        self.compare(rows_hash == header.rows_hash || self.is_entry_partial, || {
            "the rows at the end of the entry differ from those of its leader".to_owned()
        });
        if header.chain_before == 0 || self.memory.migrations.deployment.has_met_one {
            deployments::check_state(&mut self.entry())?;
        }
        Ok(())
    }

    pub(super) fn check_versions(
        &self,
        index: LogIndex,
        entry: &Entry<'_>,
    ) -> Result<(), StopReason> {
        let header = entry.header;
        self.check_format(index, entry)?;
        // A new partition begins with version 1, and activates its real version in its first
        // record.
        let activates = |record: Record<'_>| record.kind == RecordKind::ActivateVersion;
        if header.chain_before != 0
            || !entry.records().next().is_some_and(|it| it.is_ok_and(activates))
        {
            versions::check_unless_pushed(&*self.writer.service, header.service_version)
                .map_err(|what| cannot_apply(index, &what))?;
        }
        let active = version::active(&self.writer.state).map_err(StopReason::Fault)?;
        if header.service_version != active {
            let what = format!(
                "it was executed with version {} of apply, and version {active} is active",
                header.service_version
            );
            return Err(StopReason::CannotApply { at: index, what });
        }
        Ok(())
    }

    /// Checks that an entry has the active format, or activates the format that it has.
    fn check_format(&self, index: LogIndex, entry: &Entry<'_>) -> Result<(), StopReason> {
        let (format, format_max) = (entry.header.format, self.format_max);
        if format > format_max {
            let what = format!("it has format {format}, and this build supports {format_max}");
            return Err(cannot_apply(index, &what));
        }
        let active = self.writer.active_format().map_err(StopReason::Fault)?;
        let activates = || {
            entry.records().map_while(Result::ok).any(|it| it.kind == RecordKind::ActivateFormat)
        };
        if format == active || (format > active && activates()) {
            return Ok(());
        }
        Err(cannot_apply(index, &format!("it has format {format}, and format {active} is active")))
    }

    pub(super) fn apply_record(
        &mut self,
        index: LogIndex,
        header: EntryHeader,
        record: &Record<'_>,
        private: &Private<'_>,
    ) -> Result<(), StopReason> {
        if skip_if_erased(&mut self.entry(), record) {
            return Ok(());
        }
        let times = (header.time, header.retention);
        let (request, properties) = (private.request, record.kind.properties());
        capabilities::apply(
            &mut self.entry(),
            Logged { index, header: &header, record, request: request.into_stored() },
        )?;
        if properties.has_events {
            self.apply_call(index, times, record, private)?;
        }
        match record.kind {
            RecordKind::CreateTenant => {
                let name = decode_name(index, private.request.into_stored())?;
                let tenant = TenantId(decode_number(index, private.response.into_stored())?);
                directory::apply_tenant(&mut self.writer.state, name, tenant)
                    .and_then(|()| {
                        bounds::note_creation(&mut self.writer.state, tenant, private.inputs)
                    })
                    .map_err(StopReason::Fault)?;
            }
            RecordKind::PlaceTenant => {
                let name = decode_name(index, private.request.into_stored())?;
                let partition =
                    u32::try_from(decode_number(index, private.response.into_stored())?)
                        .map_err(|_| cannot_apply(index, "a partition number exceeds 32 bits"))?;
                directory::apply_placement(&mut self.writer.state, name, partition)
                    .map_err(StopReason::Fault)?;
            }
            RecordKind::OpenSession => {
                let session = SessionId(decode_number(index, private.response.into_stored())?);
                self.writer
                    .requests
                    .apply_session(&mut self.writer.state, session, times.0, times.1)
                    .map_err(StopReason::Fault)?;
            }
            // The list of the capabilities decides on all kinds.
            _ => {}
        }
        self.writer.count_bytes(record.tenant).map_err(StopReason::Fault)?;
        let key = self.writer.hash_key(record.tenant).map_err(StopReason::Fault)?;
        let rows_hash = self.writer.take_rows_hash(key.as_ref());
        self.compare(rows_hash == record.rows_hash || !self.must_match(record), || {
            format!(
                "request {} of session {} wrote other rows than at its leader",
                record.sequence, record.session
            )
        });
        if properties.has_session {
            self.writer.requests.retain_response(&EffectiveRequest {
                tenant: record.tenant,
                session: record.session,
                sequence: record.sequence,
                acknowledged_below: record.acknowledged_below,
                method: record.method,
                response: private.response.into_stored(),
            });
        }
        Ok(())
    }

    fn apply_call(
        &mut self,
        index: LogIndex,
        times: (Time, Retention),
        record: &Record<'_>,
        private: &Private<'_>,
    ) -> Result<(), StopReason> {
        reexecution::check(&mut self.writer, times.0, record, private)
            .map_err(StopReason::Fault)?;
        let tenant = record.tenant;
        let events = private.events().map(|LoggedEvent { id, data, .. }| (id, data.into_stored()));
        let (service, state) = (&*self.writer.service, &mut self.writer.state);
        match private.rows {
            Some(rows) => execute::copy_rows(service, events.map(|(id, _)| id), rows, state),
            None => execute::apply(service, events, state, tenant, times.0),
        }
        .map_err(|failure| stop_reason(index, failure))?;
        if let Some(key) = private.hash_key {
            self.writer.requests.tenants.create(tenant, key);
        }
        let has_hash_key = self.writer.hash_key(tenant).map_err(StopReason::Fault)?.is_some();
        self.compare(has_hash_key, || {
            format!("{tenant} has no hash key here, but has one at its leader")
        });
        let first_event =
            self.writer.count_events(tenant, record.event_count).map_err(StopReason::Fault)?;
        self.compare(first_event == record.first_event, || {
            format!(
                "the next event of {tenant} has the number {first_event}, and {} at its leader",
                record.first_event
            )
        });
        if private.idempotency_key.is_empty() {
            return Ok(());
        }
        let key = (tenant, private.idempotency_key);
        let response = (private.response, record.kind == RecordKind::Refuse);
        self.writer
            .apply_key(key, (record.caller, private.fingerprint), response, times)
            .map_err(StopReason::Fault)
    }

    /// Returns true if a record must write the same rows as at its leader. In a partial state, this
    /// holds only for the requests of tenants.
    fn must_match(&self, record: &Record<'_>) -> bool {
        use RecordKind::{Call, Delivery, ImportRows, Migrate, Received, Refuse, Repair, Timer};
        !self.is_entry_partial
            || record.kind == RecordKind::SealRows
            || matches!(
                record.kind,
                Call | Delivery | ImportRows | Migrate | Received | Refuse | Repair | Timer
            )
    }
}

fn decode_name(index: LogIndex, request: &[u8]) -> Result<&str, StopReason> {
    std::str::from_utf8(request).map_err(|_| cannot_apply(index, "a tenant's name is not UTF-8"))
}

fn decode_number(index: LogIndex, response: &[u8]) -> Result<u64, StopReason> {
    let bytes = response.try_into().map_err(|_| cannot_apply(index, "a number is not 8 bytes"))?;
    Ok(u64::from_be_bytes(bytes))
}
