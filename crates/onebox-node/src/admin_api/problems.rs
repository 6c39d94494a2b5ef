//! Turns the reports of the members into problems: a cause in words, and the command that helps.

mod fills;
mod machines;
mod secrets;

use onebox_admin::{Partition, Problem};
use onebox_replica::capabilities::census::{self, Findings};
use onebox_replica::verdict::{ArchiveDefect, Defect, ReplicaDefect};
use onebox_service::Service;
use onebox_service::pushed::outdated_module;

use self::machines::{of_disk, of_leader_zone, of_processor, of_refused_writes, of_slow_links};
use super::limits::{CLOCK_SKEW_MICROS_MAX, ELECTIONS_MAX, LAG_ENTRIES_MAX};
use super::report::{Cluster, Member};
use crate::partition::keyring_defect::KeyringDefect;
use crate::partitions::node_report::Replica;

fn new(kind: &str, title: String, advice: &str, command: &str) -> Problem {
    let [kind, advice, command] = [kind, advice, command].map(str::to_owned);
    Problem { kind, title, advice, command, ..Problem::default() }
}

/// Returns the problems, the critical ones first. `at` is the peer address of this node.
pub(super) fn find(cluster: &Cluster, program: &str, at: &str) -> Vec<Problem> {
    let at = crate::peers::admin_socket::directory(at).unwrap_or(at);
    let command = |words: &str| format!("{program} {words} --at {at}");
    let mut problems = Vec::from_iter(of_leaders(cluster, program, &command));
    problems.extend(of_refused_writes(cluster, &command));
    for member in &cluster.members {
        let found = match member.report {
            None => vec![of_silent_member(cluster, member, &command)],
            Some(_) => of_member(cluster, member, program, &command),
        };
        problems.extend(found.into_iter().map(|it| Problem { node: member.id.clone(), ..it }));
    }
    problems.extend(of_slow_links(cluster, &command));
    problems.extend(of_leader_zone(cluster, &command));
    problems.extend(secrets::of_spare_keyring(cluster, &command));
    let (verdict, busiest) = (cluster.verdict(), command("tenant list --busiest"));
    let defects = verdict.defects.iter();
    problems.extend(grouped(
        defects.filter_map(|(it, defect)| Some((*it, of_defect(*it, defect, &command)?))),
    ));
    problems.extend(grouped((0..cluster.partitions.len()).flat_map(|number| {
        of_load(cluster, number, &busiest, &command).into_iter().map(move |it| (number, it))
    })));
    let numbers = 0..cluster.partitions.len();
    let mut of_fills =
        Vec::from_iter(numbers.filter_map(|it| fills::of_fill(cluster, it, &command)));
    // All partitions have the same fill.
    of_fills.sort_by(|one, other| one.title.cmp(&other.title));
    of_fills.dedup_by(|one, other| one.title == other.title);
    problems.extend(of_fills);
    if cluster.partitions.iter().any(|partition| partition.voters.len() == 2) {
        let title = "Two voters tolerate no failure".to_owned();
        let join = format!("{program} serve --peer-listen ADDRESS --peers {at}");
        problems.push(new("twoVoters", title, "Start a third node:", &join));
    }
    if cluster.members.iter().flat_map(Member::replicas).any(|replica| replica.is_paused) {
        let is_copy = cluster.members.iter().flat_map(Member::replicas).any(|it| it.is_copy);
        let title = match is_copy {
            true => "This copy uploads nothing, and its timers, webhooks and messages are paused",
            false => "Timers, webhooks and messages are paused",
        };
        let advice = "An operator ran `pause`, or this cluster was restored. After a restore, check that the \
             original cluster has stopped. An outside call whose deadline has passed meanwhile fails \
             without another attempt. Then resume:";
        problems.push(new("paused", title.to_owned(), advice, &command("resume")));
    }
    problems
}

