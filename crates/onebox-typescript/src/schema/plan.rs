//! Describes the changes of the tables in a push, for its author.

use onebox::generic_server::{Survey, TablePlan};
use onebox_service::EventId;
use onebox_service::difference::Effect;
use onebox_service::pushed::ServiceChange;

use super::change::difference;
use super::fill::{Fate, fates, is_forbidden};
use super::table::Table;
use super::{LoadedSchema, losses};

/// The registry has the summaries of all listed versions in one row.
const SUMMARY_BYTES_MAX: usize = 2_000;

/// Lists the changes with their costs.
pub(crate) fn changes(
    was: &LoadedSchema,
    now: &LoadedSchema,
    survey: &mut Survey<'_>,
) -> TablePlan {
    let mut plan = TablePlan::default();
    plan.add_routes([&was.info, &now.info]);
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
                for change in difference([was, now], [&old.layout.row, &new.layout.row]).changes {
                    let path = &change.path;
                    if is_forbidden(&change, usize::from(!change.is_column())) {
                        let rows = survey.rows(&old.outline());
                        plan.add(&new.outline(), format!("checks {path} in {rows}"));
                    } else if change.effect == Effect::GainsPresence {
                        plan.add(
                            &new.outline(),
                            format!("{path} is optional; the stored rows keep their values"),
                        );
                    }
                }
                if new.from_rows.is_some() {
                    let text = "is converted already; its `from_rows` and `convert` have no further effect, \
                                unless you give it an unused id";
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
        let Fate::Kept([old, new]) = fate else { continue };
        let back = difference([now, was], [&new.layout.row, &old.layout.row]).changes;
        let checked = back.iter().filter(|it| is_forbidden(it, usize::from(!it.is_column())));
        ends.extend(
            checked
                .filter(|it| it.effect.extends())
                .map(|it| format!("a row of {} without a value in {}", new.info.name, it.path)),
        );
        let [old, new] = [old, new].map(Table::outline);
        let lost = old.unique_keys_beyond(&new);
        ends.extend(
            lost.map(|index| format!("a duplicate of ({}) in {}", old.names(index), new.name)),
        );
    }
    if ends.is_empty() {
        "can be undone".to_owned()
    } else {
        format!("can be undone until {}", ends.join(", or "))
    }
}

/// Returns the plan of a push for the list of versions, without the sizes of the tables.
pub(crate) fn summary(was: &LoadedSchema, now: &LoadedSchema, change: &ServiceChange) -> String {
    let mut plan = changes(was, now, &mut Survey::without_cluster());
    (plan.losses, plan.rollback) = (losses::between(was, now), rollback(was, now, change));
    let text = plan.to_text("push");
    text[..text.floor_char_boundary(SUMMARY_BYTES_MAX)].to_owned()
}
