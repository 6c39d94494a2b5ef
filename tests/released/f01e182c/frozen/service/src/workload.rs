//! The workload of `simulate` and `stress`, which plays the provider, and the load of `demo`.

use std::sync::Arc;

use onebox::prelude::*;
use onebox::{Call, Load, ProviderCall, ProviderResponse, Random, Service, ServiceClient, Workload};

use crate::*;

#[derive(Default)]
pub struct Counts {
    counts: u32,
}

fn count() -> Call {
    Call::write::<Count>(&CountRequest { name: "a".into() })
}

impl Workload for Counts {
    fn service(&self) -> Arc<dyn Service> {
        Arc::new(Rental)
    }

    fn next_call(&mut self, _client: usize, random: &mut Random) -> Call {
        match random.below(4) {
            0 => Call::write::<Pay>(&PayRequest { amount: 5, card: random.choose(&["visa", "amex"]).into() }),
            1 => Call::read::<GetCounter>(&GetCounterRequest { name: "a".into() }),
            _ => count(),
        }
    }

    fn provide(&mut self, call: &mut ProviderCall, random: &mut Random) -> ProviderResponse {
        match call.request() {
            Some(CreateCharge { card, .. }) if card.as_str() == "visa" => {
                call.send_webhook::<ReceiveNotice>(&ReceiveNoticeRequest { r#type: "settled".into() });
                call.response(&Charge { id: random.next_u64().to_string().into() })
            }
            _ => call.refusal(402, "no funds"),
        }
    }

    fn committed(&mut self, call: &Call, _response: &[u8]) -> Result<(), String> {
        self.counts += u32::from(call.request::<Count>().is_some());
        Ok(())
    }

    fn check_end(&self, state: &Reader<'_>) -> Result<(), String> {
        match state.counters().get("a").unwrap_or_default().value {
            value if value == self.counts => Ok(()),
            value => Err(format!("{value} of {} counts are stored", self.counts)),
        }
    }
}

impl Load for Counts {
    fn prepare(&mut self, rental: &ServiceClient) -> Result<(), String> {
        rental.call::<AddTool>(&tools::saw()).map(drop)
    }

    fn next_write(&mut self, _: &mut Random) -> Call {
        count()
    }

    fn count_writes(&self, rental: &ServiceClient) -> Result<u64, String> {
        let list = rental.call::<ListCounters>(&ListCountersRequest::default())?;
        Ok(list.counters.iter().map(|it| u64::from(it.value)).sum())
    }
}
