//! Checks that a caller may use a route of the platform.

use onebox_service::{Caller, Code};

use crate::backend::Access;
use crate::request::problem::Problem;

/// The role that may create tenants and read metrics.
pub(crate) const ADMIN_ROLE: &str = "admin";
/// The role that may send the rows of an import.
pub(crate) const IMPORT_ROLE: &str = "import";

/// Checks that a caller may use the routes for administrators. The token of a tenant does not
/// suffice, whatever its roles.
pub(crate) fn check_admin(access: &Access) -> Result<(), Box<Problem>> {
    if access.caller.has_role(ADMIN_ROLE) && access.tenants.is_empty() {
        return Ok(());
    }
    let message = format!("this route requires the role {ADMIN_ROLE}, and a token for all tenants");
    Err(Problem::new(Code::PermissionDenied, message))
}

/// Checks that the caller of a route has a role.
pub(crate) fn check_role(caller: &Caller, role: &str, route: &str) -> Result<(), Box<Problem>> {
    if caller.has_role(role) {
        return Ok(());
    }
    Err(Problem::new(Code::PermissionDenied, format!("{route} requires the role {role}")))
}

/// Checks that a caller may import. Marks never expire, and all callers of a tenant share their limit.
pub(crate) fn check_import(caller: &Caller) -> Result<(), Box<Problem>> {
    if caller.has_role(IMPORT_ROLE) || caller.has_role(ADMIN_ROLE) {
        return Ok(());
    }
    let message = format!("an import requires the role {IMPORT_ROLE} or {ADMIN_ROLE}");
    Err(Problem::new(Code::PermissionDenied, message))
}
