//! Runs the operations that consist of commands to leaders, each on a thread of its own.

use std::sync::Arc;

use onebox_admin::{Declaration, EraseTenant, Operation, RunsOn};
use onebox_gateway::{AdminRequest, erased};
use onebox_service::{Code, Outcome, Reason, Refusal, Schema};
use serde_json::Value;
use tokio::sync::Semaphore;

use super::internal;
use super::limits::{LEADER_COMMANDS_MAX, LEADER_READS_MAX, READ_TIME_MAX};
use crate::admin::operations::Route;
use crate::admin::{Address, Operator};
use crate::settings::Settings;

pub(super) struct LeaderCommands {
    settings: Arc<Settings>,
    commands: Arc<Semaphore>,
    /// Two such commands at once could leave the partitions in different states.
    to_all: Arc<Semaphore>,
    reads: Arc<Semaphore>,
    of_tenants: Arc<Semaphore>,
}

impl LeaderCommands {
    pub(super) fn new(settings: &Settings) -> LeaderCommands {
        let [commands, to_all, reads, of_tenants] =
            [LEADER_COMMANDS_MAX, 1, LEADER_READS_MAX, LEADER_READS_MAX]
                .map(|permits| Arc::new(Semaphore::new(permits)));
        LeaderCommands { settings: Arc::new(settings.clone()), commands, to_all, reads, of_tenants }
    }

    /// Executes an operation through the data node at `at`.
    pub(super) async fn execute(
        &self,
        (operation, route): (&Declaration, &'static Route),
        (schema, at): (&'static Schema, Address),
        request: AdminRequest,
    ) -> Outcome<Value> {
        let AdminRequest { name, is_command, caller, tenant, parameters, .. } = request;
        let permit = if operation.role.is_empty() {
            let permit = Arc::clone(match (is_command, operation.runs_on) {
                (false, _) => &self.reads,
                // Erasures do not undo each other, and may wait long.
                (true, RunsOn::AllLeaders) if operation.name != EraseTenant::NAME => &self.to_all,
                (true, _) => &self.commands,
            });
            let message = "other admin operations wait for leaders; retry later";
            permit.try_acquire_owned().map_err(|_| Reason::Overloaded.refusal(message))?
        } else {
            // Callers of a tenant must not block an administrator.
            let permit = Arc::clone(&self.of_tenants).acquire_owned();
            let permit =
                tokio::time::timeout(READ_TIME_MAX, permit).await.ok().and_then(Result::ok);
            let message = "too many commands of tenants wait; retry later";
            permit.ok_or_else(|| Refusal::platform(Code::Unavailable, message))?
        };
        // The fields of the other commands, and the id of a person, are data of a tenant.
        if is_command && operation.role.is_empty() {
            let mut parameters = parameters.clone();
            parameters.remove("person");
            tracing::info!(
                caller,
                tenant,
                command = name,
                ?parameters,
                "executing an admin command"
            );
        }
        let settings = Arc::clone(&self.settings);
        let task = erased::spawn_blocking(move || {
            let _permit = permit;
            (route.execute)(
                &Operator { schema, settings: &settings, at, tenant: &tenant },
                &parameters,
            )
        });
        task.await.map_err(internal)?
    }
}
