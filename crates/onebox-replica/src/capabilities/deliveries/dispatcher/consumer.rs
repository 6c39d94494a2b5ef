//! Consumes a Kafka topic for one tenant: fetches its next records, executes them, and repeats.
//!
//! The task needs no lease, because the leader executes records only if the row of the consumer has
//! not changed since the fetch.

use onebox_service::Fault;
use onebox_service::delivery_rows::{DeliveryRow, LastError};
use onebox_service::kafka::{Consumer, ConsumerAction, FetchedRecords};

use super::{Action, Backoff, CHECK_INTERVAL, Completion, Step, Task, TaskContext};
use crate::capabilities::deliveries::shortened;

/// A request for the next records of a topic. It waits briefly if there are none.
#[derive(Debug, Clone)]
pub struct Fetch {
    /// Identifies the consumer among those of all tenants.
    pub consumer: String,
    /// The row of the consumer.
    pub row: Consumer,
    /// The largest number of records.
    pub limit: usize,
}

#[derive(Default)]
pub(super) struct ConsumerTask {
    /// The row at the time of the last fetch.
    row: Consumer,
    /// The lag that the last fetch has reported.
    lag: u64,
    /// The command of the next step.
    command: Option<FetchedRecords>,
    /// The last command stores an error, so its own result is no progress and no new error.
    stores_error: bool,
    backoff: Backoff,
}

impl Task for ConsumerTask {
    fn step(&mut self, context: &TaskContext<'_>) -> Result<Step, Fault> {
        let TaskContext { now, state, tenant, name, config, .. } = *context;
        let Some(row) = Consumer::get(state, tenant, &name)?.filter(|row| !row.is_paused) else {
            return Ok(Step::End);
        };
        if let Some(command) = self.command.take() {
            let command = FetchedRecords { epoch: self.row.epoch, ..command };
            return Ok(context.execute(ConsumerAction::Consume(command).command(name)));
        }
        if let Some(until) = self.backoff.waits_until(now, config.service_retry_max) {
            return Ok(Step::SleepUntil(until));
        }
        if row.is_parked() {
            return Ok(Step::SleepUntil(now + CHECK_INTERVAL));
        }
        let fetch = Fetch {
            consumer: format!("{}/{name}", context.own.tenant),
            row: row.clone(),
            limit: config.batch_max,
        };
        (self.lag, self.row, self.stores_error) = (row.lag, row, false);
        Ok(Step::Perform(Box::new(Action::Fetch(fetch))))
    }

    fn complete(&mut self, now: u64, completion: Completion) {
        match completion {
            Completion::Fetched(fetched) => {
                if !fetched.lost_offsets.is_empty() {
                    self.backoff.fail(now);
                    self.stores_error = true;
                }
                self.store_if_new(fetched);
            }
            Completion::Executed(_) | Completion::Failed(_) if self.stores_error => {}
            Completion::Executed(_) => self.backoff = Backoff::default(),
            Completion::Failed(failure) => {
                self.backoff.fail(now);
                self.stores_error = true;
                self.store_if_new(FetchedRecords {
                    lag: self.lag,
                    error: shortened(&failure.error),
                    reason_number: failure.reason_number,
                    lost_offsets: self.row.lost_offsets.clone(),
                    ..FetchedRecords::default()
                });
            }
            other => unreachable!("a fetch or a command cannot end with {other:?}"),
        }
    }
}

impl ConsumerTask {
    /// An idle consumer, or one that keeps failing in the same way, must not fill the log.
    fn store_if_new(&mut self, fetched: FetchedRecords) {
        self.lag = fetched.lag;
        let is_new = !fetched.records.is_empty()
            || !fetched.offsets.is_empty()
            || !fetched.anchors.is_empty()
            || fetched.lost_offsets != self.row.lost_offsets
            || (fetched.lag, &fetched.error) != (self.row.lag, &self.row.error)
            || self.row.retrying.is_some();
        self.command = is_new.then_some(fetched);
    }
}
