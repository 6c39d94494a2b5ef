//! Runs a repair on a view, and compares the result with the plan of an earlier preview.
//!
//! A plan is `TIME-EVENTS-VALUES`. A function receives the same time and random numbers in both
//! runs, so it records other events only if it reads other rows. With `skip_ids`, the plan ends
//! with the last skipped id, so that the function also receives the same ids.

use onebox_admin::{NewRepair, RepairResult, RepairedRow};
use onebox_replica::Limits;
use onebox_replica::capabilities::repairs::{RecordRepair, Repair, outdated, outdated_with_ids};
use onebox_service::execute::RecordedEvents;
use onebox_service::personal::{Opener, PersonalFields, Stored};
use onebox_service::pushed::{Script, active_schema};
use onebox_service::repair::{self, ChangedRow, Effects, Expectation, RepairEvent, TimedFields};
use onebox_service::{
    Budget, Bytes, Caller, Context, Failure, Outcome, Refusal, Schema, Sealed, TenantId, Time,
};
use prost::Message;
use serde_json::Value;

use super::events_file::EventTypes;
use crate::admin_api::limits::{REPAIR_BYTES_MAX, REPAIRED_ROWS_MAX};
use crate::admin_api::overlay::Overlay;
use crate::admin_api::sql::frozen::Frozen;
use crate::admin_api::{MessageFormat, invalid, rejected, unreadable};

/// The distance between the two times at which `apply` runs. It changes a time of any precision up
/// to minutes.
const LATER_MICROS: u64 = 61_001_001;
/// The ids that `skip_ids` leaves to requests. They count towards the budget `new_ids_max`.
const SKIPPED_IDS: u64 = 40_000;

pub(super) struct Preview {
    pub(super) frozen: Frozen,
    pub(super) format: MessageFormat,
    pub(super) limits: Limits,
    pub(super) caller: String,
    pub(super) new: NewRepair,
}

pub(super) enum Step {
    Show(RepairResult),
    /// The repair has taken effect earlier.
    Repeat(Repair),
    Record(RecordRepair),
}

#[derive(Clone, Copy)]
struct Plan {
    time: u64,
    /// Also covers the tenant, the name, and the outline of the effects.
    events: u64,
    values: u64,
    last_skipped_id: Option<u64>,
}

/// A preview with the facts that it has read from its view.
struct Trial<'t> {
    preview: &'t Preview,
    schema: &'static Schema,
    types: EventTypes,
    context: Context<'t>,
}

impl Preview {
    pub(super) fn run(&self) -> Outcome<Step> {
        let Frozen { handle, view, .. } = &self.frozen;
        let schema = active_schema(&**handle.service(), view).map_err(unreadable)?;
        let caller = Caller { name: self.caller.clone(), roles: Vec::new(), has_all_roles: true };
        let context = Context {
            tenant: self.frozen.tenant()?,
            now: handle.log_time_estimate().max(view.position().time),
            seed: 0,
            budget: self.limits.budget,
            caller: &caller,
            trigger: onebox_service::Trigger::None,
        };
        Trial { preview: self, schema, types: EventTypes::of(schema), context }.run()
    }
}

impl Plan {
    fn parse(text: &str) -> Outcome<Option<Plan>> {
        match Vec::from_iter(text.split('-').map(|part| u64::from_str_radix(part, 16)))[..] {
            _ if text.is_empty() => Ok(None),
            [Ok(time), Ok(events), Ok(values)] => {
                Ok(Some(Plan { time, events, values, last_skipped_id: None }))
            }
            [Ok(time), Ok(events), Ok(values), Ok(id)] => {
                Ok(Some(Plan { time, events, values, last_skipped_id: Some(id) }))
            }
            _ => Err(invalid("the plan is invalid; copy it from a preview")),
        }
    }
}

