//! Tests of requests that ran too long on some node.

use onebox_replica::{Input, Limits, SlowRequest};
use onebox_service::Code;

use crate::harness::{Harness, SECOND, assert_refused, set, was_repeated};

pub(crate) const REFUSAL_TIME: u64 = 600 * SECOND;

/// Reports that the request which this replica executed last does not end on another node.
pub(crate) fn refuse_last_request(harness: &mut Harness) {
    let last = harness.replica.running_request().describe();
    harness.inputs.push(Input::SlowRequest(SlowRequest { refused_micros: REFUSAL_TIME, ..last }));
    harness.run_until_idle();
}

#[test]
fn a_reported_request_is_refused_unless_it_took_effect() {
    let mut harness = Harness::new(Limits::default());
    let session = harness.session();
    assert_eq!(was_repeated(&harness.execute(set(session, 1, "cell", b"slow"))), Ok(false));
    let report = SlowRequest {
        refused_micros: 600 * SECOND,
        ..harness.replica.running_request().describe()
    };
    assert_eq!(report.id(), Some(set(session, 1, "cell", b"slow").id));
    harness.inputs.push(Input::SlowRequest(report));
    assert_eq!(
        was_repeated(&harness.execute(set(session, 1, "cell", b"slow"))),
        Ok(true),
        "its response is stored"
    );
    assert_refused(
        &harness.execute(set(session, 2, "cell", b"slow")),
        Code::Internal,
        "did not finish this request",
    );
    assert_eq!(was_repeated(&harness.execute(set(session, 3, "cell", b"other"))), Ok(false));
    harness.advance_clock(600 * SECOND);
    harness.tick();
    assert_eq!(was_repeated(&harness.execute(set(session, 4, "cell", b"slow"))), Ok(false));
}
