//! Describes the operations and their messages at run time.

use std::collections::BTreeMap;

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::{OPERATIONS, RunsOn, TextFields};

/// These routes also work on a node that ignores tokens.
const WITHOUT_TOKEN: [&str; 5] = ["move", "functions", "versions", "timers", "workflows"];

/// An operation of the admin API.
pub trait Operation: Copy + Send + 'static {
    /// The fields of the query or of the body.
    type Request: Serialize + DeserializeOwned + Send;
    /// The result.
    type Response: Serialize + DeserializeOwned + Send;
    /// The other properties.
    const DECLARATION: &Declaration;
    /// The name, for patterns.
    const NAME: &str = Self::DECLARATION.name;
}

/// An `rpc` with its `Rule`. `rule.proto` explains the fields.
#[derive(Debug)]
#[expect(missing_docs, reason = "the fields repeat those of the rule")]
pub struct Declaration {
    pub name: &'static str,
    pub service: &'static str,
    pub about: &'static str,
    pub verb: &'static str,
    pub path: &'static str,
    pub selected_by: &'static str,
    pub role: &'static str,
    pub runs_on: RunsOn,
    pub refusals: &'static [&'static str],
    pub request: &'static Shape,
    pub response: &'static Shape,
}

/// A message, with its comment.
#[derive(Debug)]
#[expect(missing_docs, reason = "the names suffice")]
pub struct Shape {
    pub name: &'static str,
    pub about: &'static str,
    pub fields: &'static [Field],
}

/// A field, with its name in JSON and its comment.
#[derive(Debug)]
#[expect(missing_docs, reason = "the names suffice")]
pub struct Field {
    pub name: &'static str,
    pub about: &'static str,
    pub kind: Kind,
    pub presence: Presence,
    /// The only action that reads the field, or empty.
    pub only_for: &'static str,
}

/// A type of JSON.
#[derive(Debug, Clone, Copy)]
#[expect(missing_docs, reason = "the names suffice")]
pub enum Kind {
    Text,
    Bool,
    Integer,
    Number,
    Any,
    Enum(&'static [&'static str]),
    Message(&'static Shape),
    List(&'static Kind),
    Map(&'static Kind),
}

/// The form of a field without a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Presence {
    /// The field is 0, false or empty.
    Default,
    /// A request without the field is refused.
    Required,
    /// The field is `null`.
    Nullable,
    /// The field is absent.
    Omitted,
    /// The field stands for its whole message.
    Bare,
}

impl Declaration {
    /// Finds an operation below `admin/` by the last segment of its path.
    #[must_use]
    pub fn find(is_command: bool, name: &str, fields: &TextFields) -> Option<&'static Declaration> {
        let has = |field: &str| fields.get(field).is_some_and(|text| !text.is_empty());
        let all = OPERATIONS.iter().copied();
        all.filter(|it| it.is_command() == is_command && it.admin_name() == Some(name))
            .filter(|it| it.selected_by.is_empty() || has(it.selected_by))
            .max_by_key(|it| it.selected_by)
    }

    /// Returns the last segment of a path below `admin/`. These routes have [`TextFields`].
    #[must_use]
    pub fn admin_name(&self) -> Option<&'static str> {
        self.path.strip_prefix("/onebox/v1/admin/")
    }

    /// Returns false for GET, which must change nothing.
    #[must_use]
    pub fn is_command(&self) -> bool {
        self.verb != "GET"
    }

    /// Returns true if the header `Onebox-Tenant` selects the tenant of the operation.
    #[must_use]
    pub fn reads_tenant_header(&self) -> bool {
        // The operations about tenants themselves name them in a field.
        matches!(self.runs_on, RunsOn::TenantReplica | RunsOn::TenantLeader | RunsOn::NamedNode)
            && !matches!(self.service, "Tenants" | "Nodes")
    }

    /// Returns true if a node that ignores tokens refuses the operation.
    #[must_use]
    pub fn needs_token(&self) -> bool {
        use RunsOn::{AllLeaders, FirstLeader, NamedReplica, TenantLeader};
        matches!(self.runs_on, TenantLeader | FirstLeader | AllLeaders | NamedReplica)
            && self.role.is_empty()
            && self.admin_name().is_some_and(|name| !WITHOUT_TOKEN.contains(&name))
    }

    /// Returns true if each failure of a command has the code `FAILED_PRECONDITION`.
    #[must_use]
    pub fn has_one_error_code(&self) -> bool {
        matches!(self.admin_name(), Some("timers" | "workflows"))
    }
}

/// Returns the messages of all operations, by name.
#[must_use]
pub fn shapes() -> BTreeMap<&'static str, &'static Shape> {
    let messages = OPERATIONS.iter().flat_map(|it| [it.request, it.response]);
    let mut unseen = Vec::from_iter(messages.map(Kind::Message));
    let mut found = BTreeMap::new();
    while let Some(kind) = unseen.pop() {
        match kind {
            Kind::List(inner) | Kind::Map(inner) => unseen.push(*inner),
            Kind::Message(shape) => {
                found.insert(shape.name, shape);
                unseen.extend(shape.fields.iter().map(|field| field.kind));
            }
            Kind::Text | Kind::Bool | Kind::Integer | Kind::Number | Kind::Any | Kind::Enum(_) => {}
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_operation_is_found_by_its_route() {
        for operation in OPERATIONS {
            assert!(!operation.about.is_empty(), "{} has no comment", operation.name);
            let Some(name) = operation.admin_name() else { continue };
            let fields = [(operation.selected_by.to_owned(), "1".to_owned())].into();
            let found = Declaration::find(operation.is_command(), name, &fields);
            assert_eq!(found.map(|it| it.name), Some(operation.name));
            // The gateway checks the caller before it has read the fields.
            assert!(matches!(operation.role, "" | "import"), "{}", operation.path);
            let checked = Declaration::find(operation.is_command(), name, &TextFields::new());
            assert_eq!(operation.role, checked.map_or("", |it| it.role), "{}", operation.path);
        }
    }
}
