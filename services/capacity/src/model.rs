//! A reference model for simulations. It repeats each successful request without events and tables.

use std::collections::BTreeMap;

use onebox::Call;

use crate::*;

#[derive(Debug, Clone, Default)]
pub(crate) struct Model {
    pools: Vec<NewPool>,
    /// The lines of each reservation, and whether it is confirmed.
    reservations: BTreeMap<u64, (Vec<Line>, bool)>,
}

impl Model {
    /// Executes a request. Returns `None` if the service should have refused it.
    pub(crate) fn execute(&mut self, call: &Call, response: &[u8]) -> Option<()> {
        if let Some(DefinePoolsRequest { mut pools }) = call.request::<DefinePools>() {
            pools.retain(|new| self.pools.iter().all(|known| known.pool != new.pool));
            self.pools.extend(pools);
        } else if let Some(ResizeRequest { pool, capacity, .. }) = call.request::<Resize>() {
            self.pools.iter_mut().find(|known| known.pool == pool)?.capacity = capacity;
        } else if let Some(ReserveRequest { lines, .. }) = call.request::<Reserve>() {
            let id = call.response::<Reserve>(response)?.reservation;
            self.reservations.insert(id, (lines, false)).is_none().then_some(())?;
        } else if let Some(ConfirmRequest { reservation }) = call.request::<Confirm>() {
            self.reservations.get_mut(&reservation)?.1 = true;
        } else if let Some(ReleaseRequest { reservation }) = call.request::<Release>() {
            self.reservations.remove(&reservation)?;
        } else if let Some(ExpireRequest { reservation }) = call.request::<Expire>() {
            self.reservations.remove(&reservation).filter(|(_, is_confirmed)| !is_confirmed)?;
        }
        self.pools.iter().all(|pool| self.taken(pool) <= pool.capacity).then_some(())
    }

    fn taken(&self, pool: &NewPool) -> i64 {
        let lines = self.reservations.values().flat_map(|(lines, _)| lines);
        lines.filter(|line| line.pool == pool.pool).map(|line| line.quantity).sum()
    }
}
