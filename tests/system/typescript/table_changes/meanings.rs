//! After a push, each stored value reads as before, unless its loss has consent.

use std::fs;

use serde_json::{Value, json};
use test_harness::Server;

use super::{Project, Request, check_error, notes, sql, turn};

pub(super) const PROTO: &str = "shop.proto";
pub(super) const CODE: &str = "src/shop.ts";
pub(super) const SCHEMA: &str = include_str!("shop.proto");

/// Starts a shop with a sold-out saw, its timer, its stored response, and a waiting run.
pub(super) fn shop(test: &str) -> (Project, Server) {
    let project = notes(test);
    for file in [super::PROTO, super::CODE] {
        fs::remove_file(project.path(file)).unwrap();
    }
    project.write(PROTO, SCHEMA);
    project.write(CODE, include_str!("src/shop.ts"));
    let server = project.serve(&[], &[]);
    sell(&server, "saw", 0);
    server.connect().succeed(&Request::post("/pay", &json!({ "amount": 7000 })));
    (project, server)
}

fn sell(server: &Server, sku: &str, pieces: u32) {
    let request = Request::post("/sell", &json!({ "sku": sku, "pieces": pieces }));
    server.connect().succeed(&request.keyed(format!("{sku}{pieces}")));
}

fn rows(server: &Server, query: &str) -> Value {
    server.connect().succeed(&sql(query))["rows"].clone()
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn only_the_rows_from_before_a_push_read_its_default() {
    let (_turn, (project, server)) = (turn(), shop("defaults"));
    sell(&server, "axe", 1);
    project.edit(
        PROTO,
        "size = 5;",
        r#"size = 5; string tax = 6 [(onebox.field).backfill = "full"];"#,
    );
    project.edit(CODE, "stock: sold,", r#"stock: sold, tax: "","#);
    project.run_at(&server, "push --unchecked").unwrap();
    sell(&server, "axe", 2);
    sell(&server, "rake", 2);
    let check = |server: &Server| {
        let all = json!([["axe", ""], ["rake", ""], ["saw", "full"]]);
        assert_eq!(rows(server, "select sku, tax from items"), all);
        assert_eq!(rows(server, "select sku from items where tax = 'full'"), json!([["saw"]]));
    };
    check(&server);

    // The default stays without the option, in an index, and in an export.
    project.edit(PROTO, r#" [(onebox.field).backfill = "full"]"#, "");
    project.edit(
        PROTO,
        r#""items" key: ["sku"]"#,
        r#""items" key: ["sku"] index: { fields: ["tax"] }"#,
    );
    project.run_at(&server, "push --unchecked").unwrap();
    check(&server);
    project.run_at(&server, "export --out shop.sqlite").unwrap();
    let database = rusqlite::Connection::open(project.path("shop.sqlite")).unwrap();
    let query = "SELECT group_concat(sku) FROM items WHERE tax = 'full'";
    assert_eq!(database.query_row(query, [], |it| it.get::<_, String>(0)).unwrap(), "saw");

    project.run_at(&server, "backup --to backup").unwrap();
    project.run("restore --from backup --staging --data staging").unwrap();
    check(&project.serve(&["--data", "staging"], &[]));
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_stored_zero_survives_optional_and_an_absent_value_prevents_the_way_back() {
    let (_turn, (project, server)) = (turn(), shop("presence"));
    project.edit(PROTO, "uint32 stock", "optional uint32 stock");
    project.edit(CODE, "stock: sold", "stock: sold || undefined");
    project.run_at(&server, "push --unchecked").unwrap();
    sell(&server, "axe", 0);
    assert_eq!(rows(&server, "select sku from items where stock = 0"), json!([["saw"]]));
    assert_eq!(rows(&server, "select sku from items where stock is null"), json!([["axe"]]));

    check_error(
        project.run_at(&server, "rollback"),
        "the absent values of stock count as the default",
    );
    sell(&server, "axe", 3);
    project.run_at(&server, "rollback").unwrap();
    assert_eq!(rows(&server, "select sku from items where stock = 0"), json!([["saw"]]));
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_refusal_lists_all_losses_and_a_flag_accepts_only_those_that_it_names() {
    let (_turn, (project, server)) = (turn(), shop("consent"));
    project.edit(PROTO, r#"option (onebox.table) = { id: 2 name: "leads" key: ["name"] };"#, "");
    project.edit(PROTO, r#"timer: { key: ["sku"] }"#, r#"timer: { key: ["sku", "days"] }"#);
    project.edit(PROTO, "uint32 amount = 1;", "reserved 1; uint64 cents = 3;");
    let all = "--accept-loss=leads,runs:Pay.amount,timers:Remind";
    for flags in [&[][..], &["--accept-loss"], &["--accept-loss=leads"]] {
        let mut push = project.command(&[]);
        push.args(["push", "--unchecked", "--at", &server.url()]).args(flags);
        check_error(super::super::run(&mut push), all);
    }
    project.run_at(&server, &format!("push --unchecked {all}")).unwrap();
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_cluster_that_has_missed_a_conversion_refuses_the_next_one() {
    let (_turn, (project, current)) = (turn(), shop("lineage"));
    let lagging = project.serve(&["--data", "lagging"], &[]);
    sell(&lagging, "saw", 5);
    project.edit(PROTO, r#""items" key: ["sku"]"#, r#""items" key: ["sku"] from_rows: "items""#);
    let convert = |stock: &str| {
        let imports = r##"import { convert } from "#onebox"; import { Item } from "#schema";"##;
        let code = format!("{imports} convert(Item, (old) => ({{ ...old, stock: {stock} }}));");
        project.write("src/convert.ts", &code);
    };
    convert("old.stock");
    project.edit(PROTO, "optional uint32 shelf = 3;", "reserved 3;");
    check_error(project.run_at(&current, "push --unchecked"), "--accept-loss=items.shelf");
    project.edit(PROTO, "reserved 3;", "optional uint32 shelf = 3;");
    convert("old.stock.missing.value");
    check_error(project.run_at(&current, "push --unchecked --dry-run"), "fails on the row");
    convert("old.stock * 100");
    project.run_at(&current, "push --unchecked").unwrap();
    project.edit(PROTO, r#"id: 1 name: "items""#, r#"id: 20 name: "items""#);
    convert("old.stock + 1");
    project.run_at(&current, "push --unchecked").unwrap();

    check_error(project.run_at(&lagging, "push --unchecked"), "this cluster has never received");
    assert_eq!(rows(&lagging, "select sku from items where stock = 5"), json!([["saw"]]));
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_trial_hides_no_run_of_another_tenant_from_the_next_push() {
    let (_turn, (project, server)) = (turn(), shop("trial-runs"));
    server.connect().succeed(&Request::post("/onebox/v1/tenants", &json!({ "name": "acme" })));
    project.edit(
        CODE,
        "await flow.signal",
        r#"flow.transact("check", () => {}); await flow.signal"#,
    );
    project.run_at(&server, "push --unchecked --tenants acme").unwrap();
    project.edit(CODE, "700", "701");
    check_error(project.run_at(&server, "push --unchecked"), "--accept-loss=runs:Pay");
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn the_result_of_a_transaction_counts_whatever_its_type() {
    let (_turn, (project, server)) = (turn(), shop("step-results"));
    let step =
        r#"flow.transact("price", Sold, () => ({ sku: "saw", sold: 7 })); await flow.signal"#;
    project.edit(CODE, "await flow.signal", step);
    project.run_at(&server, "push --unchecked --accept-loss=runs:Pay").unwrap();
    server.connect().succeed(&Request::post("/pay", &json!({})));
    project.edit(PROTO, "uint32 sold = 2;", "reserved 2;");
    check_error(project.run_at(&server, "push --unchecked"), "runs:Pay.sold");

    project.edit(PROTO, "reserved 2;", "uint32 sold = 2;");
    project.edit(CODE, r#"Sold, () => ({ sku: "saw", sold: 7 })"#, "SellRequest, () => ({})");
    project.edit(CODE, "Sell, Sold", "Sell, SellRequest, Sold");
    check_error(project.run_at(&server, "push --unchecked"), "runs:Pay.pieces");
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_timer_is_checked_under_another_name_of_its_method() {
    let (_turn, (project, server)) = (turn(), shop("renamed-timer"));
    project.edit(PROTO, "rpc Remind(", "rpc Notify(");
    project.edit(PROTO, "edition: 2027", r#"edition: 2027 retired_methods: ["Remind"]"#);
    project.edit(PROTO, "uint32 days = 2;", "reserved 2;");
    let code = fs::read_to_string(project.path(CODE)).unwrap();
    project.write(CODE, &code.replace("Remind", "Notify"));
    check_error(project.run_at(&server, "push --unchecked"), "timers:Remind.days");
}
