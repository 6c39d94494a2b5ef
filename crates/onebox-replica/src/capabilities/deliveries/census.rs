//! Counts the outboxes, followers, webhooks and timers of a partition that are stuck.
//!
//! No index lists them, so a census reads all their rows, in small steps. Each step may use a newer
//! view. Of the runs of workflows, it reads only the index of the parked ones.

use std::ops::ControlFlow;

use onebox_service::delivery::{Source, Subscription};
use onebox_service::delivery_rows::DeliveryRow;
use onebox_service::journal::OpenRun;
use onebox_service::kafka::Consumer;
use onebox_service::keyspace::end_of_prefix;
use onebox_service::message::Outbox;
use onebox_service::outside_call::{CallQueue, DueCall};
use onebox_service::timer::{TIMER, Timer};
use onebox_service::{Fault, Keyspace, TenantId};
use prost::Message;

use crate::capabilities::moves::Residence;
use crate::is_removed;
use crate::limits::{CENSUS_EXAMPLES_MAX, CENSUS_ROWS_PER_STEP_MAX};
use crate::log::rows;
use crate::tenants::directory;

/// The rows of a tenant that a census reads, in the order of their keys.
const INDEXES: [u32; 8] = [
    TIMER,
    Outbox::INDEX,
    Source::INDEX,
    Subscription::INDEX,
    OpenRun::INDEX,
    CallQueue::INDEX,
    DueCall::INDEX,
    Consumer::INDEX,
];
/// An outside call is stuck after so many failures. Single failures are normal.
const STUCK_CALL_FAILURES: u32 = 5;
/// A scan costs about as much as reading so many rows.
const SCAN_COST: usize = 8;

/// The result of a census.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Stuck {
    /// The outboxes whose last delivery failed.
    pub outboxes: Counted<Outbox>,
    /// The followed services whose last read or execution failed.
    pub sources: Counted<Source>,
    /// The webhooks that are not paused, and have an error or parked events.
    pub webhooks: Counted<Subscription>,
    /// The timers whose last attempt failed or was refused.
    pub timers: Counted<Timer>,
    /// The parked runs of workflows.
    pub workflows: Counted<OpenRun>,
    /// The messages in all outboxes, also in those that work.
    pub waiting_messages: u64,
    /// The outside calls that keep failing.
    pub calls: Counted<DueCall>,
    /// The outside calls without a result.
    pub waiting_calls: u64,
    /// The outside calls that have ended with an unknown outcome.
    pub unknown_calls: u64,
    /// The values with unfinished events, in the parallel subscriptions that are not paused.
    pub open_values: u64,
    /// The open values whose last delivery failed.
    pub failing_values: u64,
    /// The Kafka consumers that are not paused, and have an error or parked records.
    pub consumers: Counted<Consumer>,
    /// The lag of all consumers.
    pub waiting_records: u64,
    /// The parked records of all consumers.
    pub parked_records: u64,
}

/// The number of some rows, and the first ones with the names of their tenants.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Counted<R> {
    /// The number of all rows.
    pub count: u64,
    /// At most one row of each tenant.
    pub examples: Vec<(String, R)>,
}

/// The rows that a census reads. Each sleeping or ended run has a timer, so a node counts the timers
/// separately. Millions of them then do not delay the other results.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Part {
    /// Only the timers.
    Timers,
    /// All rows except the timers.
    Others,
}

/// A census in progress.
#[derive(Debug, Default)]
pub struct Census {
    /// `None` for all rows.
    part: Option<Part>,
    /// The tenants up to this id are counted.
    last_tenant: u64,
    /// The key at which the next tenant continues. Empty for its first row.
    from: Vec<u8>,
    found: Stuck,
}

impl Census {
    /// Begins a census of some rows. The default reads all.
    #[must_use]
    pub fn of(part: Part) -> Census {
        Census { part: Some(part), ..Census::default() }
    }

    /// Reads the next rows. After the last ones, returns the result and begins again.
    ///
    /// # Errors
    /// The fault of reading a row.
    pub fn step(&mut self, space: &dyn Keyspace) -> Result<Option<Stuck>, Fault> {
        let mut left = CENSUS_ROWS_PER_STEP_MAX;
        for tenant in directory::ids(space)?.after(TenantId(self.last_tenant)) {
            if left == 0 || !self.count_tenant(space, tenant, &mut left)? {
                return Ok(None);
            }
            (self.last_tenant, self.from) = (tenant.0, Vec::new());
        }
        self.last_tenant = 0;
        Ok(Some(std::mem::take(&mut self.found)))
    }

