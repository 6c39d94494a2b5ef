//! Checks consistent cuts at the end of a run. Each partition ends at a random entry, as in a
//! disaster.
//!
//! The checks use the order of the commits and the rows of real states, which the search for a cut
//! does not have.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;

use onebox_copies::Progress;
use onebox_copies::consistent_cut::{self, Cluster, ConsistentCut, PartitionCopy, Ties};
use onebox_replica::capabilities::moves::{MoveCommand, Phase};
use onebox_replica::encryption::decrypt_entry;
use onebox_replica::entry::{Entry, RecordKind};
use onebox_service::delivery::Inbox;
use onebox_service::delivery_rows::DeliveryRow;
use onebox_service::message::Outbox;
use onebox_service::{Address, Fault, Keyspace, TenantId, keyspace};
use onebox_store::LogIndex;
use onebox_store::keys::Keys;
use onebox_store::log::LogEntry;
use onebox_store::state::State;
use prost::Message;

use crate::invariants::tenants::history::History;
use crate::random::Random;
use crate::report::verdict::Violation;
use crate::simulation::Simulation;
use crate::simulation::copies::reference::{READABLE, Reference};

pub(crate) const IS_CONSISTENT: &str = "a cut has the cause of each effect";
const IS_LATEST: &str = "a cut gives up no more than it must";
const CUTS_PER_RUN: usize = 12;
/// The states of a copy, besides the empty one.
const STATES_MAX: usize = 3;

/// A state of a partition.
#[derive(Clone)]
struct Recorded {
    ties: Ties,
    /// The tenants that it serves.
    served: BTreeMap<usize, Messages>,
    /// The tenant that it has given up, if the move has not ended.
    switched: Option<(usize, Messages, (usize, TenantId))>,
}

/// The numbers of a tenant's messages.
#[derive(Clone)]
struct Messages {
    outboxes: Vec<Outbox>,
    /// With the sender and the name of its outbox.
    inboxes: Vec<((String, String), Inbox)>,
}

/// The recorded states, by partition and entry.
type States = BTreeMap<(usize, LogIndex), Recorded>;

struct LogCopy<'c> {
    partition: usize,
    keys: Keys,
    log: &'c [(LogEntry, u64)],
    states: Vec<LogIndex>,
    recorded: &'c States,
}

impl Simulation {
    /// Returns the facts about the cluster that a cut needs.
    pub(crate) fn cluster(&self) -> Cluster {
        Cluster {
            service: self.service.schema().name,
            partitions: self.partitions.len() as u32,
            homes: self.plan.homes as u32,
            oldest_version: *self.service.versions().start(),
            home_partition: onebox_client::home_partition,
        }
    }

    pub(crate) fn check_cuts(&self) -> Result<(), Violation> {
        if self.partitions.len() == 1 {
            return Ok(());
        }
        let mut random = Random::stream(self.options.seed, "cuts", 0);
        let drawn = Vec::from_iter((0..CUTS_PER_RUN).map(|_| self.draw_copies(&mut random)));
        let states = drawn.iter().flat_map(|copies| copies.iter().enumerate());
        let states =
            states.flat_map(|(number, (_, states))| states.iter().map(move |it| (number, *it)));
        let (recorded, mut cuts) = (self.record(states.collect()), Vec::new());
        for copies in drawn {
            let lasts = Vec::from_iter(copies.iter().map(|(last, _)| *last));
            let mut copies = Vec::from_iter(copies.into_iter().enumerate().map(
                |(partition, (last, states))| {
                    let (log, keys) =
                        (&self.partitions[partition].checker.log, self.erasures.keyring.original());
                    LogCopy {
                        partition,
                        keys: keys.keys(partition),
                        log: &log[..last.0 as usize],
                        states,
                        recorded: &recorded,
                    }
                },
            ));
            let cut = consistent_cut::find(&[self.cluster()], &mut copies, &mut |_, _, _| {})
                .expect(READABLE);
            self.check_latest(&cut, &lasts)?;
            for (end, copy) in
                cut.ends.iter().zip(&copies).filter(|(end, _)| end.given_up.is_some())
            {
                let is_before = end.last < copy.states[0];
                self.tally.reach(if is_before {
                    "cuts: before a checkpoint"
                } else {
                    "cuts: that give up entries"
                });
            }
            cuts.push(cut);
        }
        let ends = cuts.iter().flat_map(|cut| cut.ends.iter().enumerate());
        let next = ends
            .clone()
            .filter(|(_, end)| end.given_up.is_some())
            .map(|(at, end)| (at, end.last.next()));
        let recorded = self.record(ends.map(|(at, end)| (at, end.last)).chain(next).collect());
        cuts.iter().try_for_each(|cut| self.check_cut(cut, &recorded))
    }

