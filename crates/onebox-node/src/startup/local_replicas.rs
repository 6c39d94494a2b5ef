//! Opens, closes and deletes the replicas of a running node: to install a snapshot, or because the node
//! has joined or left a partition. The process, its connections and its other replicas continue, and the
//! requests of the partition go to other nodes meanwhile.
//!
//! Invariant: a node deletes a replica only if the leader confirms its absence after the replica has
//! stopped. A leader that adds the node again has then received nothing from the deleted replica.

use std::sync::Arc;
use std::time::{Duration, Instant};

use onebox_replica::capabilities::placement::{PlacementCommand, vacancy};
use onebox_replica::{Input, PartitionCommand, PeerId};
use onebox_store::LogIndex;
use tokio::runtime::Handle;
use tokio::task::JoinSet;

use crate::directory::folder::Folder;
use crate::exit::StartError;
use crate::machine::beat;
use crate::partition::threads::span_of;
use crate::partitions::leader_commands;
use crate::startup::opening::{OpenPartition, PartitionOpener, PartitionSlot};
use crate::startup::partition_tasks::PartitionTasks;

/// The wait for the threads and the open files of a stopped replica. A job or a query that takes
/// longer ends only with the process.
const RELEASE_TIME_MAX: Duration = Duration::from_secs(10);
const RELEASE_CHECK_INTERVAL: Duration = Duration::from_millis(5);
/// The wait for the leader before a deletion.
const CONFIRMATION_TIME_MAX: Duration = Duration::from_secs(5);
/// The interval between two comparisons of the replicas with the members.
const ADJUSTMENT_INTERVAL: Duration = Duration::from_millis(50);

type Work = fn(&PartitionOpener, PartitionSlot) -> Result<OpenPartition, StartError>;

/// The replicas of a node.
pub(super) struct LocalReplicas {
    opener: Arc<PartitionOpener>,
    /// By partition. `None` while a task of `busy` has the slot.
    slots: Vec<Option<PartitionSlot>>,
    busy: JoinSet<Result<OpenPartition, StartError>>,
    tasks: PartitionTasks,
}

impl LocalReplicas {
    /// Starts the threads and the tasks of all partitions.
    pub(super) fn start(
        opener: PartitionOpener,
        opened: Vec<OpenPartition>,
        tasks: PartitionTasks,
    ) -> LocalReplicas {
        opened.iter().for_each(|it| tasks.start(&it.slot.handle));
        let slots = opened.into_iter().map(|it| Some(opener.start(it, &tasks.reports))).collect();
        LocalReplicas { opener: Arc::new(opener), slots, busy: JoinSet::new(), tasks }
    }

    /// Returns the replicas that have not reported their end.
    pub(super) fn running(&self) -> impl Iterator<Item = &PartitionSlot> {
        self.slots.iter().flatten().filter(|slot| !slot.handle.is_vacant())
    }

    /// Returns true while a replica is being opened or deleted.
    pub(super) fn is_busy(&self) -> bool {
        !self.busy.is_empty()
    }

    /// Begins to open a replica that has stopped with a snapshot.
    pub(super) fn reopen(&mut self, partition: u32) {
        self.begin(partition, |opener, slot| {
            tracing::info!("installing a snapshot");
            let mut opened = opener.open(slot)?;
            super::stored_timers::check_snapshot(&opener.settings, &*opener.service, &mut opened)?;
            Ok(opened)
        });
    }

    /// Begins to delete a replica that has drained. Without a confirmation, opens it again.
    pub(super) fn delete(&mut self, partition: u32) {
        self.begin(partition, |opener, slot| {
            let command = PlacementCommand::confirm_absence(PeerId::of(opener.node));
            let until = (Instant::now() + CONFIRMATION_TIME_MAX).into();
            let handle = Arc::clone(&slot.handle);
            // As a task, the wait ends with the runtime.
            let confirmed = Handle::current().block_on(tokio::spawn(async move {
                leader_commands::send(&handle, PartitionCommand::Placement(command), until).await
            }));
            let Ok(floor) = confirmed.map_err(|ended| ended.to_string())? else {
                return opener.open(slot);
            };
            vacancy::vacate(&Folder::existing(&slot.data), LogIndex(floor))?;
            tracing::info!("deleted the replica; other nodes hold the partition");
            Ok(OpenPartition::vacant(slot))
        });
    }

    /// Runs `work` once nothing uses the files of a partition.
    fn begin(&mut self, partition: u32, work: Work) {
        let mut slot = self.slots[partition as usize].take().expect("a replica stops once");
        let opener = Arc::clone(&self.opener);
        self.busy.spawn_blocking(move || {
            let _span = span_of(partition, slot.handle.partitions()).entered();
            let until = Instant::now() + RELEASE_TIME_MAX;
            while !slot.usage.is_last() {
                if Instant::now() >= until {
                    return Err("a job or a query still uses the old state".to_owned().into());
                }
                std::thread::sleep(RELEASE_CHECK_INTERVAL);
            }
            // The last readers of the old state may have filled the caches again.
            slot.handle.events.clear_caches();
            work(&opener, slot)
        });
    }

    /// Starts the replicas that have been opened, and follows the members. Can be cancelled.
    ///
    /// Returns only if a replica cannot be opened or deleted in this process.
    pub(super) async fn maintain(&mut self) -> StartError {
        let mut growth = self.tasks.partitions.first().growth.subscribe();
        loop {
            self.add_partition();
            tokio::select! {
                _ = growth.changed() => {}
                Some(done) = self.busy.join_next() => match done {
                    Ok(Ok(opened)) => self.resume(opened),
                    Ok(Err(error)) => return error,
                    Err(panic) => return panic.to_string().into(),
                },
                () = beat::wait(ADJUSTMENT_INTERVAL), if self.opener.is_placed() => self.adjust(),
            }
        }
    }

    /// Begins to create the next added partition, once the previous one has started.
    fn add_partition(&mut self) {
        let first = self.tasks.partitions.first();
        let known = first.partitions();
        if self.slots.len() == known as usize && known < first.growth.borrow().partitions() {
            let (opener, first) = (Arc::clone(&self.opener), Arc::clone(first));
            self.slots.push(None);
            self.busy.spawn_blocking(move || opener.open_added(&first));
        }
    }

    fn resume(&mut self, opened: OpenPartition) {
        let partition = opened.slot.handle.partition as usize;
        if !opened.slot.handle.is_vacant() {
            opened.slot.scheduler.reopen();
        }
        if partition == self.tasks.partitions.count() as usize {
            self.tasks.partitions.push(&opened.slot.handle);
            self.tasks.start(&opened.slot.handle);
        }
        self.slots[partition] = Some(self.opener.start(opened, &self.tasks.reports));
    }

    fn adjust(&mut self) {
        for partition in 0..self.slots.len() {
            let Some(PartitionSlot { handle, scheduler, .. }) = &self.slots[partition] else {
                continue;
            };
            match (handle.is_member_by_leader(), handle.is_vacant()) {
                (Some(true), true) => self.begin(partition as u32, |opener, slot| {
                    tracing::info!("this node receives a replica");
                    opener.open(slot)
                }),
                // This fails only for a stopped replica, which has reported the reason.
                (Some(false), false) => _ = scheduler.submit_internal(Input::Drain),
                (Some(_) | None, _) => {}
            }
        }
    }
}
