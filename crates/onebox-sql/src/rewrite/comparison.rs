//! Decides which operands of a comparison or a sort need a key.
//!
//! Invariant: a column with integers or times needs no key among its own type, so its index applies.

use onebox_service::Outcome;

use super::expression::{self, Expression, joined};
use super::scope::Scope;
use super::syntax::Input;
use crate::conversion::{self, Conversion, Domain};
use crate::shapes::{Class, Form, Shape, Shapes};
use crate::sqlite::invalid;
use crate::tokens::Token;

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Test {
    Equality,
    Order,
}

/// Converts operands, of which SQLite compares the first with each other one.
pub(super) fn compare(mut operands: Vec<&mut Expression>, test: Test) -> Outcome<()> {
    let width = operands.iter().map(|it| it.parts.len()).max().unwrap_or(0);
    if width == 0 {
        return compare_values(operands, test);
    }
    // SQLite does not check an unused table of a `WITH`, which can compare a row with a value.
    if width > 1 && operands.iter().any(|it| it.parts.is_empty()) {
        return Ok(());
    }
    let before = Vec::from_iter(operands.iter().map(|it| joined(&it.parts)));
    for at in 0..width {
        let parts = operands.iter_mut().filter_map(|it| match it.parts.is_empty() {
            true => Some(&mut **it),
            false => it.parts.get_mut(at),
        });
        compare_values(parts.collect(), test)?;
    }
    for (row, before) in operands.into_iter().zip(before) {
        let parts = joined(&row.parts);
        if parts != before {
            let projected = row.subquery.as_ref().map(|it| it.project(&row.parts));
            row.sql = format!("({})", projected.unwrap_or(parts));
        }
    }
    Ok(())
}

fn compare_values(operands: Vec<&mut Expression>, test: Test) -> Outcome<()> {
    // The name '7' of a caller equals the id 7. No affinity converts the values of `json_each`.
    if test == Test::Equality && operands.iter().any(|it| it.shapes.has_caller) {
        let are_ids =
            operands.iter().all(|it| it.shapes.has_caller || it.shapes.is(Shape::IntegerColumn));
        for operand in operands {
            if are_ids && operand.shapes.has_caller {
                operand.convert(Conversion::Id, Domain::Number);
            } else if !are_ids && !operand.shapes.are_all(&[Shape::Text, Shape::Literal]) {
                operand.convert(Conversion::Digits, Domain::Number);
            }
        }
        return Ok(());
    }
    let all = Shapes::union(operands.iter().map(|it| &it.shapes));
    let is_other_side = |allowed: &[Shape]| {
        let mut fit = operands.iter().map(|it| it.shapes.are_all(allowed));
        fit.next() == Some(true) || fit.all(|it| it)
    };
    let domains = operands.iter().filter_map(|it| match it.shapes.class() {
        Class::Typed(domain) => Some(domain),
        Class::Plain | Class::Ambiguous => None,
    });
    let Some(domain) = domains.max() else {
        let has_no_number = |it: &&mut Expression| {
            it.shapes.class() == Class::Ambiguous
                || it.shapes.are_all(&[Shape::Text, Shape::Literal])
        };
        let compares_texts = test == Test::Equality && operands.iter().all(has_no_number);
        // Only the values show whether an operand without a schema has texts or numbers.
        let is_untyped = |it: &Expression| it.shapes.is(Shape::Other) && it.literal.is_none();
        let may_compare_texts = test == Test::Equality
            && operands.iter().any(|it| it.shapes.class() == Class::Ambiguous)
            && operands.iter().all(|it| it.shapes.are_texts() || is_untyped(it));
        if may_compare_texts {
            for operand in operands.into_iter().filter(|it| is_untyped(it)) {
                operand.convert(Conversion::NoNumber, Domain::Number);
            }
        } else if !compares_texts && !is_other_side(&[Shape::IntegerColumn]) {
            operands.into_iter().for_each(|it| make_sortable(it, Test::Order));
        }
        return Ok(());
    };
    // A text field equals only the digits of a number, so '007' is not 7.
    let equals_text = domain == Domain::Number && is_other_side(&[Shape::Text]);
    let is_uniform = all.class() == Class::Typed(domain) && all.has_one_spelling();
    if test == Test::Equality && (equals_text || is_uniform) {
        // `min` and `max` have turned the digits into an integer.
        let computed = Shape::Scalar(Domain::Number, Form::Any);
        let short = Shape::Scalar(Domain::Number, Form::Sortable);
        for operand in operands {
            if operand.shapes.iter().any(|it| it == computed || (equals_text && it == short)) {
                operand.convert(Conversion::Digits, domain);
            }
        }
        return Ok(());
    }
    // The default of a `coalesce` need not be a value of the domain.
    let has_default = |it: &&mut Expression| {
        it.shapes.class() == Class::Typed(domain)
            && it.shapes.iter().any(|it| matches!(it, Shape::Literal | Shape::Other))
    };
    let may_equal_default =
        test == Test::Equality && domain != Domain::Money && operands.iter().any(has_default);
    for operand in operands {
        if !may_equal_default {
            check_operand(operand, domain, test)?;
        }
        let is_key = match domain {
            Domain::Number => operand.shapes.is(Shape::IntegerColumn),
            Domain::Time | Domain::Date => {
                operand.shapes.is(Shape::Scalar(Domain::Time, Form::Sortable))
            }
            Domain::Decimal | Domain::Duration | Domain::Money => false,
        };
        if !is_key {
            let is_bound = !may_equal_default
                && matches!(domain, Domain::Time | Domain::Date)
                && operand.shapes.class() != Class::Typed(domain);
            operand.convert(if is_bound { Conversion::Bound } else { Conversion::Key }, domain);
        }
    }
    Ok(())
}