/// Keeps the first problem of each kind, and names the further partitions that have one.
fn grouped(by_partition: impl Iterator<Item = (usize, Problem)>) -> Vec<Problem> {
    let mut groups: Vec<(Problem, Vec<String>)> = Vec::new();
    for (partition, problem) in by_partition {
        match groups.iter_mut().find(|(first, _)| first.kind == problem.kind) {
            Some((_, partitions)) => partitions.push(partition.to_string()),
            None => groups.push((problem, vec![partition.to_string()])),
        }
    }
    let join = |(mut problem, mut partitions): (Problem, Vec<String>)| {
        partitions.dedup();
        if partitions.len() > 1 {
            problem.title = format!("{} (also in {})", problem.title, partitions[1..].join(", "));
        }
        problem
    };
    groups.into_iter().map(join).collect()
}

/// Returns the stuck work of some partitions.
pub(super) fn of_census(all: &[Findings], program: &str, at: &str) -> Vec<Problem> {
    let at = crate::peers::admin_socket::directory(at).unwrap_or(at);
    let problems = census::problems(all).map(|(tenant, problem)| {
        let verb = &problem.remedy;
        let command = format!("{program} {verb} --tenant {tenant} --at {at}");
        new(problem.kind, problem.title.clone(), &problem.advice, &command)
    });
    problems.collect()
}

pub(super) fn of_placement(obstacle: &str, program: &str, at: &str) -> Problem {
    let (title, advice) = ("Replicas cannot be placed".to_owned(), format!("Reason: {obstacle}."));
    new("placement", title, &advice, &format!("{program} cluster plan --at {at}"))
}

pub(super) fn of_outdated_code(service: &dyn Service, program: &str, at: &str) -> Option<Problem> {
    let (module, refusal) = outdated_module(service)?;
    let at = crate::peers::admin_socket::directory(at).unwrap_or(at);
    let title = format!("This release cannot run version {module}");
    let advice = format!(
        "Methods are refused, and timers, runs and deliveries wait. The data is intact. Reason: {}.",
        refusal.message
    );
    let problem = new("codeOutdated", title, &advice, &format!("{program} push --at {at}"));
    Some(Problem { is_critical: true, ..problem })
}

type Command<'c> = &'c dyn Fn(&str) -> String;

fn of_defect(partition: usize, defect: &Defect, command: Command<'_>) -> Option<Problem> {
    let title = format!("In partition {partition}, {defect}");
    let problem = |kind: &'static str, advice: &str, verb: &str| {
        Some(new(kind, title, advice, &command(verb)))
    };
    match defect {
        Defect::VotersMissing(_) => problem(
            "replicasMissing",
            "The cluster adds replicas by itself if it has enough hosts. Check the plan:",
            "cluster plan",
        ),
        Defect::Replica(_, ReplicaDefect::EventsMissing) => problem(
            "eventsMissing",
            "Remove no other node meanwhile. This command shows the progress:",
            "cluster status",
        ),
        Defect::Archive(_, ArchiveDefect::NotSet) => problem(
            "archiveNotSet",
            "No write is archived while this node leads. Restart it with the setting, and check:",
            "cluster status",
        ),
        Defect::Archive(_, ArchiveDefect::Behind) => problem(
            "archiveBehind",
            "A restore would lack recent writes. Check the store if this shows no progress:",
            "cluster status",
        ),
        // The problems of leaders and members name the causes of these, or they pass at once.
        Defect::MembersUnknown
        | Defect::MembersChanging
        | Defect::WritesRefused
        | Defect::Replica(_, ReplicaDefect::Unreachable | ReplicaDefect::Remote)
        | Defect::Replica(_, ReplicaDefect::NotReady(_) | ReplicaDefect::Damaged)
        | Defect::Replica(_, ReplicaDefect::CertificateExpired)
        | Defect::Archive(_, ArchiveDefect::Failing | ArchiveDefect::Withheld) => None,
    }
}

