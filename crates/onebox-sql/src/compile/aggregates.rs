//! Translates the calls of functions, and gives aggregates and windows their types.

use onebox_service::Outcome;
use sqlite3_parser::ast::{
    Distinctness, Expr, FrameBound, FrameClause, FrameExclude, FrameMode, FunctionCallOrder,
    FunctionTail, Literal, Operator, Over, SortedColumn, Window,
};

use super::functions::unknown_function;
use super::scope::Scope;
use super::statement::{Sort, clause, term};
use super::syntax::{unquoted, without_parentheses};
use super::{Compiler, Typed};
use crate::errors::invalid;
use crate::types::{Shape, Type};
use crate::values::sum::{AVERAGE, SUM};

/// The parts of a window, with those of the windows that it names.
#[derive(Default)]
struct WholeWindow<'w> {
    partition: &'w [Expr<'w>],
    order: &'w [SortedColumn<'w>],
    frame: Option<&'w FrameClause<'w>>,
}

impl Compiler<'_> {
    pub(super) fn call(&mut self, call: &Expr<'_>, scope: &Scope<'_>) -> Outcome<Typed> {
        let (name, distinctness, arguments, order, tail) = match call {
            Expr::FunctionCall { name, distinctness, args, order_by, filter_over } => {
                let order = order_by.as_ref().map(|FunctionCallOrder::SortList(terms)| *terms);
                (name, *distinctness, args.unwrap_or(&[]), order.unwrap_or(&[]), filter_over)
            }
            Expr::FunctionCallStar { name, filter_over } => {
                (name, None, &[][..], &[][..], filter_over)
            }
            _ => unreachable!("the expression is a call"),
        };
        // The binary form of JSON is a detail of SQLite.
        let name = unquoted(name.0).to_ascii_lowercase().replacen("jsonb", "json", 1);
        let arguments = self.expressions(arguments, scope)?;
        let is_distinct = distinctness == Some(Distinctness::Distinct);
        if !is_aggregate(&name, arguments.len()) {
            if is_distinct || !order.is_empty() || tail.is_some() {
                return Err(invalid(format!(
                    "{name}() is no aggregate; remove its DISTINCT, ORDER BY, FILTER or OVER"
                )));
            }
            return self.function(&name, arguments);
        }
        let (function, arguments, result) = self.aggregate(&name, arguments)?;
        let order = clause("ORDER BY", self.sorts(order, scope)?.iter().map(Sort::sql));
        let (distinct, tail) =
            (if is_distinct { "DISTINCT " } else { "" }, self.tail(tail.as_ref(), scope)?);
        let sql = format!("{function}({distinct}{}{order}){tail}", arguments.join(", "));
        let result = Typed { sql, ..result };
        Ok(match &name[..] {
            "total" => Typed::native(
                "coalesce",
                &[self.convert(result, &Type::Real), Typed::new("0.0", Type::Real)],
                Type::Real,
            ),
            _ => result,
        })
    }

    /// Returns the function of SQLite, its arguments, and the result without its text.
    fn aggregate(
        &mut self,
        name: &str,
        mut arguments: Vec<Typed>,
    ) -> Outcome<(String, Vec<String>, Typed)> {
        let keyed = |values: &[Typed]| Vec::from_iter(values.iter().map(Typed::keyed));
        let (arguments, result) = match (name, arguments.len()) {
            ("count", 0..=1) => {
                self.facts.has_count |= self.select_depth == 1;
                (keyed(&arguments), Typed::new("", Type::Integer))
            }
            ("sum" | "total" | "avg", 1) => {
                let value = self.number(arguments.remove(0));
                let (function, kind) = match (name, &value.kind) {
                    ("avg", Type::Integer | Type::Any) => (AVERAGE, Type::Real),
                    ("avg", kind) => (AVERAGE, kind.clone()),
                    (_, kind) => (SUM, kind.clone()),
                };
                return Ok((
                    function.to_string_lossy().into(),
                    vec![value.keyed()],
                    Typed { kind, ..value },
                ));
            }
            ("min" | "max", 1) => {
                self.check_order(&arguments[0].kind);
                (keyed(&arguments), arguments.remove(0))
            }
            ("group_concat", 1..=2) | ("string_agg", 2) => {
                let texts = Vec::from_iter(arguments.into_iter().map(|it| self.text(it)));
                (keyed(&texts), Typed::derived(String::new(), Type::TEXT, &texts))
            }
            ("json_group_array", 1) => {
                let item = arguments.remove(0);
                let list = Typed { kind: Type::list(item.kind.clone()), ..item.clone() };
                (vec![self.json_argument(item)], list)
            }
            ("json_group_object", 2) => {
                let (key, value) = (arguments.remove(0), arguments.remove(0));
                let kind = Type::Json(Shape::Map((key.kind.clone(), value.kind.clone()).into()));
                let personal =
                    [key.personal.as_whole(), value.personal.clone()].into_iter().collect();
                (
                    vec![self.text(key).sql, self.json_argument(value)],
                    Typed { sql: String::new(), kind, personal },
                )
            }
            ("row_number" | "rank" | "dense_rank", 0) => {
                (Vec::new(), Typed::new("", Type::Integer))
            }
            ("percent_rank" | "cume_dist", 0) => (Vec::new(), Typed::new("", Type::Real)),
            ("ntile", 1) => {
                (vec![self.narrow(arguments.remove(0)).sql], Typed::new("", Type::Integer))
            }
            ("first_value" | "last_value", 1) | ("nth_value", 2) | ("lag" | "lead", 1..=3) => {
                let offset = (arguments.len() > 1).then(|| self.narrow(arguments.remove(1)).sql);
                let (values, result) = self.unify(arguments);
                let mut texts = Vec::from_iter(values.into_iter().map(|it| it.sql));
                texts.splice(1..1, offset);
                (texts, result)
            }
            (_, count) => return Err(unknown_function(name, count)),
        };
        Ok((name.to_owned(), arguments, result))
    }

    fn sorts(&mut self, terms: &[SortedColumn<'_>], scope: &Scope<'_>) -> Outcome<Vec<Sort>> {
        let sort = |term: &SortedColumn<'_>| {
            let value = self.expression(&term.expr, scope)?;
            Ok(self.sort(term, None, value))
        };
        terms.iter().map(sort).collect()
    }

    fn tail(&mut self, tail: Option<&FunctionTail<'_>>, scope: &Scope<'_>) -> Outcome<String> {
        let Some(FunctionTail { filter_clause, over_clause }) = tail else {
            return Ok(String::new());
        };
        let filter = filter_clause.map(|it| self.condition(it, scope)).transpose()?;
        let filter = filter.map(|it| format!(" FILTER (WHERE {it})")).unwrap_or_default();
        let Some(over) = over_clause else { return Ok(filter) };
        let WholeWindow { partition, order, frame } = resolve(over, scope)?;
        let partition =
            clause("PARTITION BY", self.expressions(partition, scope)?.iter().map(term));
        let mut order = self.sorts(order, scope)?;
        let frame =
            frame.map(|it| self.frame(it, &mut order, scope)).transpose()?.unwrap_or_default();
        Ok(format!(
            "{filter} OVER ({partition}{}{frame})",
            clause("ORDER BY", order.iter().map(Sort::sql))
        ))
    }

    /// SQLite takes no function in the bound of a frame, and no text of a decimal.
    fn distance(&mut self, distance: &Expr<'_>, scope: &Scope<'_>) -> Outcome<String> {
        let (left, symbol, right) = match without_parentheses(distance) {
            Expr::Literal(Literal::Numeric(digits)) => return Ok((*digits).to_owned()),
            Expr::Variable(_) => {
                let value = self.expression(distance, scope)?;
                if !matches!(value.kind, Type::Integer | Type::Real) {
                    self.mistake(format!(
                        "the bound of a frame needs an integer, and not {}",
                        value.kind
                    ));
                }
                return Ok(value.sql);
            }
            Expr::Binary(left, Operator::Add, right) => (left, '+', right),
            Expr::Binary(left, Operator::Subtract, right) => (left, '-', right),
            Expr::Binary(left, Operator::Multiply, right) => (left, '*', right),
            Expr::Binary(left, Operator::Divide, right) => (left, '/', right),
            _ => {
                return Err(invalid(
                    "the bound of a frame can have only numbers, parameters and + - * /",
                ));
            }
        };
        self.nested(|it| {
            Ok(format!("({} {symbol} {})", it.distance(left, scope)?, it.distance(right, scope)?))
        })
    }

    fn frame(
        &mut self,
        frame: &FrameClause<'_>,
        order: &mut [Sort],
        scope: &Scope<'_>,
    ) -> Outcome<String> {
        let mut bounds = Vec::new();
        for bound in [&frame.start, frame.end.as_ref().unwrap_or(&FrameBound::CurrentRow)] {
            let (distance, words) = match bound {
                FrameBound::CurrentRow => (None, "CURRENT ROW"),
                FrameBound::UnboundedPreceding => (None, "UNBOUNDED PRECEDING"),
                FrameBound::UnboundedFollowing => (None, "UNBOUNDED FOLLOWING"),
                FrameBound::Preceding(distance) => (Some(distance), " PRECEDING"),
                FrameBound::Following(distance) => (Some(distance), " FOLLOWING"),
            };
            let distance = distance.map(|it| self.distance(it, scope)).transpose()?;
            if let (Some(_), FrameMode::Range, [key]) = (&distance, frame.mode, &mut *order) {
                key.value = match key.value.kind {
                    Type::Integer | Type::Bool => self.narrow(key.value.clone()),
                    Type::Real | Type::Any => key.value.clone(),
                    _ => {
                        self.mistake("RANGE with a distance needs an integer or a float in ORDER BY; cast it, or use unixepoch(x)");
                        self.convert(key.value.clone(), &Type::Real)
                    }
                };
            }
            bounds.push(distance.unwrap_or_default() + words);
        }
        let mode = match frame.mode {
            FrameMode::Groups => "GROUPS",
            FrameMode::Range => "RANGE",
            FrameMode::Rows => "ROWS",
        };
        let excluded = match frame.exclude {
            None | Some(FrameExclude::NoOthers) => "",
            Some(FrameExclude::CurrentRow) => " EXCLUDE CURRENT ROW",
            Some(FrameExclude::Group) => " EXCLUDE GROUP",
            Some(FrameExclude::Ties) => " EXCLUDE TIES",
        };
        Ok(format!(" {mode} BETWEEN {} AND {}{excluded}", bounds[0], bounds[1]))
    }
}

