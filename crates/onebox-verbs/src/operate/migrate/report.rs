//! Describes the progress of a migration.

use std::collections::BTreeMap;
use std::fmt::Write;

use onebox_service::migration::progress::{Phase, Stage, TenantProgress};
use onebox_service::migration::{Kind, Migration};
use onebox_service::{Schema, TableInfo, Time, Timestamp};
use onebox_tools::migration::{ListedTenant, Listing};
use serde_json::{Value, json};

use crate::terminal::{Step, grouped};

/// The tenants that the status names for each phase, and with problems.
const NAMED_MAX: usize = 10;

/// Returns the tenants of the partitions whose migration runs or is being cancelled.
pub(super) fn migrating_tenants(
    listings: &[Listing],
) -> impl Iterator<Item = (u32, &ListedTenant, &TenantProgress)> {
    let is_migrating = |(_, it): &(u32, &Listing)| {
        matches!(it.partition.stage(), Stage::Running | Stage::Cancelling)
    };
    (0..).zip(listings).filter(is_migrating).flat_map(|(partition, listing)| {
        listing.tenants.iter().filter_map(move |it| Some((partition, it, it.progress.as_ref()?)))
    })
}

fn describe(phase: Phase) -> &'static str {
    match phase {
        Phase::Old => "old tables",
        Phase::Comparing => "old tables, comparing",
        Phase::Ready => "old tables, ready to switch",
        Phase::Converting => "new tables, converting",
        Phase::Switched => "new tables",
        Phase::Restoring => "new tables, restoring old rows",
        Phase::Discarding => "old tables, deleting new rows",
        Phase::Filling => "old tables, filling",
    }
}

/// Returns the names in each phase. Omits tenants without events: each partition has an id for the
/// tenant `default`.
fn by_phase(listings: &[Listing]) -> BTreeMap<Phase, Vec<&str>> {
    let mut phases: BTreeMap<Phase, Vec<&str>> = BTreeMap::new();
    for (_, tenant, progress) in migrating_tenants(listings).filter(|it| it.1.last_event > 0) {
        phases.entry(progress.phase()).or_default().push(&tenant.name);
    }
    phases
}

/// Describes the work that is done, if there is any.
fn work(listings: &[Listing]) -> Option<Step> {
    let (mut converted, mut replayed, mut events) = (0, 0, 0);
    for (_, tenant, progress) in migrating_tenants(listings) {
        converted += progress.converted;
        replayed += progress.events.last_event + progress.events.compacted;
        let is_replaying = progress.phase() == Phase::Old;
        events += if is_replaying { tenant.last_event } else { progress.events.last_event };
    }
    // Small tenants fill their tables while the events of a large one are replayed.
    if converted > 0 && !(1..events).contains(&replayed) {
        // The number of old rows is unknown, so the share counts tenants.
        let phases = Vec::from_iter(migrating_tenants(listings).map(|(_, _, it)| it.phase()));
        let is_working =
            |it: &&Phase| matches!(it, Phase::Converting | Phase::Restoring | Phase::Filling);
        let (all, working) = (phases.len() as u64, phases.iter().filter(is_working).count() as u64);
        let is_fill = listings.iter().any(|it| it.partition.fill.is_some());
        return Some(Step::of(
            all - working,
            all,
            format!("{} rows {}", grouped(converted), if is_fill { "read" } else { "converted" }),
        ));
    }
    let text = format!("{} of {} events replayed", grouped(replayed), grouped(events));
    (replayed > 0).then(|| Step::of(replayed, events, text))
}

pub(super) fn progress(listings: &[Listing]) -> Step {
    let phases = by_phase(listings).into_iter();
    let phases =
        phases.map(|(phase, names)| format!("tenants with {}: {}", describe(phase), names.len()));
    let is_disk_low = listings.iter().any(|listing| listing.is_disk_low);
    let waits = is_disk_low.then(|| "waiting for disk space".to_owned());
    let (share, work) = work(listings).map_or((None, None), |it| (it.share, Some(it.text)));
    Step { share, text: Vec::from_iter(work.into_iter().chain(phases).chain(waits)).join("; ") }
}

/// Returns the output of `migrate status --json`.
pub(super) fn to_json(schema: &'static Schema, listings: &[Listing]) -> Value {
    let partitions = listings.iter().map(|listing| {
        json!({
            "activeVersion": listing.active_version,
            "pendingVersion": Migration::after(schema, listing.active_version).map(|it| it.version),
            "stage": match listing.partition.stage() {
                Stage::Idle => "idle",
                Stage::Running => "running",
                Stage::Cancelling => "cancelling",
                Stage::Finished => "finished",
            },
            "layout": format!("{:016x}", listing.partition.layout),
            "nextLayout": listing.partition.deployment().map(|it| format!("{:016x}", it.next)),
            "isDiskLow": listing.is_disk_low,
            "comparedRequests": listing.compared.requests,
            "differentRequests": listing.compared.different,
        })
    });
    let tenants = migrating_tenants(listings).filter(|it| it.1.last_event > 0);
    let tenants = tenants.map(|(partition, tenant, progress)| {
        json!({
            "name": tenant.name,
            "partition": partition,
            "phase": match progress.phase() {
                Phase::Old => "old",
                Phase::Comparing => "comparing",
                Phase::Ready => "ready",
                Phase::Converting => "converting",
                Phase::Switched => "switched",
                Phase::Restoring => "restoring",
                Phase::Discarding => "discarding",
                Phase::Filling => "filling",
            },
            "convertedRows": progress.converted,
            "replayedEvents": progress.events.last_event + progress.events.compacted,
            "problem": progress.problem.as_ref().map(|it| it.describe(schema)),
            "noWayBack": progress.no_way_back.as_ref().map(|it| it.describe(schema)),
        })
    });
    json!({ "partitions": Value::from_iter(partitions), "tenants": Value::from_iter(tenants) })
}

