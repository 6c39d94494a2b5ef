//! The part of a capability that the simulator runs, if commands and rows of one tenant describe it.
//!
//! A capability that needs a model or other machines has that part in the simulator itself.

use onebox_service::{Fault, Keyspace, TenantId};

use super::PartitionCommand;

/// Returns a random number below its argument, which must not be 0.
pub type Draw<'d> = &'d mut dyn FnMut(u64) -> u64;

/// The commands of a simulated operator, and an invariant that holds even if they fail.
pub struct Simulated {
    /// The name for `simulate --with`. Each seed draws whether it sends the commands.
    pub name: &'static str,
    /// Returns a command about the tenant with this name. The leader may refuse it.
    pub command: fn(tenant: &str, draw: Draw<'_>) -> PartitionCommand,
    /// States the invariant in the report of a failure.
    pub invariant: &'static str,
    /// Checks the rows of a tenant, and describes the violation if there is one.
    pub check: fn(rows: &dyn Keyspace, tenant: TenantId) -> Result<Option<String>, Fault>,
}
