//! Selects the key or index with which a query reads one table.
//!
//! Invariant: a plan returns at least the wanted rows. SQLite checks each condition again, except
//! for the exact ones.

use crate::Direction;

/// The assumed size of every table. There are no statistics.
const TABLE_ROWS: f64 = 1e6;
/// The assumed rows with one value in the first column of an index.
const EQUAL_ROWS: f64 = 100.0;
/// The assumed part of the rows that one end of a range keeps.
const BOUND_SHARE: f64 = 0.1;
/// The cost of sorting a row. The unit is one row of a scan.
const SORT_COST: f64 = 5.0;
/// The cost of an entry of a secondary index whose row is not read.
const ENTRY_COST: f64 = 0.5;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Operator {
    Equal,
    Above,
    AtLeast,
    Below,
    AtMost,
    IsNull,
    /// The function `contains`.
    Contains,
}

/// A comparison of a column with a value that is known when the scan begins.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Condition {
    /// The position among SQLite's constraints.
    pub(crate) position: usize,
    pub(crate) column: usize,
    pub(crate) operator: Operator,
}

/// The rows that a query needs from a table.
pub(crate) struct Wanted {
    pub(crate) conditions: Vec<Condition>,
    pub(crate) order: Vec<(usize, Direction)>,
    /// The order serves `GROUP BY` or `DISTINCT`.
    pub(crate) is_grouping: bool,
    /// The query may use no column, as in `count(*)`. SQLite always reports those of the key.
    pub(crate) uses_only_key: bool,
}

/// The primary key, which has the number 0, or a secondary index.
pub(crate) struct Index {
    pub(crate) number: u32,
    pub(crate) name: &'static str,
    /// All columns of an entry. Together they are unique.
    pub(crate) columns: Vec<IndexColumn>,
    pub(crate) seek_cost: f64,
    pub(crate) row_cost: f64,
    /// Its entries are smaller than the rows, and can stand for them in a count.
    pub(crate) serves_counts: bool,
}

pub(crate) struct IndexColumn {
    pub(crate) column: usize,
    /// The index finds all values that SQL regards as equal.
    pub(crate) has_equality: bool,
    /// The index finds no other values, so SQLite need not read the row to check them.
    pub(crate) is_exact: bool,
    /// The index has the items of this column.
    pub(crate) is_list: bool,
    /// The index sorts the column as SQL does.
    pub(crate) has_order: bool,
    /// Several rows with NULL in this column can be equal in all columns of the index.
    pub(crate) has_ties: bool,
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Plan {
    pub(crate) index: u32,
    pub(crate) index_name: &'static str,
    /// Equalities for the first columns of the index, and then bounds for the next column.
    pub(crate) conditions: Vec<Condition>,
    /// The number of the first conditions that only the index checks.
    pub(crate) exact: usize,
    /// The equalities cover all columns of the index.
    pub(crate) is_lookup: bool,
    /// Present if a scan in this direction has the wanted order.
    pub(crate) order: Option<Direction>,
    /// The plan assumes that the query uses no column.
    pub(crate) is_count: bool,
    pub(crate) rows: f64,
    pub(crate) cost: f64,
}

pub(crate) fn best(indexes: &[Index], wanted: &Wanted) -> Plan {
    let cost = |plan: &Plan| {
        // An index is worth its lookups because of a LIMIT, and groups usually need all rows.
        let saves_sort = plan.order.is_some() && (plan.index == 0 || !wanted.is_grouping);
        let sorts = !wanted.order.is_empty() && !saves_sort;
        plan.cost + if sorts { plan.rows * SORT_COST } else { 0.0 }
    };
    let plans = indexes.iter().filter_map(|index| plan(index, wanted));
    plans.min_by(|a, b| cost(a).total_cmp(&cost(b))).expect("each table has a primary key")
}

/// Returns `None` for an index on a list without a wanted item, which has no row exactly once.
fn plan(index: &Index, wanted: &Wanted) -> Option<Plan> {
    let find = |of: &IndexColumn, operators: &[Operator]| {
        let mut conditions = wanted.conditions.iter().copied().filter(|_| of.has_equality);
        conditions.find(|it| it.column == of.column && operators.contains(&it.operator))
    };
    let equality = |of: &IndexColumn| {
        find(of, &[if of.is_list { Operator::Contains } else { Operator::Equal }])
    };
    let mut conditions = Vec::from_iter(index.columns.iter().map_while(equality));
    let (fixed, free) = index.columns.split_at(conditions.len());
    if free.iter().any(|it| it.is_list) {
        return None;
    }
    // Each side can have several bounds, such as that of a filter and that of a page.
    let mut bounded_sides = 0;
    for side in [
        &[Operator::Above, Operator::AtLeast][..],
        &[Operator::Below, Operator::AtMost, Operator::IsNull],
    ] {
        let (before, next) = (conditions.len(), free.first().filter(|it| it.has_equality));
        let is_bound = |it: &&Condition| {
            next.is_some_and(|next| next.column == it.column) && side.contains(&it.operator)
        };
        conditions.extend(wanted.conditions.iter().filter(is_bound));
        bounded_sides += i32::from(conditions.len() > before);
    }
    let equal_rows = match fixed.len() {
        _ if free.is_empty() => 0.0,
        0 => TABLE_ROWS,
        columns => EQUAL_ROWS / (columns as f64).powi(3),
    };
    let rows = 1.0 + equal_rows * BOUND_SHARE.powi(bounded_sides);
    let is_count = index.serves_counts
        && wanted.uses_only_key
        && wanted.conditions.is_empty()
        && wanted.order.is_empty();
    Some(Plan {
        index: index.number,
        index_name: index.name,
        conditions,
        exact: fixed.iter().take_while(|it| it.is_exact).count(),
        is_lookup: free.is_empty(),
        order: direction(fixed, free, &wanted.order),
        is_count,
        rows,
        cost: index.seek_cost + rows * if is_count { ENTRY_COST } else { index.row_cost },
    })
}

fn direction(
    fixed: &[IndexColumn],
    free: &[IndexColumn],
    order: &[(usize, Direction)],
) -> Option<Direction> {
    let terms = order
        .iter()
        .filter(|(column, _)| fixed.iter().all(|it| it.is_list || it.column != *column));
    let (_, direction) = *terms.clone().next()?;
    if free.iter().any(|it| it.has_ties) && terms.clone().count() > free.len() {
        return None;
    }
    // Terms after the last column have no effect, because the columns are unique.
    let mut pairs = terms.zip(free);
    pairs.all(|(term, of)| of.has_order && *term == (of.column, direction)).then_some(direction)
}
