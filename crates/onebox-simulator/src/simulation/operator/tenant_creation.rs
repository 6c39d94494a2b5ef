//! The operator adds tenants during a run: short-lived tenants, and a crowd.

use onebox_service::attempt::Command;

use crate::invariants::tenants::{NewWorkload, Role, SHORT_LIVED_MAX, Tenant};
use crate::plan::capabilities::Capability;
use crate::simulation::{Phase, Simulation};

/// The tenants of a crowd that one check of the operator adds.
const CROWD_STEP: usize = 6;

/// Microseconds after which the operator repeats the creation of a tenant.
const CREATION_INTERVAL: u64 = 400_000;

impl Simulation {
    /// Adds tenants, and creates all that the log lacks.
    pub(crate) fn operate_tenants(&mut self, new_workload: &mut NewWorkload<'_>) {
        let count = |role| self.tenants.all.iter().filter(move |it| it.role == role);
        let short_lived = count(Role::ShortLived).filter(|it| !it.is_doomed).count();
        let mut added =
            vec![Role::Crowd; (self.plan.crowd - count(Role::Crowd).count()).min(CROWD_STEP)];
        added.extend(
            (self.plan.is_encrypted && short_lived < SHORT_LIVED_MAX).then_some(Role::ShortLived),
        );
        for role in added.into_iter().filter(|_| self.phase == Phase::Faults) {
            let name = if role == Role::Crowd { "crowd" } else { "short-lived" };
            let name = format!("{name}-{}", self.tenants.all.len());
            let (home, partition) =
                (self.tenants.home_of(&name), self.random.index(self.additions.open));
            let tenant = self.tenants.add(name, role, new_workload());
            self.tenants.all[tenant].placement = (partition != home).then_some(partition as u32);
        }
        if self.plan.crowd > 0 && self.tenants.serving(Role::Crowd).len() >= self.plan.crowd / 2 {
            self.tally.meet(Capability::ManyTenants);
        }
        let (now, mut commands) = (self.now, Vec::new());
        let is_due = |it: &&mut Tenant| {
            it.history.ids.is_empty()
                && !it.is_doomed
                && it.next_creation_at <= now
                && it.placement < Some(self.additions.open as u32)
        };
        for tenant in self.tenants.all.iter_mut().filter(is_due).take(2 * CROWD_STEP) {
            let name = tenant.name.clone();
            tenant.next_creation_at = now + CREATION_INTERVAL;
            commands.push(match tenant.placement.filter(|_| !tenant.history.is_placed) {
                Some(partition) => Command::PlaceTenant { name, partition },
                None => Command::CreateTenant { name },
            });
        }
        commands.into_iter().for_each(|command| self.send_command(command, None));
    }
}
