//! Checks the consistent cuts of a run. Each partition ends at a random entry, as in a disaster.
//!
//! The checks use the order of the commits and the rows of real states, which the search for a cut
//! does not have.

use std::collections::BTreeMap;

use onebox_replica::archive::Progress;
use onebox_replica::consistent_cut::{self, Cluster, PartitionCopy, Ties};
use onebox_replica::entry::KIND_DATA;
use onebox_replica::erasure;
use onebox_replica::tenant_move::{MoveCommand, Phase};
use onebox_service::delivery::Inbox;
use onebox_service::delivery_rows::DeliveryRow;
use onebox_service::message::Outbox;
use onebox_service::{Address, Fault, TenantId};
use onebox_store::LogIndex;
use onebox_store::keys::Keys;
use onebox_store::log::LogEntry;
use onebox_store::state::State;

use super::machines::READABLE;
use super::{CommittedLogs, Counts, TENANT};
use crate::invariants::Violation;
use crate::mirror::cluster::{apply, executor};
use crate::random::Random;
use crate::register::RegisterWorkload;
use crate::workload::Workload;

const CUTS_PER_RUN: usize = 100;
const IS_CONSISTENT: &str = "a cut has the cause of each effect";
const IS_LATEST: &str = "a cut gives up no more than it must";

/// An entry of a partition, and the state after it.
struct Recorded {
    entry: LogEntry,
    /// The position among the commits of all partitions.
    commit: usize,
    ties: Ties,
    /// The rows of `default` and of the tenant that moves, if the partition serves them.
    served: BTreeMap<&'static str, Messages>,
    /// The rows of the tenant, if the partition has given it up and the move has not ended.
    switched: Option<Messages>,
    is_erased: bool,
}

/// The numbers of a tenant's messages.
#[derive(Clone)]
struct Messages {
    outboxes: Vec<Outbox>,
    /// By the sender and the name of its outbox.
    inboxes: BTreeMap<(String, String), Inbox>,
}

struct LogCopy<'c> {
    keys: Keys,
    log: &'c [Recorded],
    states: Vec<LogIndex>,
}

pub(super) fn check(logs: &CommittedLogs, counts: &mut Counts) -> Result<(), Violation> {
    let service = RegisterWorkload::default().service().schema().name;
    let (recorded, partitions) = (record(logs, service), logs.partitions as u32);
    let cluster = Cluster { service, partitions, oldest_version: 1, home_partition: |_, _| 0 };
    let mut random = Random::stream(logs.seed, "cuts", 0);
    for _ in 0..CUTS_PER_RUN {
        let (moment, spread) = (random.index(logs.entries.len() + 1), random.choose(&[8, 60, 600]));
        let mut copies = Vec::from_iter(recorded.iter().enumerate().map(|(partition, log)| {
            let end = moment + random.index(spread);
            let log = &log[..log.partition_point(|it| it.commit < end)];
            let mut states = vec![LogIndex(log.len() as u64)];
            while let Some(LogIndex(newer @ 1..)) = states.last().copied() {
                states.push(LogIndex(newer.saturating_sub(random.between(1, 200))));
            }
            states.drain(..random.index(2).min(states.len() - 1));
            LogCopy { keys: logs.keyring.keys(partition), log, states }
        }));
        let cut = consistent_cut::find(&[cluster], &mut copies, &mut |_, _, _| {}).expect(READABLE);
        let ends = Vec::from_iter(cut.ends.iter().map(|end| end.last.0 as usize));
        let violation = |invariant, what| {
            let copied = Vec::from_iter(copies.iter().map(|copy| copy.log.len()));
            (invariant, format!("{what}; the copies end at {copied:?}, and the cut at {ends:?}"))
        };
        let kept = Vec::from_iter(recorded.iter().zip(&ends).map(|(log, end)| &log[..*end]));
        check_rows(service, &kept).map_err(|what| violation(IS_CONSISTENT, what))?;
        if let Some(misfit) = misfits(cluster, &kept).pop() {
            return Err(violation(IS_CONSISTENT, misfit));
        }
        let first_lost = recorded.iter().zip(&copies).filter_map(|(log, it)| log.get(it.log.len()));
        let first_lost = first_lost.map(|it| it.commit).min().unwrap_or(usize::MAX);
        for (partition, (copy, end)) in copies.iter().zip(&ends).enumerate() {
            let Some(next) = copy.log.get(*end) else { continue };
            let mut longer = kept.clone();
            longer[partition] = &copy.log[..=*end];
            if next.commit < first_lost || misfits(cluster, &longer).is_empty() {
                return Err(violation(IS_LATEST, format!("partition {partition} could continue")));
            }
            let is_before = copy.states[0].0 as usize > *end;
            let path =
                if is_before { "cuts before a checkpoint" } else { "cuts that give up entries" };
            *counts.entry(path.to_owned()).or_default() += 1;
        }
    }
    Ok(())
}

