//! A push keeps the identity of stored timers, or is refused.

use serde_json::json;
use test_harness::await_condition;

use super::check_error;
use super::pushes::PROTO;
use super::shop::{SOURCE, Shop};
use crate::turn;

const METHOD: &str = r#"rpc Bill(BillRequest) returns (Text) { option (onebox.method).timer = { key: ["customer"] }; }"#;
const CODE: &str = r##"
import { days, feature, toDate } from "#onebox";
import { Bill, Noted, Subscribe } from "#schema";
feature(Subscribe, (tx, { customer, action }) => {
  const later = tx.now() + days(1);
  if (action === "join") tx.schedule(later, Bill, { customer, plan: "gold" }, { every: days(1) });
  if (action === "leave") tx.cancel(Bill, { customer, plan: "any" });
  if (action === "owe") tx.schedule(days(1), Bill, { customer }, { every: days(1), catchUp: true });
  if (action === "crowd") {
    for (let n = 0; n < 500; n++) tx.schedule(later, Subscribe, { customer: customer + n });
  }
  return { text: String(tx.plannedFor()) };
});
feature(Bill, (tx, request) => {
  tx.record(Noted, { text: toDate(tx.plannedFor()).toISOString().slice(0, 10) });
  if (tx.plannedFor() === days(3)) tx.cancel(Bill, request);
  return {};
});"##;

fn start(name: &str) -> Shop {
    let project = Shop::project(name, "return {};");
    project.run("keyring setup").unwrap();
    let shop = Shop::serve(name, project);
    let declarations = format!(
        r#"message BillRequest {{ string customer = 1; }}
        message SubscribeRequest {{ string action = 1; string customer = 2; }}
        service Shop {{ {METHOD}
          rpc Subscribe(SubscribeRequest) returns (Text) {{
            option (google.api.http) = {{ post: "/subscribe" body: "*" }};
            option (onebox.method) = {{ public: false timer: {{ key: "customer" }} }};
          }}"#
    );
    shop.project.edit(PROTO, "service Shop {", &declarations);
    shop.project.write("src/bills.ts", CODE);
    shop.run("push --unchecked").unwrap();
    shop
}

fn act(shop: &Shop, customer: &str, action: &str) {
    let response = shop.post("/subscribe", json!({ "customer": customer, "action": action }));
    assert_eq!(response["text"], "undefined");
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_new_field_neither_doubles_nor_strands_a_timer() {
    let (_turn, shop) = (turn(), start("timer-keys"));
    act(&shop, "stays", "join");
    act(&shop, "leaves", "join");
    shop.project.edit(PROTO, "string customer = 1;", "string customer = 1; string plan = 2;");
    shop.run("push --unchecked").unwrap();
    act(&shop, "stays", "join");
    act(&shop, "leaves", "leave");
    let timers = shop.run("timers").unwrap();
    assert_eq!(["stays", "gold", "leaves"].map(|it| timers.matches(it).count()), [1, 1, 0]);

    shop.project.edit(PROTO, r#"key: ["customer"]"#, r#"key: ["plan"]"#);
    check_error(shop.run("push --unchecked"), "timers of Bill would have another key");
    let id = timers.split_whitespace().find(|it| it.len() == 32).expect(&timers);
    shop.run(&format!("timers cancel {id}")).unwrap();
    shop.run("push --unchecked").unwrap();
    act(&shop, "new", "join");
    check_error(shop.run("rollback"), "timers of Bill would have another key");
    shop.run("rollback --accept-loss").unwrap();
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_method_retires_only_without_timers_also_among_many_others() {
    let (_turn, shop) = (turn(), start("retired-timers"));
    ('a'..='l').for_each(|letter| act(&shop, &letter.to_string(), "crowd"));
    act(&shop, "ann", "join");
    shop.project.edit(PROTO, METHOD, "");
    shop.project.edit(PROTO, "edition: 2027", r#"edition: 2027 retired_methods: ["Bill"]"#);
    std::fs::remove_file(shop.project.path("src/bills.ts")).unwrap();
    shop.project.edit(SOURCE, "Show }", "Show, Subscribe }");
    shop.project.edit(SOURCE, "feature(Note,", "feature(Subscribe, note); feature(Note,");
    check_error(shop.run("push --unchecked"), "timers of Bill would have no method");
    act(&shop, "ann", "leave");
    shop.run("push --unchecked").unwrap();
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_timer_that_catches_up_knows_each_day() {
    let (_turn, shop) = (turn(), start("planned-time"));
    act(&shop, "ann", "owe");
    let days = "1970-01-02 1970-01-03 1970-01-04";
    await_condition("each day is billed", || shop.notes("default") == days);
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_key_with_a_personal_field_is_sealed_and_finds_the_earlier_timers() {
    const ADDRESS: &str = "ann@example.com";
    let (_turn, shop) = (turn(), start("personal-timer-keys"));
    let fields = "string customer = 1 [(onebox.field).person_kind = 'customer'];
        string email = 3 [(onebox.field).personal = true]; /* more */";
    shop.project.edit(PROTO, "string customer = 1;", fields);
    shop.project.edit(PROTO, r#"key: ["customer"]"#, r#"key: ["customer", "email"]"#);
    let code = CODE.replace("customer, plan", &format!("customer, email: {ADDRESS:?}, plan"));
    shop.project.write("src/bills.ts", &code);
    shop.run("push --unchecked").unwrap();
    act(&shop, "stays", "join");
    act(&shop, "leaves", "join");

    shop.project.edit(PROTO, "/* more */", "string plan = 2;");
    shop.run("push --unchecked").unwrap();
    act(&shop, "stays", "join");
    act(&shop, "stays", "join");
    act(&shop, "leaves", "leave");
    let timers = shop.run("timers").unwrap();
    assert_eq!(["stays", "gold", "leaves"].map(|it| timers.matches(it).count()), [1, 1, 0]);
    let mut grep = std::process::Command::new("grep");
    let found = grep.args(["-rq", ADDRESS]).arg(shop.project.path("data")).status().unwrap();
    assert_eq!(found.code(), Some(1), "a file has the clear address");
    act(&shop, "stays", "leave");
    assert!(!shop.run("timers").unwrap().contains("stays"));
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_timer_without_a_key_fails_the_types_and_its_request() {
    let project = super::Project::of("services/starter", "undeclared-timer");
    project.edit(SOURCE, "  const item =", "  tx.cancel(AddItem, { name });\n  const item =");
    check_error(project.run("check"), "give the method option (onebox.method) = { timer:");
    check_error(project.run("spec"), "name the fields that identify a timer");

    let key =
        "(AddItemResponse) { option (onebox.method) = { public: false timer: { key: 'name' } };";
    project.edit(PROTO, "(AddItemResponse) {", key);
    project.edit(SOURCE, "cancel(AddItem, { name })", "cancel(AddItem, {})");
    check_error(project.run("check"), "Property 'name' is missing");
}
