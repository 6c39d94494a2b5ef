//! The rules of `buf.validate` and `google.api.field_behavior` for the requests of a method.
//!
//! `read` turns the options of messages into a `plan`, with the checks of `value` and `formats`.
//! `clear` and `check` then walk over the encoded request, without building a message. Only
//! `expression` decodes one, for the rules in CEL. `findings` lists the rules that have no effect.
//! A second plan has the checks of `common_types`, which need no option.
//!
//! Invariant: an error never contains the value of a field, which may be secret.

mod check;
mod clear;
mod common_types;
mod expression;
mod expression_types;
mod expression_values;
mod findings;
mod formats;
mod mask;
mod plan;
mod read;
mod value;
mod wire;

use prost_reflect::{FieldDescriptor, MessageDescriptor, MethodDescriptor, ServiceDescriptor};

use self::check::{Checker, Part};
pub use self::findings::{Finding, findings};
use self::mask::Mask;
use self::plan::Plan;
use crate::options;
use crate::routes::{Binding, Template, field_path};

/// The rules for the requests of one method.
pub struct Rules {
    plan: Plan,
    /// Finds the malformed values of the common types.
    types: Plan,
    /// The field numbers of each variable of a path. These fields identify the resource, so they
    /// keep their value even if they are `OUTPUT_ONLY`.
    variables: Vec<Vec<u32>>,
    /// The step `prepare` removes the secret fields before the request reaches the leader.
    is_prepared: bool,
}

/// The first rule that a request breaks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Violation {
    /// The path in JSON, for example `lines[1].sku`. Empty for a rule of the whole request.
    pub field: String,
    /// For example `must be greater than 0`.
    pub problem: String,
    /// True if the same request can be valid at another time.
    pub depends_on_time: bool,
}

/// Returns true unless a service has the option `validate: false`.
pub fn are_enforced(service: &ServiceDescriptor) -> bool {
    options::of_service(service, "validate").and_then(|it| it.as_bool()).unwrap_or(true)
}

/// A followed event is already committed, so no rule rejects it.
fn has_callers(method: &MethodDescriptor) -> bool {
    method.input().package_name() == method.parent_service().package_name()
        || options::value(&method.input().options(), "onebox.event").is_none()
}

impl Rules {
    /// Returns `None` if the service enforces no rule for this method.
    pub fn of_method(method: &MethodDescriptor) -> Option<Rules> {
        if !has_callers(method) {
            return None;
        }
        let mut rules = match are_enforced(method.parent_service()) {
            true => Rules::of_message(&method.input()).0,
            false => Rules::new(&method.input(), Plan::without_rules(method.input())),
        };
        for binding in Binding::all(method) {
            for variable in Template::parse(&binding.path).unwrap_or_default().variables {
                let path = field_path(&method.input(), variable.field).unwrap_or_default();
                rules.variables.push(path.iter().map(FieldDescriptor::number).collect());
            }
        }
        (rules.plan.request().has_rules() || rules.types.request().has_rules()).then_some(rules)
    }

    /// Returns the rules of a request, and those of its options that have no effect.
    pub fn of_message(request: &MessageDescriptor) -> (Rules, Vec<Finding>) {
        let (plan, findings) = read::plan([request.clone()]);
        (Rules::new(request, plan), findings)
    }

    fn new(request: &MessageDescriptor, plan: Plan) -> Rules {
        let is_prepared =
            request.fields().any(|it| options::flag(&it.options(), "onebox.field", "prepared"));
        let types = read::plan_of_types(request.clone());
        Rules { plan, types, variables: Vec::new(), is_prepared }
    }

    /// Checks a request in its canonical encoding. If it has `OUTPUT_ONLY` fields, returns the
    /// request without them. `now_micros` counts from 1970.
    ///
    /// # Errors
    /// The request breaks a rule.
    pub fn admit(&self, request: &[u8], now_micros: u64) -> Result<Option<Vec<u8>>, Violation> {
        let cleared = clear::output_only(&self.plan, request, &self.variables);
        let part = if self.is_prepared { Part::Public } else { Part::All };
        self.check(cleared.as_deref().unwrap_or(request), part, Some(now_micros))?;
        Ok(cleared)
    }

    /// Checks the secret fields of a request with a prepared field, which [`Self::admit`] omits.
    /// Returns the request without `OUTPUT_ONLY` fields, because `prepare` must not see them.
    ///
    /// # Errors
    /// The request breaks a rule.
    pub fn check_secrets(&self, request: Vec<u8>) -> Result<Vec<u8>, Violation> {
        let request = clear::output_only(&self.plan, &request, &self.variables).unwrap_or(request);
        self.check(&request, Part::Secret, None).map(|()| request)
    }

    fn check(&self, request: &[u8], part: Part, now_micros: Option<u64>) -> Result<(), Violation> {
        let now = now_micros.map(|micros| i128::from(micros) * 1000);
        [&self.types, &self.plan].into_iter().try_for_each(|plan| {
            Checker { plan, part, now, depth: 0 }.message(plan.request(), request, &Mask::All)
        })
    }
}

impl Violation {
    fn new(problem: impl Into<String>) -> Violation {
        Violation { field: String::new(), problem: problem.into(), depends_on_time: false }
    }

    /// Puts the name of a field, a key or `[position]` before the path.
    fn within(self, place: &str) -> Violation {
        let dot = if self.field.is_empty() || self.field.starts_with('[') { "" } else { "." };
        Violation { field: format!("{place}{dot}{}", self.field), ..self }
    }
}
