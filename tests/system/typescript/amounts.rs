//! Decimals and money in requests, in keys and in calculations, in Rust and in TypeScript.

use onebox::check_specs;
use onebox::prelude::*;
use serde_json::{Value, json};
use test_harness::{Server, await_condition};

use self::generated::google_type::{Decimal, Money};
use self::generated::{
    Done, GetSizeRequest, Lines, ListSizesRequest, ListSizesResponse, Offer, OfferRequest, Offered,
    Prices, Report, ReportRequest, Size, Tables,
};
use super::{Project, check_error};
use crate::setup::client::{Request, text};
use crate::turn;

#[allow(unreachable_pub)]
mod generated {
    onebox::schema!("prices.v1");
}

const FOLDER: &str = "tests/system/typescript/amounts";
const REPORT: [&str; 8] = [
    "-0.75 0.5 2.000 10",
    "0.5 2.000",
    "10 0.5",
    "10 2.000",
    "2.000 0.5",
    "8.25 0.5225 0.52",
    "11.750 5.875 11.8",
    "0 -1",
];
const NO_NUMBER: &str = "field sizes[1].rates[0]: must have a value like \"-1234.50\", with a point \
    and without spaces or commas";

fn size(liters: &str, price: Option<Money>, rates: &[&str]) -> Size {
    let decimal = |text: &str| Decimal { value: text.into() };
    Size {
        liters: Some(decimal(liters)),
        price,
        rates: rates.iter().copied().map(decimal).collect(),
    }
}

/// The last size replaces the first one.
fn sizes() -> Vec<Size> {
    vec![
        size("2", Some(Money::of("EUR", 1)), &["7"]),
        size("10", Some(Money::of("EUR", "-1.75")), &["0.07", "0.070"]),
        size("0.5", Some(Money::of("USD", "2.5")), &["19e-2"]),
        size("-0.75", None, &[]),
        size("2.000", Some(Money::of("EUR", 10)), &[".1"]),
    ]
}

fn with_malformed_fields() -> Vec<Size> {
    let mut sizes = sizes();
    sizes[3] = size("-0.75", Some(Money { units: 1, ..Money::default() }), &["19,90"]);
    sizes
}

fn taken() -> Vec<Size> {
    vec![size("3", Some(Money::of("USD", "2.50")), &[])]
}

fn malformed() -> Vec<Size> {
    vec![size("3", None, &[]), size("4", None, &["19,90"])]
}

impl Feature for Offer {
    fn run(tx: &mut Tx<'_>, mut request: OfferRequest) -> Outcome<Done> {
        if !request.careless_rate.is_empty() {
            request.sizes[0].rates.push(Decimal { value: request.careless_rate });
        }
        tx.record(Offered { sizes: request.sizes });
        Ok(Done {})
    }

    fn specs() -> Vec<Spec> {
        let offer = |sizes| OfferRequest { sizes, ..OfferRequest::default() };
        let duplicate = "table sizes already has a row with the same price; use another value";
        vec![
            spec("equal amounts collide")
                .given([Offered { sizes: sizes() }])
                .when(offer(taken()))
                .refused(Refusal::platform(Code::AlreadyExists, duplicate)),
            spec("a malformed amount is refused")
                .when(offer(malformed()))
                .refused(Refusal::platform(Code::InvalidArgument, NO_NUMBER)),
        ]
    }
}

impl Apply for Offered {
    fn apply(self, rows: &mut Rows<'_>) {
        self.sizes.iter().for_each(|size| rows.put(size));
    }
}

