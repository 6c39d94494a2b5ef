//! Tests of the lifetime of the ids of incoming webhooks.

use onebox_replica::Limits;
use onebox_service::{Code, webhook};

use crate::harness::{Harness, SECOND, set, was_repeated, with_key};

fn is_repeated(harness: &mut Harness, body: &[u8]) -> Result<bool, Code> {
    let attempt = with_key(&webhook::key("Set", "evt_1"), set(harness.session(), 1, "cell", body));
    was_repeated(&harness.execute(attempt))
}

#[test]
fn an_id_is_known_for_400_days_whatever_the_body() {
    let mut harness = Harness::new(Limits::default());
    assert_eq!(is_repeated(&mut harness, b"first"), Ok(false));
    let mut harness = harness.restarted(Limits::default());
    harness.advance_clock((31 * 24 * 3_600 - 60) * SECOND);
    assert_eq!(is_repeated(&mut harness, b"changed"), Ok(true));
    harness.advance_clock(120 * SECOND);
    assert_eq!(is_repeated(&mut harness, b"first"), Ok(true), "only the response has expired");
    harness.advance_clock(371 * 24 * 3_600 * SECOND);
    assert_eq!(is_repeated(&mut harness, b"first"), Ok(false));
}
