//! The versions that serve in a partition before and after a switch, and the losses between them.

use std::collections::BTreeMap;
use std::sync::Arc;

use onebox_gateway::has_logins;
use onebox_replica::capabilities::workflows::{Journal, StoredCursor};
use onebox_service::difference::Loss;
use onebox_service::function::ModuleId;
use onebox_service::function::registry::Registry;
use onebox_service::function::services::is_in_trial;
use onebox_service::pushed::{StoredAs, StoredMessage};
use onebox_service::row_treatment::Push;
use onebox_service::{Outcome, Service, journal_check, row_numbers};

use super::{Preview, Switch};
use crate::access::open_methods;
use crate::partition::handle::PartitionHandle;
use crate::partitions::Partitions;
use crate::partitions::pushes::{fetch, with_loader};
use crate::timer_keys::{Conflict, TimerKeys};

const FIRST_LOGINS: &str = "with these first logins, only administrators keep their JWTs, and a login \
    under the name of another JWT would own its rows; to keep both, log users in as KIND:ID, and set \
    gateway.shared_callers to *";

/// The modules of a switch in one partition.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct Modules {
    /// The module of the tenants outside of a trial, and the module that the switch activates or uncovers.
    main: [ModuleId; 2],
    /// The trial that the switch ends, with its tenants.
    trial: Option<(ModuleId, Vec<String>)>,
}

pub(super) struct Comparison {
    pub(super) modules: Modules,
    /// The losses that need no look at the data.
    pub(super) losses: Vec<Loss>,
    /// Selects the rows that the change may concern.
    pub(super) stored: StoredCursor,
    pub(super) reads_runs: bool,
    /// The tenants of a new trial.
    tenants: Vec<String>,
    code: [Vec<u8>; 2],
    main: [Arc<dyn Service>; 2],
    trial: Option<Arc<dyn Service>>,
    /// By the full name of the request.
    timer_conflicts: BTreeMap<String, Conflict>,
}

impl Modules {
    /// Returns `None` if the partition has switched already.
    pub(super) fn of(switch: &Switch, registry: &Registry) -> Option<Modules> {
        let (serving, stack) = (registry.serving_module()?.id(), Vec::from_iter(registry.stack()));
        let (top, change) = stack.last()?;
        let trial = (top.id() != serving).then(|| (top.id(), change.tenants.clone()));
        let next = match stack[..] {
            _ if !switch.is_rollback => switch.module,
            [.., (below, _), _] if top.id() == switch.module => below.id(),
            _ => return None,
        };
        (next != serving || trial.is_some()).then_some(Modules { main: [serving, next], trial })
    }
}

impl Comparison {
    pub(super) async fn new(
        partitions: &Partitions,
        handle: &PartitionHandle,
        modules: Modules,
        (switch, Preview { code, reads_rows }): (Switch, Preview),
    ) -> Outcome<Comparison> {
        let old = fetch(handle, modules.main[0]).await?;
        let new = match code {
            Some(code) => code,
            None => fetch(handle, modules.main[1]).await?,
        };
        let trial = match &modules.trial {
            Some((module, _)) => Some(fetch(handle, *module).await?),
            None => None,
        };
        with_loader(partitions, move |loader| {
            let main = [loader.service_of(&old)?, loader.service_of(&new)?];
            main[1].check_is_runnable().map_err(|refusal| {
                format!("version {} cannot serve: {}", modules.main[1], refusal.message)
            })?;
            let mut losses = Vec::new();
            // A rollback restores names and code on purpose, and has the marks of dependent data.
            if !switch.is_rollback {
                loader.change(&old, &new)?;
                if switch.needs_decisions {
                    open_methods::check(&*main[1]).map_err(|it| it.message)?;
                }
                losses = loader.losses(&old, &new)?;
                let [had, has] = main.each_ref().map(|it| has_logins(it.schema()));
                losses.extend(
                    (switch.has_bare_jwts && has && !had)
                        .then(|| Loss::new("logins", FIRST_LOGINS)),
                );
            }
            let [was, now] = main.each_ref().map(|it| it.schema());
            let timer_conflicts = match was.descriptors == now.descriptors {
                true => BTreeMap::new(),
                false => TimerKeys::of(now).conflicts(&TimerKeys::of(was).all()),
            };
            let (mut holders, tables) = loader.stored_to_check(&old, &new)?;
            holders.extend((!timer_conflicts.is_empty()).then_some(Push::Timers));
            let stored = StoredCursor {
                kinds: row_numbers::with_treatment(|it| holders.contains(&it.push)).collect(),
                tables: if reads_rows { tables } else { Vec::new() },
                from: Vec::new(),
            };
            Ok(Comparison {
                modules,
                losses,
                stored,
                reads_runs: loader.has_workflows(&old)? && !switch.may_park_runs,
                tenants: switch.tenants,
                code: [old, new],
                main,
                trial: trial.map(|it| loader.service_of(&it)).transpose()?,
                timer_conflicts,
            })
        })
        .await
    }

    pub(super) fn code(&self) -> [&[u8]; 2] {
        self.code.each_ref().map(Vec::as_slice)
    }

    pub(super) fn check_timer(&self, stored: &StoredMessage) -> Option<Loss> {
        let conflict = self.timer_conflicts.get(&stored.request)?;
        let text = format!("in tenant {}, {conflict}", stored.tenant);
        (stored.role() == StoredAs::Timer)
            .then(|| Loss::new(format!("timers:{}", conflict.method), text))
    }

    /// Compares the code that serves the tenant of a run with the code that will serve it.
    pub(super) fn check_run(&self, Journal { tenant, run, entries }: &Journal) -> Option<Loss> {
        let was_tried = self.modules.trial.as_ref().is_some_and(|it| is_in_trial(&it.1, tenant));
        let old = self.trial.as_ref().filter(|_| was_tried).unwrap_or(&self.main[0]);
        let new =
            &self.main[usize::from(self.tenants.is_empty() || is_in_trial(&self.tenants, tenant))];
        if !was_tried && (self.modules.main[0] == self.modules.main[1] || Arc::ptr_eq(old, new)) {
            return None;
        }
        let mismatch = journal_check::check(&**new, run, entries).err()?;
        // A run waits unharmed for a push while this release cannot run the old code.
        if old.check_is_runnable().is_ok() && journal_check::check(&**old, run, entries).is_err() {
            return None;
        }
        let schema = old.schema();
        let method = schema.feature_of_request(&run.workflow).map_or("", |it| schema.info(it).name);
        let text = format!(
            "the next version cannot continue run {} of tenant {tenant}, and parks such runs: {mismatch}",
            run.id
        );
        Some(Loss::new(format!("runs:{method}"), text))
    }
}
