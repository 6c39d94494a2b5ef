//! A translated `SELECT`, in parts, and the texts that are made from them.

use onebox_service::Outcome;

use super::Typed;
use crate::errors::invalid;
use crate::table::TypedColumn;
use crate::types::Type;

/// One `SELECT` or `VALUES` of a compound.
#[derive(Default)]
pub(super) struct Arm {
    /// Like ` UNION `. Empty for the first arm.
    pub(super) operator: String,
    pub(super) is_values: bool,
    pub(super) is_distinct: bool,
    pub(super) names: Vec<String>,
    /// A `SELECT` has one row.
    pub(super) rows: Vec<Vec<Typed>>,
    /// For each term in the `ORDER BY` of a compound, the column that has its value.
    pub(super) matches: Vec<Option<usize>>,
    /// Each of these clauses is empty, or begins with its keyword.
    pub(super) from: String,
    pub(super) filter: String,
    pub(super) grouping: String,
    pub(super) having: String,
}

/// A term of `ORDER BY`.
pub(super) struct Sort {
    /// Its text in the query.
    pub(super) text: String,
    /// The column of the result that has the value.
    pub(super) position: Option<usize>,
    pub(super) value: Typed,
    pub(super) is_descending: bool,
    pub(super) has_nulls_first: bool,
    /// Its collation is not that of its column.
    pub(super) has_own_collation: bool,
}

pub(super) struct Statement {
    pub(super) with: String,
    /// Their columns have the same types.
    pub(super) arms: Vec<Arm>,
    pub(super) order: Vec<Sort>,
    pub(super) limit: String,
}

/// A statement with pages. It has a place for a condition on its sort keys, and no `LIMIT`.
pub(crate) struct Template {
    before: String,
    after: String,
    pub(crate) keys: Vec<SortKey>,
}

pub(crate) struct SortKey {
    /// Its text in the query.
    pub(crate) text: String,
    /// Its text in the condition.
    pub(crate) sql: String,
    pub(crate) kind: Type,
    /// Its column. Those that the query lacks follow its own.
    pub(crate) position: usize,
    pub(crate) is_descending: bool,
    pub(crate) has_nulls_first: bool,
}

/// The name that `VALUES` gives to a column. Each subquery of the translation uses it.
pub(super) fn column_alias(position: usize) -> String {
    format!("column{}", position + 1)
}

impl Template {
    pub(crate) fn with_condition(&self, condition: &str) -> String {
        format!("{}({condition}){}", self.before, self.after)
    }
}

impl Arm {
    fn head(&self, hidden: &[&Typed]) -> String {
        if self.is_values {
            let row = |row: &Vec<Typed>| Vec::from_iter(row.iter().map(Typed::keyed)).join(", ");
            return format!("VALUES ({})", Vec::from_iter(self.rows.iter().map(row)).join("), ("));
        }
        let columns = self.rows[0].iter().chain(hidden.iter().copied()).enumerate();
        let columns = columns.map(|(at, it)| format!("{} AS {}", it.keyed(), column_alias(at)));
        let distinct = if self.is_distinct { "DISTINCT " } else { "" };
        format!("SELECT {distinct}{}{}", Vec::from_iter(columns).join(", "), self.from)
    }

    fn sql(&self, hidden: &[&Typed]) -> String {
        let Arm { operator, filter, grouping, having, .. } = self;
        format!("{operator}{}{filter}{grouping}{having}", self.head(hidden))
    }
}

impl Sort {
    pub(super) fn sql(&self) -> String {
        let key = self.position.map_or_else(|| term(&self.value), |at| (at + 1).to_string());
        let collation = self.value.kind.collation().unwrap_or("BINARY");
        let collation = self.has_own_collation.then(|| format!(" COLLATE \"{collation}\""));
        self.with_direction(&(key + &collation.unwrap_or_default()))
    }

    fn with_direction(&self, key: &str) -> String {
        let direction = match (self.is_descending, self.has_nulls_first) {
            (false, true) => "",
            (false, false) => " NULLS LAST",
            (true, false) => " DESC",
            (true, true) => " DESC NULLS FIRST",
        };
        format!("{key}{direction}")
    }
}

