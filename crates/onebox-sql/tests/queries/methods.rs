//! Methods in SQL: the check of the build, results, pages, and their costs.

use std::cell::Cell;
use std::ops::ControlFlow;

use onebox_service::keyspace::{EachRow, pack_head};
use onebox_service::untyped::RequestAccess;
use onebox_service::{
    AddedIndex, Bytes, Caller, Keyspace, Outcome, PageTokens, Read, TableInfo, TenantId, Time,
};
use onebox_sql::DeclaredQueries;
use prost::Message;
use prost_reflect::{DescriptorPool, DynamicMessage};
use serde_json::{Value, json};

use crate::things::{TENANT, THINGS, Things};
use crate::{pick, random_things, seeds};

static TABLES: [TableInfo; 1] = [THINGS];
const PAGE_REQUEST: &str = "int32 page_size = 1; string page_token = 2;";
const PAGE_RESPONSE: &str = "repeated uint32 ids = 1; string next_page_token = 2;";

struct Method {
    pool: DescriptorPool,
    queries: DeclaredQueries,
    /// Advances by an hour with each request.
    now: Cell<u64>,
}

struct Request<'r> {
    things: &'r Things,
    caller: Caller,
    now: Time,
    /// The rows that it has read, and the steps that it has paid.
    cost: Cell<usize>,
}

impl Method {
    fn new(request: &str, response: &str, select: &str) -> Method {
        let field = if response == PAGE_RESPONSE { "field: 'ids'" } else { "" };
        let source = format!(
            "syntax = 'proto3'; package test;
             import 'things.proto'; import 'sales.proto'; import 'onebox/options.proto';
             import 'google/protobuf/timestamp.proto'; import 'google/protobuf/duration.proto';
             import 'google/type/date.proto'; import 'google/type/decimal.proto';
             import 'google/type/money.proto'; import 'google/protobuf/struct.proto';
             service Shop {{ rpc Ask(Request) returns (Response) {{
               option (onebox.method).sql = {{ {field} full_scan: true select: {select:?} }};
             }} }}
             message Request {{ {request} }} message Response {{ {response} }}"
        );
        let folder = format!("{}/sql-methods", env!("CARGO_TARGET_TMPDIR"));
        let file = format!("{}-{:?}.proto", std::process::id(), std::thread::current().id());
        std::fs::create_dir_all(&folder).unwrap();
        std::fs::write(format!("{folder}/{file}"), source).unwrap();
        let pool = crate::sales::compile_in(&folder, &file);
        std::fs::remove_file(format!("{folder}/{file}")).unwrap();
        let queries = DeclaredQueries::new(&TABLES, &pool.encode_to_vec(), "test.Shop");
        // 2026-03-29T00:30:00Z, half an hour before the summer time of Berlin.
        Method { queries, pool, now: Cell::new(1_774_744_200_000_000) }
    }

    /// Also returns the cost.
    fn run(&self, things: &Things, request: &Value) -> Outcome<(Value, usize)> {
        let message = |name| self.pool.get_message_by_name(name).unwrap();
        let request = DynamicMessage::deserialize(message("test.Request"), request).unwrap();
        let caller = Caller { name: "007".into(), ..Caller::default() };
        let now = Time(self.now.replace(self.now.get() + 3_600_000_000));
        let access = Request { things, caller, now, cost: Cell::new(0) };
        let response = self.queries.run("Ask", &access, &request.encode_to_vec())?;
        let response = DynamicMessage::decode(message("test.Response"), &response[..]).unwrap();
        Ok((serde_json::to_value(response).unwrap(), access.cost.get()))
    }

    /// Returns the ids of all pages, and the cost of each page.
    fn walk(&self, things: &Things, size: usize) -> (Value, Vec<usize>) {
        let (mut ids, mut costs, mut token) = (Vec::new(), Vec::new(), json!(""));
        while !token.is_null() {
            let request = json!({ "pageSize": size, "pageToken": token });
            let (mut page, cost) = self.run(things, &request).unwrap();
            ids.extend(page["ids"].as_array().into_iter().flatten().map(|it| json!([it])));
            costs.push(cost);
            token = page["nextPageToken"].take();
        }
        (ids.into(), costs)
    }
}

