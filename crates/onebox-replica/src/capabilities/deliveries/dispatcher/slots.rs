//! Decides which task takes the next step, so that tenants share the actions in progress fairly.
//!
//! Invariant: tenants take turns, and a tenant takes no further slot while it has as many as
//! are free. One tenant therefore leaves half of the slots, even if all its actions hang.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Bound::{Excluded, Unbounded};

use onebox_service::TenantId;

use super::TaskId;

/// The tasks of one kind. Each task sleeps, is due, or has a slot.
#[derive(Default)]
pub(super) struct Slots {
    /// By the time of their next step.
    sleeping: BTreeSet<(u64, TaskId)>,
    due: BTreeMap<TenantId, VecDeque<TaskId>>,
    taken: BTreeMap<TenantId, usize>,
    taken_total: usize,
    last_tenant: Option<TenantId>,
}

impl Slots {
    /// Adds a task without a slot.
    pub(super) fn sleep_until(&mut self, due: u64, id: TaskId) {
        self.sleeping.insert((due, id));
    }

    /// Makes a task due now, if it sleeps until `due`.
    pub(super) fn wake(&mut self, now: u64, due: u64, id: TaskId) {
        if let Some((_, id)) = self.sleeping.take(&(due, id)) {
            self.sleep_until(now, id);
        }
    }

    /// Gives a slot to the next task that is due.
    pub(super) fn take(&mut self, now: u64) -> Option<TaskId> {
        while self.sleeping.first().is_some_and(|(due, _)| *due <= now) {
            let (_, id) = self.sleeping.pop_first()?;
            self.due.entry(id.tenant).or_default().push_back(id);
        }
        let kind = self.due.values().next()?.front()?.kind;
        let free = kind.actions_max().checked_sub(self.taken_total).filter(|it| *it > 0)?;
        let later = self.due.range((self.last_tenant.map_or(Unbounded, Excluded), Unbounded));
        let has_room = |tenant: &TenantId| self.taken.get(tenant) < Some(&free);
        let tenant = later.chain(&self.due).map(|(tenant, _)| *tenant).find(has_room)?;
        let tasks = self.due.get_mut(&tenant)?;
        let id = tasks.pop_front();
        if tasks.is_empty() {
            self.due.remove(&tenant);
        }
        *self.taken.entry(tenant).or_default() += 1;
        (self.taken_total, self.last_tenant) = (self.taken_total + 1, Some(tenant));
        id
    }

    /// Frees a slot of a tenant.
    pub(super) fn release(&mut self, tenant: TenantId) {
        let taken = self.taken.remove(&tenant).expect("the tenant has a slot") - 1;
        self.taken.extend((taken > 0).then_some((tenant, taken)));
        self.taken_total -= 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::capabilities::deliveries::dispatcher::TaskKind;
    use crate::limits::ACTIONS_IN_PROGRESS_MAX;

    fn add(slots: &mut Slots, tenant: u64, tasks: usize) {
        for name in (0..tasks).map(|number| number.to_string()) {
            slots.sleep_until(0, TaskId { kind: TaskKind::Outbox, tenant: TenantId(tenant), name });
        }
    }

    fn take_all(slots: &mut Slots) -> Vec<u64> {
        std::iter::from_fn(|| Some(slots.take(0)?.tenant.0)).collect()
    }

    #[test]
    fn hanging_actions_of_one_tenant_leave_slots_for_the_others() {
        let mut slots = Slots::default();
        add(&mut slots, 2, 10_000);
        assert_eq!(take_all(&mut slots), [2; ACTIONS_IN_PROGRESS_MAX / 2]);
        add(&mut slots, 1, 2);
        add(&mut slots, 3, 2);
        assert_eq!(take_all(&mut slots), [3, 1, 3, 1]);
    }

    #[test]
    fn hanging_webhooks_of_two_tenants_leave_slots_for_a_third() {
        let mut slots = Slots::default();
        for tenant in 1..=3 {
            for name in (0..ACTIONS_IN_PROGRESS_MAX / 2).map(|number| number.to_string()) {
                slots.sleep_until(
                    0,
                    TaskId { kind: TaskKind::Webhook, tenant: TenantId(tenant), name },
                );
            }
            assert_eq!(take_all(&mut slots), [tenant; ACTIONS_IN_PROGRESS_MAX / 2]);
        }
    }

    #[test]
    fn tenants_take_turns_within_the_limit() {
        let mut slots = Slots::default();
        (1..=200).for_each(|tenant| add(&mut slots, tenant, 2));
        assert!(take_all(&mut slots).into_iter().eq(1..=ACTIONS_IN_PROGRESS_MAX as u64));
        slots.release(TenantId(1));
        assert_eq!(take_all(&mut slots), [ACTIONS_IN_PROGRESS_MAX as u64 + 1]);
    }
}
