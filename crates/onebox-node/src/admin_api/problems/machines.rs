//! The problems of slow or full machines.

use std::collections::BTreeSet;

use onebox_admin::{Partition, Problem};

use super::{Command, largest, new};
use crate::admin_api::actions::is_fit;
use crate::admin_api::limits::{LINK_MARGIN_MICROS, PROCESSOR_MICROS_MAX, SYNC_MICROS_MAX};
use crate::admin_api::report::{Cluster, Member};
use crate::directory::space::Volume;

const ENLARGE: &str = "Writes need a majority with space. Enlarge the volume. Or start a node with a larger \
                       disk, and run:";

/// The open segment, the one before it and the next one, with their default size.
const SHORTEST_LOG_BYTES: u64 = 200 << 20;

/// Reports the first partition in which no majority has space.
pub(super) fn of_refused_writes(cluster: &Cluster, command: Command<'_>) -> Option<Problem> {
    let is_full = |id: &&String| {
        cluster.member(id).is_some_and(|it| it.replicas().any(|replica| replica.is_disk_full))
    };
    let (full, voters) = cluster.partitions.iter().find_map(|Partition { voters, .. }| {
        let full = voters.iter().filter(is_full).count();
        let responding = voters.iter().filter_map(|id| cluster.member(id)?.report.as_ref()).count();
        (full > 0 && 2 * (responding - full) <= voters.len()).then_some((full, voters.len()))
    })?;
    let title = format!("Writes are refused: {full} of {voters} voters lack disk space");
    let advice = "Reads continue. The problem of each disk names its remedy. Afterwards, check:";
    Some(Problem {
        is_critical: true,
        ..new("writesRefused", title, advice, &command("cluster status"))
    })
}

/// Reports a `leader_zone` that is the zone of no node, as after a typing error.
pub(super) fn of_leader_zone(cluster: &Cluster, command: Command<'_>) -> Option<Problem> {
    let zones: Vec<_> =
        Option::from_iter(cluster.members.iter().map(|it| Some(&it.report.as_ref()?.zones)))?;
    let mut wanted = zones.iter().map(|it| &it.of_leaders).filter(|it| !it.is_empty());
    let unknown = wanted.find(|wanted| zones.iter().all(|it| it.own != **wanted))?;
    let known = BTreeSet::from_iter(zones.iter().map(|it| &it.own));
    let advice = format!(
        "The zones are {known:?}. Correct the setting on each node, and check the leaders:"
    );
    let title = format!("No node is in the leader_zone {unknown:?}");
    Some(new("leaderZoneEmpty", title, &advice, &command("cluster status")))
}

/// Names a node instead of its links, if all of them are slow.
pub(super) fn of_slow_links(cluster: &Cluster, command: Command<'_>) -> Vec<Problem> {
    let slow = |from: &Member, to: &Member| {
        let link = from.report.as_ref()?.round_trips.get(&to.id)?;
        let [now, usual] = [link.now, link.usual].map(|micros| micros / 1_000);
        (link.now > 2 * link.usual + LINK_MARGIN_MICROS)
            .then(|| format!("a round trip takes {now} ms instead of {usual}"))
    };
    let link = |one: &Member, other: &Member| {
        // A slow processor also delays the pings.
        let is_explained = [one, other].into_iter().any(|it| processor_delay(it).is_some());
        slow(one, other).or_else(|| slow(other, one)).filter(|_| !is_explained)
    };
    let network = |member: &Member| {
        let others = cluster.members.iter().filter(|other| other.id != member.id);
        let links: Vec<String> = Option::from_iter(others.map(|other| link(member, other)))?;
        links.into_iter().nth(1)
    };
    let advice = "Leaders move if another node commits twice as fast. Check the network and its other users. \
                  This command shows the leaders:";
    let mut problems = Vec::new();
    for member in &cluster.members {
        let titles = match network(member) {
            Some(times) => vec![format!("The network of {} is slow: {times}", member.address)],
            None => Vec::from_iter(cluster.members.iter().filter_map(|other| {
                let times = link(member, other)
                    .filter(|_| other.id > member.id && network(other).is_none())?;
                Some(format!(
                    "The link between {} and {} is slow: {times}",
                    member.address, other.address
                ))
            })),
        };
        let problem = |title| new("linkSlow", title, advice, &command("cluster status"));
        problems.extend(
            titles.into_iter().map(|it| Problem { node: member.id.clone(), ..problem(it) }),
        );
    }
    problems
}

