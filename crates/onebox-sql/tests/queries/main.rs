//! Queries return what SQLite returns for ordinary tables, use indexes, and stay within their limits.

mod by_value;
mod defaults;
mod indexes;
mod joins;
mod methods;
mod sales;
mod structs;
mod things;

use std::cell::Cell;

use fastrand::Rng;
use onebox_service::{Code, Refusal};
use serde_json::{Value, json};

use self::things::Things;

const ENDLESS: &str = "with recursive n(i) as (select 1 union all select i + 1 from n)";

fn pick<'t>(random: &mut Rng, choices: &'t str) -> &'t str {
    random.choice(Vec::from_iter(choices.split('|'))).unwrap()
}

/// `ONEBOX_TEST_SQL_SEEDS=N` runs the seeds below N, and `M..N` begins at M.
fn seeds() -> impl Iterator<Item = Rng> {
    let range = std::env::var("ONEBOX_TEST_SQL_SEEDS").unwrap_or("3".to_owned());
    let (first, end) = range.split_once("..").unwrap_or(("0", &range));
    (first.parse().unwrap()..end.parse().unwrap()).map(|seed: u64| {
        eprintln!("ONEBOX_TEST_SQL_SEEDS={seed}..{}", seed + 1);
        Rng::with_seed(seed)
    })
}

/// Only red things have absent times, and times before 1970.
fn random_things(random: &mut Rng) -> Things {
    Things::new((0..120).map(|id| {
        let year = if id % 3 == 0 { pick(random, "1960|2026|") } else { "2026" };
        let day = pick(random, "01-01T00:00:00|01-01T00:00:00.5|03-01T10:00:00|03-02T00:00:00");
        json!({
            "shelf": id % 5 - 2, "id": id, "colour": if id == 7 { 9 } else { id % 3 },
            "name": pick(random, "|a|a\0|A|ab|5|05|ü"), "code": pick(random, "|AA==|AP8=|/w=="),
            "at": (!year.is_empty()).then(|| format!("{year}-{day}Z")), "sold": random.bool(),
            "rank": random.bool().then(|| random.i32(-1..2)), "weight": 0.1, "price": random.f64(),
            "low": random.i32(-2..2), "high": random.u32(..), "tags": vec!["t"; random.usize(..3)],
        })
    }))
}

fn random_condition(random: &mut Rng) -> String {
    let columns = [
        ("shelf", "-2|-1|0|1|'1'|0.5|1.0|5000000000"),
        ("id", "0|17|'17'|' 17'|-1|60.5|119|9223372036854775807|-9223372036854775808"),
        ("name", "''|'a'|char(97, 0)|'5'|'ü'"),
        ("name collate nocase", "'a'|'AB'"),
        ("colour", "'RED'|'BLUE'|'9'"),
        ("colour = 'RED' and at", "'1970'|'2026-03'|'2026-01-01T00:00:00.500000000Z'"),
        (
            "colour = 'BLUE' and at",
            "'2026-01-01T00:00:00.000000000Z'|'2026-03-01T10:00:00.000000000Z'",
        ),
        ("sold", "true|false|2"),
        ("sold = 1 and code", "x''|x'00'|x'00ff'"),
        ("low", "-1|0"),
    ];
    let (column, values) = random.choice(columns).unwrap();
    let values = if random.u8(..8) == 0 { "+null" } else { values };
    let (a, b) = (pick(random, values), pick(random, values));
    // The beginning of a time is only a bound.
    let is_bound = column.ends_with(" at") && [a, b].iter().any(|it| !it.ends_with("Z'"));
    match pick(random, if is_bound { "<|>=" } else { "=|=|=|<|<=|>|>=|in|between" }) {
        "in" => format!("{column} in ({a}, {b})"),
        "between" => format!("{column} between {a} and {b}"),
        operator => format!("{column} {operator} {a}"),
    }
}

#[track_caller]
fn check(things: &Things, query: &str, expected: Value) {
    assert_eq!(things.run(query).map(|mut it| it["rows"].take()), Ok(expected), "{query}");
}

#[track_caller]
fn check_error(things: &Things, query: &str, expected: &str) {
    let message = things.run(query).expect_err(query).message;
    assert!(message.contains(expected), "{query:.200}: {message}");
}

