//! Retries: always with the same request id, with a growing backoff, and only after a reply that
//! allows them.

use onebox_client::{Outcome, RETRY_FIRST_MICROS, RETRY_MAX_MICROS};
use onebox_service::attempt::{Attempt, Command, Reply};
use onebox_service::{Code, Refusal};

use crate::harness::{Harness, LONG, SECOND, done, done_outcome};

/// Advances the clock until an attempt is sent. Returns the time that passed, and the attempt.
fn wait_for_attempt(harness: &mut Harness) -> (u64, Attempt) {
    let from = harness.uptime;
    while harness.sent.is_empty() {
        harness.advance(1_000);
        assert!(harness.uptime - from <= SECOND, "an attempt should be sent within a second");
    }
    (harness.uptime - from, harness.sent_one())
}

#[test]
fn retries_keep_the_request_id_and_back_off() {
    for reply in [Reply::Retry("not ready"), Reply::Unknown("leadership was lost".to_owned())] {
        let mut harness = Harness::with_session(1);
        let call = harness.call(LONG);
        let first = harness.sent_one();
        let mut attempt = first.clone();
        let mut waits = Vec::new();
        for _ in 0..8 {
            harness.reply(&attempt, reply.clone());
            let (wait, again) = wait_for_attempt(&mut harness);
            assert_eq!(again, first, "a retry should be equal to the first attempt");
            waits.push(wait);
            attempt = again;
        }
        let doubled = |round: u32| (RETRY_FIRST_MICROS << round).min(RETRY_MAX_MICROS);
        assert_eq!(waits, (0..8).map(doubled).collect::<Vec<_>>());
        harness.reply(&attempt, Reply::Done { response: b"done".to_vec(), repeated: true });
        assert_eq!(
            *harness.outcome(call),
            Outcome::Done { response: b"done".to_vec(), repeated: false },
            "the response is new to the call"
        );
        harness.advance(SECOND);
        harness.assert_nothing_sent();
    }
}

#[test]
fn a_response_is_marked_repeated_only_if_another_request_with_the_key_caused_it() {
    let done = Reply::Done { response: b"done".to_vec(), repeated: true };
    for (keyed, lost, expected) in [(true, false, true), (true, true, false), (false, false, false)]
    {
        let mut harness = Harness::with_session(1);
        let call = if keyed { harness.call_with_key("key", LONG) } else { harness.call(LONG) };
        let mut attempt = harness.sent_one();
        if lost {
            // The first attempt of this call may have caused the response.
            harness.reply(&attempt, Reply::Unknown("leadership was lost".to_owned()));
            attempt = wait_for_attempt(&mut harness).1;
        }
        harness.reply(&attempt, done.clone());
        assert_eq!(
            *harness.outcome(call),
            Outcome::Done { response: b"done".to_vec(), repeated: expected }
        );
    }
}

#[test]
fn an_attempt_without_a_reply_is_not_repeated() {
    let mut harness = Harness::with_session(1);
    let call = harness.call(LONG);
    let out = harness.sent_one();
    for _ in 0..100 {
        harness.advance(SECOND);
    }
    harness.assert_nothing_sent();
    harness.reply(&out, done());
    assert_eq!(*harness.outcome(call), done_outcome());
}

#[test]
fn overload_without_an_earlier_attempt_is_returned_at_once() {
    let mut harness = Harness::with_session(1);
    let call = harness.call(LONG);
    let out = harness.sent_one();
    harness.reply(&out, Reply::Overloaded);
    assert_eq!(
        (harness.outcome(call), harness.request_id(call)),
        (&Outcome::Overloaded, Some(out.id))
    );
}

