//! The plan that `push` prints before it acts.

use std::sync::Arc;

use onebox::generic_server::{Cluster, TablePlan};
use onebox_service::migration::fill::Fill;
use onebox_service::pushed::Pushed;

use super::push::PushError;
use crate::pushed::PushedService;
use crate::schema::fill::{self, Fate, fates};
use crate::schema::plan;
use crate::schema::table::Table;
use crate::version::Version;

/// The difference between the active version and the project.
#[derive(Default)]
pub(super) struct Plan {
    pub(super) tables: TablePlan,
    pub(super) fill: Option<Fill>,
    pub(super) changes_schema: bool,
    /// A later write can end the way back.
    pub(super) limits_rollback: bool,
}

impl Plan {
    /// Makes the same comparisons as the cluster.
    pub(super) fn between(
        cluster: &Cluster,
        active: &Arc<Version>,
        next: &Version,
    ) -> Result<Plan, PushError> {
        let (loader, was, now) =
            (PushedService::new(Arc::clone(active)), active.loaded, next.loaded);
        let change = loader.change(&active.code, &next.code)?;
        loader.judge(&active.code, &next.code).map_err(|refusal| refusal.message)?;
        let mut survey = cluster.survey(Arc::clone(active) as _);
        let fill = fill::between(was, now).ok().flatten().filter(|_| change.needs_fill);
        let mut tables = plan::changes(was, now, &mut survey);
        tables.rollback = plan::rollback(was, now, &change);
        tables.fills_tables = fill.is_some();
        if let Some(fill) = &fill {
            let running = Vec::from_iter(was.tables.iter().map(Table::outline));
            tables.add_space(&fill::with_defaults(fill.clone(), now), &running, &mut survey);
        }
        for fate in fates(was, now) {
            if let Fate::Kept([old, new]) = fate {
                tables.add_duplicates([&old.outline(), &new.outline()], &mut survey);
            }
        }
        let limits_rollback =
            !change.new_data.tables.is_empty() || !change.new_data.events.is_empty();
        Ok(Plan { tables, fill, changes_schema: change.changes_schema, limits_rollback })
    }
}
