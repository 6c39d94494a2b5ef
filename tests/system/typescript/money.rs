//! A run completes, is undone or is parked; refused work stays visible; keys survive a restore.

use onebox_harness::output;
use serde_json::{Value, json};
use test_harness::{Server, await_condition};

use super::pushes::PROTO;
use super::shop::{SOURCE, Shop};
use crate::setup::client::Request;
use crate::tools::console::await_problem;
use crate::turn;

/// Starts a shop that can refund, and whose notes have at most eight characters.
fn start(name: &str, workflow: &str) -> Shop {
    let project = Shop::project(name, workflow);
    let refund = r#"message Refund {
      option (onebox.call) = { endpoint: "provider" post: "/refunds" form: true returns: "Receipt" };
      string back = 1;
    }"#;
    let rule = "message NoteRequest { string text = 1 [(onebox.field).max_length = 8]; }";
    project.edit(PROTO, "message NoteRequest { string text = 1; }", &[rule, refund].concat());
    project.edit(SOURCE, "Pay, Rejected", "Pay, Refund, Rejected");
    Shop::serve(name, project)
}

fn restore(shop: &mut Shop, hours: u32) {
    restore_paused(shop, hours);
    shop.run("resume").unwrap();
}

/// Replaces the node by one from the backup, whose clock is so many hours ahead.
fn restore_paused(shop: &mut Shop, hours: u32) {
    let ahead = (hours * 3_600).to_string();
    let mut command = shop.project.command(&[("ONEBOX_CLOCK_AHEAD_SECONDS", &ahead)]);
    output(command.args("restore --from backup --data restored".split(' '))).unwrap();
    serve_later(shop, hours);
}

fn serve_later(shop: &mut Shop, hours: u32) {
    shop.server.terminate();
    await_condition("the node has stopped", || !shop.server.is_running());
    let (endpoints, ahead) = (&shop.provider.endpoints[..], (hours * 3_600).to_string());
    let settings = [("ONEBOX_ENDPOINTS", endpoints), ("ONEBOX_CLOCK_AHEAD_SECONDS", &ahead)];
    let mut command = shop.project.command(&settings);
    command.args("serve --listen 127.0.0.1:0 --data restored".split(' '));
    shop.server = Server::run(command).until_ready();
}

