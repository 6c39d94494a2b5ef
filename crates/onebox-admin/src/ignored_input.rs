//! Decides from its declaration whether an operation would ignore a tenant or a field. A caller
//! takes such input for a restriction: a quota for one tenant would limit all.

use std::fmt;

use crate::{
    CancelSql, ChangeQuota, CreateTenant, Declaration, InjectFault, ListSqlTables, Operation,
    RunsOn, StartRecording, TextFields,
};

/// A part of a request that would have no effect.
#[derive(Debug, PartialEq, Eq)]
pub enum IgnoredInput {
    /// The header `Onebox-Tenant`, with the field that selects tenants instead.
    TenantHeader(Option<&'static str>),
    /// The field `tenant` of an operation that reads the header.
    TenantField,
    /// The header `Idempotency-Key` of a command.
    IdempotencyKey,
    /// The field `node` of a fault other than a cut link.
    NodeOfDiskFault,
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
        idempotency_key: Option<&str>,
        fields: &TextFields,
    ) -> Result<(), IgnoredInput> {
        if let Some(tenant) = tenant
            && !self.is_restricted_to(tenant, fields)
            && !self.may_ignore_tenant_header(tenant, fields)
        {
            return Err(IgnoredInput::TenantHeader(self.tenant_field()));
        }
        for (name, text) in fields.iter().filter(|(_, text)| !text.is_empty()) {
            if let Some(field) = self.request.fields.iter().find(|it| it.name == name.as_str()) {
                let action = field.only_for;
                if !action.is_empty()
                    && fields
                        .get("action")
                        .is_some_and(|it| action.split(" or ").all(|one| it != one))
                {
                    return Err(IgnoredInput::OtherAction { field: field.name, action });
                }
            } else if name == "tenant" && self.reads_tenant_header() {
                if text != tenant.unwrap_or("default") {
                    return Err(IgnoredInput::TenantField);
                }
            } else if (self.is_command() || name == "node") && self.parser_overlooks(name) {
                return Err(IgnoredInput::UnknownField(name.clone()));
            }
        }
        if idempotency_key.is_some() && self.is_command() {
            return Err(IgnoredInput::IdempotencyKey);
        }
        if self.name == InjectFault::NAME
            && fields.get("node").is_some_and(|it| !it.is_empty())
            && fields.get("fault").is_some_and(|it| it.ends_with("Disk"))
        {
            return Err(IgnoredInput::NodeOfDiskFault);
        }
        Ok(())
    }

    /// Returns true if a request with this tenant in its header concerns only that tenant.
    #[must_use]
    pub fn is_restricted_to(&self, tenant: &str, fields: &TextFields) -> bool {
        let named = self.tenant_field().and_then(|name| fields.get(name));
        self.reads_tenant_header() || named.is_some_and(|named| named == tenant)
    }

    /// Returns true if a header `Onebox-Tenant` that the operation does not read misleads nobody.
    fn may_ignore_tenant_header(&self, tenant: &str, fields: &TextFields) -> bool {
        // `sql --tenant` sends the header with all its requests.
        if [ListSqlTables::NAME, CancelSql::NAME].contains(&self.name) {
            return true;
        }
        // Scripts send `default` for no tenant. A command for all could be meant for that tenant.
        let changes_no_other =
            !self.is_command() || [CreateTenant::NAME, StartRecording::NAME].contains(&self.name);
        let limits_all = self.name == ChangeQuota::NAME && !fields.contains_key("tenant");
        tenant == "default" && (changes_no_other || !(limits_all || self.needs_token()))
    }

