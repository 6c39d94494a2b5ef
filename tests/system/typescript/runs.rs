//! The inputs of a run have the order of the log, and broken code keeps its work.

use serde_json::json;
use test_harness::await_condition;

use super::shop::{SOURCE, Shop};
use crate::tools::console::await_problem;
use crate::turn;

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn races_and_cancellations_follow_the_log() {
    let _turn = turn();
    let workflow = r#"
        const decision = kind === "both"
          ? flow.first({ approved: flow.signal(Approved), rejected: flow.signal(Rejected) })
          : flow.within(kind === "late" ? seconds(0.01) : hours(1), flow.signal(Approved));
        await flow.signal(Noted);
        const [text] = Object.keys(await decision);
        if (text) return { text };
        await flow.call(Charge, { card: kind });
        await flow.signal(Rejected);
        return {};"#;
    let shop = Shop::start("races", workflow);
    let has_no_sleep = || !shop.admin("timers").contains("ends a sleep");
    let [both, late] = ["both", "late"].map(|kind| shop.order(kind));
    await_condition("the deadline has passed", has_no_sleep);
    shop.decide(&both, &["reject", "approve", "go"]);
    shop.decide(&late, &["approve", "go"]);
    assert_eq!([shop.result(&both), shop.result(&late)], ["rejected", "DEADLINE_EXCEEDED"]);

    let [cancelled, approved] = ["cancelled", "approved"].map(|kind| shop.order(kind));
    assert!(!has_no_sleep());
    shop.run("pause").unwrap();
    shop.decide(&cancelled, &["go", "cancel", "approve"]);
    shop.decide(&approved, &["go", "approve"]);
    shop.run("resume").unwrap();
    assert_eq!(shop.result(&cancelled), "ABORTED");
    await_condition("the approved order is charged", || shop.provider.calls("approved") == 1);
    assert_eq!(shop.provider.calls("cancelled"), 0);
    await_condition("the finished waits have no timers", has_no_sleep);
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn failures_have_a_text_and_are_not_lost_without_an_await() {
    let _turn = turn();
    let workflow = r#"
        const charge = () => flow.call(Charge, { card: "declined" });
        if (kind === "bare") charge();
        if (kind === "first") flow.first({ charged: charge() });
        if (kind === "continued") { charge(); return flow.continueAs(Order, {}); }
        if (kind === "limited") flow.within(hours(1), charge());
        if (kind === "each") [1].forEach(async () => { await flow.call(Note, {}); await charge(); });
        if (kind === "caught") flow.call(Charge, { card: "hangs" }).catch(() => {});
        if (kind === "raced") await Promise.race([flow.call(Charge, { card: "hangs" }), flow.sleep(0n)]);
        if (kind === "time") for (let n = 0; n < 2500; n++) Date.now();
        if (kind === "text") {
          try { await charge(); } catch (it) { return { text: `${it instanceof Error} ${it}`.slice(0, 24) }; } finally { Date.now(); }
        }
        if (kind === "undo") {
          await flow.call(Note, { text: "taken" }, { tenant: "buyer" }).undoWith(Note, () => ({ text: "returned" }));
          refuse("NOT_FOUND", "sold out");
        }
        return { text: "paid" };"#;
    let shop = Shop::start("awaits", workflow);
    shop.post("/onebox/v1/tenants", json!({ "name": "buyer" }));

    for (kind, result) in [
        ("bare", "http.402"),
        ("first", "http.402"),
        ("continued", "http.402"),
        ("limited", "http.402"),
        ("each", "http.402"),
        ("caught", "paid"),
        ("raced", "paid"),
        ("time", "paid"),
        ("text", "true FlowError: http.402"),
        ("undo", "NOT_FOUND"),
    ] {
        assert_eq!(shop.result(&shop.order(kind)), result, "{kind}");
    }
    assert_eq!([shop.notes("buyer"), shop.notes("default")], ["taken returned", ""]);
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn broken_steps_and_results_wait_and_delay_no_others() {
    let _turn = turn();
    let workflow = r#"
        await Promise.all([kind, `after-${kind}`].map((text) => flow.call(Note, { text })));
        await flow.call(Charge, { card: kind });
        return { text: "paid" };"#;
    let shop = Shop::start("parking", workflow);
    let broken = shop.order("throws");
    shop.post("/pay", json!({ "text": "loops" }));
    await_condition("three messages are parked", || {
        shop.run("messages").unwrap().contains("3 waiting")
    });
    assert_eq!(shop.result(&shop.order("good")), "paid");
    shop.post("/pay", json!({ "text": "result" }));
    await_condition("the other result arrives", || {
        shop.notes("default") == "good after-good result"
    });
    assert!(await_problem(&shop.server, "outboxStuck").contains("shop/.parked"));
    shop.run("messages retry shop/.parked").unwrap();

    shop.project.edit(SOURCE, "IS_BROKEN = true", "IS_BROKEN = false");
    shop.run("push --unchecked").unwrap();
    assert_eq!(shop.result(&broken), "paid");
    await_condition("each parked message runs once", || {
        shop.notes("default") == "good after-good result throws after-throws loops"
    });
}
