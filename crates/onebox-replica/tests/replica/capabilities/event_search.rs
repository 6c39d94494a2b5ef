//! A reader of events skips the entries that cannot have events of its tenant.

use onebox_replica::Limits;
use onebox_replica::capabilities::events::{
    Entries, EventPosition, PageRequest, PageSearch, SearchStep, SearchedReplica, find_entries,
};
use onebox_replica::capabilities::moves::Residence;
use onebox_service::keyspace::Direction;
use onebox_service::{Format, TenantId};
use onebox_store::LogIndex;

use super::formats::{of_build, with_build};
use crate::harness::{Harness, create_tenant, of_tenant, set};

const SMALL: TenantId = TenantId(2);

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

/// Returns the entries that a search from the beginning reads.
fn reads(harness: &Harness, tenant: TenantId) -> Vec<Entries> {
    let (after, residence) = (EventPosition::after(LogIndex(0)), Residence::default());
    let request = PageRequest { tenant, residence, after, limit: 1, bytes: 1, wait_until: 0 };
    let (mut search, mut reads) = (PageSearch::new(0, request), Vec::new());
    loop {
        match search.step(0, harness).unwrap() {
            SearchStep::Skip(query) => search.skip(query.run(harness.replica.view()).ok()),
            SearchStep::Read(first, last) => {
                reads.push(first.0..=last.0);
                search.pass(last, 0);
            }
            SearchStep::Page(page) if page.is_at_end => return reads,
            other => panic!("{other:?}"),
        }
    }
}

/// Records an event of the small tenant, and then entries of its neighbor. Returns the first entry.
fn write(harness: &mut Harness, session: u64, others: usize) -> u64 {
    let (entry, sequence) = (harness.published().next(), harness.next());
    harness.execute(of_tenant("small", set(session, sequence, "a", b"")));
    (0..others).for_each(|_| harness.set(session, "a", b""));
    entry.0
}

#[test]
fn a_search_reads_only_the_ranges_with_events_of_its_tenant() {
    let mut harness = Harness::new(Limits::default());
    let session = harness.session();
    (0..20).for_each(|_| harness.set(session, "a", b""));
    let sequence = harness.next();
    harness.execute(create_tenant(session, sequence, "small"));
    assert_eq!(reads(&harness, SMALL), [], "the tenant has no events");
    // These ranges fill more than two pages.
    let ranges = (0..140).map(|round| {
        let first = write(&mut harness, session, if round % 7 == 0 { 3 } else { 0 });
        first..=write(&mut harness, session, if round == 139 { 20 } else { 4 })
    });
    let ranges = Vec::from_iter(ranges);
    let harness = harness.restarted(Limits::default());
    assert_eq!(reads(&harness, SMALL), ranges);

    let view = harness.replica.view();
    for entry in 1..=harness.published().0 {
        let before = ranges.iter().rfind(|it| *it.start() <= entry);
        let before = before.map(|it| *it.start()..=entry.min(*it.end()));
        assert_eq!(find_entries(view, SMALL, 1..=entry, Direction::Backward), Ok(before));
    }
}

#[test]
fn a_search_reads_all_entries_since_the_creation_in_which_an_older_format_has_events() {
    let mut harness = of_build(Format::V5);
    let (session, sequence) = (harness.session(), harness.next());
    let created = harness.published().next().0;
    harness.execute(create_tenant(session, sequence, "small"));
    write(&mut harness, session, 20);
    let all = created..=harness.published().0;
    assert_eq!(reads(&harness, SMALL), [all]);
    let mut harness = with_build(harness, Format::NEWEST);
    let [first, second] = [20, 20].map(|others| write(&mut harness, session, others));
    assert_eq!(reads(&harness, SMALL), [created..=first, second..=second]);
}
