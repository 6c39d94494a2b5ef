//! The rules `cel` and `cel_expression` of messages and fields.
//!
//! Invariant: an expression that cannot be evaluated rejects the request.

use std::sync::{Arc, LazyLock};

use cel::common::ast::{CallExpr, EntryExpr, Expr, LiteralValue};
use cel::{Context, Env, ExecutionError, IdedExpr, RuntimeOptions};
use prost_reflect::{DynamicMessage, FieldDescriptor, MessageDescriptor, Value};

use super::Violation;
use super::expression_values::{self, has_field};
use crate::options::{items, member};

/// The iterations of all macros, such as `all`, in one expression.
const ITERATIONS_MAX: u64 = 100_000;
/// The function that replaces `has`. No expression can have this name.
const HAS: &str = "#has";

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
) -> Vec<Result<Expression, String>> {
    let text = |rule, name| member(rule, name).and_then(Value::as_str).unwrap_or_default();
    let long = items(member(rules, "cel")).iter().filter_map(Value::as_message);
    let long = long.map(|rule| (text(rule, "expression"), text(rule, "message")));
    let short = items(member(rules, "cel_expression")).iter().filter_map(Value::as_str);
    let all = long.chain(short.map(|source| (source, "")));
    all.map(|(source, message)| {
        compile(source, message, subject).map_err(|error| format!("({source}) is invalid: {error}"))
    })
    .collect()
}

fn compile(
    source: &str,
    message: &str,
    subject: Subject<'_>,
) -> Result<Expression, Box<dyn std::error::Error>> {
    let program = ENVIRONMENT.compile(source).map_err(|errors| errors.to_string())?;
    let references = program.references();
    let is_operator = |name: &str| !name.starts_with(char::is_alphabetic);
    let is_known = |name: &&str| is_operator(name) || ENVIRONMENT.function(name).is_some();
    if let Some(name) = references.functions().into_iter().filter(|it| !is_known(it)).min() {
        return Err(format!("onebox lacks the function {name}; check this in the code").into());
    }
    let mut code = program.expression().clone();
    replace_has(&mut code);
    let expression = Expression {
        field: subject.field.cloned(),
        skips_absent: subject.skips_absent,
        has_secret: subject.has_secret,
        code,
        message: if message.is_empty() { format!("must satisfy {source}") } else { message.into() },
        depends_on_time: references.has_variable("now"),
    };
    // The library has no type checker. The default value reveals most wrong names and types.
    match expression.evaluate(&DynamicMessage::new(subject.message.clone()), Some(0)) {
        Ok(cel::Value::Bool(_) | cel::Value::String(_)) => Ok(expression),
        Ok(_) => Err("its result must be a bool or a string".into()),
        Err(ExecutionError::NoSuchKey(_)) if expression_values::has_map(subject.message) => {
            Ok(expression)
        }
        Err(
            error @ (ExecutionError::NoSuchKey(_)
            | ExecutionError::NoSuchOverload(_)
            | ExecutionError::UndeclaredReference(_)
            | ExecutionError::ValuesNotComparable(..)
            | ExecutionError::UnsupportedBinaryOperator(..)),
        ) => Err(error.into()),
        Err(_) => Ok(expression),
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
            Ok(cel::Value::Bool(true)) => return Ok(()),
            Ok(cel::Value::String(text)) if text.is_empty() => return Ok(()),
            // A computed text, or the error of the library, can contain a secret.
            Ok(cel::Value::String(text)) if !self.has_secret => Arc::unwrap_or_clone(text),
            Ok(_) | Err(_) => self.message.clone(),
        };
        let violation =
            Violation { depends_on_time: self.depends_on_time, ..Violation::new(problem) };
        Err(match &self.field {
            Some(field) => violation.within(field.json_name()),
            None => violation,
        })
    }

    fn evaluate(&self, message: &DynamicMessage, now: Option<i128>) -> cel::ResolveResult {
        let mut context = Context::with_env(Arc::clone(&ENVIRONMENT));
        context
            .add_variable_from_value("this", expression_values::of(message, self.field.as_ref()));
        if let Some(now) = now.filter(|_| self.depends_on_time) {
            context.add_variable_from_value("now", expression_values::time(now));
        }
        context.add_function(HAS, has_field).expect("no other function has this name");
        context.resolve(&self.code)
    }
}

/// A message is a map with all its fields, so the library's `has` would always be true.
fn replace_has(code: &mut IdedExpr) {
    match &mut code.expr {
        Expr::Select(select) => {
            replace_has(&mut select.operand);
            if select.test {
                let name = Expr::Literal(LiteralValue::String(select.field.clone().into()));
                let args = vec![(*select.operand).clone(), IdedExpr { id: code.id, expr: name }];
                code.expr = Expr::Call(CallExpr { func_name: HAS.to_owned(), target: None, args });
            }
        }
        Expr::Call(call) => {
            call.target.as_deref_mut().into_iter().chain(&mut call.args).for_each(replace_has);
        }
        Expr::Comprehension(it) => {
            [&mut it.iter_range, &mut it.loop_cond, &mut it.loop_step, &mut it.result]
                .into_iter()
                .for_each(replace_has);
        }
        Expr::List(list) => list.elements.iter_mut().for_each(replace_has),
        Expr::Map(map) => {
            for entry in &mut map.entries {
                if let EntryExpr::MapEntry(entry) = &mut entry.expr {
                    replace_has(&mut entry.value);
                }
            }
        }
        Expr::Unspecified | Expr::Ident(_) | Expr::Literal(_) | Expr::Struct(_) => {}
    }
}
