//! Limits the rate of calls without a token, with the generic cell rate algorithm.
//!
//! Invariant: callers choose the name of the tenant, so each method also has a rate for all tenants
//! together. That rate bounds the memory, too.
//!
//! One address can use the whole rate, as a proxy must. The addresses that have sent little then
//! still have a reserve of the same size.

use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use onebox_service::MethodId;
use tokio::time::Instant;

use crate::bounds::client_address::ClientAddress;

/// The calls of this time may arrive at once.
const BURST: Duration = Duration::from_secs(1);
/// The number of tenants that can use their whole rate at the same time.
const BUSY_TENANTS_MAX: u32 = 10;
/// An address can use the reserve while it sends less than the rate divided by this number.
const MODEST_DIVISOR: u32 = 10;

#[derive(Default)]
pub(crate) struct PublicRate(Mutex<HashMap<MethodId, Schedule>>);

/// The times up to which the accepted calls of a method have used their rates.
struct Schedule {
    all: Instant,
    tenants: HashMap<String, Instant>,
    reserve: Instant,
    /// At the rate of a modest address.
    addresses: HashMap<Option<ClientAddress>, Instant>,
}

impl PublicRate {
    /// Counts a call, or returns false if it exceeds a rate.
    pub(crate) fn admits(
        &self,
        (method, tenant): (MethodId, &str),
        address: Option<ClientAddress>,
        rate: u32,
        now: Instant,
    ) -> bool {
        let mut methods = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let schedule = methods.entry(method).or_insert_with(|| {
            let (tenants, addresses) = Default::default();
            Schedule { all: now, tenants, reserve: now, addresses }
        });
        let interval = Duration::from_secs(1) / rate;
        let used = schedule.addresses.get(&address).map_or(now, |used| now.max(*used));
        let is_admitted = schedule.take_shared(tenant, interval, now)
            || (used < now + BURST && schedule.take_reserve(interval, now));
        if is_admitted {
            if schedule.addresses.len() == schedule.addresses.capacity() {
                schedule.addresses.retain(|_, used| *used > now);
            }
            let used = (used + interval * MODEST_DIVISOR).min(now + BURST * MODEST_DIVISOR);
            schedule.addresses.insert(address, used);
        }
        is_admitted
    }
}

impl Schedule {
    fn take_shared(&mut self, tenant: &str, interval: Duration, now: Instant) -> bool {
        let own = self.tenants.get(tenant).map_or(now, |used| now.max(*used)) + interval;
        let total = now.max(self.all) + interval / BUSY_TENANTS_MAX;
        if own.max(total) > now + BURST {
            return false;
        }
        if self.tenants.len() == self.tenants.capacity() {
            self.tenants.retain(|_, used| *used > now);
        }
        self.tenants.insert(tenant.to_owned(), own);
        self.all = total;
        true
    }

    fn take_reserve(&mut self, interval: Duration, now: Instant) -> bool {
        let next = now.max(self.reserve) + interval;
        let has_room = next <= now + BURST;
        self.reserve = if has_room { next } else { self.reserve };
        has_room
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_tenant_has_a_rate_and_invented_tenants_share_one() {
        let (rate, start) = (PublicRate::default(), Instant::now());
        let admitted = |tenant: &str, millis| {
            let now = start + Duration::from_millis(millis);
            (0..50).filter(|_| rate.admits((MethodId(0), tenant), None, 10, now)).count()
        };
        assert_eq!([admitted("a", 0), admitted("b", 0), admitted("a", 300)], [10, 10, 3]);
        assert_eq!((0..99).map(|name| admitted(&name.to_string(), 5_000)).sum::<usize>(), 100);
    }

    #[test]
    fn a_flood_from_one_address_leaves_the_reserve_to_the_others() {
        let (rate, start) = (PublicRate::default(), Instant::now());
        let admitted = |last: u8, calls, seconds| {
            let (address, now) =
                (ClientAddress::new([10, 0, 0, last].into()), start + BURST * seconds);
            (0..calls).filter(|_| rate.admits((MethodId(0), "a"), Some(address), 100, now)).count()
        };
        for second in 0..30 {
            assert_eq!(admitted(1, 5_000, second), 100);
            assert_eq!((2..22).map(|last| admitted(last, 5, second)).sum::<usize>(), 100);
        }
    }
}
