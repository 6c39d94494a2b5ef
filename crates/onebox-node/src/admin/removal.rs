//! Removes a node after the plan of the possible loss.

use std::time::{Duration, Instant};

use onebox_admin::{Departure, MemberRemoval, RemoveMember};
use onebox_replica::PeerId;
use onebox_replica::loss::{Facts, LossPlan, PartitionFacts, Verb};

use super::client::{LEADER_RETRY_INTERVAL, complete};
use super::{Command, OperationError, Operator};

/// The time after which a removal no longer waits for nodes that fetch no further old events.
const FETCH_PAUSE_MAX: Duration = Duration::from_secs(10);

/// The progress of a removal.
#[derive(Debug)]
pub enum RemovalStep<'s> {
    /// The other nodes still lack this number of old entries.
    Fetching(u64),
    Planned(&'s LossPlan),
    /// With the setting `replicas`: the node still holds this number of replicas.
    Moving(usize),
}

impl Operator<'_> {
    /// Removes a node, once the others have its old events.
    ///
    /// # Errors
    /// The plan or a leader refuses the removal, or it is not complete.
    pub fn remove_node(
        &self,
        node: u64,
        accepts_loss: bool,
        progress: &mut dyn FnMut(RemovalStep<'_>),
    ) -> Result<(), OperationError> {
        let (mut fewest, mut changed_at) = (u64::MAX, Instant::now());
        let plan = loop {
            let facts = Facts { accepts_loss, ..complete(self.removal_facts(node))? };
            let missing = facts.partitions.iter().map(|it| it.missing_on_others).sum();
            match facts.plan() {
                Ok(plan) => break plan,
                Err(_) if missing < fewest => (fewest, changed_at) = (missing, Instant::now()),
                Err(_) if changed_at.elapsed() < FETCH_PAUSE_MAX => {}
                Err(objection) => return Err(OperationError::rejected(objection)),
            }
            progress(RemovalStep::Fetching(missing));
            std::thread::sleep(LEADER_RETRY_INTERVAL);
        };
        progress(RemovalStep::Planned(&plan));
        let removal = MemberRemoval { member: format!("{node:x}"), allow_data_loss: accepts_loss };
        if self.try_call(RemoveMember, removal)?.is_leaving {
            self.await_departure(node, &mut |left| progress(RemovalStep::Moving(left)))?;
        }
        Ok(())
    }

    /// Removes a node if the plan allows that now.
    pub(super) fn begin_removal(
        &self,
        node: u64,
        accepts_loss: bool,
    ) -> Result<Departure, OperationError> {
        let facts = Facts { accepts_loss, ..complete(self.removal_facts(node))? };
        facts.plan().map_err(OperationError::rejected)?;
        if complete(self.client().status(&self.at))?.is_placed {
            return complete(self.client().begin_departure(&self.at, node));
        }
        self.command_all(Command::Remove(node)).map(|()| Departure::default())
    }

    async fn removal_facts(&self, node: u64) -> Result<Facts, OperationError> {
        let mut facts = Facts::new(Verb::RemoveNode(PeerId(node)));
        let first = self.client().status(&self.at).await?;
        // The planner removes a running replica only after its successor has all events.
        if first.is_placed && first.is_connected(node) {
            return Ok(facts);
        }
        for partition in 0..first.partitions {
            let client = self.client_of(partition);
            let (at, status) = client.holder(&self.at).await?;
            let (mut own, mut others) = (None, Vec::new());
            let members =
                status.known.iter().filter(|it| it.is_connected && status.is_member(it.node));
            for member in members.filter(|_| status.is_member(node)) {
                let address =
                    if member.node == status.node { at.clone() } else { at.of_member(member) };
                let found = client.status(&address).await.ok().filter(|it| it.node == member.node);
                match found.map(|it| it.copy_facts()) {
                    found if member.node == node => own = found,
                    found => others.extend(found),
                }
            }
            facts.partitions.push(PartitionFacts::of_removal(partition, own, others.into_iter()));
        }
        Ok(facts)
    }
}
