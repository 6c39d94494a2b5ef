//! Repairs: events of the schema that an administrator records without a feature.
//!
//! Invariants: a tenant has at most one repair with each name, and its rows never expire, so a
//! repeated command has no effect. The leader logs a repair only with the effects of its preview.

pub(super) mod simulation;

use std::ops::ControlFlow;

use onebox_service::execute::RecordedEvents;
use onebox_service::mutant::mutant;
use onebox_service::repair::{self, Expectation, RepairEvent};
use onebox_service::row_numbers::{REPAIR, REPAIR_NAME};
use onebox_service::{
    ANONYMOUS, Code, Context, Fault, Keyspace, Refusal, Sealed, TenantId, keyspace,
};
use prost::Message;

use super::monitor::{Gauge, Monitor, Part};
use super::seam::{
    AfterFault, Command, CommandError, EntryContext, LeaderContext, MessageRecord, Place, Policy,
    Response, Room, RunsOn, find_tenant, refuse,
};
use crate::limits::{REPAIR_NAME_BYTES_MAX, REPAIR_REASON_BYTES_MAX, REPAIRS_MAX};
use crate::log::entry::{NewRecord, RecordKind};
use crate::log::rows;
use crate::writer::records::platform_record;

/// The method in the record of a repair.
pub const METHOD: &str = "onebox.Repair";

pub(super) const MONITOR: Monitor<Repair> = Monitor {
    prefix: |tenant| rows::key(tenant, REPAIR, &()),
    part: Part::Few,
    gauges: &[Gauge {
        name: "repairs",
        about: "Repairs that administrators have recorded",
        value: |_| 1,
    }],
    problem: |_, _| None,
};

/// The request of a record, and the row of a repair. The leader sets the fields from `number` on.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Repair {
    /// Identifies the repair in its tenant.
    #[prost(string, tag = "1")]
    pub name: String,
    /// The administrator.
    #[prost(string, tag = "2")]
    pub caller: String,
    /// A text for auditors.
    #[prost(string, tag = "3")]
    pub reason: String,
    /// The hash of the function, or of the sealed events of a file.
    #[prost(fixed64, tag = "4")]
    pub fingerprint: u64,
    /// Counts the repairs of the tenant, from 1.
    #[prost(uint64, tag = "5")]
    pub number: u64,
    /// The log time.
    #[prost(fixed64, tag = "6")]
    pub time: u64,
    /// The number of the first event.
    #[prost(uint64, tag = "7")]
    pub first_event: u64,
    /// The number of events.
    #[prost(uint64, tag = "8")]
    pub events: u64,
}

/// Records a repair, unless it exists. The response is the stored [`Repair`].
#[derive(Clone, PartialEq, Eq, Message)]
pub struct RecordRepair {
    /// The name of the tenant.
    #[prost(string, tag = "1")]
    pub tenant: String,
    /// The description.
    #[prost(message, required, tag = "2")]
    pub repair: Repair,
    /// The events.
    #[prost(message, repeated, tag = "3")]
    pub events: Vec<RepairEvent>,
    /// The effects of the preview.
    #[prost(message, required, tag = "4")]
    pub expected: Expectation,
    /// The id after which a function has drawn its ids. The tenant's counter must not exceed it.
    #[prost(uint64, optional, tag = "5")]
    pub last_id: Option<u64>,
}

impl Repair {
    /// Checks a new repair. Returns the stored one, if this is a repetition.
    ///
    /// # Errors
    /// A row cannot be read. The inner result is the refusal.
    pub fn look_up(
        &self,
        space: &dyn Keyspace,
        tenant: TenantId,
    ) -> Result<Result<Option<Repair>, Refusal>, Fault> {
        for (field, text, max) in [
            ("name", &self.name, REPAIR_NAME_BYTES_MAX),
            ("reason", &self.reason, REPAIR_REASON_BYTES_MAX),
        ] {
            if text.trim().is_empty() || text.len() > max || text.contains(char::is_control) {
                let message =
                    format!("the {field} of a repair must be one line of 1 to {max} bytes");
                return Ok(Err(Refusal::platform(Code::InvalidArgument, message)));
            }
        }
        let stored = space.get(&rows::key(tenant, REPAIR_NAME, &self.name))?;
        Ok(match stored.map(|row| decode(&row)) {
            Some(other) if other.fingerprint != self.fingerprint => Err(Refusal::platform(
                Code::AlreadyExists,
                format!(
                    "the repair {:?} has taken effect already, with other content; see `repair \
                     --list`, and give a further repair another name",
                    self.name
                ),
            )),
            stored => Ok(stored),
        })
    }
}