    /// Draws the last entry and the states of a copy of each partition.
    fn draw_copies(&self, random: &mut Random) -> Vec<(LogIndex, Vec<LogIndex>)> {
        // The logs of an earlier timeline are no longer complete.
        let moment = random.between(self.restored_at + 1, self.now);
        let spread = random.choose(&[20_000, 300_000, 3_000_000]);
        let copies = self.partitions.iter().map(|partition| {
            let end = moment + random.below(spread);
            let last = partition.checker.log.partition_point(|(_, at)| *at < end) as u64;
            let mut states = vec![LogIndex(last.saturating_sub(random.choose(&[0, 0, 20, 100])))];
            while let Some(LogIndex(newer @ 1..)) = states.last().copied() {
                let step = if states.len() < STATES_MAX { random.between(1, 200) } else { newer };
                states.push(LogIndex(newer.saturating_sub(step)));
            }
            (LogIndex(last), states)
        });
        copies.collect()
    }

    /// Checks that a cut has all entries that were committed before the first one that a copy
    /// lacks.
    pub(crate) fn check_latest(
        &self,
        cut: &ConsistentCut,
        copied: &[LogIndex],
    ) -> Result<(), Violation> {
        let first_after = |lasts: &mut dyn Iterator<Item = LogIndex>| {
            let next = self
                .partitions
                .iter()
                .zip(lasts)
                .filter_map(|(it, last)| it.checker.log.get(last.0 as usize));
            next.map(|(_, at)| *at).min().unwrap_or(u64::MAX)
        };
        match first_after(&mut cut.ends.iter().map(|end| end.last))
            < first_after(&mut copied.iter().copied())
        {
            true => Err((IS_LATEST, format!("the copies end at {copied:?}: {cut:?}"))),
            false => Ok(()),
        }
    }

    fn check_cut(&self, cut: &ConsistentCut, recorded: &States) -> Result<(), Violation> {
        let states =
            Vec::from_iter(cut.ends.iter().enumerate().map(|(at, end)| &recorded[&(at, end.last)]));
        let mut ties = Vec::from_iter(states.iter().map(|state| state.ties.clone()));
        let misfits = |ties: &[Ties]| consistent_cut::misfits(&[self.cluster()], ties);
        let checked = misfits(&ties).pop().map_or_else(|| self.check_rows(cut, &states), Err);
        checked.map_err(|what| (IS_CONSISTENT, format!("{what}: {cut:?}")))?;
        for (at, end) in cut.ends.iter().enumerate().filter(|(_, end)| end.given_up.is_some()) {
            let kept =
                std::mem::replace(&mut ties[at], recorded[&(at, end.last.next())].ties.clone());
            if misfits(&ties).is_empty() && !self.has_several_move_steps(at, end.last.next()) {
                return Err((IS_LATEST, format!("partition {at} could continue: {cut:?}")));
            }
            ties[at] = kept;
        }
        Ok(())
    }

    /// The steps of moves share a row, so the state after such an entry can hide a missing cause.
    fn has_several_move_steps(&self, partition: usize, index: LogIndex) -> bool {
        let checker = &self.partitions[partition].checker;
        let data = decrypt_entry(&checker.keys, &checker.log[index.0 as usize - 1].0.data)
            .expect(READABLE);
        let entry = Entry::decode(&data).expect(READABLE);
        entry.records().flatten().filter(|it| it.kind == RecordKind::MoveTenant).count() > 1
    }