fn of_leaders(cluster: &Cluster, program: &str, command: Command<'_>) -> Option<Problem> {
    let mut partitions = cluster.partitions.iter().enumerate();
    let (number, Partition { voters, .. }) = partitions.find(|(_, it)| it.leader.is_none())?;
    let responding = voters.iter().filter_map(|id| cluster.member(id)?.report.as_ref()).count();
    let problem = if 2 * responding <= voters.len() && !voters.is_empty() {
        new(
            "quorumLost",
            format!("The quorum is lost: {responding} of {} voters respond", voters.len()),
            "Writes stop, unless only this node is cut off. Start the missing nodes, or repair the \
             network. Recover only if their disks are lost, because a recovery can lose writes:",
            &format!("{program} cluster recover --data DATA --to NEW_DATA"),
        )
    } else {
        let title = format!("Partition {number} has no leader");
        let advice = "Writes wait for an election. If it takes several seconds, compare the nodes:";
        new("noLeader", title, advice, &command("cluster status"))
    };
    Some(Problem { is_critical: true, ..problem })
}

fn of_load(cluster: &Cluster, number: usize, busiest: &str, command: Command<'_>) -> Vec<Problem> {
    let load_of =
        |member: &Member| Some(member.report.as_ref()?.replicas.get(number)?.load.clone());
    let loads = Vec::from_iter(cluster.members.iter().filter_map(load_of));
    let leader =
        cluster.partitions[number].leader.as_ref().and_then(|id| load_of(cluster.member(id)?));
    let costliest = leader.iter().chain(&loads).find(|it| !it.costliest.is_empty()).map_or_else(
        String::new,
        |load| {
            let each = load
                .costliest
                .iter()
                .filter(|it| it.percent > 0)
                .map(|it| format!("{} of tenant {} ({} %)", it.method, it.tenant, it.percent));
            format!("The costliest code is {}. ", Vec::from_iter(each).join(", "))
        },
    );
    let mut problems = Vec::new();
    if let shed @ 1.. = loads.iter().map(|load| load.shed).sum::<u64>() {
        let title = format!("Partition {number} is overloaded: {shed} recent calls were refused");
        let advice =
            format!("{costliest}Give a busy tenant a quota, or move it. Compare the tenants:");
        problems.push(new("overloaded", title, &advice, busiest));
    }
    if let Some(count) =
        loads.iter().map(|load| load.elections).max().filter(|it| *it > ELECTIONS_MAX)
    {
        let title = format!("Partition {number} had {count} elections in ten minutes");
        let advice = format!(
            "{costliest}Check the network, the disks and the processor quotas. Compare the nodes:"
        );
        problems.push(new("elections", title, &advice, &command("cluster status")));
    }
    problems
}

fn of_silent_member(cluster: &Cluster, member: &Member, command: Command<'_>) -> Problem {
    let reports = cluster.members.iter().filter_map(|other| other.report.as_ref());
    let links: Vec<bool> = reports.map(|report| report.connected.contains(&member.id)).collect();
    if links.contains(&true) && links.contains(&false) {
        return of_link(format!("Only some nodes can connect to {}", member.address), command);
    }
    let title = format!("Node {} does not respond", member.address);
    if cluster.is_placed() {
        let advice =
            "Start the node again. Other nodes get its replicas after node_lost_after_seconds:";
        return new("nodeDown", title, advice, &command("cluster plan"));
    }
    new(
        "nodeDown",
        title,
        "Start the node again. If its machine is lost, start a new node, and run:",
        &command(&format!("cluster replace {} NEW", member.id)),
    )
}

fn of_link(title: String, command: Command<'_>) -> Problem {
    let advice = "Check the network, the firewall and the certificates. Then compare the nodes:";
    new("linkDown", title, advice, &command("cluster status"))
}