pub(super) fn of_processor(member: &Member, node: &str, command: Command<'_>) -> Option<Problem> {
    let millis = processor_delay(member)? / 1_000;
    let title = format!("The processor of {node} is slow: it adds {millis} ms to a write");
    let advice = "Leaders move to faster nodes, if there are any. Check the processor quota of the node, and \
                  the other users of its machine. This command shows the leaders:";
    Some(new("processorSlow", title, advice, &command("cluster status")))
}

fn processor_delay(member: &Member) -> Option<u64> {
    Some(member.report.as_ref()?.processor_micros).filter(|it| *it > PROCESSOR_MICROS_MAX)
}

pub(super) fn of_disk(
    cluster: &Cluster,
    member: &Member,
    node: &str,
    command: Command<'_>,
) -> Option<Problem> {
    let sync = |member: &Member| largest(member, |replica| replica.sync_micros);
    let replace = command(&match cluster.is_placed() {
        true => format!("cluster remove {}", member.id),
        false => format!("cluster replace {} NEW", member.id),
    });
    let replicas = member.replicas().filter(|it| it.is_open).count() as u64;
    let volume = member.report.as_ref().and_then(|it| it.full_volume);
    let of_space = volume.map(|it| space_advice(it, replicas));
    let mut remedy = (
        "Check the disk and its other users. If it is faulty, start a new node, and run:",
        replace,
    );
    let (kind, condition) = if let stall @ 1.. = largest(member, |replica| replica.stall_micros) {
        ("diskHanging", format!("hangs: a sync began {} s ago", stall / 1_000_000))
    } else if member.replicas().any(|replica| replica.has_damaged_entries) {
        remedy.0 = "The node cannot serve some old events. Its log names the file. Start a new \
                    node, and run:";
        ("diskDamaged", "has damaged entries".to_owned())
    } else if member.replicas().any(|replica| replica.is_disk_full) {
        remedy.0 = of_space.as_deref().unwrap_or(ENLARGE);
        ("diskFull", "is nearly full".to_owned())
    } else if sync(member) > SYNC_MICROS_MAX {
        let leads = cluster.partitions.iter().any(|it| it.leader.as_ref() == Some(&member.id));
        let faster = cluster.members.iter().find(|other| {
            cluster.is_voter(other) && is_fit(cluster, other) && sync(other) <= SYNC_MICROS_MAX
        });
        if let Some(faster) = faster.filter(|_| leads) {
            let advice = "Every write waits for the disk of the leader. Transfer the leadership:";
            remedy = (advice, command(&format!("cluster transfer {}", faster.id)));
        }
        ("diskSlow", format!("is slow: a sync takes {} ms", sync(member) / 1_000))
    } else {
        return None;
    };
    Some(new(kind, format!("The disk of {node} {condition}"), remedy.0, &remedy.1))
}

/// Lists the parts of a full volume, and the remedy for the largest one.
fn space_advice(Volume { data, outside, free, lacks_inodes }: Volume, replicas: u64) -> String {
    if lacks_inodes {
        return format!(
            "The volume has no free inodes (`df -i`). Remove files of other programs. {ENLARGE}"
        );
    }
    let can_shorten = data.log > replicas * SHORTEST_LOG_BYTES;
    let of_log =
        if can_shorten { "Lower log_replay_bytes_max." } else { "The log cannot become shorter." };
    let mut parts = [
        (data.checkpoint, "rows", "Delete rows, or erase a tenant."),
        (data.history, "history", "Set up or repair the archive, or lower history_bytes."),
        (data.log, "log", of_log),
        (
            data.other,
            "other files in the data directory",
            "Remove those that the node has not created.",
        ),
        (outside, "files outside of the data directory", "Remove such files from the volume."),
    ];
    parts.sort_by_key(|(bytes, ..)| std::cmp::Reverse(*bytes));
    let large = parts.iter().filter(|(bytes, ..)| bytes >> 20 > 0);
    let sizes =
        String::from_iter(large.map(|(bytes, what, _)| format!("{} MiB of {what}, ", bytes >> 20)));
    format!("The volume has {sizes}and {} MiB free. {} {ENLARGE}", free >> 20, parts[0].2)
}