impl Trial<'_> {
    fn run(&self) -> Outcome<Step> {
        let Preview { frozen: Frozen { name: tenant, view, .. }, new, caller, .. } = self.preview;
        let shown = Plan::parse(&new.plan)?;
        let has_function = !new.script.is_empty();
        if has_function && !new.events.is_empty() {
            return Err(invalid("use either the field events or the field script"));
        }
        let skips_ids = new.skip_ids == Some(true);
        if skips_ids && !has_function {
            return Err(invalid("a file of events draws no ids; remove --skip-ids"));
        }
        let mut events = if has_function { Vec::new() } else { self.events_of_file()? };
        let repair = Repair {
            name: new.name.clone(),
            caller: caller.clone(),
            reason: new.reason.clone(),
            fingerprint: hash(&new.script, &events),
            ..Repair::default()
        };
        if let Some(stored) = repair.look_up(view, self.tenant()).map_err(unreadable)?? {
            return Ok(Step::Repeat(stored));
        }
        let time = shown.map_or(self.context.now.0, |plan| plan.time);
        let drawn = repair::last_id(view, self.tenant()).map_err(unreadable)?;
        let ahead = drawn.saturating_add(SKIPPED_IDS);
        let last_skipped_id = shown.map_or(skips_ids.then_some(ahead), |plan| plan.last_skipped_id);
        let last_id = last_skipped_id.map_or(drawn, |id| id.clamp(drawn, ahead));
        if has_function {
            events = self.events_of_function(time, last_id)?;
        }
        let (effects, mut expected) = self.effects(&events)?;
        let outline = format!("{tenant} {} {}", new.name, expected.outline);
        let plan = Plan {
            time,
            events: hash(&outline, &events),
            values: expected.values.unwrap_or(0),
            last_skipped_id,
        };
        let Some(shown) = shown else {
            return self.show(plan, &events, &effects, &expected).map(Step::Show);
        };
        let draws_ids = has_function && effects.new_id.is_some();
        if shown.events != plan.events {
            let may_skip = draws_ids && last_skipped_id.is_none();
            return Err(if may_skip { outdated_with_ids() } else { outdated() });
        }
        expected.values = (!new.allow_other_values).then_some(shown.values);
        let last_id = draws_ids.then_some(last_id);
        Ok(Step::Record(RecordRepair { tenant: tenant.clone(), repair, events, expected, last_id }))
    }

    fn tenant(&self) -> TenantId {
        self.context.tenant
    }

    fn events_of_file(&self) -> Outcome<Vec<RepairEvent>> {
        let mut events = self.types.read(&self.preview.new.events)?;
        let Some(personal) = PersonalFields::of(self.schema) else { return Ok(events) };
        for event in &mut events {
            let name = self.types.message(event.id).full_name();
            let sealed = personal.seal(&self.preview.frozen.view, self.tenant(), name, &event.data);
            event.data = sealed.map_err(refusal)?.into_owned();
        }
        Ok(events)
    }

    /// A function may read as much as a query, because it does not run on the writer.
    fn events_of_function(&self, time: u64, last_id: u64) -> Outcome<Vec<RepairEvent>> {
        let Preview { frozen: Frozen { handle, view, .. }, new, limits, .. } = self.preview;
        let Budget { rows_read_max, scan_steps_max, .. } = limits.query_budget;
        let budget = Budget { rows_read_max, scan_steps_max, ..limits.budget };
        let context = Context { now: Time(time), seed: time, budget, ..self.context };
        let function = Script { text: &new.script, source_map: &new.source_map };
        let mut rows = Overlay::new(view.clone());
        repair::events_of_function(&**handle.service(), function, last_id, &mut rows, &context)
            .map_err(refusal)
    }

    fn effects(&self, events: &[RepairEvent]) -> Outcome<(Effects, Expectation)> {
        let Frozen { handle, view, .. } = &self.preview.frozen;
        let after = |micros: u64| {
            let context = Context { now: Time(self.context.now.0 + micros), ..self.context };
            let mut rows = Overlay::new(view.clone());
            let recorded = &mut RecordedEvents::default();
            repair::record(&**handle.service(), events, &mut rows, &context, recorded)
                .map_err(refusal)
        };
        // The rows of the last entry can contain the time of the view.
        let effects = after(1)?;
        check_size(events, &effects.rows)?;
        let expected = effects.expectation(&after(1 + LATER_MICROS)?).ok_or_else(|| {
            rejected("apply would change other rows in a minute than now; repeat the command later")
        })?;
        Ok((effects, expected))
    }

    fn show(
        &self,
        plan: Plan,
        events: &[RepairEvent],
        effects: &Effects,
        expected: &Expectation,
    ) -> Outcome<RepairResult> {
        let events = events.iter().map(|event| {
            let message = self.types.message(event.id);
            let data = self.json(message.full_name(), &event.data)?;
            Ok(onebox_admin::RepairEvent { r#type: message.name().to_owned(), data })
        });
        let rows = effects.rows.iter().zip(&expected.timed);
        let skipped = plan.last_skipped_id.map(|id| format!("-{id:x}")).unwrap_or_default();
        Ok(RepairResult {
            recorded: None,
            plan: format!("{:x}-{:x}-{:x}{skipped}", plan.time, plan.events, plan.values),
            events: events.collect::<Outcome<_>>()?,
            rows: rows.map(|(row, timed)| self.show_row(row, timed)).collect::<Outcome<_>>()?,
        })
    }

    fn show_row(&self, row: &ChangedRow, timed: &TimedFields) -> Outcome<RepairedRow> {
        let table = self.schema.tables.iter().find(|table| table.id == row.table);
        let table = table.expect("apply writes only tables of the active schema");
        let json =
            |row: Option<&Bytes>| row.map_or(Ok(Value::Null), |row| self.json(table.row, row));
        let message = self.types.pool.get_message_by_name(table.row);
        let name =
            |number: &u32| Some(message.as_ref()?.get_field(*number)?.json_name().to_owned());
        Ok(RepairedRow {
            table: table.name.to_owned(),
            before: json(row.before.as_ref())?,
            after: json(row.after.as_ref())?,
            timed_fields: timed.numbers.iter().filter_map(name).collect(),
        })
    }

    fn json(&self, name: &str, stored: &[u8]) -> Outcome<Value> {
        let view = &self.preview.frozen.view;
        let opener = Opener::with_fields(PersonalFields::of(self.schema), view, self.tenant());
        let opened =
            opener.open(Stored::Row(name), Sealed::from_stored(stored)).map_err(unreadable)?;
        Some((self.preview.format)(name, &opened)).filter(|json| !json.is_null()).ok_or_else(|| {
            rejected(format!("cannot show a {name}: JSON has no form for one of its values"))
        })
    }
}

fn check_size(events: &[RepairEvent], rows: &[ChangedRow]) -> Outcome<()> {
    let values = rows.iter().flat_map(|row| [&row.before, &row.after]).flatten();
    let bytes: usize = values.map(|it| it.len()).chain(events.iter().map(|it| it.data.len())).sum();
    if rows.len() > REPAIRED_ROWS_MAX || bytes > REPAIR_BYTES_MAX {
        return Err(invalid(format!(
            "the repair has {} rows and {bytes} bytes, and the limits are {REPAIRED_ROWS_MAX} and \
             {REPAIR_BYTES_MAX}; split it",
            rows.len()
        )));
    }
    Ok(())
}

fn hash(text: &str, events: &[RepairEvent]) -> u64 {
    let mut hasher = blake3::Hasher::new_keyed(blake3::hash(text.as_bytes()).as_bytes());
    for event in events {
        hasher.update(&event.encode_length_delimited_to_vec());
    }
    let mut first = [0; 8];
    hasher.finalize_xof().fill(&mut first);
    u64::from_le_bytes(first)
}

fn refusal(failure: Failure) -> Refusal {
    repair::refusal_of(failure).unwrap_or_else(unreadable)
}