impl Query for Report {
    fn run(reader: &Reader<'_>, _: ReportRequest) -> Outcome<Lines> {
        fn liters(rows: impl IntoIterator<Item = Size>) -> String {
            let texts = rows.into_iter().map(|it| it.liters.unwrap_or_default().value.to_string());
            Vec::from_iter(texts).join(" ")
        }
        let sizes = reader.sizes();
        let euros =
            Vec::from_iter(sizes.by_price_range(Money::of("EUR", -9)..Money::of("EUR", 99)));
        let total: Money = euros.iter().flat_map(|it| &it.price).sum();
        let third = (&total * "1.19" - &total) / 3;
        let volume: Decimal = sizes.all().flat_map(|it| it.liters).sum();
        let found = [
            sizes.get(&Decimal { value: "1e1".into() }),
            sizes.by_price(&Money::of("USD", "2.50")),
        ];
        let lines = [
            liters(sizes.all()),
            liters(sizes.range(&Decimal::of("0.50")..&Decimal::of(10))),
            liters(found.into_iter().flatten()),
            liters(euros),
            liters(sizes.by_rates_range(Decimal::of("0.1")..)),
            [&total, &third, &third.round(2)].map(Money::amount).join(" "),
            format!("{} {} {}", volume.value, (&volume * 2 / 4).value, volume.round(1).value),
            format!("{} {}", volume.compare("11.75") as i8, third.compare(&total) as i8),
        ];
        Ok(Lines { lines: lines.map(Into::into).into() })
    }

    fn specs() -> Vec<Spec> {
        let given = |name| spec(name).given([Offered { sizes: sizes() }]);
        let report = || Lines { lines: REPORT.map(Into::into).into() };
        let rates = Some(Decimal::of("0.0700"));
        vec![
            given("keys have the order of values").when(ReportRequest {}).returns(report()),
            spec("an old event with malformed amounts applies, and they are in no range")
                .given([Offered { sizes: with_malformed_fields() }])
                .when(ReportRequest {})
                .returns(report()),
            given("a declared get finds an equal value")
                .when(GetSizeRequest { liters: Some(Decimal::of(2)) })
                .returns(sizes().remove(4)),
            given("a declared list has a row once")
                .when(ListSizesRequest { rates, ..ListSizesRequest::default() })
                .returns(ListSizesResponse { sizes: sizes()[1..2].into(), ..Default::default() }),
        ]
    }
}

#[test]
fn a_service_in_rust_has_amounts_in_keys_and_calculates() {
    check_specs(Prices);
}

#[test]
#[should_panic = "cannot calculate: both amounts must have the same currency"]
fn money_adds_only_to_its_currency() {
    let _ = Money::of("EUR", 1) + Money::of("USD", 1);
}

