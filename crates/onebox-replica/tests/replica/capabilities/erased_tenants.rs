//! An erased tenant leaves room for a new one, and other tenants remove their rows for it.

use onebox_replica::capabilities::erasure::ErasureCommand;
use onebox_replica::capabilities::erasure::peers::ForgetErased;
use onebox_replica::{Input, Limits, PartitionCommand};
use onebox_service::attempt::{Reply, RequestStatus};
use onebox_service::delivery::{
    BatchedMessage, Delivered, DeliveryCommand, Inbox, MessageBatch, Operation, ProgressAction,
};
use onebox_service::delivery_rows::DeliveryRow;
use onebox_service::message::{Outbox, Receipt};
use onebox_service::timer::AnyRequest;
use onebox_service::{Address, Code, TenantId};
use prost::Message;

use crate::capabilities::deliveries::{execute, execute_for, send};
use crate::harness::{Harness, create_tenant, id, of_tenant, place_tenant, set, was_repeated};
use crate::service::Request;

fn erase(harness: &mut Harness, name: &str) {
    let (token, tenant) = (harness.token(), name.to_owned());
    let command = PartitionCommand::Erasure(ErasureCommand { tenant, begins: true });
    harness.inputs.push(Input::command(token, command));
    harness.run_until_idle();
}

/// Delivers the first message of an outbox to the default tenant.
fn receive(harness: &mut Harness, from: &str, epoch: u64) -> Result<(), Code> {
    let request = Request { key: "a".to_owned(), ..Request::default() }.encode_to_vec();
    let request = AnyRequest::new("Request", request);
    let messages = vec![BatchedMessage { cause: None, request, has_reply: false, sent_at: 0 }];
    let outbox = Outbox { epoch, ..Outbox::default() };
    let batch = MessageBatch { from: Address::parse(from), outbox, messages };
    execute(harness, &DeliveryCommand::new("", Operation::Receive(batch))).map(drop)
}

/// Gives the default tenant an empty outbox and an inbox for an address.
fn exchange(harness: &mut Harness, peer: &str) {
    send(harness, peer, "a");
    let outbox = Outbox::get(harness.replica.view(), TenantId::DEFAULT, &peer).unwrap().unwrap();
    receive(harness, peer, outbox.epoch).unwrap();
    let delivered = Delivered { outbox, receipts: vec![Receipt::of(1, Ok(Vec::new()))] };
    execute(harness, &DeliveryCommand::progress(peer, ProgressAction::Delivered(delivered)))
        .unwrap();
}

fn rows(harness: &Harness) -> [usize; 3] {
    [Outbox::INDEX, Inbox::INDEX, Receipt::INDEX].map(|it| harness.rows((TenantId::DEFAULT, it)))
}

#[test]
fn erased_tenants_leave_room_but_keep_their_names_and_ids() {
    let limits = Limits { tenants_max: 2, ..Limits::default() };
    let mut harness = Harness::new(limits);
    let add = |harness: &mut Harness, name: &str| {
        let session = harness.session();
        [create_tenant(session, 1, name), place_tenant(session, 2, &format!("far-{name}"), 1)]
            .map(|attempt| was_repeated(&harness.execute(attempt)).err())
    };
    let session = harness.session();
    assert_eq!(was_repeated(&harness.execute(place_tenant(session, 1, "stays", 1))), Ok(false));
    for (id, name) in (2..).zip(["a", "b", "c"]) {
        assert_eq!(add(&mut harness, name), [None; 2]);
        assert_eq!(onebox_replica::tenant(harness.replica.view(), name), Ok(Some(TenantId(id))));
        assert_eq!(add(&mut harness, "more"), [Some(Code::ResourceExhausted); 2]);
        erase(&mut harness, name);
        erase(&mut harness, &format!("far-{name}"));
        assert_eq!(add(&mut harness, name), [Some(Code::FailedPrecondition); 2]);
    }
}

#[test]
fn the_rows_for_an_erased_tenant_go_and_its_late_messages_do_not_execute_again() {
    let mut harness = Harness::new(Limits::default());
    for peer in ["cells/gone", "cells/gone-not", "orders/gone", "cells/awaited"] {
        exchange(&mut harness, peer);
    }
    send(&mut harness, "cells/awaited", "waits");
    erase(&mut harness, "gone");
    erase(&mut harness, "awaited");
    for (name, left) in [("gone-not", [4; 3]), ("gone", [3; 3]), ("awaited", [3, 2, 2])] {
        let (token, command) =
            (harness.token(), ForgetErased { tenant: name.to_owned(), partitions: 1, first: 0 });
        harness.inputs.push(Input::command(token, PartitionCommand::ForgetErased(command)));
        harness.run_until_idle();
        assert_eq!(rows(&harness), left, "{name}");
    }
    assert_eq!(receive(&mut harness, "cells/gone", u64::MAX), Err(Code::FailedPrecondition));
    assert_eq!(receive(&mut harness, "orders/gone", u64::MAX), Ok(()));
    harness.restarted(Limits::default());
}

#[test]
fn requests_and_messages_to_an_erased_tenant_are_not_reported_as_without_effect() {
    let mut harness = Harness::new(Limits::default());
    let session = harness.session();
    let write = |sequence| of_tenant("gone", set(session, sequence, "cell", b"1"));
    harness.execute(create_tenant(session, 1, "gone"));
    assert_eq!(was_repeated(&harness.execute(write(2))), Ok(false));
    erase(&mut harness, "gone");
    let token = harness.token();
    harness.inputs.push(Input::RequestStatus(token, id(session, 2), "gone".to_owned()));
    harness.run_until_idle();
    assert_eq!(harness.host.request_statuses[&token], RequestStatus::Forgotten);
    assert!(matches!(harness.execute(write(3)), Reply::Refused(it) if it.is_tenant_erased()));

    let outbox = Outbox { skipped: 1, ..Outbox::default() };
    let batch = MessageBatch { outbox, ..MessageBatch::default() };
    let skip = DeliveryCommand::new("", Operation::Receive(batch));
    assert_eq!(execute_for(&mut harness, "gone", &skip).unwrap().receipts[0].refusal, "UNKNOWN");
}
