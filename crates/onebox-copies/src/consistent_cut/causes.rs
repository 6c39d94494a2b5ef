//! The rules that name the cause of a change in another partition.
//!
//! | effect | cause |
//! |---|---|
//! | an inbox executes a message | the outbox has sent it |
//! | an outbox stores a receipt | the inbox has executed the message |
//! | an inbox deletes a receipt | the outbox has stored it |
//! | a step of a move | the previous step, in the other partition |
//! | a tenant stores a position in a followed service | that service has the entry |
//! | partition 0 changes the version of a pushed service | the other partitions have done so |
//! | a partition serves a name | the home partition of the name leads there |
//! | a partition removes the outboxes and inboxes for a name | all partitions have erased it |
//!
//! Invariant: each cause is a number that only grows. A later state of the other partition
//! therefore proves the cause, too.

use std::collections::BTreeSet;

use onebox_replica::capabilities::events::EventCursor;
use onebox_replica::capabilities::moves::{Move, Phase};
use onebox_service::delivery::Inbox;
use onebox_service::message::{Outbox, Receipt};
use onebox_service::mutant::mutant;
use onebox_service::{Address, TenantId};

use super::ties::{Change, InboxName, Ties};
use super::{Cluster, identities};

/// A partition among those of all clusters.
#[derive(Debug, Clone, Copy)]
pub(super) struct Place {
    pub(super) cluster: usize,
    pub(super) partition: u32,
    /// The position among all partitions.
    pub(super) position: usize,
}

/// The ties of all partitions of all clusters.
#[derive(Clone, Copy)]
pub(super) struct Causes<'c> {
    pub(super) clusters: &'c [Cluster],
    pub(super) all: &'c [Ties],
}

/// The steps of one epoch of a move, in order. A move that is not cancelled omits two of them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum MoveStep {
    Started,
    Importing,
    Switched,
    Activated,
    Cancelled,
    Discarded,
    Finished,
}

impl Place {
    pub(super) fn all(clusters: &[Cluster]) -> Vec<Place> {
        let of = |cluster: usize| (0..clusters[cluster].partitions).map(move |it| (cluster, it));
        let place = |(position, (cluster, partition))| Place { cluster, partition, position };
        (0..clusters.len()).flat_map(of).enumerate().map(place).collect()
    }

    /// Names the partition, and its service if there are several.
    pub(super) fn name(self, clusters: &[Cluster]) -> String {
        match clusters {
            [_] => format!("partition {}", self.partition),
            _ => format!("partition {} of {}", self.partition, clusters[self.cluster].service),
        }
    }
}

