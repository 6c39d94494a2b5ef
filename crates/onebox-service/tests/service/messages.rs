//! The limits of messages.

use onebox_service::delivery_rows::DeliveryRow;
use onebox_service::message::{MESSAGE_BYTES_MAX, OUTBOX_MESSAGES_MAX, OUTBOXES_MAX, Outbox};
use onebox_service::{Code, Failure, Sendable, To};

use crate::fixture::{TestKeyspace, UNLIMITED, context, run};

#[derive(Clone, PartialEq, prost::Message)]
struct Letter(#[prost(bytes = "vec", tag = "1")] Vec<u8>);

impl Sendable for Letter {
    const SERVICE: &'static str = "mail";
    const FULL_NAME: &'static str = "mail.v1.Letter";
    type Response = ();
}

/// Returns the code if the message is refused.
fn send(keyspace: &mut TestKeyspace, tenant: &str, bytes: usize) -> Option<Code> {
    let tenant = tenant.to_owned();
    let ran = run(keyspace, &context(UNLIMITED), move |tx| {
        tx.send(To::Tenant(&tenant), &Letter(vec![0; bytes]));
        Ok(Vec::new())
    });
    match ran.outcome.err()? {
        Failure::Refused(refusal) => Some(refusal.code),
        failure => panic!("{failure:?}"),
    }
}

#[test]
fn a_message_beyond_a_limit_is_refused() {
    let (keyspace, exhausted) = (&mut TestKeyspace::default(), Some(Code::ResourceExhausted));
    assert_eq!(send(keyspace, "Acme!", 1), Some(Code::InvalidArgument));
    assert_eq!(send(keyspace, "acme", MESSAGE_BYTES_MAX), exhausted);
    assert!((0..OUTBOXES_MAX).all(|tenant| send(keyspace, &tenant.to_string(), 1).is_none()));
    assert_eq!(send(keyspace, "acme", 1), exhausted);
    let outbox = Outbox { sent: OUTBOX_MESSAGES_MAX - 1, ..Outbox::default() };
    outbox.put(keyspace, context(UNLIMITED).tenant, &"mail/0").expect("memory has no faults");
    assert_eq!([send(keyspace, "0", 1), send(keyspace, "0", 1)], [None, exhausted]);
}
