//! An index never changes a result: random queries return the rows of a table without indexes.

use fastrand::Rng;

use crate::{check, pick, random_things, seeds};

const OPERATORS: &str = "=|=|=|<|<=|>|>=|is|!=";
/// The columns of a type, its literals, and the forms of a column that is compared with them.
const TYPES: [[&str; 3]; 5] = [
    ["name", "'5'|'05'|' 5'|'a'|'A'|'a '|'!'|''|+null", "#|#|#|+#"],
    ["name", "'5'|'a'|'A'|'AB'|''|+null", "# collate nocase"],
    ["id|shelf|low|sold|rank", "5|5.0|9|1|0|-1|0.5|1e0|+null", "#|#|#|+#|cast(# as real)"],
    ["colour", "'RED'|'GREEN'|'BLUE'|+null", "#"],
    ["code", "x''|x'00'|x'00ff'|+null", "#"],
];

/// Replaces the placeholders, for one type: a column, a value, a column of the table `b`, and an
/// operator.
fn filled(random: &mut Rng, template: &str) -> String {
    let [columns, literals, forms] = random.choice(TYPES).unwrap();
    let fill = |letter| match letter {
        'C' => pick(random, forms).replace('#', &format!("a.{}", pick(random, columns))),
        'V' => pick(random, literals).to_owned(),
        'B' => format!("b.{}", pick(random, columns)),
        'O' => pick(random, OPERATORS).to_owned(),
        other => other.to_string(),
    };
    template.chars().map(fill).collect()
}

#[test]
fn random_subqueries_joins_and_collations_ignore_the_indexes() {
    let conditions = "C O V|V O C|C in (V, V)|C not in (V)|C between V and V|C in (select V)\
        |C in (values (V), (V))|C in (select B from things b where b.id < 10)\
        |C O (select B from things b where b.id = 5)|C O (select V union all select V)\
        |C in (select V union select B from things b where b.id = 5)\
        |(C, C) O (V, V)|(C, C) in (select B, B from things b where b.id < 10)\
        |(a.shelf, a.id) in (select b.low, b.id from things b)|(C = V or C = V)\
        |exists (select 1 from things b where B O C and b.id + 0 < 9 and b.shelf = -2)";
    let queries = "select id from things a where # order by shelf, id\
        |select id from things a where # order by name desc, shelf desc, id desc limit 9\
        |select shelf, count(*) from things a where # group by shelf order by shelf\
        |select distinct name from things a where # order by name\
        |select min(name), max(shelf), count(*) from things a where #\
        |select count(*), sum(a.id) from things b cross join things a on C O B where b.id < 6 and #\
        |select count(*), sum(a.id) from things b left join things a on B = C and # where b.id < 6";
    for mut random in seeds() {
        let things = random_things(&mut random);
        for _ in 0..300 {
            let terms = Vec::from_iter((0..random.u8(1..3)).map(|_| {
                let condition = pick(&mut random, conditions);
                filled(&mut random, condition)
            }));
            let filter = format!("({})", terms.join(pick(&mut random, " and | or ")));
            let template = pick(&mut random, queries);
            let query = filled(&mut random, template).replace('#', &filter);
            check(&things, &query, things.expected(&query));
        }
    }
}