impl<'c> Causes<'c> {
    /// Returns the partitions of a service. The services outside of the cut have none.
    fn of_service(self, service: &str) -> Option<&'c [Ties]> {
        let number = self.clusters.iter().position(|cluster| cluster.service == service)?;
        let first = self.clusters[..number].iter().map(|it| it.partitions as usize).sum();
        Some(&self.all[first..][..self.clusters[number].partitions as usize])
    }

    fn of_place(self, place: Place) -> &'c [Ties] {
        let first = place.position - place.partition as usize;
        &self.all[first..][..self.clusters[place.cluster].partitions as usize]
    }

    /// See [`super::misfits`].
    pub(super) fn misfits(self) -> Vec<String> {
        let mut misfits = Vec::new();
        for place in Place::all(self.clusters) {
            let (own, ties) = (self.of_place(place), &self.all[place.position]);
            if place.partition == 0 {
                let names = BTreeSet::from_iter(own.iter().flat_map(|ties| ties.ids.keys()));
                let wrong = names.into_iter().filter_map(|name| served_once(own, name));
                misfits.extend(wrong.map(|what| match self.clusters {
                    [_] => what,
                    _ => format!("in {}, {what}", self.clusters[place.cluster].service),
                }));
            }
            let is_current = |id: TenantId| {
                holders(own, ties.name(id)).contains(&(place.partition as usize, id))
            };
            let served =
                ties.served.iter().map(|(name, id)| Change::Served(name.clone(), Some(*id)));
            let arrivals = ties.arrivals.values().cloned().map(Box::new).map(Change::Arrival);
            let outboxes = ties.outboxes.iter().filter(|((id, _), _)| is_current(*id));
            let inboxes = ties.inboxes.iter().filter(|((id, _), _)| is_current(*id));
            let sources = ties.sources.iter().filter(|((id, _), _)| is_current(*id));
            let receipts = ties.receipts.iter().filter(|((id, ..), _)| is_current(*id));
            let receipts = receipts.map(|((id, name, number), hash)| {
                let receipt =
                    Receipt { number: *number, request_hash: *hash, ..Receipt::default() };
                Change::Receipt(*id, name.clone(), receipt)
            });
            let rows = served
                .chain([Change::Departure(Box::new(ties.departure.clone()))])
                .chain(arrivals)
                .chain(receipts)
                .chain(
                    ties.forgotten.iter().map(|(name, all)| Change::Forgotten(name.clone(), *all)),
                )
                .chain(outboxes.map(|((id, _), row)| Change::Outbox(*id, row.clone())))
                .chain(inboxes.map(|((id, name), row)| Change::Inbox(*id, name.clone(), *row)))
                .chain(sources.map(|((id, name), at)| Change::Source(*id, name.clone(), *at)));
            let missing = rows.filter_map(|row| self.missing(place, &Ties::default(), &row));
            let name = place.name(self.clusters);
            misfits.extend(missing.map(|cause| format!("in {name}, {cause}")));
            let lost = ties.placements.iter().filter(|(tenant, partition)| {
                **partition as usize >= own.len()
                    && !own
                        .iter()
                        .any(|it| it.ids.contains_key(*tenant) || it.erased.contains(*tenant))
            });
            misfits.extend(lost.map(|(tenant, partition)| format!("{name} has placed the tenant {tenant:?} in partition {partition}, which has no copy")));
        }
        misfits
    }

    /// Describes the cause of a change if no partition has it. `before` has the previous row.
    pub(super) fn missing(self, place: Place, before: &Ties, change: &Change) -> Option<String> {
        match change {
            Change::Served(name, Some(_)) => self.missing_placement(place, name),
            Change::Forgotten(name, partitions) => {
                let has_erased = |it: &u32| {
                    self.of_place(place)
                        .get(*it as usize)
                        .is_some_and(|it| it.erased.contains(name))
                };
                let partition = (0..*partitions).find(|it| !has_erased(it))?;
                Some(format!("partition {partition} lacks the erasure of {name:?}"))
            }
            Change::Revision(_, after) => {
                let ties = |partition: u32| self.of_place(place).get(partition as usize);
                let (partition, _) = after.iter().find(|(partition, needed)| {
                    ties(**partition).is_some_and(|it| it.revision < **needed)
                })?;
                Some(format!("partition {partition} lacks a push or a rollback"))
            }
            Change::Departure(row) => missing_arrival(self.of_place(place), row)
                .or_else(|| identities::other_arrival(self.of_place(place), row)),
            Change::Arrival(row) => missing_departure(self.of_place(place), row)
                .or_else(|| identities::other_departure(self.of_place(place), row)),
            Change::Receipt(_, name, receipt) => {
                let senders = self.of_service(&Address::parse(&name.0).service)?;
                identities::other_message(senders, name, receipt.number, receipt.request_hash)
            }
            Change::Outbox(tenant, row) => {
                let stored = before.outboxes.get(&(*tenant, row.to.to_string()));
                let known = stored.map_or(0, |stored| stored.delivered).max(row.before_epoch);
                let sender = self.all[place.position].name(*tenant);
                let from = Address::new(self.clusters[place.cluster].service, sender);
                let destination = self.of_service(&row.to.service)?;
                // A tenant that sends to itself executes a message in the entry of its receipt.
                let is_own = row.to.service == from.service && row.to.receiver(sender) == sender;
                (row.delivered > known && !is_own).then(|| {
                    missing_execution(destination, &from, row)
                        .or_else(|| identities::other_execution(destination, &from, row))
                })?
            }
            Change::Inbox(tenant, name, row) => {
                let stored = before.inboxes.get(&(*tenant, name.clone()));
                let executes = stored.is_none_or(|stored| {
                    (stored.epoch, stored.executed) != (row.epoch, row.executed)
                });
                // A restored sender can be behind the messages that were executed earlier.
                let executed = if executes { row.executed } else { 0 };
                self.missing_send(name, Inbox { executed, ..*row })
            }
            Change::Source(tenant, service, cursor) => {
                let is_new = before.sources.get(&(*tenant, service.clone())) != Some(cursor);
                self.missing_entry(service, cursor.filter(|_| is_new)?)
            }
            Change::Named(..)
            | Change::Served(_, None)
            | Change::Placed(..)
            | Change::ReceiptRemoved(..)
            | Change::Erased(_)
            | Change::OutboxRemoved(..)
            | Change::Sent(..)
            | Change::Imported(_) => None,
        }
    }

    fn missing_placement(self, place: Place, name: &str) -> Option<String> {
        let Cluster { home_partition, homes, .. } = self.clusters[place.cluster];
        let number = home_partition(name, homes);
        let home =
            self.of_place(place).get(number as usize).filter(|_| number != place.partition)?;
        let is_known =
            home.placed.contains(name) || home.ids.contains_key(name) || home.erased.contains(name);
        (!is_known
            || identities::is_placed_elsewhere(self.of_place(place), home, name, place.partition))
        .then(|| format!("partition {number} lacks the placement of {name:?}"))
    }

    fn missing_send(self, (from, to): &InboxName, inbox: Inbox) -> Option<String> {
        let Address { service, tenant } = Address::parse(from);
        let senders = self.of_service(&service)?;
        let receiver = Address::parse(to);
        if receiver.service == service && is_forgotten(senders, &receiver.tenant) {
            return None;
        }
        let lacks = |number: u64, count: fn(&Outbox) -> u64| {
            !has_reached(senders, &tenant, |ties, id| {
                let outbox = ties.outboxes.get(&(id, to.clone()));
                outbox.is_some_and(|outbox| (outbox.epoch, count(outbox)) >= (inbox.epoch, number))
            })
        };
        let Inbox { executed, delivered, .. } = inbox;
        let sender = self.tenant_name(&service, &tenant);
        if lacks(executed, |outbox| outbox.sent) && !mutant("cut without the sends") {
            Some(format!("{sender} has not sent its message {executed} to {to}"))
        } else if lacks(delivered, |outbox| outbox.delivered) && !mutant("cut without receipts") {
            Some(format!("{sender} lacks the receipt of its message {delivered} to {to}"))
        } else {
            None
        }
    }

    fn missing_entry(self, service: &str, cursor: EventCursor) -> Option<String> {
        let (partition, entry) = (cursor.partition, cursor.position.last_entry());
        let source = self.of_service(service)?.get(partition as usize);
        (source.map_or(0, |it| it.last.0) < entry.0 && !mutant("cut without the followed events"))
            .then(|| format!("partition {partition} of {service} lacks the followed entry {entry}"))
    }

    fn tenant_name(self, service: &str, tenant: &str) -> String {
        match self.clusters {
            [_] => format!("{tenant:?}"),
            _ => format!("{tenant:?} of {service}"),
        }
    }
}

