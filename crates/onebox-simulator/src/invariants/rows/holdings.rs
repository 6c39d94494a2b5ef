//! Lists the places in the state of a tenant that have sealed values.

use std::ops::ControlFlow;

use onebox_service::delivery_rows::DeliveryRow;
use onebox_service::journal::{Run, WorkflowAdvanced};
use onebox_service::message::MessageSent;
use onebox_service::outside_call::EndpointCalled;
use onebox_service::personal::{Stored, may_be_sealed};
use onebox_service::timer::{self, TimerId, TimerSet};
use onebox_service::{Event, Fault, Keyspace, Schema, Sealed, TenantId, keyspace};

use crate::invariants::tenants::history::History;

/// A message with sealed values. A row of the platform has the form of the event that writes it.
pub(crate) struct Holding {
    /// The kind of place, for messages and the summary.
    pub(crate) place: &'static str,
    pub(crate) kind: Stored<'static>,
    pub(crate) bytes: Vec<u8>,
}

/// The place of the journal of an open run.
pub(crate) const RUN: &str = "a run";

/// Returns the rows, timers, waiting calls and messages, and the journals of open runs.
pub(crate) fn list(
    space: &dyn Keyspace,
    schema: &Schema,
    (tenant, history): (TenantId, &History),
) -> Result<Vec<Holding>, Fault> {
    let mut all = Vec::new();
    for table in schema.tables.iter().filter(|table| !table.is_canvas) {
        let has_lookup = table.indexes.iter().any(|index| index.personal != 0);
        let place = if has_lookup { "a row with a lookup" } else { "a row" };
        let [from, to] = [0, 1].map(|index| keyspace::key(tenant, table.id, index, &()));
        space.scan(&from, &to, &mut |_, row| {
            all.push(Holding { place, kind: Stored::Row(table.row), bytes: row.to_vec() });
            ControlFlow::Continue(())
        })?;
    }
    timer::list(space, tenant, TimerId(0), &mut |timer| {
        let request = timer.request.map(|it| it.map(Sealed::into_stored));
        all.push(holding("a timer", &TimerSet { request, ..TimerSet::default() }));
        ControlFlow::Continue(())
    })?;
    let calls = EndpointCalled::all(space, tenant, usize::MAX)?;
    all.extend(calls.into_iter().map(|it| holding("a waiting call", &it.map(Sealed::into_stored))));
    let messages = MessageSent::all(space, tenant, usize::MAX)?;
    all.extend(
        messages.into_iter().map(|it| holding("a waiting message", &it.map(Sealed::into_stored))),
    );
    for open in history.runs.open() {
        let Some(run) = Run::get(space, tenant, &open.id)? else { continue };
        let entries = run.journal(space, tenant)?;
        let run = run.map(Sealed::into_stored);
        let entries = entries.into_iter().map(|it| it.map(Sealed::into_stored)).collect();
        all.push(holding(RUN, &WorkflowAdvanced { run, entries, new_ids: Vec::new() }));
    }
    all.retain(|holding| may_be_sealed(&holding.bytes));
    Ok(all)
}

fn holding<E: Event>(place: &'static str, event: &E) -> Holding {
    Holding { place, kind: Stored::Event(E::ID), bytes: event.encode_to_vec() }
}
