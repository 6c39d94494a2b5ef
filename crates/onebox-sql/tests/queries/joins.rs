//! `USING` and `NATURAL` over digits from JSON return the rows of the same join over ordinary
//! tables of integers.

use std::ops::Range;

use fastrand::Rng;
use serde_json::Value;

use crate::by_value::three_sales;
use crate::{pick, seeds};

/// Each table has the column `n`, and a column of its own. `@N` is an amount.
fn random_join(random: &mut Rng, tables: Range<usize>) -> String {
    let first = tables.start;
    if tables.len() == 1 {
        let amount = pick(random, "@N|@N|amount|nullif(amount, 0)");
        let key = pick(random, "|, id % 2 k");
        let omitted = random.usize(..4);
        let alias = pick(random, "t#|t#|t#|").replace('#', &first.to_string());
        return format!(
            "(select id c{first}, {amount} n{key} from sales join events on id = sequence \
             where id <> {omitted}) {alias}"
        );
    }
    let middle = random.usize(first + 1..tables.end);
    let mut side = |forms, tables| {
        let form = pick(random, forms).replace('?', &middle.to_string());
        form.replace('#', &random_join(random, tables))
    };
    let left = side("#|#|(#)|(#) l?", first..middle);
    let forms = if tables.end - middle == 1 { "#|#|#|(#) r?" } else { "(#)|(#) r?" };
    let right = side(forms, middle..tables.end);
    let kind = pick(random, "|left|right|full");
    match random.usize(..6) {
        0 => format!("{left} natural {kind} join {right}"),
        1 => format!("{left} {kind} join {right} on c{first} = c{middle}"),
        _ => format!("{left} {kind} join {right} using (n)"),
    }
}

/// Within parentheses, SQLite moves the columns of `USING` to the front.
fn sorted(rows: &Value) -> Vec<Vec<Option<u64>>> {
    let cells = |row: &Value| {
        let mut cells = Vec::from_iter(row.as_array().unwrap().iter().map(Value::as_u64));
        cells.sort();
        cells
    };
    let mut rows = Vec::from_iter(rows.as_array().unwrap().iter().map(cells));
    rows.sort();
    rows
}

#[test]
fn random_joins_in_parentheses_return_the_rows_of_integers() {
    let sales = three_sales();
    let tables =
        "create table sales (id, amount); insert into sales values (1, 9), (2, 50), (3, 2000);
                  create table events as select id sequence from sales";
    sales.store.copy.execute_batch(tables).unwrap();
    for mut random in seeds() {
        let mut compared = 0;
        while compared < 50 {
            let results = pick(&mut random, "*|*|n, c0|t0.*, t1.n|l2.n, c1|r1.n, c0|(select n)");
            let tables = 0..random.usize(2..=4);
            let query = format!("select {results} from {}", random_join(&mut random, tables));
            // SQLite rejects a missing or an ambiguous name.
            let ordinary = query.replace("@N", "amount");
            if sales.store.copy.prepare(&ordinary).is_err() {
                continue;
            }
            let query = query.replace("@N", "data ->> 'amount'");
            let rows = sales.run(&query).map(|it| sorted(&it["rows"]));
            assert_eq!(rows, Ok(sorted(&sales.store.expected(&ordinary))), "{query}");
            compared += 1;
        }
    }
}