/// `all` has the partitions of the destination.
fn missing_execution(all: &[Ties], from: &Address, outbox: &Outbox) -> Option<String> {
    let Outbox { to, epoch, delivered, skipped, .. } = outbox;
    let (sender, name) = (&from.tenant, (from.to_string(), to.to_string()));
    let tenant = to.receiver(sender);
    // Any partition that has erased a name confirms the skipped messages to it.
    if delivered <= skipped && all.iter().any(|ties| ties.erased.contains(tenant)) {
        return None;
    }
    if from.service == to.service && is_forgotten(all, sender) {
        return None;
    }
    let is_executed = has_reached(all, tenant, |ties, id| {
        let inbox = ties.inboxes.get(&(id, name.clone()));
        inbox.is_some_and(|inbox| (inbox.epoch, inbox.executed) >= (*epoch, *delivered))
    });
    (!is_executed && !mutant("cut without the executions"))
        .then(|| format!("{to} has not executed message {delivered} of {sender:?}"))
}

fn missing_arrival(all: &[Ties], departure: &Move) -> Option<String> {
    let Move { name, source, destination, epoch, batches, .. } = departure;
    let needed = match departure.phase() {
        Phase::Switched => (*epoch, MoveStep::Importing, *batches),
        Phase::Idle if *epoch > 0 => (*epoch, MoveStep::Activated, 0),
        Phase::Idle | Phase::Copying | Phase::Cancelled => return None,
    };
    let partition = destination.partition;
    let arrival = all.get(partition as usize).and_then(|it| it.arrivals.get(&source.partition));
    let reached = arrival.map(|arrival| {
        let step = match arrival.phase() {
            Phase::Copying => MoveStep::Importing,
            Phase::Idle | Phase::Switched => MoveStep::Activated,
            Phase::Cancelled => MoveStep::Discarded,
        };
        (arrival.epoch, step, arrival.batches)
    });
    (reached < Some(needed) && !mutant("cut without the arrivals"))
        .then(|| format!("partition {partition} lacks a step of the arrival of {name:?}"))
}

