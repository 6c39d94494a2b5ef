//! Collects the metrics and the problems of all [monitors](super::monitor) in a partition.
//!
//! No index lists the stuck rows, so a census reads all rows of each monitor, in small steps. Each
//! step may use a newer view.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use onebox_service::keyspace::end_of_prefix;
use onebox_service::{Fault, Keyspace, Schema, TenantId};
use prost::Message;

use super::MONITORS;
use super::indexes::duplicates::DuplicateSearch;
use super::monitor::{AnyMonitor, Part, Problem};
use super::moves::Residence;
use crate::is_removed;
use crate::limits::{CENSUS_EXAMPLES_MAX, CENSUS_ROWS_PER_STEP_MAX};
use crate::tenants::directory;

/// A scan costs about as much as reading so many rows.
const SCAN_COST: usize = 8;

/// The result of a census, by the position of each monitor.
#[derive(Debug, Clone, Default)]
pub struct Findings(BTreeMap<usize, Finding>);

#[derive(Debug, Clone)]
struct Finding {
    sums: Vec<u64>,
    /// The first problems with the names of their tenants, at most one for each tenant.
    problems: Vec<(String, Problem)>,
}

/// A census in progress.
#[derive(Debug)]
pub struct Census {
    part: Part,
    /// The tenants up to this id are counted.
    last_tenant: u64,
    /// The monitor and the key at which the next tenant continues.
    from: (usize, Vec<u8>),
    found: Findings,
    duplicates: DuplicateSearch,
}

/// Returns the name and the description of each gauge.
pub fn gauges() -> impl Iterator<Item = (&'static str, &'static str)> {
    MONITORS.iter().flat_map(|monitor| monitor.gauges())
}

/// Returns the first problems of each monitor in some partitions, with the names of their tenants.
pub fn problems(partitions: &[Findings]) -> impl Iterator<Item = &(String, Problem)> {
    (0..MONITORS.len()).flat_map(move |monitor| {
        let findings = partitions.iter().filter_map(move |found| found.0.get(&monitor));
        findings.flat_map(|finding| &finding.problems).take(CENSUS_EXAMPLES_MAX)
    })
}

impl Census {
    /// Begins a census of the monitors of one part.
    #[must_use]
    pub fn of(part: Part) -> Census {
        let monitors = MONITORS.iter().enumerate().filter(|(_, monitor)| monitor.part() == part);
        let found = monitors.map(|(position, monitor)| {
            (position, Finding { sums: vec![0; monitor.gauges().len()], problems: Vec::new() })
        });
        Census {
            part,
            last_tenant: 0,
            from: Default::default(),
            found: Findings(found.collect()),
            duplicates: DuplicateSearch::default(),
        }
    }

    /// Sets the schema of the following steps.
    pub fn set_schema(&mut self, schema: &'static Schema) {
        self.duplicates.set_schema(schema);
    }

    /// Reads the next rows. After the last ones, returns the result and begins again.
    ///
    /// # Errors
    /// The fault of reading a row.
    pub fn step(&mut self, space: &dyn Keyspace) -> Result<Option<Findings>, Fault> {
        if self.part == Part::Indexes && !self.duplicates.has_indexes() {
            return Ok(Some(self.restart()));
        }
        let mut left = CENSUS_ROWS_PER_STEP_MAX;
        for tenant in directory::ids(space)?.after(TenantId(self.last_tenant)) {
            if left == 0 || !self.count_tenant(space, tenant, &mut left)? {
                return Ok(None);
            }
            (self.last_tenant, self.from) = (tenant.0, Default::default());
        }
        Ok(Some(self.restart()))
    }

    fn restart(&mut self) -> Findings {
        let ended = std::mem::replace(self, Census::of(self.part));
        self.duplicates = ended.duplicates;
        ended.found
    }

    /// Counts rows of the next tenant, while `left` allows it. Returns true after its last row.
    fn count_tenant(
        &mut self,
        space: &dyn Keyspace,
        tenant: TenantId,
        left: &mut usize,
    ) -> Result<bool, Fault> {
        *left = left.saturating_sub(SCAN_COST * MONITORS.len());
        if is_removed(space, tenant)? || Residence::of(space, tenant)?.is_suspended {
            return Ok(true);
        }
        let name = directory::tenant_name(space, tenant)?;
        for (&position, finding) in self.found.0.range_mut(self.from.0..) {
            if self.part == Part::Indexes {
                let add =
                    |row: String| finding.add(MONITORS[position], &name, &row.encode_to_vec());
                return self.duplicates.step(space, tenant, left, add);
            }
            let head = MONITORS[position].prefix(tenant);
            let (end, mut rest) = (end_of_prefix(head.clone()), None);
            let from = std::mem::take(&mut self.from.1).clamp(head, end.clone());
            space.scan(&from, &end, &mut |key, row| {
                if *left == 0 {
                    rest = Some(key.to_vec());
                    return ControlFlow::Break(());
                }
                *left -= 1;
                finding.add(MONITORS[position], &name, row);
                ControlFlow::Continue(())
            })?;
            if let Some(key) = rest {
                self.from = (position, key);
                return Ok(false);
            }
        }
        Ok(true)
    }
}

impl Findings {
    /// Replaces the results of one part.
    pub fn update(&mut self, newer: Findings) {
        self.0.extend(newer.0);
    }

    /// Returns the value of a gauge, unless its part has no result yet.
    #[must_use]
    pub fn gauge(&self, name: &str) -> Option<u64> {
        self.0.iter().find_map(|(monitor, finding)| {
            Some(finding.sums[MONITORS[*monitor].gauges().iter().position(|it| it.0 == name)?])
        })
    }
}

impl Finding {
    fn add(&mut self, monitor: &dyn AnyMonitor, tenant: &str, row: &[u8]) {
        let has_room = self.problems.len() < CENSUS_EXAMPLES_MAX
            && self.problems.last().is_none_or(|(last, _)| last != tenant);
        let problem = monitor.inspect(row, &mut self.sums, has_room.then_some(tenant));
        self.problems.extend(problem.map(|problem| (tenant.to_owned(), problem)));
    }
}
