//! The metrics of a migration. A tenant counts from its first step until its old or new rows are
//! deleted.

use onebox_service::migration::progress::{Phase, TenantProgress};
use onebox_service::row_numbers::TENANT_MIGRATION;

use crate::capabilities::monitor::{Gauge, Monitor, Part};
use crate::log::rows;

pub(crate) const TENANTS: Monitor<TenantProgress> = Monitor {
    prefix: |tenant| rows::key(tenant, TENANT_MIGRATION, &()),
    part: Part::Few,
    gauges: &[
        Gauge {
            name: "migration_progress",
            about: "Old events and rows that the current migration has replayed or converted",
            value: |row| row.events.last_event + row.events.compacted + row.converted,
        },
        Gauge {
            name: "migration_tenants_ready",
            about: "Tenants whose new tables are complete, and wait for a switch or for the next build",
            value: |row| u64::from(row.phase() == Phase::Ready),
        },
        Gauge {
            name: "migration_tenants_switched",
            about: "Tenants whose new tables serve and are complete, until the old rows are wiped",
            value: |row| u64::from(row.phase() == Phase::Switched),
        },
        Gauge {
            name: "migration_tenants_failed",
            about: "Tenants whose migration has stopped at a failure",
            value: |row| u64::from(row.problem.is_some()),
        },
    ],
    problem: |_, _| None,
};