fn missing_departure(all: &[Ties], arrival: &Move) -> Option<String> {
    let Move { name, source, epoch, .. } = arrival;
    let needed = match arrival.phase() {
        Phase::Copying => MoveStep::Started,
        Phase::Idle | Phase::Switched => MoveStep::Switched,
        Phase::Cancelled => MoveStep::Cancelled,
    };
    let partition = source.partition;
    let departure = all.get(partition as usize).map(|it| it.departure.clone()).unwrap_or_default();
    let reached = match departure.phase() {
        Phase::Copying => MoveStep::Started,
        Phase::Switched => MoveStep::Switched,
        Phase::Cancelled => MoveStep::Cancelled,
        Phase::Idle => MoveStep::Finished,
    };
    ((departure.epoch, reached) < (*epoch, needed) && !mutant("cut without the departures"))
        .then(|| format!("partition {partition} lacks a step of the departure of {name:?}"))
}

/// Returns true if the rows of a tenant meet a condition, or if nobody can check them anymore.
///
/// An erasure counts from its first step in any partition. Otherwise the cause would vanish when
/// another partition advances to the creation of the tenant.
///
/// A tenant without a holder has a checkpoint that is later than its arrival elsewhere.
/// [`misfits`](super::misfits) reports it if that arrival never comes.
fn has_reached(all: &[Ties], name: &str, is_met: impl Fn(&Ties, TenantId) -> bool) -> bool {
    let holders = holders(all, name);
    holders.iter().any(|(partition, id)| is_met(&all[*partition], *id))
        || all.iter().any(|ties| ties.erased.contains(name))
        || (holders.is_empty() && all.iter().any(|ties| ties.ids.contains_key(name)))
        || is_unreadable(all, name)
}

/// Returns the partitions and ids with the current rows of a tenant.
fn holders(all: &[Ties], name: &str) -> Vec<(usize, TenantId)> {
    let is_kept = |partition: usize| all.get(partition).is_some_and(|it| !it.erased.contains(name));
    let mut holders = Vec::new();
    for (partition, ties) in all.iter().enumerate() {
        let default = (name == "default").then_some(&TenantId::DEFAULT);
        holders.extend(ties.served.get(name).or(default).map(|id| (partition, *id)));
        let Move { source, destination, .. } = ties.departure;
        if is_switched(ties, name) && is_kept(destination.partition as usize) {
            holders.push((partition, source.id()));
            holders.push((destination.partition as usize, destination.id()));
        }
    }
    holders.retain(|(partition, _)| is_kept(*partition));
    holders
}

