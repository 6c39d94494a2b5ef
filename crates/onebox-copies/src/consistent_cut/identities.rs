//! Tells a cause from another change with the same number.
//!
//! The log of a survivor can end with entries that a later leader has replaced. Another partition then
//! has the effects of the replacements:
//!
//! ```text
//! survivor of partition 0      ── message 7: pay 10
//! lost leader of partition 0   ── message 7: pay 900
//! partition 1                                  ── execute message 7
//! ```
//!
//! Invariant: only entries that are not known to be committed can contradict an effect.

use onebox_replica::capabilities::moves::{Move, Phase};
use onebox_service::Address;
use onebox_service::message::Outbox;

use super::ties::{InboxName, Ties};

fn doubtful(all: &[Ties]) -> impl Iterator<Item = &Ties> {
    all.iter().filter(|ties| ties.is_doubtful)
}

/// Describes an executed message that differs from the sent one.
pub(super) fn other_message(
    senders: &[Ties],
    (from, to): &InboxName,
    number: u64,
    hash: u64,
) -> Option<String> {
    doubtful(senders).find_map(|ties| {
        let sender = Address::parse(from).tenant;
        let sent = ties.doubtful_sends.get(&(sender.clone(), to.clone(), number))?;
        (*sent != hash).then(|| format!("{sender:?} has sent another message {number} to {to}"))
    })
}

/// Describes a stored receipt that is from another execution of its message.
pub(super) fn other_execution(
    receivers: &[Ties],
    from: &Address,
    outbox: &Outbox,
) -> Option<String> {
    let Outbox { to, delivered, execution, .. } = outbox;
    doubtful(receivers).find_map(|ties| {
        let executed =
            ties.doubtful_executions.get(&((from.to_string(), to.to_string()), *delivered))?;
        (*execution != 0 && executed != execution).then(|| {
            format!("{to} has another execution of message {delivered} of {:?}", from.tenant)
        })
    })
}

/// Describes a switch to another copy of the tenant than its destination has.
pub(super) fn other_arrival(all: &[Ties], departure: &Move) -> Option<String> {
    let Move { name, source, destination, epoch, .. } = departure;
    let partition = destination.partition;
    let arrival =
        all.get(partition as usize).filter(|it| it.is_doubtful)?.arrivals.get(&source.partition)?;
    (departure.phase() == Phase::Switched
        && arrival.epoch == *epoch
        && arrival.destination != *destination)
        .then(|| format!("partition {partition} has another arrival of {name:?}"))
}

/// Describes an arrival whose source has begun another move.
pub(super) fn other_departure(all: &[Ties], arrival: &Move) -> Option<String> {
    let partition = arrival.source.partition;
    let departure = &all.get(partition as usize).filter(|it| it.is_doubtful)?.departure;
    let is_same = departure.name == arrival.name
        && departure.destination.partition == arrival.destination.partition;
    (departure.epoch == arrival.epoch && !is_same).then(|| {
        format!("partition {partition} has another departure than that of {:?}", arrival.name)
    })
}

/// Returns true if a home has assigned a new tenant to another partition than the one that creates it.
pub(super) fn is_placed_elsewhere(all: &[Ties], home: &Ties, name: &str, creator: u32) -> bool {
    let has_tenant = |ties: &Ties| ties.ids.contains_key(name) || ties.erased.contains(name);
    let is_other =
        |placed: &u32| *placed != creator && !all.get(*placed as usize).is_some_and(has_tenant);
    home.is_doubtful && !has_tenant(home) && home.placements.get(name).is_some_and(is_other)
}

#[cfg(test)]
mod tests {
    use onebox_replica::capabilities::deliveries::request_hash;
    use onebox_service::TenantId;
    use onebox_service::delivery::Inbox;
    use onebox_service::message::{MessageSent, Receipt};

    use super::super::ties::Change;
    use super::super::{Cluster, misfits};
    use super::*;

    /// Tenant `a` sends one message to `b`, whose receipt is for the time 5 and the execution 9.
    fn check(sent_at: u64, execution: u64, expected: &[&str]) {
        let (id, to) = (TenantId(2), Address::new("s", "b"));
        let mut all = ["a", "b"].map(|name| {
            let mut ties = Ties::default();
            ties.is_doubtful = true;
            ties.extend([Change::Named(id, name.into()), Change::Served(name.into(), Some(id))]);
            ties
        });
        let message = MessageSent { to: to.clone(), sent_at, ..MessageSent::default() };
        let request_hash = request_hash(&message.request, 5);
        let outbox = Outbox { to, sent: 1, delivered: 1, execution, ..Outbox::default() };
        all[0].extend([
            Change::Sent(id, Box::new(message.map(onebox_service::Sealed::from_stored))),
            Change::Outbox(id, outbox),
        ]);
        let name = || ("s/a".to_owned(), "s/b".to_owned());
        all[1].extend([
            Change::Receipt(
                id,
                name(),
                Receipt { number: 1, request_hash, execution: 9, ..Receipt::default() },
            ),
            Change::Inbox(id, name(), Inbox { executed: 1, ..Inbox::default() }),
        ]);
        let home_partition = |name: &str, _| u32::from(name == "b");
        let cluster =
            Cluster { service: "s", partitions: 2, homes: 2, oldest_version: 1, home_partition };
        assert_eq!(misfits(&[cluster], &all), expected);
    }

    #[test]
    fn a_replaced_entry_is_not_the_cause_of_its_replacements_effects() {
        check(5, 9, &[]);
        check(4, 9, &["in partition 1, \"a\" has sent another message 1 to s/b"]);
        check(5, 8, &["in partition 0, s/b has another execution of message 1 of \"a\""]);
    }
}
