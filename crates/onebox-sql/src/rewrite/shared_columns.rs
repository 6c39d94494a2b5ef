//! The columns of `USING` and `NATURAL`. These clauses have no place for a conversion, so a `SELECT`
//! that needs one joins with `ON`.

use onebox_service::Outcome;

use super::comparison::{Test, compare};
use super::expression::Expression;
use super::scope::{Scope, SharedSide};
use super::syntax::Input;
use crate::conversion::Domain;
use crate::shapes::{Class, Form, Shape, Shapes};

/// Records the columns that the last source shares with the earlier ones. Returns the equivalent
/// `ON` clause, which is empty if they share none.
pub(super) fn merge(join: Input<'_>, using: Input<'_>, scope: &mut Scope<'_>) -> Outcome<String> {
    let join_has = |words| join.0.iter().any(|it| it.is(words));
    let mut clause = String::new();
    let Some((source, left)) = scope.sources.split_last_mut() else { return Ok(clause) };
    if join_has("full") || join_has("left") && join_has("right") {
        source.shared_side = SharedSide::Either;
    } else if join_has("right") {
        source.shared_side = SharedSide::Right;
    }
    let names: Vec<String> = match using.0.last() {
        Some(list) => list.inner().items().map(|it| it.0[0].name()).collect(),
        None if join_has("natural") => source.columns.iter().map(|it| it.name.clone()).collect(),
        None => Vec::new(),
    };
    for name in &names {
        let Some(shapes) = &source.column(name).map(|it| it.shapes.clone()) else { continue };
        let found = left
            .iter_mut()
            .find_map(|other| Some((other.columns.iter().position(|it| it.name == *name)?, other)));
        let Some((at, other)) = found else { continue };
        let mut earlier = Expression::new(other.reference(name), other.columns[at].shapes.clone());
        let mut later = Expression::new(source.reference(name), shapes.clone());
        let merged = source.shared_side.select(&earlier.sql, &later.sql);
        scope.work.count(&merged, shapes)?;
        other.merged.insert(name.clone(), merged);
        if join_has("right full") {
            other.columns[at].shapes = Shapes::union([shapes, &earlier.shapes]);
        }
        source.joined.push(name.clone());
        let needs_on = needs_conversion([&earlier.shapes, shapes]);
        scope.expands_joins |= needs_on;
        for side in [&mut earlier, &mut later] {
            // The function lacks the affinity of the column that it replaces.
            if side.sql.starts_with("coalesce(") {
                side.shapes = side.shapes.computed();
            }
        }
        if needs_on || needs_conversion([&earlier.shapes, &later.shapes]) {
            compare(vec![&mut earlier, &mut later], Test::Equality)?;
        }
        let keyword = if clause.is_empty() { "ON" } else { " AND" };
        clause += &format!("{keyword} {} = {}", earlier.sql, later.sql);
    }
    Ok(clause)
}

fn needs_conversion(sides: [&Shapes; 2]) -> bool {
    let both = Shapes::union(sides);
    if both.has_caller {
        return true;
    }
    let Class::Typed(domain) = both.class() else {
        // `min` and `max` have turned the digits into an integer.
        return sides.iter().any(|it| it.is(Shape::Scalar(Domain::Number, Form::Any)));
    };
    // After a `FULL JOIN`, digits can have the affinity of integers. An index then misses them.
    let has_affinity = domain == Domain::Number
        && sides.iter().any(|it| it.is(Shape::IntegerColumn))
        && sides.iter().any(|it| it.iter().all(|shape| shape != Shape::IntegerColumn));
    let is_alike = sides[0] == sides[1] && both.iter().len() == 1 && domain != Domain::Decimal;
    !(has_affinity || is_alike || both.has_one_spelling() || both.are_native_numbers())
}
