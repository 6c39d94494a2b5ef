//! Compacts the tenants that have moved, and feeds a rebuild from the streams of all partitions.

use std::collections::{BTreeMap, BTreeSet};

use onebox_copies::{
    Added, CompactedEvents, CompactedStream, CompactionError, CompactionOptions, Feeder, Moment,
    StreamTenant,
};
use onebox_replica::capabilities::migrations::ListedTenant;
use onebox_service::Fault;
use onebox_service::migration::progress::TenantProgress;

use super::{CompactedCopy, EQUAL, POWER_LOSS_OPERATIONS_MAX, Rehearsal};
use crate::random::Random;
use crate::report::archive_paths::ArchivePath;
use crate::report::verdict::Violation;
use crate::simulation::Simulation;
use crate::simulation::copies::restore::open;

const WHOLE: &str = "a moved tenant is compacted whole";

/// The encoded events of tenants, by the position of their stream and their id.
type Events = BTreeMap<(u32, u64), Vec<Vec<u8>>>;

impl Simulation {
    pub(crate) fn check_moved_tenants(&self, copies: Vec<CompactedCopy>) -> Result<(), Violation> {
        let random = &mut Random::stream(self.options.seed, "moved tenants", 0);
        let rehearsals =
            Vec::from_iter(copies.into_iter().map(|CompactedCopy { archive, partition }| {
                Rehearsal {
                    simulation: self,
                    archive,
                    partition,
                    keyring: self.erasures.keyring.newest(),
                }
            }));
        let before = streams(&rehearsals).map_err(failed)?;
        let mut joined = BTreeSet::new();
        for (at, (rehearsal, stream)) in (0..).zip(rehearsals.iter().zip(&before)) {
            let tenants = stream.tenants().values().filter(|it| can_be_joined(it, &before));
            joined.extend(tenants.map(|tenant| (at, tenant.id)));
            rehearsal.join(Moment::Entry(stream.index()), &before, random)?;
        }
        if joined.is_empty() {
            return Ok(());
        }
        self.count(ArchivePath::JoinedMove);
        let after = streams(&rehearsals).map_err(failed)?;
        let is_whole = |at: u32, id: u64| {
            let mut tenants = after[at as usize].tenants().values();
            tenants.any(|it| it.id == id && it.first_event == 1 && !it.has_moved)
        };
        if let Some((_, id)) = joined.iter().find(|(at, id)| !is_whole(*at, *id)) {
            return Err((WHOLE, format!("the tenant with the id {id} lacks its earlier events")));
        }
        check_rebuild(&after)
    }
}

impl Rehearsal<'_> {
    /// Joins the moved tenants, after an attempt that faults may interrupt.
    fn join(
        &self,
        until: Moment,
        streams: &[CompactedStream],
        random: &mut Random,
    ) -> Result<(), Violation> {
        let attempt = |operations, run| {
            let options =
                CompactionOptions { until, from_originals: false, run, part_bytes: 1 << 10 };
            self.attempt(operations, &mut |_| {}, |it| it.join_moved(options, streams))
        };
        self.begin_fault(random);
        let interrupted = attempt(Some(random.below(POWER_LOSS_OPERATIONS_MAX)), random.next_u64());
        self.archive.store.end_all_faults();
        match (interrupted, attempt(None, random.next_u64())) {
            (Err(error @ CompactionError::Refused(..)), _) | (_, Err(error)) => {
                Err((EQUAL, format!("after a move: {error:?}")))
            }
            (Ok(_) | Err(CompactionError::Fault(_)), Ok(_)) => Ok(()),
        }
    }
}

fn failed(fault: Fault) -> Violation {
    (WHOLE, fault.to_string())
}

fn streams(rehearsals: &[Rehearsal<'_>]) -> Result<Vec<CompactedStream>, Fault> {
    let newest = |Rehearsal { archive, partition, keyring, .. }: &Rehearsal<'_>| {
        let stream = CompactedStream::open(&open(archive, *partition)?, &keyring.keys(*partition));
        stream.map(|it| it.expect("the rehearsal has read its stream"))
    };
    rehearsals.iter().map(newest).collect()
}

/// Returns all parts of the streams that belong to the same tenant.
fn stays<'s>(tenant: &StreamTenant, streams: &'s [CompactedStream]) -> Vec<&'s StreamTenant> {
    let all = streams.iter().flat_map(|stream| stream.tenants().values());
    all.filter(|it| it.name == tenant.name).collect()
}

/// Returns true if the streams have each event from before the arrival of a tenant.
fn can_be_joined(tenant: &StreamTenant, streams: &[CompactedStream]) -> bool {
    let stays = stays(tenant, streams);
    let exists =
        |event: u64| stays.iter().any(|it| (it.first_event..=it.last_event).contains(&event));
    tenant.awaits_earlier_events && (1..tenant.first_event).all(exists)
}

/// Checks that a rebuild receives exactly the verified events of each tenant, although other
/// streams begin with the same events.
fn check_rebuild(streams: &[CompactedStream]) -> Result<(), Violation> {
    let mut expected = Events::new();
    let mut listings = Vec::new();
    for (at, stream) in (0..).zip(streams) {
        listings.push(Vec::from_iter(stream.tenants().values().map(|it| listed(it, streams))));
        let mut reader = stream.clone();
        while let Some(batch) = reader.next_batch().map_err(failed)? {
            if listed(&stream.tenants()[&batch.tenant()], streams).progress.is_some() {
                let events = batch.events.iter().map(|event| event.data().to_vec());
                expected.entry((at, batch.tenant().0)).or_default().extend(events);
            }
        }
    }
    if feed(&listings, streams)? == expected {
        return Ok(());
    }
    Err((WHOLE, "a rebuild receives other events than those of the joined stream".to_owned()))
}

/// Only a tenant whose other stays have ended awaits events. The checkpoints of the streams are not
/// one moment, so a tenant can be present in two of them, or in none.
fn listed(tenant: &StreamTenant, streams: &[CompactedStream]) -> ListedTenant {
    let has_ended = |it: &&StreamTenant| it.has_moved && it.last_event <= tenant.last_event;
    let is_last = stays(tenant, streams).into_iter().filter(|it| !has_ended(it)).count() == 1;
    ListedTenant {
        id: tenant.id,
        name: tenant.name.clone().unwrap_or_default(),
        progress: (is_last && !tenant.has_moved).then(TenantProgress::default),
        last_event: tenant.last_event,
    }
}

fn feed(listings: &[Vec<ListedTenant>], streams: &[CompactedStream]) -> Result<Events, Violation> {
    let mut feeder = Feeder::new(listings, usize::MAX);
    let sources = Vec::from_iter(streams.iter().cloned().map(CompactedEvents::new));
    (0..).zip(&sources).for_each(|(at, source)| feeder.expect_compacted(at, source));
    for (at, mut source) in (0..).zip(sources) {
        while !source.is_complete() {
            if let Added::Blocked(name) = feeder.add_compacted(at, &mut source).map_err(failed)? {
                return Err((WHOLE, format!("the rebuild of {name} waits for another stream")));
            }
        }
    }
    feeder.flush();
    let mut received = Events::new();
    while let Some((at, command)) = feeder.next_command() {
        for sent in command.replays {
            for event in sent.replay.events {
                received.entry((at, sent.tenant)).or_default().push(event.data);
            }
        }
    }
    Ok(received)
}