fn of_member(
    cluster: &Cluster,
    member: &Member,
    program: &str,
    command: Command<'_>,
) -> Vec<Problem> {
    let node = if cluster.members.len() > 1 { &member.address[..] } else { "this node" };
    let mut problems = Vec::from_iter(of_disk(cluster, member, node, command));
    problems.extend(of_processor(member, node, command));
    problems.extend(secrets::of_certificates(member, node, command));
    let (lag, skew) = (cluster.lag(member), cluster.clock_skew(member));
    let has_leaders = cluster.partitions.iter().all(|partition| partition.leader.is_some());
    let missing = member.replicas().find(|it| it.keyring_defect == Some(KeyringDefect::Missing));
    let unready = member.replicas().find(|it| !it.is_ready && it.stall_micros == 0);
    let advice = "The node catches up by itself. If it makes no progress, check its log, its disk \
                  and its network. This command shows the progress:";
    if let Some(replica) = unready.filter(|_| has_leaders && missing.is_none()) {
        let title = format!("A replica on {node} is not ready: {}", replica.health);
        problems.push(new("notReady", title, advice, &command("cluster status")));
    } else if lag > LAG_ENTRIES_MAX {
        let title = format!("A replica on {node} is {lag} entries behind");
        problems.push(new("lag", title, advice, &command("cluster status")));
    }
    if skew.unsigned_abs() > CLOCK_SKEW_MICROS_MAX {
        let direction = if skew > 0 { "ahead" } else { "behind" };
        let title =
            format!("The clock of {node} is {:.1} s {direction}", (skew as f64 / 1e6).abs());
        let advice =
            "A node with a wrong clock does not lead. Synchronize the clock on its machine:";
        problems.push(new("clockSkewed", title, advice, "timedatectl set-ntp true"));
    }
    if let failures @ 1.. = largest(member, |replica| replica.archive_failures.into()) {
        problems.push(new(
            "archiveFailing",
            format!("The archive fails on {node} (attempts: {failures})"),
            "New writes have no backup, and the disk grows. The log of the node has the reason. \
             Test the store with the settings of the node:",
            &format!("{program} archive list"),
        ));
    }
    let ready = member.replicas().filter(|it| it.is_ready);
    let defect = missing.into_iter().chain(ready).find_map(|it| it.keyring_defect);
    problems.extend(defect.map(|defect| of_keyring(defect, node, program, command)));
    let lacks = |from: &Member, to: &Member| {
        to.report.is_some() && from.report.as_ref().is_some_and(|it| !it.connected.contains(&to.id))
    };
    for other in cluster.members.iter().filter(|other| other.id > member.id) {
        if lacks(member, other) || lacks(other, member) {
            problems.push(of_link(
                format!("The link between {node} and {} is down", other.address),
                command,
            ));
        }
    }
    problems
}

fn of_keyring(defect: KeyringDefect, node: &str, program: &str, command: Command<'_>) -> Problem {
    let show = format!("{program} keyring show");
    match defect {
        KeyringDefect::Missing => new(
            "keyringMissing",
            format!("The cluster's keyring is missing on {node}"),
            "The node cannot serve personal fields. Restart it with the settings keyring and \
             master_key, and it fetches the keyring. Compare the ids:",
            &show,
        ),
        KeyringDefect::Inactive => new(
            "keyringInactive",
            format!("The keyring of {node} is not active"),
            "No erasure covers the personal values that are written now. Once all nodes have the \
             keyring, run:",
            &command("keyring activate"),
        ),
        KeyringDefect::NotWritten => new(
            "keyringNotWritten",
            format!("The keyring of {node} cannot be written"),
            "An erasure is incomplete. Correct the cause in the log of the node, which retries by \
             itself. This command shows the result there:",
            &show,
        ),
    }
}

