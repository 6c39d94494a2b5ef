//! The progress of a parallel subscription: the end of the read events, and a mark for each value
//! that lags behind it. A value needs one row, however many of its events wait.
//!
//! Invariant: the end passes an event only together with opening its value. The position of the
//! subscription is the earliest mark, so all events up to that position are finished.

use std::collections::BTreeMap;

use onebox_service::delivery::Subscription;
use onebox_service::delivery_rows::DeliveryRow;
use onebox_service::mutant::mutant;
use onebox_service::ordering::{EventSummary, Mark, OpenValue, PageSummary, ValueProgress};
use onebox_service::{Fault, Keyspace, KeyspaceMut};

use super::{Scope, shortened};
use crate::limits::OPEN_VALUES_MAX;

#[derive(Clone, Default, PartialEq)]
pub(super) struct OpenValues {
    pub(super) read: Mark,
    pub(super) values: BTreeMap<String, OpenValue>,
}

/// The first events of a page, up to one whose value cannot be opened.
pub(super) struct Admitted<'p> {
    pub(super) count: usize,
    page: &'p PageSummary,
    indexes: BTreeMap<&'p str, Vec<usize>>,
}

impl From<ValueProgress> for OpenValues {
    fn from(ValueProgress { read, values }: ValueProgress) -> OpenValues {
        OpenValues { read, values: values.into_iter().map(|it| (it.value.clone(), it)).collect() }
    }
}

impl OpenValues {
    /// Returns the progress of a subscription that begins at a position.
    pub(super) fn at(position: String) -> OpenValues {
        OpenValues { read: Mark { position, sequence: 0 }, values: BTreeMap::new() }
    }

    pub(super) fn of(row: &Subscription, values: Vec<OpenValue>) -> OpenValues {
        ValueProgress { read: row.parallel.clone().unwrap_or_default().read, values }.into()
    }

    pub(super) fn is_full(&self) -> bool {
        self.values.len() >= OPEN_VALUES_MAX
    }

    /// Opens the values of the new events of a page, which begins at a mark of this progress.
    pub(super) fn admit<'p>(&mut self, page: &'p PageSummary) -> Admitted<'p> {
        let mut admitted = Admitted { count: 0, page, indexes: BTreeMap::new() };
        for (index, EventSummary { mark, value }) in page.events.iter().enumerate() {
            if mark.sequence > self.read.sequence {
                if self.is_full() && !self.values.contains_key(value) {
                    break;
                }
                let open = self.values.entry(value.clone()).or_insert_with(|| {
                    let mut finished = self.read.clone();
                    page.advance(&mut finished, index);
                    OpenValue { value: value.clone(), finished, ..OpenValue::default() }
                });
                if open.last == 0 || !mutant("later events of an open value forgotten") {
                    open.last = mark.sequence;
                }
            }
            admitted.indexes.entry(value).or_default().push(index);
            admitted.count += 1;
        }
        page.advance(&mut self.read, admitted.count);
        admitted
    }

    /// Removes the values whose events are all finished.
    pub(super) fn close_finished(&mut self) {
        self.values.retain(|_, open| open.finished.sequence < open.last);
    }

    /// Writes the values that differ from `stored`, and updates `row`, which the caller writes.
    /// Without an error of its own, the row gets that of the earliest failing value.
    pub(super) fn store(
        &self,
        space: &mut dyn KeyspaceMut,
        Scope { tenant, name, .. }: Scope<'_>,
        stored: &OpenValues,
        row: &mut Subscription,
    ) -> Result<(), Fault> {
        for value in stored.values.keys().filter(|value| !self.values.contains_key(*value)) {
            OpenValue::delete(space, tenant, &(name, value.as_str()))?;
        }
        for open in self.values.values().filter(|it| stored.values.get(&it.value) != Some(*it)) {
            open.put(space, tenant, &(name, open.value.as_str()))?;
        }
        let earliest = self.values.values().map(|it| &it.finished).min_by_key(|it| it.sequence);
        row.position.clone_from(&earliest.unwrap_or(&self.read).position);
        let failing = self.values.values().filter(|open| !open.error.is_empty());
        let parallel = row.parallel.get_or_insert_default();
        parallel.read = self.read.clone();
        parallel.open_values = self.values.len() as u32;
        parallel.failing_values = failing.clone().count() as u32;
        if row.error.is_empty()
            && let Some(open) = failing.min_by_key(|open| open.finished.sequence)
        {
            row.error = shortened(&format!("value {:?}: {}", open.value, open.error));
        }
        Ok(())
    }

    /// Replaces the stored progress, if the subscription is parallel. See [`OpenValues::store`].
    pub(super) fn replace(
        &self,
        space: &mut dyn KeyspaceMut,
        scope: Scope<'_>,
        row: &mut Subscription,
    ) -> Result<(), Fault> {
        if row.parallel.is_none() {
            return Ok(());
        }
        let stored = OpenValues::of(row, stored_values(space, scope)?);
        self.store(space, scope, &stored, row)
    }
}

impl Admitted<'_> {
    /// Returns the indexes of the next events of a value after a mark. Returns `None` if the value
    /// may have events between the mark and the page.
    pub(super) fn events_after(&self, value: &str, mark: &Mark) -> Option<&[usize]> {
        if !self.page.reaches_back_to(mark) && !mutant("value continues after a gap") {
            return None;
        }
        let all = self.indexes.get(value).map_or(&[][..], Vec::as_slice);
        Some(&all[all.partition_point(|it| self.page.events[*it].mark.sequence <= mark.sequence)..])
    }
}

/// Returns the open values of the subscription of `scope`.
pub(super) fn stored_values(
    space: &dyn Keyspace,
    Scope { tenant, name, .. }: Scope<'_>,
) -> Result<Vec<OpenValue>, Fault> {
    // In keys, numbers sort after all strings.
    OpenValue::range(space, tenant, (&(name, ""), &(name, 0_u64)), OPEN_VALUES_MAX)
}