/// Returns the output of `migrate status`.
pub(super) fn status(schema: &'static Schema, listings: &[Listing]) -> String {
    let active = listings.iter().map(|listing| listing.active_version).min().unwrap_or_default();
    let migration = Migration::after(schema, active);
    let mut out = migration.map(headline).unwrap_or_default();
    for (number, Listing { active_version, partition, is_disk_low, awaited, .. }) in
        listings.iter().enumerate()
    {
        let stage = match partition.stage() {
            Stage::Idle if Migration::after(schema, *active_version).is_some() => {
                "the migration is not started".to_owned()
            }
            Stage::Idle if partition.dropped.iter().any(|it| it.wipe_at == 0) => {
                "no migration is pending; unused rows are being deleted".to_owned()
            }
            Stage::Idle => "no migration is pending".to_owned(),
            Stage::Running if partition.deployment().is_some() => match partition.wants_new {
                true if awaited.is_empty() => {
                    "the deployment ends with the other partitions".to_owned()
                }
                true => format!("both builds can serve; the deployment waits for {awaited}"),
                false => {
                    "the tables of the next build fill; `migrate prepare` completes that".to_owned()
                }
            },
            Stage::Running if let Some(fill) = &partition.fill => {
                let is_stopped = fill.order.as_ref().is_some_and(|it| it.is_stopped);
                let state = if is_stopped { "has stopped; repeat its command" } else { "runs" };
                format!("the fill for version {} {state}", fill.module())
            }
            Stage::Running => {
                let rate = grouped(partition.rows_per_second.into());
                let condition = if partition.is_rate_flexible { " beside writes" } else { "" };
                format!("the migration runs at up to {rate} rows per second{condition}")
            }
            Stage::Cancelling => "the migration is being cancelled".to_owned(),
            Stage::Finished if partition.fill.is_some() => {
                "unused rows are being deleted".to_owned()
            }
            Stage::Finished => format!(
                "the old rows are sealed, and wiped from {}",
                Timestamp::from(Time(partition.wipe_at))
            ),
        };
        let waits = if *is_disk_low { "; it waits for disk space" } else { "" };
        let _ =
            writeln!(out, "partition {number}: version {active_version} is active; {stage}{waits}");
    }
    for (name, table) in listings.iter().take(1).flat_map(|it| it.partition.exportable_tables()) {
        let until = Timestamp::from(Time(table.wipe_at));
        let _ = writeln!(out, "`export --dropped {name}` reads that table until {until}");
    }
    if listings.iter().all(|it| it.is_prepared) {
        return out;
    }
    for (phase, names) in by_phase(listings) {
        let more =
            names.len().checked_sub(NAMED_MAX + 1).map(|more| format!(" and {} more", more + 1));
        let named = names[..names.len().min(NAMED_MAX)].join(", ");
        let _ = writeln!(out, "{}: {named}{}", describe(phase), more.unwrap_or_default());
    }
    out.extend(work(listings).map(|work| work.text + "\n"));
    if migration.is_some_and(|it| it.kind == Kind::Rebuild) && !by_phase(listings).is_empty() {
        out += &comparison(listings);
    }
    out + &obstacles(schema, listings)
}

fn headline(migration: Migration) -> String {
    let names = |tables: &mut dyn Iterator<Item = &'static TableInfo>| {
        tables.map(|table| table.name).collect::<Vec<_>>().join(", ")
    };
    let (new, old) = (names(&mut migration.new_tables()), names(&mut migration.old_tables()));
    match migration.kind {
        Kind::Conversion => format!("version {} converts {old} to {new}\n", migration.version),
        Kind::Rebuild if new.is_empty() => format!("version {} drops {old}\n", migration.version),
        Kind::Rebuild => {
            let replaced = if old.is_empty() { old } else { format!(", in place of {old}") };
            format!("version {} builds {new} from the events{replaced}\n", migration.version)
        }
    }
}

fn comparison(listings: &[Listing]) -> String {
    let compared = || listings.iter().map(|listing| &listing.compared);
    let requests = grouped(compared().map(|it| it.requests).sum());
    let different = grouped(compared().map(|it| it.different).sum());
    let first = compared().find(|it| it.different > 0).map(|it| format!(", first {}", it.first));
    format!("{requests} requests compared, {different} differ{}\n", first.unwrap_or_default())
}

fn obstacles(schema: &Schema, listings: &[Listing]) -> String {
    let lines = migrating_tenants(listings).flat_map(|(_, tenant, progress)| {
        let obstacles =
            [("has failed", &progress.problem), ("has no way back", &progress.no_way_back)];
        obstacles.into_iter().filter_map(|(what, obstacle)| {
            Some(format!(
                "tenant {} {what}: {}\n",
                tenant.name,
                obstacle.as_ref()?.describe(schema)
            ))
        })
    });
    lines.take(NAMED_MAX).collect()
}
