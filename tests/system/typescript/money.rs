//! A run completes, is undone or is parked; refused work stays visible; keys survive a restore.

use serde_json::json;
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
    for run in [cancelled("caught-only"), cancelled("twice"), shop.order("late-bare")] {
        assert!(
            await_parked(&shop, &run).contains("no cleanup has undone its call `shop.v1.Charge`")
        );
        shop.run(&format!("workflows skip {run}")).unwrap();
        assert_ne!(shop.result(&run), "");
    }
    assert!(await_parked(&shop, &shop.order("continued")).contains("keepEffects"));
    let refunds =
        ["undone", "late-caught", "twice", ""].map(|it| shop.provider.calls(&format!("back={it}")));
    assert_eq!(refunds, [1, 1, 1, 3]);
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_run_that_is_cancelled_during_its_last_call_completes() {
    let _turn = turn();
    let workflow = r#"
        try {
          await flow.call(Charge, { card: kind }).undoWith(Refund, () => ({ back: kind }));
          flow.record(Noted, { text: kind });
          if (kind === "longer") await flow.sleep(hours(1));
          return { text: "paid" };
        } finally {
          if (flow.failure()) flow.record(Noted, { text: "failed" });
        }"#;
    let shop = start("last-call", workflow);
    shop.run("pause").unwrap();
    let runs = ["last", "longer"].map(|kind| shop.order(kind));
    runs.iter().for_each(|run| shop.decide(run, &["cancel"]));
    shop.run("resume").unwrap();
    assert_eq!(runs.map(|run| shop.result(&run)), ["paid", "ABORTED"]);
    assert_eq!(["back=last", "back=longer"].map(|it| shop.provider.calls(it)), [0, 1]);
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
    assert!(await_problem(&shop.server, "messagesRefused").contains("INVALID_ARGUMENT"));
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
    let reply = shop.server.connect().send(&Request::post("/orders", &json!({})));
    assert!(format!("{reply:?}").contains("changes the outer variable `cart`"), "{reply:?}");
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

    let command = |line: &str| {
        let mut command = shop.project.command(&[("ONEBOX_ENDPOINTS", &shop.provider.endpoints)]);
        command.args(line.split(' '));
        command
    };
    onebox_harness::output(&mut command("restore --from backup --data restored")).unwrap();
    let restored = Server::run(command("serve --listen 127.0.0.1:0 --data restored")).until_ready();
    std::mem::replace(&mut shop.server, restored).kill();
    shop.run("resume").unwrap();
    assert_eq!(order(&shop, "a", 2), [2, 2]);
    assert_eq!(order(&shop, "b", 4), [4, 4]);
}