    /// Counts rows of the next tenant, while `left` allows it. Returns true after its last row.
    fn count_tenant(
        &mut self,
        space: &dyn Keyspace,
        tenant: TenantId,
        left: &mut usize,
    ) -> Result<bool, Fault> {
        *left = left.saturating_sub(SCAN_COST * INDEXES.len());
        if is_removed(space, tenant)? || Residence::of(space, tenant)?.is_suspended {
            return Ok(true);
        }
        let name = directory::tenant_name(space, tenant)?;
        for index in INDEXES {
            if self.part.is_some_and(|part| (part == Part::Timers) != (index == TIMER)) {
                continue;
            }
            let head = match index {
                OpenRun::INDEX => rows::key(tenant, index, &true),
                _ => rows::key(tenant, index, &()),
            };
            let (end, mut rest) = (end_of_prefix(head.clone()), None);
            if self.from >= end {
                continue;
            }
            space.scan(&head.max(self.from.clone()), &end, &mut |key, row| {
                if *left == 0 {
                    rest = Some(key.to_vec());
                    return ControlFlow::Break(());
                }
                *left -= 1;
                self.found.add(&name, index, row);
                ControlFlow::Continue(())
            })?;
            if let Some(key) = rest {
                self.from = key;
                return Ok(false);
            }
        }
        Ok(true)
    }
}

impl Stuck {
    fn add(&mut self, tenant: &str, index: u32, row: &[u8]) {
        match index {
            Outbox::INDEX => {
                let outbox = Outbox::decode(row).unwrap_or_default();
                self.waiting_messages += outbox.waiting();
                self.outboxes.add_if(tenant, outbox, |it| !it.error.is_empty() && it.waiting() > 0);
            }
            OpenRun::INDEX => {
                self.workflows.add_if(tenant, OpenRun::decode(row).unwrap_or_default(), |_| true);
            }
            CallQueue::INDEX => {
                let queue = CallQueue::decode(row).unwrap_or_default();
                self.waiting_calls += queue.waiting;
                self.unknown_calls += queue.unknown;
            }
            DueCall::INDEX => {
                let call = DueCall::decode(row).unwrap_or_default();
                self.calls.add_if(tenant, call, |it| it.failures >= STUCK_CALL_FAILURES);
            }
            Consumer::INDEX => {
                let row = Consumer::decode(row).unwrap_or_default();
                self.waiting_records += row.lag;
                self.parked_records += u64::from(row.parked);
                self.consumers.add_if(tenant, row, |it| {
                    !it.is_paused && (!it.error.is_empty() || it.parked > 0)
                });
            }
            Source::INDEX => {
                let source = Source::decode(row).unwrap_or_default();
                self.sources.add_if(tenant, source, |it| !it.error.is_empty());
            }
            Subscription::INDEX => {
                let is_stuck = |it: &Subscription| {
                    !it.is_paused && !it.url.is_empty() && (!it.error.is_empty() || it.parked > 0)
                };
                let row = Subscription::decode(row).unwrap_or_default();
                if let Some(parallel) = row.parallel.as_ref().filter(|_| !row.is_paused) {
                    self.open_values += u64::from(parallel.open_values);
                    self.failing_values += u64::from(parallel.failing_values);
                }
                self.webhooks.add_if(tenant, row, is_stuck);
            }
            _ => {
                let timer = Timer::decode(row).unwrap_or_default();
                // A repeating timer continues with its next time after a refusal.
                self.timers.add_if(tenant, timer, |it| it.failures > 0 && it.due != it.planned);
            }
        }
    }
}

impl<R> Counted<R> {
    fn add_if(&mut self, tenant: &str, row: R, is_stuck: impl Fn(&R) -> bool) {
        if !is_stuck(&row) {
            return;
        }
        self.count += 1;
        let is_new = self.examples.last().is_none_or(|(last, _)| last != tenant);
        if is_new && self.examples.len() < CENSUS_EXAMPLES_MAX {
            self.examples.push((tenant.to_owned(), row));
        }
    }
}
