//! The part of a capability that operators see: metrics about its rows, and a problem in the console
//! for a row that is stuck. The [census](super::census) reads the rows, and the node reports the result.

use onebox_service::TenantId;
use prost::Message;

/// Describes the rows of one type.
pub(crate) struct Monitor<R: 'static> {
    /// Returns the common beginning of the keys of a tenant.
    pub(crate) prefix: fn(TenantId) -> Vec<u8>,
    pub(crate) part: Part,
    pub(crate) gauges: &'static [Gauge<R>],
    /// Returns the problem of a row, given the name of its tenant.
    pub(crate) problem: fn(&R, &str) -> Option<Problem>,
}

/// The parts of a census advance separately, so that millions of rows do not delay the other results.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Part {
    /// Rows whose number grows with the data, such as timers.
    Numerous,
    /// The added unique indexes of the service.
    Indexes,
    /// All other rows.
    Few,
}

/// A metric: the sum of a value over all rows of a partition.
pub(crate) struct Gauge<R> {
    /// The name, without `onebox_`.
    pub(crate) name: &'static str,
    pub(crate) about: &'static str,
    pub(crate) value: fn(&R) -> u64,
}

/// Work of a tenant that is stuck.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Problem {
    /// The name in docs/operate/console.md.
    pub kind: &'static str,
    /// States which work is stuck.
    pub title: String,
    /// States the cause, and introduces the remedy.
    pub advice: String,
    /// The verb that helps, with its arguments. The node adds `--tenant` and `--at`.
    pub remedy: String,
}

/// A [`Monitor`] of any type of row.
pub(super) trait AnyMonitor {
    fn prefix(&self, tenant: TenantId) -> Vec<u8>;
    fn part(&self) -> Part;
    /// Returns the name and the description of each gauge.
    fn gauges(&self) -> Vec<(&'static str, &'static str)>;
    /// Adds a row to the sum of each gauge. With the name of a tenant, also returns its problem.
    fn inspect(&self, row: &[u8], sums: &mut [u64], tenant: Option<&str>) -> Option<Problem>;
}

impl<R: Message + Default> AnyMonitor for Monitor<R> {
    fn prefix(&self, tenant: TenantId) -> Vec<u8> {
        (self.prefix)(tenant)
    }

    fn part(&self) -> Part {
        self.part
    }

    fn gauges(&self) -> Vec<(&'static str, &'static str)> {
        self.gauges.iter().map(|gauge| (gauge.name, gauge.about)).collect()
    }

    fn inspect(&self, row: &[u8], sums: &mut [u64], tenant: Option<&str>) -> Option<Problem> {
        let row = R::decode(row).unwrap_or_default();
        sums.iter_mut().zip(self.gauges).for_each(|(sum, gauge)| *sum += (gauge.value)(&row));
        (self.problem)(&row, tenant?)
    }
}
