//! Finds all events of a tenant that has moved, in the streams of the partitions that it has left.
//!
//! A *stay* is the part of a stream with the events of a tenant under one id. The name of the tenant
//! and the numbers of its events link the stays, so no rows of other partitions are needed.
//!
//! Invariant: the earlier streams keep their stays. A restore to an earlier moment, or a compaction
//! from the originals, loses the joined stream, and needs them again.

use std::collections::BTreeMap;

use onebox_replica::archive::stream::{CompactedStream, StreamTenant};
use onebox_service::compaction::StreamEvent;
use onebox_service::mutant::mutant;
use onebox_service::{Fault, TenantId};

/// The stays before the arrival of some tenants.
pub(super) struct EarlierStays<'s> {
    streams: &'s [CompactedStream],
    /// By the present id of each tenant. The oldest stay is first, and begins with event 1.
    chains: BTreeMap<TenantId, Vec<Stay<'s>>>,
}

#[derive(Clone, Copy)]
struct Stay<'s> {
    /// The position among the streams.
    stream: usize,
    tenant: &'s StreamTenant,
}

impl<'s> EarlierStays<'s> {
    /// Finds the tenants of `own` that await earlier events, and whose events `streams` has.
    pub(super) fn find(
        own: Option<&CompactedStream>,
        streams: &'s [CompactedStream],
    ) -> EarlierStays<'s> {
        let mut by_name = BTreeMap::<_, Vec<Stay<'_>>>::new();
        for (stream, other) in streams.iter().enumerate() {
            for tenant in other.tenants().values().filter(|it| it.first_event <= it.last_event) {
                by_name.entry(tenant.name.clone()).or_default().push(Stay { stream, tenant });
            }
        }
        let chains = own
            .into_iter()
            .flat_map(CompactedStream::tenants)
            .filter(|(_, tenant)| tenant.awaits_earlier_events)
            .filter_map(|(id, it)| Some((*id, chain(by_name.get(&it.name)?, it.first_event)?)));
        EarlierStays { streams, chains: chains.collect() }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.chains.is_empty()
    }

    pub(super) fn contains(&self, tenant: TenantId) -> bool {
        self.chains.contains_key(&tenant)
    }

    /// Passes the events of each tenant to `each`, in order and with the present id. One pass over
    /// a stream serves the first stays of all tenants, the next pass their second stays, and so on.
    pub(super) fn read<E: From<Fault>>(
        &self,
        mut each: impl FnMut(TenantId, Vec<StreamEvent>) -> Result<(), E>,
    ) -> Result<(), E> {
        let mut passes = BTreeMap::<_, BTreeMap<TenantId, TenantId>>::new();
        let skipped = usize::from(mutant("compaction omits the stay before a move"));
        for (present, chain) in &self.chains {
            for (depth, stay) in chain.iter().enumerate().skip(skipped) {
                let ids = passes.entry((depth, stay.stream)).or_default();
                ids.insert(TenantId(stay.tenant.id), *present);
            }
        }
        for ((_, stream), ids) in passes {
            let mut stream = self.streams[stream].clone();
            while let Some(batch) = stream.next_batch()?
                && let Some((former, present)) = ids.range(batch.tenant()..).next()
            {
                if *former == batch.tenant() {
                    each(*present, batch.events)?;
                }
            }
        }
        Ok(())
    }
}

/// Returns the fewest stays that have all events before `first_event`.
fn chain<'s>(stays: &[Stay<'s>], mut first_event: u64) -> Option<Vec<Stay<'s>>> {
    let mut chain = Vec::new();
    while first_event > 1 {
        let preceding = stays.iter().filter(|it| it.tenant.last_event + 1 == first_event);
        let longest = *preceding.min_by_key(|it| it.tenant.first_event)?;
        first_event = longest.tenant.first_event;
        chain.push(longest);
    }
    chain.reverse();
    Some(chain)
}
