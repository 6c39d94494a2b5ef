//! Gives the repairs of the operator events, and checks that these take effect exactly once.
//!
//! Each attempt writes registers of its own, which no client uses. The reason of the repair names
//! the first one, so the stored repairs determine the registers that must exist.

use std::ops::{ControlFlow, Range};

use onebox_replica::capabilities::repairs::{self, RecordRepair};
use onebox_service::repair::{ChangedRow, Effects, Expectation, RepairEvent};
use onebox_service::{Bytes, Event, Fault, Keyspace, Row, Schema, TenantId, keyspace};
use prost::Message;

use super::cells::{Cell, Written};
use super::service::SCHEMA;
use crate::plan::Options;
use crate::plan::capabilities::Capability;

/// Above the registers of all timers.
const FIRST_REGISTER: u64 = 1 << 48;
const EVENTS: u64 = 2;

/// Returns true for `--registers --with repairs` without a migration, whose tables would change the
/// preview. A seed that merely draws the capability keeps its run.
pub(crate) fn have_events(options: &Options, schema: &Schema) -> bool {
    std::ptr::eq(schema, &raw const SCHEMA)
        && Capability::named("repairs").is_some_and(|it| options.with.has(it))
}

/// Adds events to a repair without any. An outdated preview stays outdated.
pub(crate) fn add_events(command: &mut RecordRepair, attempt: u64) {
    let first = FIRST_REGISTER + attempt * EVENTS;
    let event =
        |key| RepairEvent { id: Written::ID.0, data: Written { key, value: 1 }.encode_to_vec() };
    command.repair.reason = first.to_string();
    command.events = registers(first).map(event).collect();
    if Effects::default().meet(&command.expected) {
        let added = ChangedRow { table: Cell::TABLE, before: None, after: Some(Bytes::default()) };
        let shown = Effects { rows: vec![added; command.events.len()], new_id: None };
        let expected = shown.expectation(&shown).expect("the effects are equal");
        command.expected = Expectation { values: None, ..expected };
    }
}

/// Describes the difference between the stored repairs of a tenant and its registers.
pub(crate) fn difference(space: &dyn Keyspace, tenant: TenantId) -> Result<Option<String>, Fault> {
    let stored = repairs::list(space, tenant, u64::MAX, usize::MAX)?;
    let firsts = stored.iter().map(|it| it.reason.parse().expect("the reason is a register"));
    let mut expected = Vec::from_iter(firsts.flat_map(registers));
    expected.sort_unstable();
    let mut cells = Vec::new();
    let [from, to] =
        [FIRST_REGISTER, u64::MAX].map(|key| keyspace::key(tenant, Cell::TABLE, 0, &key));
    space.scan(&from, &to, &mut |_, row| {
        cells.push(Cell::decode(row).expect("apply has encoded the row"));
        ControlFlow::Continue(())
    })?;
    let is_right =
        cells.iter().map(|it| it.key).eq(expected) && cells.iter().all(|it| it.writes <= 1);
    Ok((!is_right).then(|| format!("{tenant} has the repairs {stored:?}, but the rows {cells:?}")))
}

fn registers(first: u64) -> Range<u64> {
    first..first + EVENTS
}
