//! Checks the compaction rules of a service with the events of a spec, and describes wrong rules.
//!
//! The check uses the compactor, the replay and the comparison of `archive compact`.

use onebox_copies::WrongRule;
use onebox_copies::event_replay::{EventReplay, RowDifference, compare_tables};
use onebox_service::compaction::{self, Cursor, StreamEvent};
use onebox_service::{Failure, Keyspace, Service, TenantId};
use onebox_store::state::State;
use prost_reflect::{FieldDescriptor, ReflectMessage};

use crate::catalogue::decode;
use crate::sandbox::failure_text;
use crate::{Catalogue, text};

/// Describes the effect of a wrong rule. A differing row is shown with both of its values.
#[must_use]
pub fn describe(catalogue: &Catalogue, effect: &WrongRule) -> String {
    match effect {
        WrongRule::RuleFailed(message) => format!("a compaction rule failed for {message}"),
        WrongRule::ApplyFailed(message) => format!("cannot apply the compacted {message}"),
        WrongRule::Row(row) => describe_row(catalogue, row),
    }
}

fn describe_row(catalogue: &Catalogue, difference: &RowDifference) -> String {
    let RowDifference { table, expected, replayed } = difference;
    // A later push may have removed the table.
    if catalogue.schema.tables.iter().all(|known| known.row != table.row) {
        return format!("the first differing row is in table {}", table.name);
    }
    let rows = [expected, replayed]
        .map(|row| row.as_ref().map(|bytes| decode(catalogue.message(table.row), bytes)));
    let key = rows.iter().flatten().flatten().next().map_or_else(String::new, |row| {
        let fields = table.key.iter().filter_map(|it| row.descriptor().get_field_by_name(it.name));
        let shown = |field: FieldDescriptor| {
            format!("{}: {}", field.name(), text::value(&row.get_field(&field), &field.kind()))
        };
        Vec::from_iter(fields.map(shown)).join(" ")
    });
    let [expected, replayed] = rows.map(|row| match row {
        None => "no such row".to_owned(),
        Some(row) => row.map_or_else(|error| error, |row| text::on_one_line(catalogue, &row)),
    });
    format!(
        "the first differing row is in table {}\n  key:       {key}\n  original:  {expected}\n  \
         compacted: {replayed}",
        table.name
    )
}

/// Compacts each list of events together with the result for the lists before, as consecutive
/// compactions do. The last result must write the rows in `expected`. Leaves `empty` unchanged.
pub(crate) fn check(
    service: &dyn Service,
    (empty, expected): (&mut State, &dyn Keyspace),
    tenant: TenantId,
    lists: &[&[StreamEvent]],
) -> Result<(), WrongRule> {
    let mut stream = Vec::new();
    for list in lists {
        let events = [&stream[..], list].concat();
        let compacted = empty.with_rollback(|groups| {
            for (position, event) in (0..).zip(events) {
                compaction::add(service, groups, (tenant, position), event)?;
            }
            Cursor::new(tenant).read(groups, usize::MAX).map_err(Failure::Fault)
        });
        stream = compacted.map_err(|failure| WrongRule::RuleFailed(failure_text(failure)))?;
    }
    let difference = apply_and_compare(service, (empty, expected), tenant, &stream);
    difference.map_err(WrongRule::ApplyFailed)?.map_or(Ok(()), |row| Err(WrongRule::Row(row)))
}

/// Returns the first row that the events write differently than in `expected`.
pub(crate) fn apply_and_compare(
    service: &dyn Service,
    (empty, expected): (&mut State, &dyn Keyspace),
    tenant: TenantId,
    events: &[StreamEvent],
) -> Result<Option<RowDifference>, String> {
    let compared = empty.with_rollback(|rows| {
        let version = *service.versions().end();
        let mut replay = EventReplay::begin(service, rows, version).map_err(Failure::Fault)?;
        replay.apply(rows, tenant, events)?;
        compare_tables(service.schema(), tenant, [expected, rows], &mut Default::default())
            .map_err(Failure::Fault)
    });
    compared.map_err(failure_text)
}