fn largest(member: &Member, value: fn(&Replica) -> u64) -> u64 {
    member.replicas().map(value).max().unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::directory::space::{Space, Volume};
    use crate::partition::running_fill::RunningFill;
    use crate::partitions::node_report::{SpareDefect, Zones};
    use crate::peers::round_trips::RoundTrip;

    #[track_caller]
    fn check(change: fn(&mut Cluster), expected: &[&str]) -> Vec<Problem> {
        let mut cluster = Cluster::example();
        change(&mut cluster);
        let problems = find(&cluster, "shop", "a:1");
        assert_eq!(problems.iter().map(|it| &it.title[..]).collect::<Vec<_>>(), expected);
        problems
    }

    #[test]
    fn each_cause_is_named() {
        check(|_| {}, &[]);
        check(|it| it.replica_mut(1).load.elections = 10, &[]);
        check(
            |it| it.replica_mut(1).load.elections = 45,
            &["Partition 0 had 45 elections in ten minutes"],
        );
        check(
            |it| it.replica_mut(1).load.shed = 7,
            &["Partition 0 is overloaded: 7 recent calls were refused"],
        );
        check(|it| it.partitions[0].voters.truncate(2), &["Two voters tolerate no failure"]);
        check(|it| it.members[1].report = None, &["Node b does not respond"]);
        check(
            |it| {
                let report = it.members[1].report.as_mut().unwrap();
                let seconds = [("peer_tls.authority", -1), ("peer_tls.certificate", 300_000)];
                report.expiring_certificates =
                    seconds.map(|(it, left)| (it.to_owned(), left)).into();
                report.spare_keyring_defect = Some(SpareDefect::Missing);
            },
            &[
                "peer_tls.authority of b has expired",
                "peer_tls.certificate of b expires in 3 days",
                "The keyring has no spare copy",
            ],
        );
        check(|it| it.partitions[0].leader = None, &["Partition 0 has no leader"]);
        check(
            |it| it.replica_mut(1).events_missing = 1,
            &["In partition 0, node b is fetching older events"],
        );
        check(
            |it| it.replica_mut(0).is_archive_behind = true,
            &["In partition 0, node a is behind with its uploads to the archive"],
        );
        check(|it| it.replica_mut(1).applied = 4_000, &[]);
        check(|it| it.replica_mut(1).applied = 3_999, &["A replica on b is 1001 entries behind"]);
        check(|it| it.replica_mut(1).is_disk_full = true, &["The disk of b is nearly full"]);
        check(
            |it| it.replica_mut(1).has_damaged_entries = true,
            &["The disk of b has damaged entries"],
        );
        check(
            |it| it.replica_mut(1).stall_micros = 3_000_000,
            &["The disk of b hangs: a sync began 3 s ago"],
        );
        check(
            |it| it.replica_mut(0).archive_failures = 2,
            &["The archive fails on a (attempts: 2)"],
        );
        check(
            |it| it.members[1..].iter_mut().for_each(|other| other.clock_ahead_micros = 2_000_000),
            &["The clock of a is 2.0 s behind"],
        );
    }

    #[test]
    fn a_problem_of_many_partitions_appears_once() {
        check(
            |it| {
                it.replica_mut(1).load.shed = 7;
                it.partitions = vec![it.partitions[0].clone(); 3];
                for report in it.members.iter_mut().flat_map(|it| &mut it.report) {
                    report.replicas = vec![report.replicas[0].clone(); 3];
                    report.replicas[1].load.shed = 0;
                }
            },
            &["Partition 0 is overloaded: 7 recent calls were refused (also in 2)"],
        );
    }

    #[test]
    fn a_stopped_fill_is_named_in_any_partition() {
        fn fill_second(cluster: &mut Cluster, is_stopped: bool, lacks_room: bool) {
            cluster.partitions = vec![cluster.partitions[0].clone(); 2];
            let fill = Some(RunningFill { version: "f1".into(), is_stopped, ..Default::default() });
            for report in cluster.members.iter_mut().flat_map(|it| &mut it.report) {
                let (fill, first) = (fill.clone(), report.replicas[0].clone());
                report.replicas.push(Replica { fill, lacks_room_to_fill: lacks_room, ..first });
            }
        }
        check(|it| fill_second(it, false, false), &[]);
        check(
            |it| fill_second(it, true, false),
            &["The push of version f1 has stopped before its switch"],
        );
        let problems = check(
            |it| fill_second(it, false, true),
            &["The push of version f1 has stopped for lack of disk space"],
        );
        assert_eq!(problems[0].command, "shop rollback f1 --at a:1");
    }

    #[test]
    fn a_slow_link_is_named_and_a_long_one_is_not() {
        fn set(cluster: &mut Cluster, [from, to]: [usize; 2], now: u64, usual: u64) {
            let (id, link) = (cluster.members[to].id.clone(), RoundTrip { now, usual });
            cluster.members[from].report.as_mut().unwrap().round_trips.insert(id, link);
        }
        check(|it| set(it, [0, 1], 170_000, 160_000), &[]);
        check(
            |it| set(it, [1, 0], 300_000, 1_000),
            &["The link between a and b is slow: a round trip takes 300 ms instead of 1"],
        );
        check(
            |it| [0, 2].into_iter().for_each(|other| set(it, [other, 1], 300_000, 1_000)),
            &["The network of b is slow: a round trip takes 300 ms instead of 1"],
        );
        check(
            |it| {
                set(it, [0, 1], 90_000, 1_000);
                it.members[1].report.as_mut().unwrap().processor_micros = 130_000;
            },
            &["The processor of b is slow: it adds 130 ms to a write"],
        );
    }

    #[test]
    fn a_full_disk_lists_its_largest_parts_first() {
        let problems = check(
            |it| {
                let data =
                    Space { log: 70 << 20, history: 900 << 20, checkpoint: 300 << 20, other: 9 };
                let volume = Volume { data, free: 5 << 20, ..Volume::default() };
                it.members[1].report.as_mut().unwrap().full_volume = Some(volume);
                it.replica_mut(1).is_disk_full = true;
            },
            &["The disk of b is nearly full"],
        );
        let parts =
            "900 MiB of history, 300 MiB of rows, 70 MiB of log, and 5 MiB free. Set up or repair";
        assert!(problems[0].advice.contains(parts), "{}", problems[0].advice);
    }

    #[test]
    fn a_full_disk_gets_no_remedy_that_cannot_help() {
        let advice = |log: u64, lacks_inodes| {
            let mut cluster = Cluster::example();
            let data = Space { log: log << 20, ..Space::default() };
            let volume = Volume { data, lacks_inodes, ..Volume::default() };
            cluster.members[1].report.as_mut().unwrap().full_volume = Some(volume);
            (cluster.replica_mut(1).is_disk_full, cluster.replica_mut(1).is_open) = (true, true);
            find(&cluster, "shop", "a:1").remove(0).advice
        };
        assert!(advice(600, false).contains("Lower log_replay_bytes_max"));
        assert!(advice(193, false).contains("cannot become shorter"));
        assert!(advice(600, true).starts_with("The volume has no free inodes"));
    }

    #[test]
    fn a_full_majority_is_critical() {
        let problems = check(
            |it| (1..3).for_each(|node| it.replica_mut(node).is_disk_full = true),
            &[
                "Writes are refused: 2 of 3 voters lack disk space",
                "The disk of b is nearly full",
                "The disk of c is nearly full",
            ],
        );
        assert!(problems[0].is_critical);
        check(
            |it| (it.members[2].report, it.replica_mut(1).is_disk_full) = (None, true),
            &[
                "Writes are refused: 1 of 3 voters lack disk space",
                "The disk of b is nearly full",
                "Node c does not respond",
            ],
        );
    }

    #[test]
    fn a_leader_zone_without_a_node_is_named() {
        fn set(cluster: &mut Cluster, of_leaders: &str) {
            for (member, own) in cluster.members.iter_mut().zip(["far", "near", "near"]) {
                let [own, of_leaders] = [own, of_leaders].map(str::to_owned);
                member.report.as_mut().unwrap().zones = Zones { own, of_leaders };
            }
        }
        check(|it| set(it, "near"), &[]);
        check(|it| set(it, "Near"), &[r#"No node is in the leader_zone "Near""#]);
    }

    #[test]
    fn a_slow_leader_gets_a_transfer_to_a_fast_voter() {
        let problems = check(
            |it| (0..2).for_each(|member| it.replica_mut(member).sync_micros = 80_000),
            &[
                "The disk of a is slow: a sync takes 80 ms",
                "The disk of b is slow: a sync takes 80 ms",
            ],
        );
        assert_eq!(problems[0].command, "shop cluster transfer c --at a:1");
    }
}