    fn record(&self, states: BTreeSet<(usize, LogIndex)>) -> States {
        let mut references = Vec::from_iter(self.partitions.iter().map(|_| Reference::default()));
        let record = |(partition, index): (usize, LogIndex)| {
            let state = &*references[partition].at(self, partition, index);
            let served = self.partitions[partition].checker.ids.iter().filter(|(id, tenant)| {
                onebox_replica::tenant(state, &self.tenants.all[**tenant].name) == Ok(Some(**id))
            });
            let served = served.map(|(id, tenant)| (*tenant, Messages::of(state, *id))).collect();
            let departure = MoveCommand::first(state).expect(READABLE).map(|it| it.state);
            let switched = departure.filter(|it| it.phase() == Phase::Switched).and_then(|it| {
                Some((
                    self.tenants.named(&it.name)?,
                    Messages::of(state, it.source.id()),
                    (partition, it.source.id()),
                ))
            });
            let ties = Ties::read(state.keys(), state, index).expect(READABLE);
            ((partition, index), Recorded { ties, served, switched })
        };
        states.into_iter().map(record).collect()
    }

    /// Checks that each tenant exists once, and that each inbox accepts the next batch of its
    /// outbox.
    fn check_rows(&self, cut: &ConsistentCut, states: &[&Recorded]) -> Result<(), String> {
        let (service, mut channels) =
            (self.service.schema().name, BTreeMap::<_, (Outbox, Inbox)>::new());
        for (number, tenant) in self.tenants.all.iter().enumerate() {
            let serving =
                Vec::from_iter(states.iter().filter_map(|state| state.served.get(&number)));
            // A tenant can leave its destination before the first source has finished the move.
            let switched =
                states.iter().filter_map(|it| it.switched.as_ref()).filter(|it| it.0 == number);
            let switched =
                switched.max_by_key(|it| tenant.history.ids.iter().position(|id| *id == it.2));
            let found = serving.first().copied().or(switched.map(|(_, messages, _)| messages));
            let History { ids, commits, .. } = &tenant.history;
            let creation =
                commits.iter().find(|it| ids.first().is_some_and(|id| id.0 == it.partition));
            let exists = creation.is_some_and(|it| it.index <= cut.ends[it.partition].last);
            if serving.len() > 1 || (exists && found.is_none() && !tenant.is_doomed) {
                return Err(format!("{} partitions serve {}", serving.len(), tenant.name));
            }
            let Some(Messages { outboxes, inboxes }) = found.filter(|_| !tenant.is_doomed) else {
                continue;
            };
            for outbox in outboxes {
                let channel =
                    (Address::new(service, &tenant.name).to_string(), outbox.to.to_string());
                channels.entry(channel).or_default().0 = outbox.clone();
            }
            inboxes.iter().for_each(|(channel, inbox)| {
                channels.entry(channel.clone()).or_default().1 = *inbox
            });
        }
        let stays = |address: &str| {
            let Address { service: of, tenant } = Address::parse(address);
            of == service
                && (tenant.is_empty()
                    || self
                        .tenants
                        .named(&tenant)
                        .is_some_and(|it| !self.tenants.all[it].is_doomed))
        };
        for (channel, (outbox, inbox)) in
            channels.iter().filter(|((from, to), _)| stays(from) && stays(to))
        {
            if ![inbox.delivered, outbox.delivered, inbox.executed, outbox.sent].is_sorted() {
                return Err(format!("{channel:?} has {outbox:?} and {inbox:?}"));
            }
        }
        Ok(())
    }
}

impl Messages {
    fn of(state: &State, tenant: TenantId) -> Messages {
        let [from, to] = [0, 1].map(|next| keyspace::key(tenant, 0, Inbox::INDEX + next, &()));
        let mut inboxes = Vec::new();
        let scanned = state.scan(&from, &to, &mut |key, value| {
            let mut fields = &key[from.len()..];
            let mut next = || keyspace::unpack_first(&mut fields).expect("the key has two names");
            inboxes.push(((next(), next()), Inbox::decode(value).expect("the row is valid")));
            ControlFlow::Continue(())
        });
        scanned.expect(READABLE);
        Messages { outboxes: Outbox::all(state, tenant, usize::MAX).expect(READABLE), inboxes }
    }
}

impl PartitionCopy for LogCopy<'_> {
    fn keys(&self) -> Keys {
        self.keys.clone()
    }

    fn states(&self) -> Vec<LogIndex> {
        self.states.clone()
    }

    fn ties(&mut self, state: LogIndex, _: &mut dyn FnMut(Progress)) -> Result<Ties, Fault> {
        Ok(self.recorded[&(self.partition, state)].ties.clone())
    }

    fn entries(&mut self, from: LogIndex) -> Result<Vec<LogEntry>, Fault> {
        Ok(self.log.iter().skip(from.0 as usize - 1).take(7).map(|(it, _)| it.clone()).collect())
    }
}
