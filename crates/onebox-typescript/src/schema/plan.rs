//! Describes the changes of the tables in a push, for its author.

use onebox::generic_server::{Survey, TablePlan};
use onebox_service::EventId;
use onebox_service::pushed::ServiceChange;

use super::fill::{Fate, fates};
use super::table::Table;
use super::{LoadedSchema, way_back};

/// Lists the changes with their costs.
pub(crate) fn changes(
    was: &LoadedSchema,
    now: &LoadedSchema,
    survey: &mut Survey<'_>,
) -> TablePlan {
    let mut plan = TablePlan::default();
    let fates = fates(was, now);
    let replays = fates.iter().any(|it| matches!(it, Fate::Replayed(..)));
    for fate in fates {
        match fate {
            Fate::Kept([old, new]) => {
                if replays && new.has_values_without_events() {
                    let text =
                        "keeps its backfilled or converted values, which the replay must not read";
                    plan.add(&new.outline(), text);
                }
                plan.add_kept([&old.outline(), &new.outline()], survey);
                if new.from_rows.is_some() {
                    let text = "is converted already; its `from_rows` and `convert` have no further effect";
                    plan.add(&new.outline(), text);
                }
                if new.is_from_events {
                    let text = "is replayed already; to repeat that with this `apply`, give it an unused id";
                    plan.add(&new.outline(), text);
                }
            }
            Fate::Replayed(old, new) => {
                let verb = if old.is_some() { "filled again" } else { "new; filled" };
                plan.add(&new.outline(), format!("{verb} from {}", survey.events()));
            }
            Fate::Converted { source, old, new } => {
                let Some(source) = source.map(Table::outline) else { continue };
                let work = format!("converts {} of {}", survey.rows(&source), source.name);
                plan.add(
                    &new.outline(),
                    match old {
                        Some(_) => format!("{work}; the former rows can be exported for 7 days"),
                        None => format!("new; {work}"),
                    },
                );
            }
            Fate::New(new) => plan.add(&new.outline(), "new and empty"),
            Fate::Dropped(old) => plan.add_dropped(&old.outline(), survey),
        }
    }
    plan
}

/// States how long `onebox rollback` can undo a change.
pub(crate) fn rollback(was: &LoadedSchema, now: &LoadedSchema, change: &ServiceChange) -> String {
    if was.ancestry.is_outdated() {
        return "cannot be undone, because this release cannot run the previous code".to_owned();
    }
    if !change.dependent_data.is_empty() {
        return format!("cannot be undone, because of {}", change.dependent_data);
    }
    let new = &change.new_data;
    let mut ends = Vec::from_iter(
        new.tables.iter().map(|id| format!("a write to {}", now.table(*id).info.name)),
    );
    ends.extend(
        new.events.iter().map(|id| format!("an event {}", now.info.event_name(EventId(*id)))),
    );
    for fate in fates(was, now) {
        let (Fate::Kept([old, new]) | Fate::Replayed(Some(old), new)) = fate else { continue };
        let [old, new] = [old, new].map(Table::outline);
        let lost = old.unique_keys_beyond(&new);
        ends.extend(
            lost.map(|index| format!("a duplicate of ({}) in {}", old.names(index), new.name)),
        );
    }
    let replays = way_back::fill(was, now).is_ok_and(|fill| fill.replays);
    let how = if replays { " by a replay with the running code" } else { "" };
    match ends.is_empty() {
        true => format!("can be undone{how}"),
        false => format!("can be undone{how} until {}", ends.join(", or ")),
    }
}