#[test]
fn random_filters_and_orders_return_the_rows_of_an_ordinary_table() {
    let random = &mut Rng::with_seed(1);
    let things = random_things(random);
    for _ in 0..1_500 {
        let conditions = Vec::from_iter((0..random.u8(1..4)).map(|_| random_condition(random)));
        let filter = conditions.join(pick(random, " and | and | or "));
        let first = pick(
            random,
            "|id#,|name#,|at#,|at#,|colour#, at#,|code#,|name collate nocase#,|shelf desc,",
        );
        let order = format!("{first} shelf#, id#").replace('#', pick(random, "| desc"));
        let limit = pick(random, "|limit 3|limit 5 offset 20");
        let query = format!("select id from things where {filter} order by {order} {limit}");
        check(&things, &query, things.expected(&query));
    }
}

#[test]
fn values_joins_groups_and_windows_equal_those_of_an_ordinary_table() {
    let things = random_things(&mut Rng::with_seed(2));
    for query in [
        "select shelf, id, name, at, sold, code, rank, weight, low, high, tags from things order by id",
        "select shelf, sum(rank), sum(weight), count(at), max(name) from things group by shelf",
        "select cast(colour as integer), sum(distinct low), sum(null) from things group by 1 order by 1 desc",
        "select distinct name from things order by name",
        "select min(id), max(id), (select max(at) from things where colour = 'RED') from things",
        "select min(at) from things where colour = 'RED'",
        "select at from things where colour = 'RED' order by at",
        "select at from things where colour = 'RED' order by at desc",
        "select a.id, b.name from things a left join things b on b.id = a.rank order by a.id",
        "select a.id, b.id from things a full join things b on b.id = a.low order by 1, 2",
        "select count(*) from things a join things b on b.name = cast(a.id as text)",
        "select id from things where (shelf, id) > (1, 50) order by shelf, id",
        "select id from things where (shelf, id) < (-1, 50) order by shelf desc, id desc",
        "select sum(rank) over (order by id rows 2 preceding) from things order by id",
        "select count(*) from things, json_each(tags) where value = 't'; -- the end",
    ] {
        check(&things, query, things.expected(query));
    }
}

#[test]
fn keys_and_indexes_limit_the_rows_that_a_query_reads() {
    let things = random_things(&mut Rng::with_seed(3));
    for rest in [
        "where shelf = 0 and id = 17",
        "where id in (3, '4', 5)",
        "where shelf > 0 and shelf < 2",
        "where name = 'a'",
        "where name in (select 'a' union select '5')",
        "where colour = 'BLUE' and at = '2026-03-01T11:00:00+01:00'",
        "where name = 'ab' or id = 1000",
        "where colour = 'BLUE' and at >= '2026-02' and at < '2026-03-01T12'",
        "where colour > 'GREEN'",
        "where colour = 'BLUE' order by at desc limit 3",
        "order by shelf desc, id desc limit 3",
        "order by name limit 3",
    ] {
        let result = things.run(&format!("select id from things {rest}")).unwrap();
        assert_eq!(result["rowsRead"], result["rows"].as_array().unwrap().len(), "{rest}");
        assert_ne!(result["rowsRead"], 0, "{rest}");
    }
}

#[test]
fn large_integers_are_exact() {
    let ids = [5, i64::MAX as u64, 1 << 63, u64::MAX - 1, u64::MAX].map(|id| id.to_string());
    let things = Things::new(ids.iter().map(|id| json!({ "id": id, "high": id, "low": 2 })));
    let [_, below, first, second, last] = &ids;
    for column in ["id", "high"] {
        let query = |text: &str| text.replace('#', column).replace("MAX", last);
        for (text, expected) in [
            ("select # from things order by #", json!([[5], [below], [first], [second], [last]])),
            ("select #, low * 2 from things t where t.# = MAX", json!([[last, 4]])),
            ("select # from things where # = 0xfffffffffffffffe", json!([[second]])),
            ("select count(*) from things where # > 9223372036854775807 and # < MAX", json!([[2]])),
            ("select count(*) from things where # between -1 and MAX and name = ''", json!([[5]])),
            ("select sum(#), max(#) from things", json!([["55340232221128654849", last]])),
            ("select avg(#) from things where # >= uint('MAX')", json!([[u64::MAX as f64]])),
            ("select count(*) from things a join things b on a.high = b.#", json!([[5]])),
            ("select 'n' || digits(max(#)) from things", json!([[format!("n{last}")]])),
            ("select approximate(max(#)) / 2 from things", json!([[2_f64.powi(63)]])),
            ("select # from things, (select max(#) a from things) where # = a", json!([[last]])),
            ("select # + 1 from things where id = 5", json!([[6]])),
            (
                "select # - 1, # % 10, # / 3 from things where # = 'MAX'",
                json!([[second, 5, "6148914691236517205"]]),
            ),
            ("select # + 1 from things where # = 9223372036854775807", json!([[first]])),
            (
                "select sum(#) / 2, json_array(max(#)) from things",
                json!([["27670116110564327424", format!("[\"{last}\"]")]]),
            ),
            ("select count(*) from things where # between 1 and 1e30 and # > price", json!([[5]])),
            ("select count(*) from things where # like '18%'", json!([[2]])),
            (
                "select count(*) from things, (select avg(#) a from things) where # > a",
                json!([[2]]),
            ),
        ] {
            check(&things, &query(text), expected);
        }
        for (text, expected) in [
            ("select -# from things", "outside of -2^63 to 2^127"),
            ("select # * # from things", "outside of -2^63 to 2^127"),
            ("select # >> 1 from things", "2^63 or more"),
            ("select printf('%d', #) from things", "2^63 or more"),
        ] {
            check_error(&things, &query(text), expected);
        }
    }
}