impl Read for Request<'_> {
    fn tenant(&self) -> TenantId {
        TENANT
    }

    fn now(&self) -> Time {
        self.now
    }

    fn version(&self) -> u32 {
        1
    }

    fn is_filling(&self, _: &AddedIndex) -> bool {
        true
    }

    fn get(&self, table: u32, index: u32, fields: &dyn Fn(&mut Vec<u8>)) -> Option<Bytes> {
        let mut key = Vec::new();
        pack_head(TENANT, table, index, &mut key);
        fields(&mut key);
        self.charge_scanned(0);
        self.things.get(&key).unwrap()
    }

    fn scan(&self, from: &[u8], to: &[u8], each: &mut EachRow<'_>) {
        self.things.scan(from, to, &mut |key, value| self.visit(each, key, value)).unwrap();
    }

    fn scan_backward(&self, from: &[u8], to: &[u8], each: &mut EachRow<'_>) {
        self.things
            .scan_backward(from, to, &mut |key, value| self.visit(each, key, value))
            .unwrap();
    }

    fn charge_scanned(&self, _: usize) {
        self.cost.update(|cost| cost + 1);
    }
}

impl Request<'_> {
    fn visit(&self, each: &mut EachRow<'_>, key: &[u8], value: &[u8]) -> ControlFlow<()> {
        self.charge_scanned(0);
        each(key, value)
    }
}

impl RequestAccess for Request<'_> {
    fn caller(&self) -> &Caller {
        &self.caller
    }
}

fn one_thing() -> Things {
    Things::new([json!({
        "id": 7, "name": "Äpfel", "colour": "GREEN", "price": "NaN", "high": u64::MAX,
        "at": "2026-07-01T22:30:00Z", "tags": ["a"],
    })])
}

