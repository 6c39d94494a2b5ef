//! The workload of `simulate`. Invariant: users list and pick up only their own parcels.

use std::sync::Arc;

use onebox::{Call, Caller, Random, Reader, Refusal, Service, Workload};

use crate::{
    AddLocker, AddLockerRequest, Deposit, DepositRequest, ListMyParcels, ListMyParcelsRequest,
    Lockers, PickUp, PickUpRequest, Reserve, ReserveRequest,
};

const USERS: [&str; 3] = ["ann", "bob", "eve"];

/// Users who reserve lockers for themselves. The id of a parcel begins with its recipient.
#[derive(Debug, Default)]
pub struct Recipients {
    caller: String,
    violation: Option<String>,
}

impl Recipients {
    fn check_own(&self, parcel: &str) -> Result<(), String> {
        if parcel.starts_with(&format!("{}-", self.caller)) {
            return Ok(());
        }
        Err(format!("the user {:?} has access to the parcel {parcel}", self.caller))
    }
}

impl Workload for Recipients {
    fn service(&self) -> Arc<dyn Service> {
        Arc::new(Lockers)
    }

    fn users(&self) -> Vec<Caller> {
        USERS.iter().map(|name| Caller::user(name, &[])).collect()
    }

    fn set_caller(&mut self, caller: &Caller) {
        self.caller.clone_from(&caller.name);
    }

    fn next_call(&mut self, _client: usize, random: &mut Random) -> Call {
        let own = format!("{}-{}", self.caller, random.below(5)).into();
        let any = format!("{}-{}", random.choose(&USERS), random.below(5)).into();
        match random.below(8) {
            0 => Call::write::<AddLocker>(&AddLockerRequest {}),
            1 | 2 => Call::write::<Reserve>(&ReserveRequest {
                parcel: own,
                recipient: self.caller.as_str().into(),
            }),
            3 => Call::write::<Deposit>(&DepositRequest { parcel: any }),
            4 | 5 => Call::write::<PickUp>(&PickUpRequest { parcel: any }),
            _ => Call::read::<ListMyParcels>(&ListMyParcelsRequest::default()),
        }
    }

    fn completed(&mut self, call: &Call, result: Result<&[u8], &Refusal>) {
        let list = result.ok().and_then(|response| call.response::<ListMyParcels>(response));
        for parcel in list.unwrap_or_default().parcels {
            if let Err(violation) = self.check_own(&parcel.id) {
                self.violation = Some(violation);
            }
        }
    }

    fn committed(&mut self, call: &Call, _response: &[u8]) -> Result<(), String> {
        let reserved = call.request::<Reserve>().map(|request| request.parcel);
        let picked_up = call.request::<PickUp>().map(|request| request.parcel);
        reserved.or(picked_up).map_or(Ok(()), |parcel| self.check_own(&parcel))
    }

    fn check_state(&self, _state: &Reader<'_>) -> Result<(), String> {
        self.violation.clone().map_or(Ok(()), Err)
    }
}
