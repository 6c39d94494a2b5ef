//! Gives each expression of a query its [type](crate::types), and translates the query to SQL in which
//! SQLite never guesses: each name is resolved, each conversion and collation is explicit, and each
//! computation that SQLite would round is an [`Operation`].
//!
//! A *mistake* is an expression whose types do not fit. The translation continues after it with
//! untyped values, so the SQL of a stored bundle runs although a new build would refuse it.

mod aggregates;
mod comparisons;
mod conversions;
mod expressions;
mod functions;
mod json;
mod scope;
mod select;
mod sources;
mod statement;
mod syntax;
mod times;

use std::collections::BTreeSet;
use std::rc::Rc;

use onebox_service::{Code, Outcome, Refusal};
use sqlite3_parser::Bump;

pub(crate) use self::conversions::{explain_literal, unfit_literal};
use self::scope::Scope;
pub(crate) use self::statement::{SortKey, Template};
use crate::limits::SQL_REWRITE_BYTES_MAX;
use crate::personal_parts::PersonalParts;
use crate::table::{Definition, TypedColumn};
use crate::types::Type;
use crate::values::{Function, OPERATION, Operation};

/// The names that a query can use.
pub(crate) struct Environment<'e> {
    pub(crate) tables: &'e [&'e Definition],
    /// Absent in the query of an operator.
    pub(crate) parameters: Option<&'e [Parameter]>,
    /// The positions of the parameters whose optional filters are left out.
    pub(crate) absent: &'e [usize],
    pub(crate) is_paged: bool,
    pub(crate) check_interrupt: &'e dyn Fn() -> Outcome<()>,
}

/// SQLite numbers the parameters from 1 on.
pub(crate) struct Parameter {
    pub(crate) name: String,
    pub(crate) kind: Type,
    pub(crate) personal: PersonalParts,
    pub(crate) can_be_absent: bool,
}

/// A translated query.
pub(crate) struct Program {
    /// For a paged query, this is the first page without its limit.
    pub(crate) sql: String,
    pub(crate) is_explanation: bool,
    pub(crate) columns: Vec<TypedColumn>,
    pub(crate) operations: Rc<[Operation]>,
    /// Present for a paged query.
    pub(crate) template: Option<Template>,
    pub(crate) facts: Facts,
}

#[derive(Clone, Default)]
pub(crate) struct Facts {
    /// The first mistake.
    pub(crate) mistake: Option<String>,
    /// The positions of the parameters that the translation has.
    pub(crate) parameters: BTreeSet<usize>,
    /// The positions of the parameters with an optional filter: `(:tag is null or CONDITION)`.
    pub(crate) filters: BTreeSet<usize>,
    /// The outermost `SELECT` counts, so it may need only the number of a table's rows.
    pub(crate) has_count: bool,
    pub(crate) has_limit: bool,
}

/// An expression of the translation. Its text needs no parentheses.
#[derive(Clone)]
struct Typed {
    sql: String,
    kind: Type,
    personal: PersonalParts,
}

struct Compiler<'c> {
    environment: &'c Environment<'c>,
    operations: Vec<Operation>,
    facts: Facts,
    /// The mistake names its expression.
    is_placed: bool,
    /// The names of the tables in the translation, in lower case.
    aliases: BTreeSet<String>,
    /// The texts of the dates in a zone. Their midnight is not that of UTC.
    local_dates: BTreeSet<String>,
    /// A column of a subquery depends on the time.
    has_inner_clock: bool,
    depth: usize,
    select_depth: usize,
    /// The bytes of all texts so far.
    bytes: usize,
}

/// # Errors
/// The text is no `SELECT`, has an unknown name, or exceeds a limit.
pub(crate) fn compile(text: &str, environment: &Environment<'_>) -> Outcome<Program> {
    let arena = Bump::new();
    let (explain, select) = syntax::parse(&arena, text)?;
    let mut compiler = Compiler {
        environment,
        operations: Vec::new(),
        facts: Facts::default(),
        is_placed: false,
        aliases: BTreeSet::new(),
        local_dates: BTreeSet::new(),
        has_inner_clock: false,
        depth: 0,
        select_depth: 0,
        bytes: 0,
    };
    let statement = compiler.select(select, &Scope::default(), None)?;
    let mut columns = statement.columns();
    if let Some(names) = syntax::column_names(text, select, &columns) {
        columns.iter_mut().zip(names).for_each(|(column, name)| column.name = name);
    }
    // The sort keys of a row must stay the same from page to page.
    let is_moving = |key: &Typed| {
        compiler.reads_clock(key) || (compiler.has_inner_clock && key.sql.contains(".column"))
    };
    let template = environment.is_paged.then(|| statement.template(is_moving)).transpose()?;
    let sql = template.as_ref().map_or_else(|| statement.sql(), |it| it.with_condition("1"));
    Ok(Program {
        sql: format!("{explain}{sql}"),
        is_explanation: !explain.is_empty(),
        columns,
        operations: compiler.operations.into(),
        template,
        facts: compiler.facts,
    })
}