/// Refuses a comparison whose result would not depend on the values.
fn check_operand(operand: &Expression, domain: Domain, test: Test) -> Outcome<()> {
    let is_money = operand.shapes.class() == Class::Typed(Domain::Money);
    if domain == Domain::Money && (test == Test::Order || !is_money) {
        return Err(invalid(
            "the query compares a Money, whose currencies can differ; compare decimal(x), which is \
             its amount, and x ->> 'currencyCode'",
        ));
    }
    let Some(text) = &operand.literal else { return Ok(()) };
    let text = text.trim_matches('"');
    // A word can be the default of a `coalesce`.
    if text.is_empty() || test == Test::Equality && !text.contains(|it: char| it.is_ascii_digit()) {
        return Ok(());
    }
    let is_amount = operand.shapes.is(Shape::Other) || conversion::amount(text).is_some();
    let is_bound = begins_time(text) && (test == Test::Order || text.len() < "2026".len());
    let is_time = is_bound || conversion::time(text).is_some();
    let advice = match domain {
        Domain::Number | Domain::Decimal if !is_amount && test == Test::Order => {
            "a number; write one like 1200.5"
        }
        Domain::Duration if !is_amount => "a duration; write seconds, like '90s' or 90",
        Domain::Time if !is_time => {
            "a time; write one like '2026-03-01T09:30:00Z', or compare date(x) or unixepoch(x)"
        }
        Domain::Date if !is_time && conversion::time(&format!("{text}T00:00Z")).is_none() => {
            "a date; write one like '2026-03-01'"
        }
        _ => return Ok(()),
    };
    Err(invalid(format!("cannot compare '{text:.40}' with {advice}")))
}

/// A last character that sorts after the digits, as in `2026-03~`, makes an upper bound.
fn begins_time(text: &str) -> bool {
    let text = text.strip_suffix(|it| it > '9').unwrap_or(text);
    let shape = text.replace(|it: char| it.is_ascii_digit(), "0").replace(' ', "T");
    "0000-00-00T00:00:00.000000000".starts_with(&shape)
}

/// Converts an expression whose values SQLite compares with each other.
pub(super) fn make_sortable(expression: &mut Expression, test: Test) {
    match expression.shapes.class() {
        Class::Typed(domain) if !expression.shapes.is_sortable() => {
            expression.convert(Conversion::Key, domain);
        }
        Class::Ambiguous if test == Test::Order => {
            expression.convert(Conversion::Unambiguous, Domain::Number);
        }
        Class::Typed(_) | Class::Ambiguous | Class::Plain => {}
    }
}

/// Rewrites the terms of an `ORDER BY`, a `GROUP BY` or a `PARTITION BY`. `selected` returns the
/// column of the result that a term names.
pub(super) fn terms<'e>(
    input: Input<'_>,
    test: Test,
    scope: &Scope<'_>,
    selected: impl Fn(&Expression) -> Option<&'e Expression>,
) -> Outcome<String> {
    let mut terms = Vec::new();
    for item in input.items() {
        let (written, suffix) = split_term(item);
        let mut term = expression::whole(written, scope)?;
        match selected(&term) {
            Some(column) => {
                let mut key = column.clone();
                make_sortable(&mut key, test);
                scope.work.count(&key.sql, &key.shapes)?;
                term.sql = if key.sql == column.sql { written.text().to_owned() } else { key.sql };
            }
            None => make_sortable(&mut term, test),
        }
        terms.push(format!("{} {suffix}", term.sql));
    }
    Ok(terms.join(", "))
}

/// Splits a term before its collation and its direction.
pub(super) fn split_term(term: Input<'_>) -> (Input<'_>, &str) {
    let mut end = term.0.len();
    for (words, length) in [("nulls", 2), ("asc desc", 1), ("collate", 2)] {
        if end > length && term.has(end - length, words) {
            // After an operator, `desc` is the name of a column.
            let before = &term.0[end - length - 1];
            if before.kind != Token::Symbol || before.text().ends_with([')', '\'']) {
                end -= length;
            }
        }
    }
    (Input(&term.0[..end]), Input(&term.0[end..]).text())
}

/// Returns the index of the column that a term like `2` names.
pub(super) fn position(term: &Expression) -> Option<usize> {
    let digits = term.literal.as_ref().filter(|_| term.shapes.is(Shape::Other))?;
    digits.parse::<usize>().ok()?.checked_sub(1)
}
