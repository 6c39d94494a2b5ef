//! Decides from its declaration whether an operation would ignore a tenant or a field. A caller
//! takes such input for a restriction: a quota for one tenant would limit all.

use std::fmt;

use crate::{Declaration, RunsOn, TextFields, legacy};

/// A part of a request that would have no effect.
#[derive(Debug, PartialEq, Eq)]
pub enum IgnoredInput {
    /// The header `Onebox-Tenant`, with the field that selects tenants instead.
    TenantHeader(Option<&'static str>),
    /// The field `tenant` of an operation that reads the header.
    TenantField,
    /// A field that the operation lacks.
    UnknownField(String),
    /// A field of another action.
    OtherAction {
        /// The name of the field.
        field: &'static str,
        /// The action that reads the field.
        action: &'static str,
    },
}

impl Declaration {
    /// Checks a request as its caller has sent it. `tenant` is the header `Onebox-Tenant`.
    /// The parser of the request finds the other unknown fields.
    ///
    /// # Errors
    /// The first part that the operation would ignore.
    pub fn check_input(
        &self,
        tenant: Option<&str>,
        fields: &TextFields,
    ) -> Result<(), IgnoredInput> {
        if let Some(tenant) = tenant
            && !self.is_restricted_to(tenant, fields)
            && !legacy::tolerates_tenant_header(self, tenant, fields)
        {
            return Err(IgnoredInput::TenantHeader(self.tenant_field()));
        }
        for (name, text) in fields.iter().filter(|(_, text)| !text.is_empty()) {
            if let Some(field) = self.request.fields.iter().find(|it| it.name == name.as_str()) {
                let action = field.only_for;
                if !action.is_empty() && fields.get("action").is_some_and(|it| it != action) {
                    return Err(IgnoredInput::OtherAction { field: field.name, action });
                }
            } else if name == "tenant" && self.reads_tenant_header() {
                if text != tenant.unwrap_or("default") {
                    return Err(IgnoredInput::TenantField);
                }
            } else if self.is_command() && self.parser_overlooks(name) {
                return Err(IgnoredInput::UnknownField(name.clone()));
            }
        }
        Ok(())
    }

    /// Returns true if a request with this tenant in its header concerns only that tenant.
    #[must_use]
    pub fn is_restricted_to(&self, tenant: &str, fields: &TextFields) -> bool {
        let named = self.tenant_field().and_then(|name| fields.get(name));
        self.reads_tenant_header() || named.is_some_and(|named| named == tenant)
    }

    /// Returns the field with which the request selects tenants.
    fn tenant_field(&self) -> Option<&'static str> {
        self.request.fields.iter().map(|it| it.name).find(|it| matches!(*it, "tenant" | "tenants"))
    }

    fn parser_overlooks(&self, unknown: &str) -> bool {
        if self.admin_name().is_none() {
            return self.request.fields.is_empty();
        }
        // The parser accepts `node` everywhere, because a node adds it when it forwards a request.
        let selects_node = matches!(
            self.runs_on,
            RunsOn::NamedNode | RunsOn::TenantReplica | RunsOn::AllPartitions
        );
        unknown == "node" && !selects_node
    }
}

impl fmt::Display for IgnoredInput {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        const HEADER: &str = "the header Onebox-Tenant";
        match self {
            IgnoredInput::TenantHeader(None) => {
                write!(out, "{HEADER} does not restrict this operation; remove it")
            }
            IgnoredInput::TenantHeader(Some(field)) => {
                write!(out, "{HEADER} does not restrict this operation; use only the field {field}")
            }
            IgnoredInput::TenantField => {
                write!(out, "unknown field tenant: {HEADER} selects the tenant")
            }
            IgnoredInput::UnknownField(name) => {
                write!(out, "unknown field {name:.40}: this operation does not read it; remove it")
            }
            IgnoredInput::OtherAction { field, action } => {
                write!(out, "field {field}: only the action {action} reads it; remove it")
            }
        }
    }
}

impl std::error::Error for IgnoredInput {}

#[cfg(test)]
mod tests {
    use super::IgnoredInput::{OtherAction, TenantField, TenantHeader, UnknownField};
    use super::*;
    use crate::OPERATIONS;

    fn check(name: &str, tenant: Option<&str>, query: &str) -> Option<IgnoredInput> {
        let operation = OPERATIONS.iter().find(|it| it.name == name).unwrap();
        let pairs = query.split('&').filter_map(|pair| pair.split_once('='));
        let fields: TextFields = pairs.map(|it| (it.0.to_owned(), it.1.to_owned())).collect();
        operation.check_input(tenant, &fields).err()
    }

    #[test]
    fn a_command_for_all_tenants_refuses_the_header_of_one() {
        let for_all = OPERATIONS.iter().filter(|it| it.is_command() && !it.reads_tenant_header());
        let tolerant = for_all.map(|it| it.name).filter(|it| check(it, Some("a"), "").is_none());
        assert_eq!(Vec::from_iter(tolerant), ["StartRecording", "CancelSql", "CreateTenant"]);
        for (tenant, query) in [("a", ""), ("default", ""), ("a", "tenant=b")] {
            let found = check("ChangeQuota", Some(tenant), query);
            assert_eq!(found, Some(TenantHeader(Some("tenant"))), "{tenant} {query}");
        }
        assert_eq!(check("PauseOutgoing", Some("default"), ""), Some(TenantHeader(None)));
    }

    #[test]
    fn a_header_that_misleads_nobody_is_accepted() {
        assert_eq!(check("ChangeQuota", Some("a"), "tenant=a"), None);
        assert_eq!(check("ChangeQuota", Some("default"), "tenant=a"), None);
        assert_eq!(check("ChangeVersion", Some("default"), "action=store"), None);
        assert_eq!(check("GetCluster", Some("a"), ""), None);
        assert_eq!(check("ListRows", Some("a"), "tenant=a"), None);
    }

    #[test]
    fn a_field_without_an_effect_is_refused() {
        assert_eq!(check("ListRows", None, "tenant=a"), Some(TenantField));
        assert_eq!(check("PauseOutgoing", None, "node=1"), Some(UnknownField("node".into())));
        assert_eq!(check("DiscardRecords", None, "offset=1"), Some(UnknownField("offset".into())));
        let rollback = check("ChangeVersion", None, "action=rollback&tenants=a");
        assert_eq!(rollback, Some(OtherAction { field: "tenants", action: "activate" }));
        assert_eq!(check("ChangeVersion", None, "action=rollback&tenants=&code="), None);
        assert_eq!(check("ChangeVersion", None, "action=activate&tenants=a"), None);
    }
}
