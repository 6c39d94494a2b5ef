//! The rules `cel` and `cel_expression` of messages and fields.
//!
//! Invariant: an expression that cannot be evaluated rejects the request.

use std::sync::{Arc, LazyLock};

use cel::{Context, Env, ExecutionError, IdedExpr, RuntimeOptions};
use prost_reflect::{DynamicMessage, FieldDescriptor, MessageDescriptor, Value};
use regex_lite::Regex;

use super::Violation;
use super::expression_types::{HAS, MATCHES, Preparation, Problem, Type};
use super::expression_values::{self, Conversion, VALUES_MAX, has_field};
use crate::options::{items, member};

/// The iterations of all macros, such as `all`, in one expression.
const ITERATIONS_MAX: u64 = 100_000;

static ENVIRONMENT: LazyLock<Arc<Env>> = LazyLock::new(|| {
    let mut environment = Env::stdlib();
    environment.set_options(RuntimeOptions::default().with_max_iterations(ITERATIONS_MAX));
    Arc::new(environment)
});

pub(super) struct Expression {
    /// `None` for a rule of the whole message.
    field: Option<FieldDescriptor>,
    /// The rule does not apply to a field without a value.
    skips_absent: bool,
    pub(super) has_secret: bool,
    code: IdedExpr,
    /// The fields that the code reads, and the levels of absent messages that it can reach.
    reads: (Vec<FieldDescriptor>, usize),
    patterns: Arc<[Regex]>,
    source: String,
    /// The text of the error, if the rule declares one.
    message: String,
    depends_on_time: bool,
}

/// The value that an expression calls `this`.
#[derive(Clone, Copy)]
pub(super) struct Subject<'s> {
    pub(super) message: &'s MessageDescriptor,
    pub(super) field: Option<&'s FieldDescriptor>,
    pub(super) skips_absent: bool,
    pub(super) has_secret: bool,
}

/// Returns the expressions among some rules, or the problem of each invalid one.
pub(super) fn read(
    rules: &DynamicMessage,
    subject: Subject<'_>,
) -> Vec<Result<Expression, Problem>> {
    let text = |rule, name| member(rule, name).and_then(Value::as_str).unwrap_or_default();
    let long = items(member(rules, "cel")).iter().filter_map(Value::as_message);
    let long = long.map(|rule| (text(rule, "expression"), text(rule, "message")));
    let short = items(member(rules, "cel_expression")).iter().filter_map(Value::as_str);
    let all = long.chain(short.map(|source| (source, "")));
    all.map(|(source, message)| {
        compile(source, message, subject)
            .map_err(|error| format!("({source}) is invalid: {error}").into())
    })
    .collect()
}

fn compile(source: &str, message: &str, subject: Subject<'_>) -> Result<Expression, Problem> {
    let program = ENVIRONMENT.compile(source).map_err(|errors| errors.to_string())?;
    let references = program.references();
    let is_operator = |name: &str| !name.starts_with(char::is_alphabetic);
    let is_known = |name: &&str| {
        is_operator(name) || *name == "matches" || ENVIRONMENT.function(name).is_some()
    };
    if let Some(name) = references.functions().into_iter().filter(|it| !is_known(it)).min() {
        return Err(format!("onebox lacks the function {name}; check this in the code").into());
    }
    let mut code = program.expression().clone();
    let this = subject.field.map_or_else(|| Type::Message(subject.message.clone()), Type::of);
    let mut prepared = Preparation::new(subject.message, this);
    prepared.prepare(&mut code)?;
    if prepared.depends_on_time && subject.has_secret {
        return Err("it cannot have both `now` and a secret field".into());
    }
    let expression = Expression {
        field: subject.field.cloned(),
        skips_absent: subject.skips_absent,
        has_secret: subject.has_secret,
        code,
        reads: (prepared.fields, prepared.depth),
        patterns: prepared.patterns.into(),
        source: source.to_owned(),
        message: message.to_owned(),
        depends_on_time: prepared.depends_on_time,
    };
    // The default value reveals most wrong types of operands.
    let empty = DynamicMessage::new(subject.message.clone());
    match expression.evaluate(&empty, Some(0)) {
        Some(Ok(cel::Value::Bool(_) | cel::Value::String(_))) => Ok(expression),
        Some(Ok(_)) => Err("its result must be a bool or a string".into()),
        Some(Err(error)) if is_mistyped(&error) => Err(error.into()),
        Some(Err(_)) | None => Ok(expression),
    }
}

/// An absent wrapper is null, and has no operators.
fn is_mistyped(error: &ExecutionError) -> bool {
    match error {
        ExecutionError::NoSuchOverload(it) => {
            !it.argument_types().iter().any(|it| it.contains("null"))
        }
        ExecutionError::ValuesNotComparable(one, other)
        | ExecutionError::UnsupportedBinaryOperator(_, one, other) => {
            ![one, other].contains(&&cel::Value::Null)
        }
        other => matches!(other, ExecutionError::UndeclaredReference(_)),
    }
}

impl Expression {
    /// `now` is in nanoseconds.
    pub(super) fn check(
        &self,
        message: &DynamicMessage,
        now: Option<i128>,
    ) -> Result<(), Violation> {
        if self.skips_absent && self.field.as_ref().is_some_and(|it| !message.has_field(it)) {
            return Ok(());
        }
        let problem = match self.evaluate(message, now) {
            None => format!("has more than {VALUES_MAX} values for the rule {}", self.source),
            Some(Ok(cel::Value::Bool(true))) => return Ok(()),
            Some(Ok(cel::Value::String(text))) if text.is_empty() => return Ok(()),
            Some(_) if !self.message.is_empty() => self.message.clone(),
            // A computed text, or the error of the library, can contain a secret.
            Some(Ok(cel::Value::String(text))) if !self.has_secret => Arc::unwrap_or_clone(text),
            Some(_) => format!("must satisfy {}", self.source),
        };
        let violation =
            Violation { depends_on_time: self.depends_on_time, ..Violation::new(problem) };
        Err(match &self.field {
            Some(field) => violation.within(field.json_name()),
            None => violation,
        })
    }

    /// Returns `None` if the message has too many values.
    fn evaluate(&self, message: &DynamicMessage, now: Option<i128>) -> Option<cel::ResolveResult> {
        let this = Conversion::new(&self.reads.0, self.reads.1).of(message, self.field.as_ref())?;
        let mut context = Context::with_env(Arc::clone(&ENVIRONMENT));
        context.add_variable_from_value("this", this);
        if let Some(now) = now.filter(|_| self.depends_on_time) {
            context.add_variable_from_value("now", expression_values::time(now));
        }
        let patterns = Arc::clone(&self.patterns);
        let matches = move |text: Arc<String>, at: u64| patterns[at as usize].is_match(&text);
        let added =
            context.add_function(HAS, has_field).and(context.add_function(MATCHES, matches));
        added.expect("no other function has these names");
        Some(context.resolve(&self.code))
    }
}
