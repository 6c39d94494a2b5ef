//! The queues of a partition: work that waits for the leader, and queries that wait for a reader.

use onebox_service::TenantId;
use onebox_service::attempt::{Attempt, Command, ImportRow};

use super::effect::Query;
use crate::protocol::caller::Token;
use crate::tenants::fair_queue::{Class, FairQueue, Queued};

/// Estimated bytes of an attempt in memory, without its variable parts.
const ATTEMPT_OVERHEAD_BYTES: usize = 256;

/// The work that is not executed yet.
pub(crate) type Queue = FairQueue<Task>;

/// Work of one tenant for the leader.
pub(crate) enum Task {
    Attempt(Token, Attempt),
    /// The next due timer of the tenant with this id and name. A queue has one for each tenant.
    Timer(TenantId, String),
}

impl Task {
    pub(crate) fn attempt(&self) -> Option<(Token, &Attempt)> {
        match self {
            Task::Attempt(token, attempt) => Some((*token, attempt)),
            Task::Timer(..) => None,
        }
    }
}

impl Queued for Task {
    fn tenant(&self) -> &str {
        match self {
            Task::Attempt(_, attempt) => attempt.tenant(),
            Task::Timer(_, name) => name,
        }
    }

    fn bytes(&self) -> usize {
        self.attempt().map_or(0, |(_, attempt)| attempt.bytes())
    }

    fn class(&self) -> Class {
        self.attempt().map_or(Class::Timers, |(_, attempt)| attempt.class())
    }
}

impl Queued for Attempt {
    /// The commands of sessions share the empty name.
    fn tenant(&self) -> &str {
        match &self.command {
            Command::Call { tenant, .. } | Command::Delivery { tenant, .. } => tenant,
            Command::CreateTenant { name } | Command::PlaceTenant { name, .. } => name,
            Command::OpenSession | Command::TouchSession | Command::Withdraw => "",
        }
    }

    fn bytes(&self) -> usize {
        let variable = match &self.command {
            Command::Call { tenant, body, key, .. } => {
                tenant.len() + body.len() + key.as_ref().map_or(0, String::len)
            }
            Command::Delivery { tenant, body } => tenant.len() + body.len(),
            Command::CreateTenant { name } | Command::PlaceTenant { name, .. } => name.len(),
            Command::OpenSession | Command::TouchSession | Command::Withdraw => 0,
        };
        ATTEMPT_OVERHEAD_BYTES + variable
    }

    fn class(&self) -> Class {
        match &self.command {
            Command::Call { key: Some(key), .. } if ImportRow::decode(key).is_some() => {
                Class::Background
            }
            Command::Delivery { .. } => Class::Background,
            Command::Call { .. }
            | Command::CreateTenant { .. }
            | Command::PlaceTenant { .. }
            | Command::OpenSession
            | Command::TouchSession
            | Command::Withdraw => Class::Requests,
        }
    }
}

impl Queued for Query {
    fn tenant(&self) -> &str {
        &self.tenant
    }

    fn bytes(&self) -> usize {
        self.body.len()
    }

    fn class(&self) -> Class {
        if self.is_watched { Class::Background } else { Class::Requests }
    }
}