fn await_parked(shop: &Shop, run: &str) -> String {
    let show = || shop.admin(&format!("workflows?run={run}"));
    await_condition("the run is parked", || show().contains(r#""state":"parked""#));
    show()
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_failed_run_is_parked_unless_its_charge_is_undone_or_kept() {
    let _turn = turn();
    let workflow = r#"
        const charge = flow.call(Charge, { card: kind });
        if (kind === "undone") charge.undoWith(Refund, () => ({ back: kind }));
        await charge;
        if (kind === "skipped") flow.compensate(() => flow.call(Charge, { card: "declined" }));
        if (kind === "skipped") await flow.call(Charge, { card: "more" });
        if (kind === "unrelated") flow.compensate(() => flow.call(Refund, { back: "never-charged" }));
        if (kind === "kept") flow.keepEffects();
        if (kind === "twice") await flow.call(Charge, { card: "again" }).undoWith(Refund, () => ({ back: kind }));
        if (kind === "continued") {
          flow.compensate(() => flow.call(Refund, { back: kind }));
          return flow.continueAs(Order, { kind: "next" });
        }
        flow.record(Noted, { text: kind });
        try {
          await flow.within(kind.startsWith("late") ? seconds(0.01) : hours(1), flow.signal(Approved));
        } catch (error) {
          if (kind !== "late-bare") await flow.call(Refund, { back: kind });
          throw error;
        }
        return {};"#;
    let shop = start("undone-or-parked", workflow);
    let cancelled = |kind: &str| {
        let run = shop.order(kind);
        await_condition("the card is charged", || shop.notes("default").contains(kind));
        shop.decide(&run, &["cancel"]);
        run
    };
    assert_eq!(
        [cancelled("undone"), cancelled("kept")].map(|run| shop.result(&run)),
        ["ABORTED"; 2]
    );
    assert_eq!(shop.result(&shop.order("late-caught")), "DEADLINE_EXCEEDED");
    let doubtful = ["caught-only", "twice", "unrelated"].map(cancelled);
    for run in doubtful.into_iter().chain([shop.order("late-bare")]) {
        assert!(
            await_parked(&shop, &run).contains("no cleanup has undone its call `shop.v1.Charge`")
        );
        shop.run(&format!("workflows skip {run}")).unwrap();
        assert_ne!(shop.result(&run), "");
    }
    // The operator takes over one compensation, which cannot have undone two charges.
    let run = cancelled("skipped");
    assert!(await_parked(&shop, &run).contains("compensation 1 has failed"));
    shop.run(&format!("workflows skip {run}")).unwrap();
    await_condition("the other charge is named", || {
        await_parked(&shop, &run).contains("no cleanup")
    });
    assert!(await_parked(&shop, &shop.order("continued")).contains("keepEffects"));
    let refunds =
        ["undone", "late-caught", "twice", ""].map(|it| shop.provider.calls(&format!("back={it}")));
    assert_eq!(refunds, [1, 1, 1, 4]);
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_run_that_is_cancelled_during_its_last_call_completes() {
    let _turn = turn();
    let workflow = r#"
        if (kind === "stray") {
          flow.call(Charge, { card: "declined" });
          return { text: "paid" };
        }
        const guard = async () => {
          try {
            await flow.sleep(hours(1));
          } finally {
            if (flow.failure()) await flow.call(Refund, { back: kind });
          }
        };
        try {
          const charge = flow.call(Charge, { card: kind }).undoWith(Refund, () => ({ back: kind }));
          await (kind === "raced" ? Promise.race([charge, guard()]) : charge);
          flow.record(Noted, { text: kind });
          if (kind === "longer") await flow.sleep(hours(1));
          return { text: "paid" };
        } finally {
          if (flow.failure()) flow.record(Noted, { text: "failed" });
        }"#;
    let shop = start("last-call", workflow);
    shop.run("pause").unwrap();
    let runs = ["last", "longer", "raced", "stray"].map(|kind| shop.order(kind));
    runs.iter().for_each(|run| shop.decide(run, &["cancel"]));
    shop.run("resume").unwrap();
    assert_eq!(runs.map(|run| shop.result(&run)), ["paid", "ABORTED", "paid", "ABORTED"]);
    assert_eq!(["back=longer", "back="].map(|it| shop.provider.calls(it)), [1, 1]);
    assert_eq!(shop.notes("default").matches("failed").count(), 1);
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_refused_message_is_kept_and_a_timer_passes_the_rules() {
    let _turn = turn();
    let workflow = r#"
        flow.transact("send", (tx) => {
          for (const text of ["far too long", "short"]) tx.send(Note, { text });
          tx.schedule(tx.now(), Note, { text: "also too long" });
        });
        return {};"#;
    let shop = start("refused-message", workflow);
    shop.order("");
    assert!(
        await_problem(&shop.server, "messagesRefused").starts_with("messages retry shop/.refused")
    );
    await_condition("the timer fails", || shop.admin("timers").contains("breaks a rule"));
    assert_eq!(shop.notes("default"), "short");

    let has_line = |line: &str| shop.run("messages").unwrap().contains(line);
    shop.run("messages retry shop/.refused").unwrap();
    await_condition("it is refused again", || has_line("shop/.refused: 1 delivered, 1 waiting"));
    shop.run("messages skip shop/.refused 2").unwrap();
    assert!(has_line("shop/.refused: 2 delivered, 0 waiting"));
    assert_eq!(shop.notes("default"), "short");
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_private_field_cannot_change_in_a_transaction() {
    let _turn = turn();
    let workflow = r#"
        class Cart { #cents = 0; add() { this.#cents += 1; } }
        const cart = new (class extends Cart {})();
        const price = (it) => it.add();
        flow.transact("price", () => price(cart));
        return {};"#;
    let shop = start("private-field", workflow);
    assert_eq!(shop.server.connect().request(&Request::post("/orders", &json!({}))).status, 500);
    shop.server.await_line("changes the outer variable `cart`");
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn steps_messages_and_timers_repeat_their_keys_after_a_restore() {
    let _turn = turn();
    let workflow = r#"
        await flow.call(Charge, { card: "step" });
        await flow.call(Charge, { card: "step" });
        await flow.call(Pay, { text: "message" });
        flow.transact("timer", (tx) => tx.schedule(tx.now() + seconds(0.1), Pay, { text: "timer" }));
        return {};"#;
    let project = Shop::project("repeated-keys", workflow);
    let route = r#"{ post: "/pay" body: "*" };"#;
    let timer = format!("{route} option (onebox.method) = {{ public: false timer: {{}} }};");
    project.edit(PROTO, route, &timer);
    let mut shop = Shop::serve("repeated-keys", project);
    shop.run("backup --to backup").unwrap();
    let order = |shop: &Shop, key: &str, notes: usize| {
        shop.server
            .connect()
            .succeed(&Request::post("/orders", &json!({})).with("Idempotency-Key", key));
        await_condition("both replies have executed", || {
            shop.notes("default").split_whitespace().count() == notes
        });
        ["card=step", "card=visa"].map(|it| shop.provider.calls(it))
    };
    assert_eq!(order(&shop, "a", 2), [2, 2]);

    restore(&mut shop, 0);
    assert_eq!(order(&shop, "a", 2), [2, 2]);
    assert_eq!(order(&shop, "b", 4), [4, 4]);
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_surplus_signal_parks_no_restored_run_and_an_abandoned_run_has_no_sleep() {
    let _turn = turn();
    let workflow = r#"
        await flow.call(Charge, { card: kind }).undoWith(Refund, () => ({ back: kind }));
        await flow.signal(Approved);
        await flow.sleep(hours(0.5));
        return {};"#;
    let mut shop = start("surplus-signal", workflow);
    let [kept, abandoned] = ["kept", "abandoned"].map(|kind| shop.order(kind));
    await_condition("both wait", || {
        [&kept, &abandoned]
            .iter()
            .all(|run| shop.run(&format!("workflows show {run}")).unwrap().contains("Approved"))
    });
    shop.run("backup --to backup").unwrap();

    restore_paused(&mut shop, 2);
    shop.run("resume").unwrap();
    let sleeps = || shop.admin("timers").matches("ends a sleep").count();
    [&kept, &abandoned].iter().for_each(|run| shop.decide(run, &["approve", "approve"]));
    await_condition("both sleep", || sleeps() == 2);
    shop.run(&format!("workflows abandon {abandoned}")).unwrap();
    await_condition("one sleeps", || sleeps() == 1);
    serve_later(&mut shop, 3);
    assert_eq!(shop.result(&kept), "");
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_restore_parks_a_loop_and_the_refund_after_a_lost_signal() {
    let _turn = turn();
    let workflow = r#"
        if (kind !== "bills") {
          await flow.call(Charge, { card: kind }).undoWith(Refund, () => ({ back: kind }));
          if (kind === "early") await flow.sleep(hours(0.5));
          await flow.within(hours(0.5), flow.signal(Approved));
        } else {
          await flow.signal(Approved);
          flow.transact("bills", (tx) => {
            for (const card of ["ann", "bob"]) tx.callEndpoint(Charge, { card }, { reply: [Charged, {}] });
          });
        }
        return {};"#;
    let mut shop = start("lost-signal", workflow);
    let [resent, lost, early, bills] =
        ["waits", "waits", "early", "bills"].map(|kind| shop.order(kind));
    await_condition("three are charged", || {
        shop.admin("timers").matches("ends a sleep").count() == 3
    });
    shop.run("pause").unwrap();
    shop.decide(&bills, &["approve"]);
    shop.run("backup --to backup").unwrap();

    restore_paused(&mut shop, 2);
    shop.decide(&early, &["approve"]);
    shop.run("resume").unwrap();
    shop.decide(&resent, &["approve"]);
    for run in [resent, early] {
        assert!(await_parked(&shop, &run).contains("may have given it up"));
        shop.run(&format!("workflows retry {run}")).unwrap();
        assert_eq!(shop.result(&run), "");
    }
    await_condition("the second bill is parked", || {
        shop.admin("outside-calls").contains("another row")
    });
    await_condition("the first bill is sent", || shop.provider.calls("card=ann") == 1);
    serve_later(&mut shop, 3);
    assert!(await_parked(&shop, &lost).contains("may have lost its signal"));
    assert_eq!(["card=bob", "back="].map(|it| shop.provider.calls(it)), [0, 0]);
    shop.run(&format!("workflows retry {lost}")).unwrap();
    assert_eq!(shop.result(&lost), "DEADLINE_EXCEEDED");
    assert_eq!(shop.provider.calls("back="), 1);
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn the_first_call_of_a_scan_is_parked_and_its_retry_has_a_new_key() {
    let _turn = turn();
    let workflow = r#"
        flow.record(Noted, { text: "ann" });
        await flow.sleep(hours(1));
        flow.transact("bills", (tx) => {
          for (const { content: card } of tx.pages.all()) {
            tx.callEndpoint(Charge, { card }, { reply: [Charged, {}] });
          }
        });
        return {};"#;
    let mut shop = start("shifted-key", workflow);
    shop.order("");
    shop.run("backup --to backup").unwrap();
    restore(&mut shop, 2);
    let call = || shop.admin("outside-calls").parse::<Value>().unwrap()["calls"][0].take();
    await_condition("the bill is parked", || call()["isParked"] == true);
    let shifted = call()["key"].take();

    shop.run("pause").unwrap();
    assert!(shop.run("outside-calls retry provder --all").unwrap_err().contains("never called"));
    shop.run("outside-calls retry provider --all").unwrap();
    assert_eq!(call()["isParked"], true);
    shop.run("outside-calls retry provider 1").unwrap();
    assert!(call()["key"].is_string() && call()["key"] != shifted, "{}", call());
    shop.run("resume").unwrap();
    await_condition("the bill is sent", || shop.provider.calls("card=ann") == 1);
}