#[test]
fn only_one_select_runs() {
    let things = Things::new([json!({})]);
    let file = format!("{}/refused.sqlite", env!("CARGO_TARGET_TMPDIR"));
    for query in [
        &format!("attach '{file}' as other"),
        &format!("vacuum into '{file}'"),
        "pragma temp_store = file",
        "select * from pragma_database_list",
        "create temp table t (a)",
        "delete from things",
        "update things set id = 1 returning id",
        "begin",
    ] {
        check_error(&things, query, "read-only");
    }
    assert!(!std::path::Path::new(&file).exists());
    for (query, expected) in [
        (&format!("select load_extension('{file}')")[..], "not available"),
        ("select * from sqlite_master", ".tables"),
        ("select \"nmae\" from things", "no such column"),
        ("select 1; select 2", "several statements"),
        ("select 1\0 where false", "NUL"),
        (" -- nothing", "empty"),
        ("select ?", "parameter"),
        ("select 'ü", "is not closed"),
        ("select sum('a')", "'a' is no float"),
        ("select onebox(0, 1)", "not available"),
        ("select * from replaced", "is replaced in version 2"),
        ("select * from rebuilt", "begins in version 3"),
        ("select * from events", "panicked"),
    ] {
        check_error(&things, query, expected);
    }
    check(&things, "select ';''' /* ; */ as [;];", json!([[";'"]]));
}

#[test]
fn each_limit_ends_a_query() {
    let things = Things::new([]);
    let wide = "printf('%100000d', i)";
    for (query, expected) in [
        (format!("{ENDLESS} select {wide} from n order by 1"), "32 MiB of memory"),
        (format!("{ENDLESS} select count(distinct {wide}) from n"), "32 MiB of memory"),
        (format!("{ENDLESS} select {wide} from n"), "result exceeds 16 MiB"),
        ("select zeroblob(9000000)".to_owned(), "exceeds 8 MiB"),
        ("select 'a' like printf('%2000d', 1)".to_owned(), "exceeds 1024 bytes"),
        (format!("select {}1", " ".repeat(200_000)), "exceeds 128 KiB"),
    ] {
        check_error(&things, &query, expected);
    }
    // Other databases of the process have no limit.
    assert_eq!(things.expected("select length(printf('%40000000d', 1))"), json!([[40_000_000]]));
    let (checks, stop) = (Cell::new(0), Refusal::platform(Code::Aborted, "stop"));
    let interrupt =
        || if checks.replace(checks.get() + 1) < 3 { Ok(()) } else { Err(stop.clone()) };
    let result = things.run_with(&format!("{ENDLESS} select max(i) from n"), 1 << 20, &interrupt);
    assert_eq!(result, Err(stop));
}

#[test]
fn a_lack_of_memory_at_any_point_is_an_error() {
    let things = random_things(&mut Rng::with_seed(4));
    let query = "select name, sum(id) from things where id > 100 group by 1 order by 2, 1";
    let mut results =
        (0..1 << 20).step_by(256).map(|bytes| things.run_with(query, bytes, &|| Ok(())));
    let first = results.find(|it| !it.as_ref().is_err_and(|it| it.code == Code::ResourceExhausted));
    assert_eq!(first.unwrap().unwrap()["rows"], things.expected(query));
}
