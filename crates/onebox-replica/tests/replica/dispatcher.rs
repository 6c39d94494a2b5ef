//! The backlog of one tenant does not delay the deliveries of another one.

use std::sync::Arc;

use onebox_replica::dispatcher::{Dispatcher, DispatcherConfig};
use onebox_service::message::MessageSent;
use onebox_service::{Address, TenantId, Time};
use onebox_store::memory::MemoryDisk;
use onebox_store::state::{Chain, State, StateOptions, View};
use onebox_store::{NodeId, Term};

use crate::service::{Cells, Replay};

/// Commits an entry with one message to each of these many destinations.
fn send(state: &mut State, tenant: TenantId, destinations: usize) -> View {
    for number in 0..destinations {
        let to = Address::new("cells", &format!("nobody-{number}"));
        MessageSent { to, ..MessageSent::default() }.enqueue(state, tenant, Time(1)).unwrap();
    }
    state.seal_entry(Chain::default());
    state.commit_entry(state.applied().index.next(), Term(1), Time(1));
    state.publish()
}

#[test]
fn a_message_leaves_in_the_next_poll_although_ten_thousand_others_hang() {
    let (cache_bytes, flush_bytes_target) = (1 << 20, 1 << 30);
    let options = StateOptions { cache_bytes, hash_seed: 1, flush_bytes_target, node: NodeId(1) };
    let (mut state, _) = State::open(Arc::new(MemoryDisk::new()), options).unwrap();
    let mut dispatcher =
        Dispatcher::new(&Cells(Replay::Correct), DispatcherConfig::default(), true);
    let mut poll = |view: &View| {
        let mut tenants = Vec::new();
        dispatcher.poll(0, view, &mut |task, _| tenants.push(task.tenant.0)).unwrap();
        tenants
    };
    let view = send(&mut state, TenantId(2), 10_000);
    assert!(!poll(&view).is_empty());
    (0..3).for_each(|_| assert_eq!(poll(&view), [0; 0], "no action has ended"));
    assert_eq!(poll(&send(&mut state, TenantId(3), 1)), [3]);
}