/// Returns true if a partition has given up a tenant, and the move has not ended.
fn is_switched(ties: &Ties, name: &str) -> bool {
    ties.departure.phase() == Phase::Switched && ties.departure.name == name
}

fn is_forgotten(all: &[Ties], name: &str) -> bool {
    all.iter().any(|ties| ties.forgotten.contains_key(name))
}

fn is_unreadable(all: &[Ties], name: &str) -> bool {
    all.iter().any(|it| it.ids.get(name).into_iter().flatten().any(|id| it.unreadable.contains(id)))
}

/// Describes a tenant that several partitions serve, or that none serves or is about to serve.
fn served_once(all: &[Ties], name: &str) -> Option<String> {
    let serving = Vec::from_iter((0..all.len()).filter(|it| all[*it].served.contains_key(name)));
    let may_be_absent = |ties: &Ties| ties.erased.contains(name) || is_switched(ties, name);
    match serving[..] {
        [_] => None,
        [] if all.iter().any(may_be_absent) || is_unreadable(all, name) => None,
        [] => Some(format!("no partition has the tenant {name:?}")),
        _ => Some(format!("the partitions {serving:?} all serve the tenant {name:?}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CLUSTER: Cluster = Cluster {
        service: "s",
        partitions: 2,
        homes: 2,
        oldest_version: 1,
        home_partition: |_, _| 0,
    };

    #[test]
    fn rows_for_an_erased_tenant_are_needed_until_all_partitions_have_erased_it() {
        let (name, id) = (|| "gone".to_owned(), TenantId(2));
        let misfits = |all: &[Ties]| Causes { clusters: &[CLUSTER], all }.misfits();
        let mut all = [Ties::default(), Ties::default()];
        let outbox =
            Outbox { to: Address::new("s", "default"), sent: 1, delivered: 1, ..Outbox::default() };
        let inbox = Change::Inbox(
            id,
            ("s/default".into(), "s/gone".into()),
            Inbox { executed: 1, ..Inbox::default() },
        );
        all[0].extend([
            Change::Named(id, name()),
            Change::Served(name(), Some(id)),
            Change::Outbox(id, outbox),
            inbox,
        ]);
        all[1].extend([Change::Erased(name())]);
        assert_eq!(misfits(&all).len(), 2);
        all[1].extend([Change::Forgotten(name(), 2)]);
        assert_eq!(misfits(&all), ["in partition 1, partition 0 lacks the erasure of \"gone\""]);
        all[0].extend([Change::Erased(name())]);
        assert!(misfits(&all).is_empty());
    }

    #[test]
    fn a_move_to_a_partition_without_a_copy_lacks_its_cause() {
        let mut departure = Move { epoch: 1, phase: Phase::Switched as i32, ..Move::default() };
        departure.destination.partition = 1;
        assert!(missing_arrival(&[Ties::default()], &departure).is_some());
    }

    #[test]
    fn the_erasure_of_a_sender_stays_a_cause_when_another_partition_creates_it() {
        let (name, id) = (|| "sender".to_owned(), TenantId(2));
        let mut all = [Ties::default(), Ties::default()];
        let has_sent = |all: &[Ties]| has_reached(all, "sender", |_, _| false);
        assert!(!has_sent(&all));
        all[1].extend([Change::Placed(name(), Some(0)), Change::Erased(name())]);
        assert!(has_sent(&all));
        all[0].extend([Change::Named(id, name()), Change::Served(name(), Some(id))]);
        assert!(has_sent(&all));
    }
}
