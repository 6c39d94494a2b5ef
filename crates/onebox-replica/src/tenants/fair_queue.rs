//! A bounded queue that serves tenants by deficit round robin (Shreedhar and Varghese, 1995).
//!
//! The cost of a request is known only after its execution. A tenant may therefore overdraw its
//! credit, and then skips rounds until the debt is paid. A debt outlasts the tenant's queued items.
//!
//! The [classes](Class) of a tenant's work get equal parts of the tenant's share.
//!
//! Invariant: the items of one tenant and class leave the queue in the order of their arrival.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use crate::limits::{DEBT_MAX, QUANTUM, QUEUE_RESERVE_DIVISOR, QUIET_TENANT_DIVISOR};

/// A number of items and their bytes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Size {
    /// The number of items.
    pub items: usize,
    /// The bytes of all items.
    pub bytes: usize,
}

/// See the module's documentation.
#[derive(Debug)]
pub struct FairQueue<T> {
    lanes: BTreeMap<Arc<str>, Lane<T>>,
    /// The tenants of all lanes. The first tenant is being served.
    round: VecDeque<Arc<str>>,
    size: Size,
}

/// The queue of one tenant.
#[derive(Debug)]
struct Lane<T> {
    /// By class.
    items: [VecDeque<T>; CLASSES],
    /// The cost by which each class is ahead of the one that was served last.
    ahead: [u64; CLASSES],

    bytes: usize,
    credit: i64,
}

/// A kind of work of one tenant. Among classes that have cost the same, the first one goes first.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Class {
    /// Timers that are due.
    Timers,
    /// Requests for which a caller waits.
    Requests,
    /// Messages, rows of imports, and further runs of live queries.
    Background,
}

const CLASSES: usize = Class::Background as usize + 1;

impl<T> Lane<T> {
    fn len(&self) -> usize {
        self.items.iter().map(VecDeque::len).sum()
    }

    fn pop(&mut self) -> Option<T> {
        let waiting = (0..CLASSES).filter(|class| !self.items[*class].is_empty());
        let class = waiting.min_by_key(|class| self.ahead[*class])?;
        let least = self.ahead[class];
        self.ahead = self.ahead.map(|cost| cost.saturating_sub(least));
        self.items[class].pop_front()
    }
}

/// An item of a [`FairQueue`].
pub trait Queued {
    /// Returns the name of the tenant.
    fn tenant(&self) -> &str;
    /// Returns the size in memory.
    fn bytes(&self) -> usize;
    /// Returns the kind of work.
    fn class(&self) -> Class {
        Class::Requests
    }
}

impl<T> Default for FairQueue<T> {
    fn default() -> FairQueue<T> {
        FairQueue { lanes: BTreeMap::new(), round: VecDeque::new(), size: Size::default() }
    }
}

impl<T: Queued> FairQueue<T> {
    /// Returns true if an item fits into a queue of the size `max`. The last part of the queue is
    /// reserved for tenants with few queued items.
    pub fn has_room(&self, item: &T, max: Size) -> bool {
        let Size { items, bytes } = self.size;
        let is_crowded = items >= max.items - max.items / QUEUE_RESERVE_DIVISOR
            || bytes >= max.bytes - max.bytes / QUEUE_RESERVE_DIVISOR;
        let is_quiet = |lane: &Lane<T>| {
            lane.len() <= max.items / QUIET_TENANT_DIVISOR
                && lane.bytes <= max.bytes / QUIET_TENANT_DIVISOR
        };
        items < max.items
            && bytes + item.bytes() <= max.bytes
            && (!is_crowded || self.lanes.get(item.tenant()).is_none_or(is_quiet))
    }

    /// Adds an item for which the queue [has room](Self::has_room).
    pub fn push(&mut self, item: T) {
        let bytes = item.bytes();
        self.size = Size { items: self.size.items + 1, bytes: self.size.bytes + bytes };
        let lane = self.lane(item.tenant());
        lane.bytes += bytes;
        lane.items[item.class() as usize].push_back(item);
    }

    /// Returns the item of the last [`pop`](Self::pop) to its place.
    pub(crate) fn put_back(&mut self, item: T) {
        let class = item.class() as usize;
        self.push(item);
        if let Some(lane) = self.round.front().and_then(|tenant| self.lanes.get_mut(tenant)) {
            lane.items[class].rotate_right(1);
        }
    }

    /// Removes the next item. The caller executes it, and then calls [`charge`](Self::charge).
    pub fn pop(&mut self) -> Option<T> {
        self.pop_except(None)
    }

    /// Like [`pop`](Self::pop), but skips one tenant.
    pub(crate) fn pop_except(&mut self, excluded: Option<&str>) -> Option<T> {
        let skipped = excluded.map_or(0, |tenant| self.len_of(tenant));
        while self.len() > skipped {
            let tenant = self.round.front()?;
            let lane = self.lanes.get_mut(tenant)?;
            if lane.credit <= 0 {
                lane.credit += QUANTUM;
                self.round.rotate_left(1);
            } else if excluded == Some(&**tenant) {
                self.round.rotate_left(1);
            } else if let Some(item) = lane.pop() {
                let bytes = item.bytes();
                lane.bytes -= bytes;
                self.size = Size { items: self.size.items - 1, bytes: self.size.bytes - bytes };
                return Some(item);
            } else {
                self.lanes.remove(tenant);
                self.round.pop_front();
            }
        }
        None
    }

    /// Subtracts the cost of an executed item from the credit of its tenant.
    pub fn charge(&mut self, tenant: &str, class: Class, cost: u64) {
        let lane = self.lane(tenant);
        lane.credit = lane.credit.saturating_sub_unsigned(cost.max(1)).max(-DEBT_MAX);
        let ahead = &mut lane.ahead[class as usize];
        *ahead = ahead.saturating_add(cost).min(DEBT_MAX as u64);
    }

    /// Returns the next `count` items in the order that they would have with equal costs and a
    /// quantum of one item.
    pub(crate) fn upcoming(&self, count: usize) -> Vec<&T> {
        let lanes = self.round.iter().map(|tenant| self.lanes[tenant].items.iter().flatten());
        let (mut lanes, mut items) = (VecDeque::from_iter(lanes.take(count)), Vec::new());
        while items.len() < count
            && let Some(mut lane) = lanes.pop_front()
        {
            if let Some(item) = lane.next() {
                items.push(item);
                lanes.push_back(lane);
            }
        }
        items
    }

    pub(crate) fn of_class(&self, tenant: &str, class: Class) -> impl Iterator<Item = &T> {
        self.lanes.get(tenant).into_iter().flat_map(move |lane| &lane.items[class as usize])
    }

    pub(crate) fn len_of(&self, tenant: &str) -> usize {
        self.lanes.get(tenant).map_or(0, |lane| lane.len())
    }

    pub(crate) fn len(&self) -> usize {
        self.size.items
    }

    pub(crate) fn bytes(&self) -> usize {
        self.size.bytes
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.size.items == 0
    }

    fn lane(&mut self, tenant: &str) -> &mut Lane<T> {
        if !self.lanes.contains_key(tenant) {
            let tenant = Arc::<str>::from(tenant);
            self.round.push_back(Arc::clone(&tenant));
            let items = Default::default();
            let lane = Lane { items, ahead: [0; CLASSES], bytes: 0, credit: QUANTUM };
            self.lanes.insert(tenant, lane);
        }
        self.lanes.get_mut(tenant).expect("the lane was inserted")
    }
}
