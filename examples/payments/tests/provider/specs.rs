//! Runs the specs of all methods, and checks the text, the protocol and the errors of dialogues.

use std::sync::Arc;

use onebox::{Service, Spec};
use onebox_spec::wire::{Codec, Encoding, SpecServer};
use onebox_spec::{Modes, Runner, fingerprint, text};
use payments::Payments;

const REFUSED_DEBIT: &str = r#"SPEC a refused debit
WHEN
  BookRequest { reference: "a" patience { seconds: 60 } }
THEN
  BookingRun { run: 1 }
EVENTS
  SeatHeld { reference: "a" run: 1 }
  EXPECT CALL
    CreateDebit { reference: "a" }
  ON REFUSAL http.402 "no funds"
    CreateDebit { reference: "a" }
  EXPECT CALL
    CancelDebit { reference: "a" }
  ON RESPONSE
    CancelDebit { reference: "a" }
    Debit {}
  BookingEnded { reference: "a" }
  EXPECT FAILURE Book http.402
"#;

#[test]
fn specs() {
    onebox::check_specs(Payments);
}

#[test]
fn dialogues_pass_as_text_as_benchmarks_and_on_a_server() {
    let mut runner = Runner::new(Arc::new(Payments)).unwrap();
    let mut server = SpecServer::new(Arc::new(Payments)).unwrap();
    let codec = Codec::new(runner.catalogue());
    for spec in Payments.specs() {
        let printed = text::print(runner.catalogue(), &spec);
        assert!(!printed.contains("onebox."), "{printed}");
        let parsed: Spec = text::parse(runner.catalogue(), &printed).expect(&printed).remove(0);
        assert_eq!(text::print(runner.catalogue(), &parsed), printed);
        assert_eq!(runner.run(&parsed, Modes::PlainOnly), Ok(()), "{printed}");
        assert!(runner.sandbox().passes(&spec), "{printed}");
        let request = codec.write(Encoding::Json, "RunRequest", &codec.request(&spec)).unwrap();
        let response = server.run(Encoding::Json, &request).expect(&printed);
        let response = codec.read(Encoding::Json, "RunResponse", &response).unwrap();
        assert_eq!(codec.check_response(&spec, &response), Ok(()), "{printed}");
    }
}

#[test]
fn a_wrong_dialogue_names_its_first_mistake() {
    let mut runner = Runner::new(Arc::new(Payments)).unwrap();
    let mut run = |text: &str| {
        let spec = text::parse(runner.catalogue(), text).map_err(|it| it.to_string())?.remove(0);
        let result = runner.run(&spec, Modes::All).map_err(|it| it.to_string());
        assert_eq!(runner.sandbox().passes(&spec), result.is_ok(), "{text}");
        result
    };
    assert_eq!(run(REFUSED_DEBIT), Ok(()));
    for (right, wrong, error) in [
        ("CreateDebit { reference: \"a\"", "CreateDebit {", "events[1]: expected EXPECT CALL"),
        ("RESPONSE\n    Cancel", "RESPONSE\n    Create", "events[4]: no call of payments.v1.Cre"),
        ("Book http.402", "Book UNKNOWN", "got EXPECT FAILURE Book http.402 \"no funds\""),
        ("  EXPECT FAILURE", "#", "events[6]: not expected EXPECT FAILURE"),
        (" Debit {}", " Counter {}", "line 16, column 5: Counter: expected Debit"),
        ("ON RESPONSE", "ON REPLY", "line 14, column 1: expected one of EXPECT CALL"),
        ("REFUSAL http.402", "REFUSAL", "expected the name of a refusal"),
        ("FAILURE Book", "FAILURE Count", "the schema has no workflow \"Count\""),
    ] {
        let got = run(&REFUSED_DEBIT.replace(right, wrong)).expect_err(wrong);
        assert!(got.lines().next().unwrap().contains(error), "{wrong}: {got}");
    }
    for seconds in [-1, i64::MAX] {
        let wait = format!("  ON WAIT\n    google.protobuf.Duration {{ seconds: {seconds} }}\n");
        let got = run(&[REFUSED_DEBIT, &wait].concat()).expect_err(&wait);
        assert!(got.contains("events[7]: the wait is negative or too long"), "{got}");
    }
}

#[test]
fn the_lock_of_apply_covers_events_after_a_given_workflow() {
    let budget = Runner::new(Arc::new(Payments)).unwrap().sandbox().budgets().0;
    let all = fingerprint::fingerprints(&Payments, budget);
    assert!(all.values().any(|(_, spec)| spec == "a settlement confirms its booking"), "{all:?}");
}
