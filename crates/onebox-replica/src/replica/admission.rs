//! The queues of a partition: attempts that wait for the leader, and queries that wait for a reader.

use onebox_service::attempt::{Attempt, Command};

use super::effect::Query;
use crate::protocol::caller::Token;
use crate::tenants::fair_queue::{FairQueue, Queued};

/// Estimated bytes of an attempt in memory, without its variable parts.
const ATTEMPT_OVERHEAD_BYTES: usize = 256;

/// The attempts that are not executed yet.
pub(crate) type Queue = FairQueue<(Token, Attempt)>;

impl Queued for (Token, Attempt) {
    /// The commands of sessions share the empty name.
    fn tenant(&self) -> &str {
        match &self.1.command {
            Command::Call { tenant, .. } | Command::Delivery { tenant, .. } => tenant,
            Command::CreateTenant { name } | Command::PlaceTenant { name, .. } => name,
            Command::OpenSession | Command::TouchSession | Command::Withdraw => "",
        }
    }

    fn bytes(&self) -> usize {
        let variable = match &self.1.command {
            Command::Call { tenant, body, key, .. } => {
                tenant.len() + body.len() + key.as_ref().map_or(0, String::len)
            }
            Command::Delivery { tenant, body } => tenant.len() + body.len(),
            Command::CreateTenant { name } | Command::PlaceTenant { name, .. } => name.len(),
            Command::OpenSession | Command::TouchSession | Command::Withdraw => 0,
        };
        ATTEMPT_OVERHEAD_BYTES + variable
    }
}

impl Queued for Query {
    fn tenant(&self) -> &str {
        &self.tenant
    }

    fn bytes(&self) -> usize {
        self.body.len()
    }
}