impl Typed {
    fn new(sql: impl Into<String>, kind: Type) -> Typed {
        Typed { sql: sql.into(), kind, personal: PersonalParts::default() }
    }

    /// Returns a value that is made from others, and is personal if one of them has a personal part.
    fn derived<'t>(sql: String, kind: Type, from: impl IntoIterator<Item = &'t Typed>) -> Typed {
        Typed { sql, kind, personal: from.into_iter().map(|it| it.personal.as_whole()).collect() }
    }

    /// Returns the call of a function of SQLite.
    fn native(name: &str, arguments: &[Typed], kind: Type) -> Typed {
        Typed::derived(format!("{name}({})", list(arguments)), kind, arguments)
    }

    /// For a result like a length or a comparison, from which no value can be read.
    fn impersonal(self) -> Typed {
        Typed::new(self.sql, self.kind)
    }

    /// Returns the text with the collation of its type. SQLite would otherwise take that of an
    /// operand, at any depth.
    fn keyed(&self) -> String {
        let Typed { sql, kind, .. } = self;
        match (kind, kind.collation()) {
            // An index has the code points, and SQLite does not report each collation to a table.
            (Type::Text(_), Some(collation)) => format!("(+{sql} COLLATE \"{collation}\")"),
            (_, Some(collation)) => format!("({sql} COLLATE {collation})"),
            (_, None) if sql.contains(" COLLATE ") => format!("({sql} COLLATE BINARY)"),
            (_, None) => sql.clone(),
        }
    }
}

fn list(values: &[Typed]) -> String {
    Vec::from_iter(values.iter().map(|it| &*it.sql)).join(", ")
}

impl Compiler<'_> {
    /// Returns the call of an operation.
    fn apply(&mut self, function: Function, arguments: &[&Typed], to: Type) -> Typed {
        let from = arguments[0].kind.clone();
        let is_same = |it: &Operation| {
            std::ptr::fn_addr_eq(it.function, function) && it.from == from && it.to == to
        };
        // SQLite then sees that two expressions are equal. The search stays short.
        let position = self.operations.iter().take(256).position(is_same).unwrap_or_else(|| {
            self.operations.push(Operation { function, from, to: to.clone() });
            self.operations.len() - 1
        });
        let texts = Vec::from_iter(arguments.iter().map(|it| &*it.sql)).join(", ");
        let sql = format!("{}({position}, {texts})", OPERATION.to_string_lossy());
        Typed::derived(sql, to, arguments.iter().copied())
    }

    fn reads_clock(&self, value: &Typed) -> bool {
        let parameter =
            self.environment.parameters.and_then(|all| all.iter().position(|it| it.name == "now"));
        parameter.is_some_and(|at| {
            value.sql.contains(&format!("?{}", at + 1))
                || value.sql.to_lowercase().contains("'now'")
        })
    }

    fn mistake(&mut self, message: impl Into<String>) {
        if self.facts.mistake.is_none() {
            (self.facts.mistake, self.is_placed) = (Some(message.into()), false);
        }
    }

    /// Names the place of a new mistake.
    fn place_mistake(&mut self, place: impl FnOnce() -> String) {
        if let Some(message) = self.facts.mistake.as_mut().filter(|_| !self.is_placed) {
            *message = format!("in `{:.120}`: {message}", place());
            self.is_placed = true;
        }
    }

    /// Counts a new text. Names and `BETWEEN` repeat texts, so they can grow much faster than the query.
    fn count(&mut self, bytes: usize) -> Outcome<()> {
        let before = self.bytes;
        self.bytes += bytes + 64;
        if self.bytes > SQL_REWRITE_BYTES_MAX {
            let message = "the query is too complex; divide it, or repeat fewer aliases";
            return Err(Refusal::platform(Code::ResourceExhausted, message));
        }
        if before >> 16 == self.bytes >> 16 { Ok(()) } else { (self.environment.check_interrupt)() }
    }
}
