//! The texts of `repair`. A preview omits no event and no row.

use onebox_admin::{Repair, RepairResult, RepairedRow};

use crate::terminal::table;

pub(super) fn preview(RepairResult { recorded, plan, events, rows }: &RepairResult) -> String {
    if let Some(repair) = recorded {
        return format!("nothing to do: the cluster has already recorded {}\n", summary(repair));
    }
    if events.is_empty() {
        return "nothing to do: the function records no events\n".to_owned();
    }
    let mut text = format!("events: {}\n", events.len());
    text.extend(events.iter().map(|event| format!("  {} {}\n", event.r#type, event.data)));
    text += &format!("changed rows: {}\n", rows.len());
    text.extend(rows.iter().map(row));
    text + &format!("plan: {plan}\n")
}

fn row(RepairedRow { table, before, after, timed_fields }: &RepairedRow) -> String {
    let values = [('-', before), ('+', after)].into_iter().filter(|(_, row)| !row.is_null());
    let text = String::from_iter(values.map(|(sign, row)| format!("  {sign} {table} {row}\n")));
    match &timed_fields[..] {
        [] => text,
        names => format!("{text}    depends on the time of the repair: {}\n", names.join(", ")),
    }
}

pub(super) fn summary(repair: &Repair) -> String {
    format!("the repair {} at {} (events: {})", repair.name, repair.time, repair.events)
}

pub(super) fn list(repairs: &[Repair]) -> String {
    let rows = repairs.iter().cloned().map(|it| {
        [it.time, it.name, it.caller, it.first_event.to_string(), it.events.to_string(), it.reason]
    });
    table(["time", "name", "caller", "first event", "events", "reason"], rows)
}