#[test]
fn overload_after_an_ambiguous_attempt_is_retried() {
    let mut harness = Harness::with_session(1);
    let call = harness.call(LONG);
    let first = harness.sent_one();
    harness.reply(&first, Reply::Unknown("leadership was lost".to_owned()));
    let (_, second) = wait_for_attempt(&mut harness);
    harness.reply(&second, Reply::Overloaded);
    assert!(harness.results.is_empty(), "the first attempt may have taken effect");
    let (_, third) = wait_for_attempt(&mut harness);
    assert_eq!(third, first);
    harness.reply(&third, done());
    assert_eq!(*harness.outcome(call), done_outcome());
}

#[test]
fn a_retry_that_changes_nothing_is_withdrawn() {
    let mut harness = Harness::with_session(1);
    let call = harness.call(LONG);
    let first = harness.sent_one();
    harness.reply(&first, Reply::Unknown("leadership was lost".to_owned()));
    let (_, second) = wait_for_attempt(&mut harness);
    harness.reply(&second, Reply::NoChange(b"done".to_vec()));
    assert!(harness.results.is_empty(), "the first attempt may still take effect");
    let withdrawal = harness.sent_one();
    assert_eq!(withdrawal.command, Command::Withdraw);
    harness.reply(&withdrawal, Reply::Withdrawn);
    assert_eq!(*harness.outcome(call), done_outcome());
}

#[test]
fn an_unconfirmed_request_is_neither_retried_nor_withdrawn() {
    let mut harness = Harness::with_session(1);
    let call = harness.call(LONG);
    let first = harness.sent_one();
    harness.reply(&first, Reply::Unknown("leadership was lost".to_owned()));
    let (_, second) = wait_for_attempt(&mut harness);
    harness.reply(&second, Reply::refused(Code::DataLoss, "the request is in the log"));
    harness.assert_refused(call, Code::DataLoss, "in the log");
}

#[test]
fn a_refusal_ends_a_call() {
    let mut harness = Harness::with_session(1);
    let call = harness.call(LONG);
    let out = harness.sent_one();
    harness.reply(&out, Reply::refused(Code::FailedPrecondition, "only 3 left"));
    harness.assert_refused(call, Code::FailedPrecondition, "only 3 left");
    harness.advance(SECOND);
    harness.assert_nothing_sent();
}

#[test]
fn requests_do_not_wait_for_each_other() {
    let mut harness = Harness::with_session(1);
    let calls: Vec<u64> = (0..50).map(|_| harness.call(LONG)).collect();
    let sent = std::mem::take(&mut harness.sent);
    for attempt in sent.iter().step_by(2) {
        harness.reply(attempt, Reply::Retry("not ready"));
    }
    for attempt in sent.iter().skip(1).step_by(2) {
        harness.reply(attempt, done());
    }
    assert_eq!(harness.results.len(), 25);
    harness.advance(RETRY_FIRST_MICROS);
    let again = std::mem::take(&mut harness.sent);
    let even: Vec<_> = sent.iter().step_by(2).map(|attempt| attempt.id).collect();
    assert_eq!(again.iter().map(|attempt| attempt.id).collect::<Vec<_>>(), even);
    for attempt in &again {
        harness.reply(attempt, done());
    }
    assert!(calls.iter().all(|call| *harness.outcome(*call) == done_outcome()));
}

#[test]
fn a_retry_after_the_erasure_of_its_tenant_has_an_unknown_outcome() {
    let erased = Refusal::erased_tenant("acme");
    let mut harness = Harness::with_session(1);
    let call = harness.call(LONG);
    let first = harness.sent_one();
    harness.reply(&first, Reply::Unknown("leadership was lost".to_owned()));
    let (_, second) = wait_for_attempt(&mut harness);
    harness.reply(&second, Reply::Refused(erased.clone()));
    let withdrawal = harness.sent_one();
    harness.reply(&withdrawal, Reply::Withdrawn);
    assert!(matches!(harness.outcome(call), Outcome::Refused(it) if it.code == Code::Unknown));

    let call = harness.call(LONG);
    let only = harness.sent_one();
    harness.reply(&only, Reply::Refused(erased.clone()));
    assert_eq!(*harness.outcome(call), Outcome::Refused(erased));
}