fn is_aggregate(name: &str, count: usize) -> bool {
    const NAMES: &str = "count sum total avg group_concat string_agg json_group_array json_group_object \
        row_number rank dense_rank percent_rank cume_dist ntile first_value last_value nth_value lag lead";
    NAMES.split(' ').any(|it| it == name) || (matches!(name, "min" | "max") && count == 1)
}

fn resolve<'w>(over: &'w Over<'w>, scope: &Scope<'w>) -> Outcome<WholeWindow<'w>> {
    let mut whole = WholeWindow::default();
    let mut add = |window: &'w Window<'w>| {
        whole.partition = window.partition_by.unwrap_or(whole.partition);
        whole.order = window.order_by.unwrap_or(whole.order);
        whole.frame = whole.frame.or(window.frame_clause.as_ref());
        window.base.as_ref()
    };
    let mut base = match over {
        Over::Window(window) => add(window),
        Over::Name(name) => Some(name),
    };
    // A window names only earlier ones.
    let mut earlier = scope.windows.iter().rev();
    while let Some(name) = base.map(|it| unquoted(it.0)) {
        let named = earlier.find(|it| unquoted(it.name.0).eq_ignore_ascii_case(&name));
        base = add(&named.ok_or_else(|| invalid(format!("no such window: {name}")))?.window);
    }
    Ok(whole)
}
