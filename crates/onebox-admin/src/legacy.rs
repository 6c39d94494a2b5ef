//! The routes that keep the laxer rules of earlier releases. Except in edition 2026, the gateway
//! refuses the ignored input that passes here.

use crate::{
    CancelSql, ChangeQuota, CreateTenant, Declaration, Operation, StartRecording, TextFields,
};

/// These routes also work on a node that ignores tokens.
pub(crate) const WITHOUT_TOKEN: [&str; 5] =
    ["move", "functions", "versions", "timers", "workflows"];

/// Returns true if a GET of this route ignores a field that it does not have.
pub(crate) fn ignores_unknown_fields(name: &str) -> bool {
    WITHOUT_TOKEN.contains(&name)
        || ["cluster", "stuck", "schema", "batch", "rows", "count"].contains(&name)
        || ["events", "request", "traffic", "changes"].contains(&name)
}

/// Returns true if an operation accepts the header `Onebox-Tenant` without reading it. Scripts send
/// the header with every request, which is correct unless a command then changes other tenants.
pub(crate) fn tolerates_tenant_header(
    operation: &Declaration,
    tenant: &str,
    fields: &TextFields,
) -> bool {
    let changes_no_other = !operation.is_command()
        || [CreateTenant::NAME, StartRecording::NAME, CancelSql::NAME].contains(&operation.name);
    // Such scripts send `default` for no tenant. A quota could be meant for that tenant, though.
    let limits_all = operation.name == ChangeQuota::NAME && !fields.contains_key("tenant");
    changes_no_other || (tenant == "default" && !limits_all && !operation.needs_token())
}

impl Declaration {
    /// Returns true if each failure of a command has the code `FAILED_PRECONDITION`.
    #[must_use]
    pub fn has_one_error_code(&self) -> bool {
        matches!(self.admin_name(), Some("timers" | "workflows"))
    }
}
