//! Numbers and times in JSON behave like the numbers of an ordinary table, and texts stay texts.

use fastrand::Rng;
use serde_json::{Value, json};

use crate::sales::Sales;
use crate::{pick, seeds};

/// Each field has values in ascending order, and each value has spellings. The first spelling is
/// the JSON of the field, and the others are SQL.
const FIELDS: [(&str, &[&str]); 7] = [
    ("amount", &["-10|-10|'-10'", "-9|-9.0", "0|0|'0'", "9|9|4 + 5", "50|'50'", "2000|2e3|2_000"]),
    (
        "wrapped",
        &["9|9", "9007199254740992|9007199254740992", "9007199254740993|'9007199254740993'"],
    ),
    ("code", &[r#""007"|'007'"#, r#""10"|'10'"#, r#""7"|'7'"#, r#""9s"|'9s'"#]),
    ("wait", &[r#""-2s"|-2"#, r#""9s"|'9s'|9"#, r#""9.5s"|'9.500s'|'9.5s'|9.5"#, r#""60s"|'60s'"#]),
    (
        "at",
        &[
            r#""1960-01-01T00:00:00Z"|'1960-01-01T00:00:00Z'"#,
            r#""2026-03-01T00:00:00Z"|'2026-02-28T19:00:00-05:00'|datetime('2026-03-01')"#,
            r#""2026-03-01T00:00:00.5Z"|'2026-03-01T00:00:00.500Z'"#,
            r#""2026-03-01T00:00:00.500001Z"|'2026-03-01T00:00:00.500001000Z'"#,
        ],
    ),
    (
        "rate",
        &[
            r#"{"value":"-1.25"}|-1.25"#,
            r#"{"value":"-1.2"}|'-1.20'"#,
            r#"{"value":"0.00"}|0"#,
            r#"{"value":"9.50"}|9.5|'95e-1'"#,
            r#"{"value":"9.50000000000000000001"}|'9.50000000000000000001'"#,
            r#"{"value":"1e1"}|10"#,
        ],
    ),
    (
        "due",
        &[
            r#"{"year":2025,"month":12,"day":31}|'2025-12-31'"#,
            r#"{"year":2026,"month":9,"day":2}|'2026-09-02'"#,
            r#"{"year":2026,"month":10,"day":1}|date('2026-10-01')"#,
        ],
    ),
];
/// A table, its key, and the way to the field `#`.
const PLACES: [[&str; 3]; 8] = [
    ["events e", "e.sequence", "data ->> '#'"],
    ["events e", "e.sequence", "json_extract(e.data, '$.lines[0].\"#\"')"],
    ["events e, json_each(data, '$.lines') j", "e.sequence", "j.value ->> '$.#'"],
    ["sales e", "e.id", "e.part ->> '#'"],
    ["sales e", "e.id", "e.lines -> 0 ->> '#'"],
    ["sales e", "e.id", "e.lines -> (e.id - e.id) ->> '#'"],
    ["sales e, json_each(e.lines) j", "e.id", "e.lines -> j.key ->> '#'"],
    ["sales e", "e.id", "e.#"],
];

/// The ordinary table has the rank of each value.
fn random_sales(random: &mut Rng) -> Sales {
    let mut copy = format!("create table sales (id, {});", FIELDS.map(|it| it.0).join(", "));
    let sales = Sales::new((1..=12).map(|id| {
        let mut sale = json!({});
        let ranks = FIELDS.map(|(field, values)| {
            let rank = random.usize(..values.len() + usize::from(field != "code"));
            let Some(value) = values.get(rank) else { return "null".to_owned() };
            sale[field] = value.split_once('|').unwrap().0.parse().unwrap();
            rank.to_string()
        });
        copy += &format!("insert into sales values ({id}, {});", ranks.join(", "));
        (sale["part"], sale["lines"]) = (sale.clone(), json!([sale]));
        sale
    }));
    sales.store.copy.execute_batch(&copy).unwrap();
    sales
}

#[test]
fn random_queries_over_json_return_the_rows_of_an_ordinary_table() {
    for mut random in seeds() {
        let sales = random_sales(&mut random);
        for line in include_str!("by_value.sql").lines().filter(|it| !it.starts_with("--")) {
            for (field, values) in FIELDS {
                let operator = pick(&mut random, "=|<>|<|<=|>|>=|is|is not distinct from");
                let fill = |[table, key, value]: [&str; 3]| {
                    let text = line.replace("@T", table).replace("@K", key).replace("@X", value);
                    text.replace("@O", operator).replace("@Y", "s.#").replace('#', field)
                };
                let mut query = fill(random.choice(PLACES).unwrap());
                let mut ordinary = fill(["sales e", "e.id", "e.#"]);
                while query.contains("@V") {
                    let rank = random.usize(..values.len());
                    let literal = pick(&mut random, values[rank].split_once('|').unwrap().1);
                    query = query.replacen("@V", literal, 1);
                    ordinary = ordinary.replacen("@V", &rank.to_string(), 1);
                }
                sales.check(&query, sales.store.expected(&ordinary));
            }
        }
    }
}

pub(crate) fn three_sales() -> Sales {
    let euros = |units, nanos| json!({ "currencyCode": "EUR", "units": units, "nanos": nanos });
    Sales::new([
        json!({
            "amount": 9, "big": u64::MAX, "code": "009", "at": "2026-03-01T00:00:00Z",
            "wait": "0.1s", "rate": { "value": "0.10" }, "price": euros(0, 500_000_000),
            "due": { "year": 2026, "month": 3, "day": 1 }, "counts": { "9": 10, "10": 9 },
            "wrapped": 0, "raw": "AP8=", "mask": "code,part.at", "note": { "n": "9" },
            "ratio": "-Infinity", "customer": 9,
        }),
        json!({
            "amount": 50, "big": u64::MAX - 1, "code": "50", "wait": "0.2s", "customer": 10,
            "rate": { "value": "0.2" }, "price": euros(10, 0), "note": { "n": "10" },
        }),
        json!({ "amount": 2000, "big": 3, "rate": { "value": "0.1" }, "price": euros(9, 0) }),
    ])
}

#[test]
fn examples_return_their_rows_or_their_advice() {
    let sales = three_sales();
    let lines = include_str!("examples.txt").lines();
    let lines = Vec::from_iter(lines.filter(|it| !it.is_empty() && !it.starts_with('#')));
    let failures = Vec::from_iter(lines.chunks(2).filter_map(|pair| {
        let result = sales.run(pair[0]);
        let is_right = match (&result, pair[1].trim().strip_prefix("error: ")) {
            (Ok(result), None) => result["rows"] == pair[1].parse::<Value>().unwrap(),
            (Err(refusal), Some(advice)) => refusal.message.contains(advice),
            (Ok(_), Some(_)) | (Err(_), None) => false,
        };
        let found =
            result.map_or_else(|it| format!("error: {}", it.message), |it| it["rows"].to_string());
        (!is_right).then(|| format!("{}\n  {found}", pair[0]))
    }));
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn a_translated_query_keeps_its_column_names_and_its_index() {
    let query = "select Max( data->>'big' ), ID, 1 as One from events cross join sales \
                 where id = data ->> 'big' and sequence = 3";
    let result = three_sales().run(query).unwrap();
    assert_eq!(result["columns"], json!(["Max( data->>'big' )", "id", "One"]));
    assert_eq!(result["rowsRead"], 2);
    three_sales().run(&format!("explain query plan {query}")).unwrap();
}

#[test]
fn a_translation_has_limits() {
    let nested = |open: &str, close: &str, depth| {
        format!("select {}data ->> 'amount'{} from events", open.repeat(depth), close.repeat(depth))
    };
    let tables = (1..40)
        .map(|it| format!(", t{it}(o) as (select json_object('x', o, 'y', o) from t{})", it - 1));
    let doubled =
        format!("with t0(o) as (select 1){} select o from t39", String::from_iter(tables));
    let chain = format!("select 1 where {}", ["1 = 2"; 901].join(" or "));
    for (query, expected) in [
        (nested("nullif(", ", 1)", 25), "too complex"),
        (nested("(", ")", 201), "nested over 200 deep"),
        (nested("", " + 1", 20_000), "nested over 200 deep"),
        (chain, "chains over 900"),
        (doubled, "too complex"),
        ("select decimal('1e999') * 10".to_owned(), "more than 1000 digits"),
    ] {
        let message = three_sales().run(&query).unwrap_err().message;
        assert!(message.contains(expected), "{query:.80}: {message}");
    }
}

#[test]
fn a_malformed_decimal_names_its_row() {
    let sales = Sales::new(["1", "19,90"].map(|it| json!({ "rate": { "value": it } })));
    sales.check("select count(*), sum(rate) from sales where id = 1", json!([[1, "1"]]));
    let message = sales.run("select sum(rate) from sales").unwrap_err().message;
    assert!(
        message.contains("the row of sales with id = 2 has a malformed decimal in rate"),
        "{message}"
    );
}
