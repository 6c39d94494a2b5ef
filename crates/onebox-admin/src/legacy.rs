//! The routes below `admin/` that keep the laxer rules of the releases up to format 4.

/// These routes also work on a node that ignores tokens.
pub(crate) const WITHOUT_TOKEN: [&str; 5] =
    ["move", "functions", "versions", "timers", "workflows"];

/// Returns true if a route ignores a field that it does not have.
pub(crate) fn ignores_unknown_fields(name: &str) -> bool {
    WITHOUT_TOKEN.contains(&name)
        || ["cluster", "stuck", "schema", "relay", "batch", "rows", "count"].contains(&name)
        || ["events", "request", "traffic", "changes", "recording", "faults"].contains(&name)
}

impl crate::Declaration {
    /// Returns true if each failure of a command has the code `FAILED_PRECONDITION`.
    #[must_use]
    pub fn has_one_error_code(&self) -> bool {
        matches!(self.admin_name(), Some("timers" | "workflows"))
    }
}