/// Returns at most `max` repairs from a number downwards, and at least one if there is any.
///
/// # Errors
/// A row cannot be read.
pub fn list(
    space: &dyn Keyspace,
    tenant: TenantId,
    from: u64,
    max: usize,
) -> Result<Vec<Repair>, Fault> {
    let mut repairs = Vec::new();
    let end = keyspace::end_of_prefix(rows::key(tenant, REPAIR, &from));
    space.scan_backward(&rows::key(tenant, REPAIR, &()), &end, &mut |_, row| {
        repairs.push(decode(row));
        if repairs.len() < max { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    })?;
    Ok(repairs)
}

/// Returns the refusal of a repair whose preview is outdated.
#[must_use]
pub fn outdated() -> Refusal {
    let message = "the events or rows differ from the preview, so nothing was recorded; preview \
                   the repair again (see docs/operate/repairs.md#rows-that-keep-changing)";
    Refusal::platform(Code::Aborted, message)
}

/// Like [`outdated`], for a function that draws ids.
#[must_use]
pub fn outdated_with_ids() -> Refusal {
    let advice = "if requests keep drawing the ids of its function, add --skip-ids";
    Refusal::platform(Code::Aborted, format!("{}; {advice}", outdated().message))
}

impl Command for RecordRepair {
    fn policy(&self) -> Policy {
        Policy {
            runs_on: RunsOn::Writer,
            is_refused_if_fenced: true,
            needs_disk_space: true,
            needs_room: Room::InEntry,
            after_fault: AfterFault::Retry,
        }
    }

    fn execute(self, leader: &mut impl LeaderContext) -> Result<Response, CommandError> {
        let EntryContext { writer, memory } = leader.entry();
        let tenant = find_tenant(&writer.state, &self.tenant)?;
        let stored = self.repair.look_up(&writer.state, tenant)?.map_err(CommandError::Refused)?;
        if let Some(stored) = stored
            && !mutant("repair recorded twice")
        {
            return Ok(Response::done(&stored));
        }
        if let Some(redirect) = memory.moves.check_pause(tenant, &self.tenant) {
            return Err(CommandError::Refused(redirect));
        }
        let mut entry = leader.begin_entry()?;
        let repair = self.numbered(&mut entry, tenant)?;
        let savepoint = entry.writer.state.savepoint();
        let applied = self.apply(&mut entry, tenant, &repair);
        let recorded = applied.inspect_err(|_| entry.writer.state.rollback_to(savepoint))?;
        let request = repair.encode_to_vec();
        let record = NewRecord {
            tenant,
            caller: &repair.caller,
            method: METHOD,
            request: Sealed::impersonal(&request),
            ..platform_record(RecordKind::Repair, &entry.writer.without_session())
        };
        entry.add_record(record, &recorded)?;
        Ok(Response::bytes(request))
    }
}

impl RecordRepair {
    fn numbered(
        &self,
        entry: &mut EntryContext<'_>,
        tenant: TenantId,
    ) -> Result<Repair, CommandError> {
        let writer = &mut *entry.writer;
        let last = list(&writer.state, tenant, u64::MAX, 1)?.pop().unwrap_or_default();
        if last.number >= REPAIRS_MAX {
            let message = format!("the tenant has {REPAIRS_MAX} repairs, the limit; use a feature");
            return refuse(Code::FailedPrecondition, message);
        }
        let row = writer.requests.tenants.get(&writer.state, tenant)?;
        Ok(Repair {
            number: last.number + 1,
            time: writer.open.time.0,
            first_event: row.map_or(0, |row| row.last_event) + 1,
            events: self.events.len() as u64,
            ..self.repair.clone()
        })
    }

    /// Writes in the order of a follower: the rows of the record, and then those of its events.
    fn apply(
        &self,
        entry: &mut EntryContext<'_>,
        tenant: TenantId,
        stored: &Repair,
    ) -> Result<RecordedEvents, CommandError> {
        let place = entry.place(tenant);
        stored.apply(entry, place)?;
        let writer = &mut *entry.writer;
        let last_id = repair::last_id(&writer.state, tenant)?;
        let budget = writer.limits.budget;
        let context = Context {
            tenant,
            now: place.time,
            seed: 0,
            budget,
            caller: &ANONYMOUS,
            trigger: onebox_service::Trigger::None,
        };
        let mut recorded = RecordedEvents::default();
        if mutant("repair loses its events") && self.expected.values.is_none() {
            return Ok(recorded);
        }
        let effects = repair::record(
            &*writer.service,
            &self.events,
            &mut writer.state,
            &context,
            &mut recorded,
        );
        writer.rows_used += recorded.rows_used();
        match effects {
            Ok(_) if self.last_id.is_some_and(|id| id < last_id) => {
                Err(CommandError::Refused(outdated_with_ids()))
            }
            Ok(it) if it.meet(&self.expected) => Ok(recorded),
            Ok(_) => Err(CommandError::Refused(outdated())),
            Err(failure) => Err(CommandError::Refused(repair::refusal_of(failure)?)),
        }
    }
}

impl MessageRecord for Repair {
    const KIND: RecordKind = RecordKind::Repair;
    const DESCRIPTION: &'static str = "a repair";

    fn apply(&self, entry: &mut EntryContext<'_>, place: Place) -> Result<(), Fault> {
        let row = self.encode_to_vec();
        rows::put(&mut entry.writer.state, place.tenant, REPAIR, &self.number, &row)?;
        rows::put(&mut entry.writer.state, place.tenant, REPAIR_NAME, &self.name, &row)
    }
}

fn decode(row: &[u8]) -> Repair {
    Repair::decode(row).expect("the rows of repairs are valid")
}