/// Returns a term of `ORDER BY` or `GROUP BY`, where SQLite takes a number for a position.
pub(super) fn term(value: &Typed) -> String {
    let is_number = value.sql.chars().all(|it| it.is_ascii_digit() || "(+-)".contains(it));
    if is_number { "NULL".to_owned() } else { value.keyed() }
}

/// Returns a clause with its items, or nothing without items.
pub(super) fn clause(keyword: &str, items: impl IntoIterator<Item = String>) -> String {
    let items = Vec::from_iter(items);
    if items.is_empty() { String::new() } else { format!(" {keyword} {}", items.join(", ")) }
}

impl Statement {
    pub(super) fn columns(&self) -> Vec<TypedColumn> {
        let column = |(at, name): (usize, &String)| {
            let values = self.arms.iter().flat_map(|arm| &arm.rows).map(|row| &row[at]);
            TypedColumn {
                name: name.clone(),
                kind: self.arms[0].rows[0][at].kind.clone(),
                personal: values.map(|it| it.personal.clone()).collect(),
            }
        };
        self.arms[0].names.iter().enumerate().map(column).collect()
    }

    fn body(&self, hidden: &[&Typed]) -> String {
        self.arms.iter().map(|it| it.sql(hidden)).collect()
    }

    pub(super) fn sql(&self) -> String {
        let order = clause("ORDER BY", self.order.iter().map(Sort::sql));
        format!("{}{}{order}{}", self.with, self.body(&[]), self.limit)
    }

    pub(super) fn template(&self, is_moving: impl Fn(&Typed) -> bool) -> Outcome<Template> {
        if self.order.is_empty() || !self.limit.is_empty() {
            return Err(invalid(
                "onebox divides this list into pages; end its statement with ORDER BY, without LIMIT",
            ));
        }
        let (first, mut hidden) = (&self.arms[0], Vec::new());
        // A further column would change the rows of `DISTINCT`. Only a stored bundle has such an order.
        let is_foreign = |key: &Typed| {
            first.is_distinct
                && self.arms.len() == 1
                && first.rows[0].iter().all(|it| it.sql != key.sql)
        };
        let moves_in_arm =
            |at: usize| self.arms.iter().flat_map(|it| &it.rows).any(|row| is_moving(&row[at]));
        if self.order.iter().any(|it| {
            is_foreign(&it.value) || is_moving(&it.value) || it.position.is_some_and(moves_in_arm)
        }) {
            // Without keys, a token counts the earlier rows.
            let before = format!("SELECT * FROM ({}) WHERE ", self.sql());
            return Ok(Template { before, after: String::new(), keys: Vec::new() });
        }
        // A condition within the statement would change the rows of a window.
        let has_window = |it: &Typed| it.sql.contains(" OVER (");
        let is_wrapped = self.arms.len() > 1
            || first.is_values
            || first.rows[0].iter().chain(self.order.iter().map(|it| &it.value)).any(has_window);
        let (mut keys, mut order) = (Vec::new(), Vec::new());
        for sort in &self.order {
            let position = sort.position.unwrap_or_else(|| {
                hidden.push(&sort.value);
                first.names.len() + hidden.len() - 1
            });
            let kind = sort.value.kind.clone();
            let outer = Typed::new(column_alias(position), kind.clone()).keyed();
            let number = (position + 1).to_string();
            order.push(sort.with_direction(if is_wrapped { &outer } else { &number }));
            let sql = if is_wrapped { outer } else { sort.value.keyed() };
            let Sort { is_descending, has_nulls_first, .. } = *sort;
            keys.push(SortKey {
                text: sort.text.clone(),
                sql,
                kind,
                position,
                is_descending,
                has_nulls_first,
            });
        }
        let continued = |keyword: &str, own: &str| match own {
            "" => format!(" {keyword} "),
            _ => format!("{own} AND "),
        };
        let (head, Arm { filter, grouping, having, .. }) = (first.head(&hidden), first);
        let before = match &grouping[..] {
            _ if is_wrapped => format!("SELECT * FROM ({}) WHERE ", self.body(&hidden)),
            "" if having.is_empty() => head + &continued("WHERE", filter),
            _ => format!("{head}{filter}{grouping}{}", continued("HAVING", having)),
        };
        Ok(Template { before: self.with.clone() + &before, after: clause("ORDER BY", order), keys })
    }
}