/// Applies all entries. The logs lack the entries without requests.
fn record(logs: &CommittedLogs, service: &str) -> Vec<Vec<Recorded>> {
    let mut executors = Vec::from_iter((0..logs.partitions).map(|it| executor(logs, it)));
    let mut recorded = Vec::from_iter((0..logs.partitions).map(|_| Vec::new()));
    for (commit, (partition, entry)) in logs.entries.iter().enumerate() {
        let (executor, log) = (&mut executors[*partition], &mut recorded[*partition]);
        let empty = |index| LogEntry { index, term: entry.term, kind: KIND_DATA, data: vec![] };
        let skipped = (log.len() as u64 + 1..entry.index.0).map(LogIndex).map(empty);
        for entry in skipped.chain([entry.clone()]) {
            apply(executor, &entry);
            let state = executor.state();
            let served = ["default", TENANT].into_iter().skip(usize::from(*partition > 0));
            let served = served.filter_map(|name| {
                let id = onebox_replica::tenant(state, name).expect(READABLE)?;
                Some((name, Messages::of(state, service, id)))
            });
            let departure = MoveCommand::first(state).expect(READABLE).map(|it| it.state);
            let switched = departure.filter(|it| it.phase() == Phase::Switched);
            log.push(Recorded {
                entry,
                commit,
                ties: Ties::read(state.keys(), state, state.applied().index).expect(READABLE),
                served: served.collect(),
                switched: switched.map(|it| Messages::of(state, service, it.source.id())),
                is_erased: erasure::refusal(state, TENANT).expect(READABLE).is_some(),
            });
        }
    }
    recorded
}

impl Messages {
    fn of(state: &State, service: &str, tenant: TenantId) -> Messages {
        let address = |name| Address::new(service, name).to_string();
        let mut inboxes = BTreeMap::new();
        for from in ["default", TENANT] {
            for to in ["", "default", TENANT] {
                let name = (address(from), address(to));
                inboxes
                    .extend(Inbox::get(state, tenant, &name).expect(READABLE).map(|it| (name, it)));
            }
        }
        Messages { outboxes: Outbox::all(state, tenant, usize::MAX).expect(READABLE), inboxes }
    }
}

fn misfits(cluster: Cluster, logs: &[&[Recorded]]) -> Vec<String> {
    let ties = |log: &&[Recorded]| log.last().map(|it| it.ties.clone()).unwrap_or_default();
    consistent_cut::misfits(&[cluster], &Vec::from_iter(logs.iter().map(ties)))
}

/// Checks that the tenant exists once, and that each inbox accepts the next batch of its outbox.
fn check_rows(service: &str, logs: &[&[Recorded]]) -> Result<(), String> {
    let states = Vec::from_iter(logs.iter().filter_map(|log| log.last()));
    let serving = states.iter().filter(|state| state.served.contains_key(TENANT)).count();
    let mut tenants = BTreeMap::from_iter(states.iter().flat_map(|state| &state.served));
    if let Some(switched) = states.iter().find_map(|state| state.switched.as_ref()) {
        tenants.entry(&TENANT).or_insert(switched);
    }
    let was_created = logs.iter().copied().flatten().any(|it| it.served.contains_key(TENANT));
    if states.iter().any(|state| state.is_erased) && serving <= 1 {
        return Ok(());
    } else if serving > 1 || was_created != tenants.contains_key(&TENANT) {
        return Err(format!("{serving} partitions serve the tenant"));
    }
    let mut channels = BTreeMap::<_, (Outbox, Inbox)>::new();
    for (name, Messages { outboxes, inboxes }) in tenants {
        for outbox in outboxes.iter().filter(|outbox| outbox.to.service == service) {
            let channel = (Address::new(service, name).to_string(), outbox.to.to_string());
            channels.entry(channel).or_default().0 = outbox.clone();
        }
        for (channel, inbox) in inboxes {
            channels.entry(channel.clone()).or_default().1 = *inbox;
        }
    }
    for (channel, (outbox, inbox)) in channels {
        if ![inbox.delivered, outbox.delivered, inbox.executed, outbox.sent].is_sorted() {
            return Err(format!("{channel:?} has {outbox:?} and {inbox:?}"));
        }
    }
    Ok(())
}

impl PartitionCopy for LogCopy<'_> {
    fn keys(&self) -> Keys {
        self.keys.clone()
    }

    fn states(&self) -> Vec<LogIndex> {
        self.states.clone()
    }

    fn ties(&mut self, state: LogIndex, _: &mut dyn FnMut(Progress)) -> Result<Ties, Fault> {
        Ok(self.log[state.0 as usize - 1].ties.clone())
    }

    fn entries(&mut self, from: LogIndex) -> Result<Vec<LogEntry>, Fault> {
        Ok(self.log.iter().skip(from.0 as usize - 1).take(7).map(|it| it.entry.clone()).collect())
    }
}