fn offer(sizes: Vec<Size>) -> Request {
    Request::post("/offer", &json!({ "sizes": sizes }))
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_script_has_amounts_in_keys_and_calculates() {
    let (_turn, project) = (turn(), Project::of(FOLDER, "amounts"));
    project.run("check").unwrap();
    project.run("explore currencies").unwrap();
    let server = project.serve(&[], &[]);
    let mut connection = server.connect();
    connection.succeed(&offer(sizes()));
    assert_eq!(connection.request(&offer(taken())).status, 409);
    let refused = connection.request(&offer(malformed()));
    assert_eq!((refused.status, text(&refused.json()["detail"])), (400, NO_NUMBER));
    let careless = json!({ "sizes": [size("3", None, &[])], "carelessRate": "1,5" });
    assert_eq!(connection.request(&Request::post("/offer", &careless)).status, 500);
    server.await_line("an index has a malformed Decimal or Money");

    let mut get = |path: &str| -> Value { connection.succeed(&Request::get(path)) };
    assert_eq!(get("/report")["lines"], json!(REPORT));
    assert_eq!(get("/size?liters.value=2"), json!(sizes()[4]));
    assert_eq!(get("/sizes?rates.value=0.0700")["sizes"], json!(sizes()[1..2]));
    let rows = get("/onebox/v1/admin/rows?table=sizes&index=by_price&where.price=2.50+USD");
    assert_eq!(rows["rows"][0]["row"]["liters"]["value"], "0.5");
    let query = json!({ "query": "select liters from sizes where liters > 0.5 order by liters" });
    let selected = connection.succeed(&Request::post("/onebox/v1/admin/sql", &query));
    assert_eq!(selected["rows"], json!([["2.000"], ["10"]]));
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_script_can_catch_a_calculation_without_a_result() {
    let (_turn, project) = (turn(), Project::of(FOLDER, "failed-calculations"));
    let attempts = r#"return { lines: [
      () => decimal.add(0.1, 1),
      () => decimal.of("1,5"),
      () => decimal.divide(1, undefined),
      () => decimal.add(money.of("EUR", 1), 1),
      () => money.add(money.of("EUR", 1), money.of("USD", 1)),
    ].map((it) => { try { return it().value } catch (error) { return `${error}` } }) };"#;
    project.edit("src/prices.ts", "return { lines };", attempts);
    let report = project.serve(&[], &[]).connect().succeed(&Request::get("/report"));
    let expected = [
        "RangeError: only a safe integer is exact; pass a text like \"0.19\"",
        "RangeError: decimal.of(): a decimal must be a number like \"-12.50\"",
        "RangeError: decimal.divide(): the divisor must not be 0",
        "TypeError: the operand must be a Decimal, a text or an integer",
        "RangeError: money.add(): both amounts must have the same currency",
    ];
    assert_eq!(report["lines"], json!(expected));
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_mirror_has_one_row_for_all_spellings_of_a_key() {
    let (_turn, project) = (turn(), Project::of(FOLDER, "mirrored-amounts"));
    let put = "rows.sizes.put({ liters, price, rates })";
    project.edit("src/prices.ts", put, &format!("price ? {put} : rows.sizes.delete(liters!)"));
    let server = project.serve(&["--data", "data"], &[]);
    let mut mirror = project.command(&[]);
    mirror.args("mirror --to bi.sqlite --at data".split(' '));
    let _mirror = Server::launch(mirror);
    let mirrored = || {
        let database = rusqlite::Connection::open(project.path("bi.sqlite")).ok()?;
        let sql = "select group_concat(liters || ':' || price, ' ' order by price) from sizes";
        database.query_row(sql, [], |row| row.get::<_, String>(0)).ok()
    };
    let euros = |amount| Some(Money::of("EUR", amount));
    for (sizes, expected) in [
        ([size("1.0", euros(1), &[]), size("2.50", euros(2), &[])], "1:1 2.5:2"),
        ([size("1.00", euros(3), &[]), size("25e-1", None, &[])], "1:3"),
    ] {
        server.connect().succeed(&offer(sizes.into()));
        await_condition(expected, || mirrored().is_some_and(|rows| rows == expected));
    }
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_new_index_names_the_row_with_a_malformed_amount() {
    let (_turn, project) = (turn(), Project::of(FOLDER, "malformed-amounts"));
    let files = ["prices.proto", "src/prices.ts"];
    let indexed = files.map(|file| std::fs::read_to_string(project.path(file)).unwrap());
    std::fs::remove_file(project.path("schema.lock")).unwrap();
    project.edit(files[0], r#"index: { fields: ["rates"] }"#, "");
    project.edit(files[0], "list: {", "read_only: true // {");
    project.edit(files[1], "byRatesRange", "range");
    let server = project.serve(&[], &[]);
    let careless = json!({ "sizes": [size("1.50", None, &[])], "carelessRate": "1,5" });
    server.connect().succeed(&Request::post("/offer", &careless));

    files.iter().zip(&indexed).for_each(|(file, text)| project.write(file, text));
    let push = || project.run_at(&server, "push --unchecked");
    check_error(
        push(),
        "the row (1.5) of table sizes has a malformed Decimal or Money for by_rates",
    );
    server.connect().succeed(&offer(vec![size("1.5", None, &["1.5"])]));
    push().unwrap();
    let found = server.connect().succeed(&Request::get("/sizes?rates.value=1.50"));
    assert_eq!(found["sizes"].as_array().map(Vec::len), Some(1));
}
