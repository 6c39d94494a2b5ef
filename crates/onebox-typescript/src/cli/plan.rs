//! The plan that `push` prints before it acts.

use std::sync::Arc;

use onebox::generic_server::Cluster;
use onebox_service::migration::fill::Fill;
use onebox_service::pushed::Pushed;
use serde_json::json;

use super::push::PushError;
use super::survey::Survey;
use crate::pushed::PushedService;
use crate::schema::fill::{self, Fate, fates};
use crate::schema::plan::{self, Change};
use crate::version::Version;

/// The difference between the active version and the project.
#[derive(Default)]
pub(super) struct Plan {
    pub(super) changes: Vec<Change>,
    pub(super) losses: Vec<String>,
    pub(super) duplicates: Vec<String>,
    /// The keys whose duplicates only the fill finds.
    unsearched: Vec<String>,
    rollback: String,
    pub(super) fill: Option<Fill>,
    pub(super) changes_schema: bool,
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
        let mut survey = Survey::new(cluster, Arc::clone(active));
        let mut plan = Plan {
            changes: plan::changes(was, now, &mut survey),
            losses: loader.losses(&active.code, &next.code)?,
            rollback: plan::rollback(was, now, &change),
            fill: fill::between(was, now).ok().flatten().filter(|_| change.needs_fill),
            changes_schema: change.changes_schema,
            ..Plan::default()
        };
        for fate in fates(was, now).into_iter().filter(|_| change.needs_fill) {
            let Fate::Kept([old, new]) = fate else { continue };
            for key in plan::new_unique_keys(old, new) {
                match survey.duplicates([old, new], key) {
                    Some(found) => plan.duplicates.extend(found),
                    None => plan.unsearched.push(format!(
                        "{} ({})",
                        new.info.name,
                        plan::names(new, key)
                    )),
                }
            }
        }
        Ok(plan)
    }

    pub(super) fn to_text(&self) -> String {
        let Some(width) = self.changes.iter().map(|it| it.subject.len()).max() else {
            return "the push works out no change of a table".to_owned();
        };
        let lines = self.changes.iter().map(|it| format!("  {:width$}   {}", it.subject, it.text));
        let unsearched = self
            .unsearched
            .iter()
            .map(|it| format!("  only the fill searches {it} for duplicates"));
        let rollback = format!("  the push {}", self.rollback);
        Vec::from_iter(lines.chain(unsearched).chain([rollback])).join("\n")
    }

    pub(super) fn to_json(&self) -> String {
        let changes =
            self.changes.iter().map(|it| json!({ "subject": it.subject, "change": it.text }));
        json!({
            "changes": Vec::from_iter(changes),
            "losses": self.losses,
            "duplicates": self.duplicates,
            "unsearchedKeys": self.unsearched,
            "rollback": self.rollback,
            "fillsTables": self.fill.is_some(),
        })
        .to_string()
    }
}
