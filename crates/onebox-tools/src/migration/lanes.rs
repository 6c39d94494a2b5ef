//! The connections over which a migration reaches several partitions at once.
//!
//! Invariant: one call uses a single lane for each partition, so its commands keep their order.

use std::thread;
use std::time::{Duration, Instant};

use onebox_copies::second_site::Primary;
use onebox_node::peers::wire::{ReplyMessage, RequestBody};
use onebox_replica::capabilities::migrations::{Listing, MigrationCommand, Replayed, Verb};
use onebox_service::migration::progress::PartitionProgress;
use prost::Message;

use crate::leaders::Leaders;

/// The longest wait for a leader that executes a request.
const LEADER_TIMEOUT: Duration = Duration::from_secs(30);
/// Each lane has a thread, and a connection to each node.
const LANES_MAX: u32 = 8;
/// Beside writes, a replay at a flexible rate pauses this many times as long as it works, at most.
const PAUSE_PER_WORK: u32 = 3;

pub(super) struct Lanes {
    all: Vec<Lane>,
    partitions: u32,
}

/// Sends one request at a time. It follows changes of the leaders.
pub(super) struct Lane(Leaders);

impl Lanes {
    pub(super) fn new<E>(
        partitions: u32,
        connect: impl Fn() -> Result<Leaders, E>,
    ) -> Result<Lanes, E> {
        let all = (0..partitions.clamp(1, LANES_MAX)).map(|_| connect().map(Lane));
        Ok(Lanes { all: all.collect::<Result<_, E>>()?, partitions })
    }

    pub(super) fn first(&mut self) -> &mut Lane {
        &mut self.all[0]
    }

    /// Returns the results in the order of the partitions.
    pub(super) fn for_each_partition<T: Send, E: Send>(
        &mut self,
        work: impl Fn(&mut Lane, u32) -> Result<T, E> + Sync,
    ) -> Result<Vec<T>, E> {
        let (work, end) = (&work, self.partitions);
        let share = end.div_ceil(self.all.len() as u32);
        thread::scope(|scope| {
            let threads = Vec::from_iter((0..).zip(&mut self.all).map(|(number, lane)| {
                let own = number * share..end.min((number + 1) * share);
                scope.spawn(move || own.map(|it| work(lane, it)).collect::<Result<Vec<T>, E>>())
            }));
            let mut results = Vec::new();
            for thread in threads {
                results.extend(thread.join().unwrap_or_else(|it| std::panic::resume_unwind(it))?);
            }
            Ok(results)
        })
    }
}

impl Lane {
    pub(super) fn list(&mut self, partition: u32) -> Result<Listing, String> {
        let (mut tenants, mut tenant) = (Vec::new(), 0);
        loop {
            let response =
                self.send(partition, MigrationCommand { tenant, ..Verb::List.into() })?;
            let mut page = Listing::decode(&response[..]).map_err(|error| error.to_string())?;
            tenants.append(&mut page.tenants);
            tenant = page.next;
            if tenant == 0 {
                return Ok(Listing { tenants, ..page });
            }
        }
    }

    /// Sends events, at the rate of the partition. The leader responds before their commit.
    pub(super) fn replay(
        &mut self,
        partition: u32,
        command: &MigrationCommand,
        row: &PartitionProgress,
    ) -> Result<(), String> {
        let events: usize = command.replays.iter().map(|it| it.replay.events.len()).sum();
        let began = Instant::now();
        let is_quiet = loop {
            let response = self.send(partition, command.clone())?;
            let replayed = Replayed::decode(&response[..]).map_err(|it| it.to_string())?;
            if !replayed.is_partial {
                break replayed.is_quiet;
            }
        };
        let work = began.elapsed();
        let pause =
            (Duration::from_secs(events as u64) / row.rows_per_second.max(1)).saturating_sub(work);
        thread::sleep(match (row.is_rate_flexible, is_quiet) {
            (true, true) => Duration::ZERO,
            (true, false) => pause.min(PAUSE_PER_WORK * work),
            (false, _) => pause,
        });
        Ok(())
    }

    pub(super) fn send(
        &mut self,
        partition: u32,
        command: MigrationCommand,
    ) -> Result<Vec<u8>, String> {
        let body = RequestBody::Migrate(command);
        let result =
            self.retry(partition, |leaders| match leaders.ask(partition, body.clone())? {
                ReplyMessage::Done(done) => Ok(Ok(done.response.to_vec())),
                ReplyMessage::Refused(refusal) => Ok(Err(refusal.message)),
                other => Err(format!("the node has replied {other:?}")),
            });
        result?.map_err(|refusal| format!("partition {partition}: {refusal}"))
    }

    pub(super) fn retry<T>(
        &mut self,
        partition: u32,
        mut request: impl FnMut(&mut Leaders) -> Result<T, String>,
    ) -> Result<T, String> {
        let until = Instant::now() + LEADER_TIMEOUT;
        loop {
            match request(&mut self.0) {
                Err(_) if Instant::now() < until => self.0.pause(),
                Err(error) => {
                    return Err(format!(
                        "partition {partition}: {error}; check `cluster status`, and repeat the \
                         command"
                    ));
                }
                Ok(value) => return Ok(value),
            }
            // This searches for a new leader. The next attempt reports a lasting failure.
            let _ = self.0.committed(partition);
        }
    }
}
