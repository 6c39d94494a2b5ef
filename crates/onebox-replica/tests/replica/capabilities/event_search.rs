//! A reader of events skips the entries that cannot have events of its tenant.

use onebox_replica::Limits;
use onebox_replica::capabilities::events::{
    EventPosition, PageRequest, PageSearch, SearchStep, SearchedReplica,
};
use onebox_replica::capabilities::moves::Residence;
use onebox_service::TenantId;
use onebox_store::LogIndex;

use crate::harness::{Harness, create_tenant, of_tenant, set};

impl SearchedReplica for Harness {
    fn published(&self) -> LogIndex {
        self.replica.view().position().index
    }
    fn unreadiness(&self) -> Option<String> {
        None
    }
    fn is_fenced(&self) -> bool {
        false
    }
}

/// Returns the first entry that a search from the beginning reads, if it reads any.
fn first_read(harness: &Harness, tenant: TenantId) -> Option<LogIndex> {
    let (after, residence) = (EventPosition::after(LogIndex(0)), Residence::default());
    let request = PageRequest { tenant, residence, after, limit: 1, bytes: 1, wait_until: 0 };
    let search = PageSearch::new(0, request);
    assert!(search.is_far_behind(harness.published()));
    match search.skip(harness.replica.view()).unwrap().step(0, harness).unwrap() {
        SearchStep::Read(first, _) => Some(first),
        SearchStep::Page(page) if page.is_at_end => None,
        other => panic!("{other:?}"),
    }
}

#[test]
fn the_first_read_of_a_new_tenant_begins_at_its_creation() {
    let mut harness = Harness::new(Limits::default());
    let session = harness.session();
    (0..300).for_each(|_| harness.set(session, "a", b""));
    let created = harness.published().next();
    harness.execute(create_tenant(session, 1, "new"));
    assert_eq!(first_read(&harness, TenantId(2)), None, "the tenant has no events");
    harness.execute(of_tenant("new", set(session, 2, "a", b"")));
    let harness = harness.restarted(Limits::default());
    assert_eq!(first_read(&harness, TenantId(2)), Some(created));
    assert_eq!(first_read(&harness, TenantId::DEFAULT), Some(LogIndex(1)));
}