#[test]
fn each_type_fills_its_field() {
    let things = one_thing();
    let decimal = |text: &str| json!({ "value": text });
    for (kind, value, expected) in [
        ("google.type.Decimal", "1.15 * 3", decimal("3.45")),
        ("google.type.Decimal", "10.00 / 4", decimal("2.50")),
        ("google.type.Decimal", "-2 / 3.0", decimal("-0.666666666666666667")),
        (
            "google.type.Money",
            "cast('1.15 EUR' as money) * 3",
            json!({ "currencyCode": "EUR", "units": "3", "nanos": 450_000_000 }),
        ),
        (
            "google.type.Date",
            "date(at, 'Europe/Berlin')",
            json!({ "year": 2026, "month": 7, "day": 2 }),
        ),
        ("google.protobuf.Duration", "at - '2026-07-01T22:00:00.5Z'", json!("1799.500s")),
        (
            "google.protobuf.Timestamp",
            "datetime('now', 'Europe/Berlin', 'start of day', '+1 day')",
            json!("2026-03-29T22:00:00Z"),
        ),
        ("string", "datetime(:now, 'Europe/Berlin')", json!("2026-03-29 01:30:00+01:00")),
        ("double", "price", json!("NaN")),
        ("Colour", "case when id = 7 then 'BLUE' else colour end", json!("BLUE")),
        ("string", "colour", json!("GREEN")),
        ("repeated uint64", "json_group_array(high)", json!([u64::MAX.to_string()])),
        ("repeated string", "json_array(colour, null)", json!(["GREEN"])),
        (
            "map<uint64, google.type.Decimal>",
            "json_group_object(id, id * 0.10)",
            json!({ "7": decimal("0.70") }),
        ),
        (
            "Thing",
            "json_object('colour', colour, 'sold', id = 7, 'tags', tags, 'code', x'00ff')",
            json!({ "colour": "GREEN", "sold": true, "tags": ["a"], "code": "AP8=" }),
        ),
        (
            "google.protobuf.Struct",
            "json_object('n', id * 1.19, 'day', date(at))",
            json!({ "n": 8.33, "day": "2026-07-01" }),
        ),
        ("int32", "strftime('%m', at)", json!(7)),
        ("google.type.Decimal", "json_object('value', id)", decimal("7")),
        ("google.protobuf.Struct", r#"'{"o":{"n":1.5}}' ->> 'o'"#, json!({ "n": 1.5 })),
        ("bool", "id not between :caller and :caller", json!(true)),
    ] {
        let method = Method::new(
            "",
            &format!("{kind} it = 1;"),
            &format!("select {value} as it from things"),
        );
        assert_eq!(method.queries.check("Ask"), Ok(Vec::new()), "{value}");
        assert_eq!(
            method.run(&things, &json!({})).map(|mut it| it.0["it"].take()),
            Ok(expected),
            "{value}"
        );
    }
}

#[test]
fn the_build_names_each_mistake_and_a_stored_bundle_still_runs() {
    let things = one_thing();
    for (kind, value, message, stored) in [
        (
            "bool",
            "colour <> 'GREN'",
            "in `colour <> 'GREN'`: 'GREN' is no enum Colour; write one of 'RED',",
            json!(true),
        ),
        ("bool", "id = :text", "the types integer and text do not fit", json!(true)),
        ("bool", "colour <> :text", "the types enum Colour and text do not fit", json!(true)),
        ("int32", ":text + 1", "text is no number", json!(8)),
        (
            "int32",
            "id * 2.0",
            "does not fit the field `it` of Response: its type is decimal",
            json!(14),
        ),
        ("string", "id", "its type is integer, and that of the field is text", json!("7")),
        ("Colour", "iif(id, 'BLUE', 'GREY')", "'GREY' is no enum Colour", json!("BLUE")),
        ("Thing", "json_object('id', name)", "member `id`: its type is text", Value::Null),
        ("Thing", "json_object('di', id)", "Thing has no field `di`", Value::Null),
        ("string", "tags ->> 'first'", "has no member `first`; use an index", Value::Null),
        ("bool", "at between '2026-07-01' and '2026-07-02'", "omits the rest of it", json!(true)),
        ("string", "date(at, 'localtime')", "depends on the time zone of a node", Value::Null),
        (
            "string",
            "date(at, 'Europe/Berlim')",
            "'Europe/Berlim': a modifier of a time is unknown",
            Value::Null,
        ),
    ] {
        let select = format!("select {value} as it from things where :text <> ''");
        let method = Method::new("string text = 1;", &format!("{kind} it = 1;"), &select);
        let refusal = method.queries.check("Ask").expect_err(value).message;
        assert!(refusal.contains(message), "{value}: {refusal}");
        let result = method.run(&things, &json!({ "text": "7" }));
        assert_eq!(result.map_or(Value::Null, |mut it| it.0["it"].take()), stored, "{value}");
    }
}

#[test]
fn a_parameter_names_a_zone_or_a_shift_but_not_the_zone_of_the_node() {
    let method = Method::new(
        "string shift = 1;",
        "string it = 1;",
        "select datetime(at, :shift) as it from things",
    );
    let run = |shift| {
        method.run(&one_thing(), &json!({ "shift": shift })).map(|mut it| it.0["it"].take())
    };
    assert_eq!(run("+02:00"), Ok(json!("2026-07-02 00:30:00")));
    assert_eq!(run("Asia/Kolkata"), Ok(json!("2026-07-02 04:00:00+05:30")));
    assert!(run("localtime").unwrap_err().message.contains("modifier of a time is unknown"));
}

#[test]
fn pages_have_the_rows_of_the_whole_statement() {
    let terms = "name|name collate nocase|at|rank|colour|code|price|low * 0.50|sold|shelf|-id";
    let forms = "select id from things order by #|select id from things where colour = 'RED' order by #\
        |select max(id) from things group by name, at, rank, colour, code, price, low, sold, shelf, id order by #\
        |select id + 0 * count(*) over () from things order by #";
    for mut random in seeds() {
        let things = random_things(&mut random);
        for _ in 0..40 {
            let order = Vec::from_iter((0..random.u8(1..4)).map(|_| {
                format!(
                    "{} {}",
                    pick(&mut random, terms),
                    pick(&mut random, "||desc|desc|nulls last|desc nulls first")
                )
            }));
            let select = pick(&mut random, forms).replace('#', &order.join(", "));
            let size = random.usize(1..30);
            // Without the last term, the order has ties, and each row must still appear once.
            let walk = |select: &str| {
                Method::new(PAGE_REQUEST, PAGE_RESPONSE, select).walk(&things, size).0
            };
            let sorted = |mut rows: Value| {
                rows.as_array_mut().unwrap().sort_by_key(|it| it[0].as_u64());
                rows
            };
            assert_eq!(sorted(walk(&select)), sorted(things.expected(&select)), "{select}");
            let select = format!("{select}, id");
            assert_eq!(walk(&select), things.expected(&select), "{select}");
        }
    }
}

#[test]
fn a_late_page_costs_what_the_first_does() {
    let at = |id: u32| format!("2026-01-0{}T00:00:00Z", 1 + id % 2);
    let things =
        Things::new((0..2_000).map(|id| json!({ "id": id, "shelf": id % 2, "at": at(id) })));
    for rest in [
        "order by id desc",
        "where id >= 0 order by id",
        "where id < 5000 order by id desc",
        "order by shelf, id",
        "where colour = 'RED' order by at desc, shelf desc, id desc",
    ] {
        let select = format!("select id from things {rest}");
        let (ids, costs) = Method::new(PAGE_REQUEST, PAGE_RESPONSE, &select).walk(&things, 50);
        assert_eq!(ids, things.expected(&select), "{rest}");
        assert!(costs.iter().all(|it| *it < 2 * costs[0] && *it < 500), "{rest}: {costs:?}");
    }
}

#[test]
fn a_page_continues_after_a_deleted_row_and_after_a_token_that_counts_rows() {
    let things = |ids: std::ops::Range<u32>| Things::new(ids.map(|id| json!({ "id": id })));
    let method = Method::new(PAGE_REQUEST, PAGE_RESPONSE, "select id from things order by id");
    let page = |things, token: &Value| {
        method.run(&things, &json!({ "pageSize": 2, "pageToken": token })).map(|it| it.0)
    };
    let first = page(things(1..7), &json!("")).unwrap();
    assert_eq!(page(things(3..7), &first["nextPageToken"]).unwrap()["ids"], json!([3, 4]));
    let counted = page(things(1..7), &json!(PageTokens::new("Ask []").encode(&[2]))).unwrap();
    assert_eq!(counted["ids"], json!([3, 4]));
    assert_eq!(page(things(1..7), &counted["nextPageToken"]).unwrap(), json!({ "ids": [5, 6] }));
    assert!(
        page(things(1..7), &json!("AAAA")).unwrap_err().message.contains("no token of this list")
    );
}

#[test]
fn patterns_and_sorts_pay_for_their_steps() {
    let things = Things::new(
        (0..100).map(|id| json!({ "id": id, "name": format!("{}{id}", "e".repeat(2_000)) })),
    );
    let cost = |rest: &str| {
        let select =
            format!("select count(*) as it from (select name from things {rest} limit 1000)");
        Method::new("", "int32 it = 1;", &select).run(&things, &json!({})).unwrap().1
    };
    let plain = cost("where length(name) > 0");
    for rest in [
        "where name like '%e' || printf('%.500c', '_') || 'q%'",
        "where name glob '*e' || printf('%.500c', '?') || 'q*'",
        "order by name collate de",
    ] {
        assert!(cost(rest) > 3 * plain, "{rest}: {} after {plain}", cost(rest));
    }
}

#[test]
fn a_parameter_can_have_the_name_of_a_keyword() {
    let select = "select json_group_array(id) as it from (select id from things order by id limit :offset, :limit)";
    let method =
        Method::new("int32 limit = 1; int32 offset = 2;", "repeated int32 it = 1;", select);
    let things = Things::new((1..7).map(|id| json!({ "id": id })));
    assert_eq!(
        method.run(&things, &json!({ "offset": 1, "limit": 3 })).unwrap().0["it"],
        json!([2, 3, 4])
    );
}

#[test]
fn stored_pages_of_distinct_rows_in_another_order_have_each_row_once() {
    let method =
        Method::new(PAGE_REQUEST, PAGE_RESPONSE, "select distinct shelf from things order by id");
    assert!(method.queries.check("Ask").unwrap_err().message.contains("DISTINCT sorts only"));
    let things = Things::new((0..9).map(|id| json!({ "id": id, "shelf": id % 3 })));
    assert_eq!(method.walk(&things, 2).0, json!([[0], [1], [2]]));
}

#[test]
fn pages_in_an_order_that_depends_on_the_time_have_each_row_once() {
    let things =
        Things::new((0..5).map(|id| json!({ "id": id, "at": format!("2026-01-01T00:0{id}:00Z") })));
    for select in [
        "select id from things order by :now - at desc, id",
        "select id from (select id, julianday('now') - julianday(at) age from things) order by age desc",
    ] {
        let ids = Method::new(PAGE_REQUEST, PAGE_RESPONSE, select).walk(&things, 2).0;
        assert_eq!(ids, json!([[0], [1], [2], [3], [4]]), "{select}");
    }
}

#[test]
fn a_stored_bundle_compares_a_time_with_a_text_as_a_time() {
    let method =
        Method::new("string text = 1;", "bool it = 1;", "select at = :text as it from things");
    let found = method.run(&one_thing(), &json!({ "text": "2026-07-02T00:30:00+02:00" }));
    assert_eq!(found.unwrap().0["it"], true);
}