    /// Returns the field with which the request selects tenants.
    fn tenant_field(&self) -> Option<&'static str> {
        if self.name == CreateTenant::NAME {
            return Some("name");
        }
        self.request.fields.iter().map(|it| it.name).find(|it| matches!(*it, "tenant" | "tenants"))
    }

    fn parser_overlooks(&self, unknown: &str) -> bool {
        if self.admin_name().is_none() {
            return self.request.fields.is_empty();
        }
        // The parser accepts `node` everywhere, because a node adds it when it forwards a request.
        let selects_node = matches!(
            self.runs_on,
            RunsOn::NamedNode
                | RunsOn::NamedReplica
                | RunsOn::TenantReplica
                | RunsOn::AllPartitions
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
            IgnoredInput::IdempotencyKey => out.write_str(
                "the header Idempotency-Key has no effect on an operation; remove it, and check \
                 the state before a retry",
            ),
            IgnoredInput::NodeOfDiskFault => out.write_str(
                "field node: a disk fault affects the node that receives the request; remove the \
                 field, and send the request to that node",
            ),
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
    use super::IgnoredInput::{
        NodeOfDiskFault, OtherAction, TenantField, TenantHeader, UnknownField,
    };
    use super::*;
    use crate::OPERATIONS;

    fn request(name: &str, query: &str) -> (&'static Declaration, TextFields) {
        let operation = OPERATIONS.iter().copied().find(|it| it.name == name).unwrap();
        let pairs = query.split('&').filter_map(|pair| pair.split_once('='));
        let fields: TextFields = pairs.map(|it| (it.0.to_owned(), it.1.to_owned())).collect();
        (operation, fields)
    }

    fn check(name: &str, tenant: Option<&str>, query: &str) -> Option<IgnoredInput> {
        let (operation, fields) = request(name, query);
        operation.check_input(tenant, None, &fields).err()
    }

    #[test]
    fn a_read_and_a_command_refuse_the_input_that_they_would_ignore() {
        for (name, tenant, key, query, expected) in [
            ("GetCluster", Some("a"), None, "", Some(TenantHeader(None))),
            ("GetCluster", Some("default"), Some("k"), "", None),
            ("GetCluster", None, None, "node=1", Some(UnknownField("node".into()))),
            ("ListSqlTables", Some("a"), None, "", None),
            ("ListRows", Some("a"), None, "table=t&where.id=1&node=1&limit=", None),
            ("CreateApiKey", None, Some("k"), "", Some(IgnoredInput::IdempotencyKey)),
            ("InjectFault", None, None, "fault=cutLink&node=1", None),
            ("InjectFault", None, None, "fault=slowDisk&node=1", Some(NodeOfDiskFault)),
        ] {
            let (operation, fields) = request(name, query);
            assert_eq!(
                operation.check_input(tenant, key, &fields).err(),
                expected,
                "{name} {query}"
            );
        }
    }

    #[test]
    fn a_command_for_all_tenants_refuses_the_header_of_one() {
        let for_all = OPERATIONS.iter().filter(|it| it.is_command() && !it.reads_tenant_header());
        let tolerant = for_all.map(|it| it.name).filter(|it| check(it, Some("a"), "").is_none());
        assert_eq!(Vec::from_iter(tolerant), ["CancelSql"]);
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
        assert_eq!(check("CreateTenant", Some("default"), "name=a"), None);
        assert_eq!(check("ListRows", Some("a"), "tenant=a"), None);
    }

    #[test]
    fn a_field_without_an_effect_is_refused() {
        assert_eq!(check("ListRows", None, "tenant=a"), Some(TenantField));
        assert_eq!(check("PauseOutgoing", None, "node=1"), Some(UnknownField("node".into())));
        assert_eq!(check("DiscardRecords", None, "offset=1"), Some(UnknownField("offset".into())));
        let rollback = check("ChangeVersion", None, "action=rollback&tenants=a");
        assert_eq!(rollback, Some(OtherAction { field: "tenants", action: "activate or check" }));
        assert_eq!(check("ChangeVersion", None, "action=rollback&tenants=&code="), None);
        assert_eq!(check("ChangeVersion", None, "action=activate&tenants=a"), None);
    }
}
