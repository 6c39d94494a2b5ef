//! The workload of `orders simulate`. It replaces the three other services and the payment provider,
//! refuses random steps, and cancels checkouts.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use onebox::prelude::*;
use onebox::{Call, ProviderCall, ProviderResponse, Random, SentMessage, Service, Workload};

use crate::features::given;
use crate::*;

/// The customer of all checkouts, and of no other orders.
const CARD_HOLDER: &str = "card holder";

/// Random orders, cancels, replies and shipments.
#[derive(Debug, Clone, Default)]
pub struct OrdersWorkload {
    /// The last id of a reservation. Stock and slots share the ids.
    reservation: u64,
    released: BTreeSet<u64>,
    /// The ids of the transfers that hold money.
    held: BTreeSet<String>,
    /// The ids of the posted transfers, without the returned ones.
    posted: BTreeSet<String>,
    /// The number of charges of each order, including refunded ones.
    charges: BTreeMap<u64, u32>,
    /// The orders whose charge is refunded or forbidden.
    reversed: BTreeSet<u64>,
    /// The order of the latest hold, charge or posting. A cancel of it is likely to come in time.
    active: u64,
}

impl Workload for OrdersWorkload {
    fn service(&self) -> Arc<dyn Service> {
        Arc::new(Orders)
    }

    fn next_call(&mut self, _client: usize, random: &mut Random) -> Call {
        if random.one_in(8) {
            let request = ListOrdersRequest { page_size: 2, ..ListOrdersRequest::default() };
            return Call::read::<ListOrders>(&request);
        }
        if random.one_in(2) {
            return Call::read::<GetSummary>(&GetSummaryRequest {});
        }
        if random.one_in(8) {
            let request = CancelCheckoutRequest { run: self.active };
            return Call::maybe_write::<CancelCheckout>(&request);
        }
        if random.one_in(2) {
            let purchase = Some(Purchase { customer: CARD_HOLDER.into(), ..given::purchase() });
            return Call::write::<Checkout>(&CheckoutRequest { purchase, card: "visa".into() });
        }
        Call::write::<PlaceOrder>(&PlaceOrderRequest { purchase: Some(given::purchase()) })
    }

    fn followed_event(&mut self, random: &mut Random) -> Option<Call> {
        let reservation = random.between(1, self.reservation + 1);
        let fulfilled = inventory::Fulfilled { reservation, items: Vec::new() };
        Some(Call::maybe_write::<MarkShipped>(&fulfilled))
    }

    fn respond(&mut self, message: &SentMessage, random: &mut Random) -> Outcome<Vec<u8>> {
        if let Some(inventory::CancelRequest { reservation }) = message.request() {
            self.released.insert(reservation);
        } else if let Some(capacity::ReleaseRequest { reservation }) = message.request() {
            self.released.insert(reservation);
        } else if let Some(ledger::VoidTransferRequest { id }) = message.request() {
            if !self.held.remove(&id) {
                return Err(nothing_held());
            }
        } else if random.one_in(10) {
            return Err(Refusal::platform(Code::FailedPrecondition, "exhausted or expired"));
        } else if let Some(ledger::PostTransferRequest { id, .. }) = message.request() {
            self.note_activity(&id);
            if !self.held.remove(&id) {
                return Err(nothing_held());
            }
            self.posted.insert(id);
        } else if let Some(ledger::TransferRequest { id, .. }) = message.request() {
            self.note_activity(&id);
            match id.strip_suffix("-return") {
                Some(original) => self.posted.remove(original),
                None => self.held.insert(id),
            };
        } else if message.request::<inventory::ReserveRequest>().is_some() {
            let reservation = self.next_reservation();
            return Ok(message.response(&inventory::ReserveResponse { reservation }));
        } else if message.request::<capacity::ReserveRequest>().is_some() {
            let reservation = self.next_reservation();
            return Ok(message.response(&capacity::ReserveResponse { reservation, until: None }));
        }
        Ok(Vec::new())
    }

    fn provide(&mut self, call: &mut ProviderCall, random: &mut Random) -> ProviderResponse {
        if let Some(ReverseCharge { reference }) = call.request() {
            self.reversed.extend(order_of_reference(&reference));
            return call.response(&Reversal {});
        }
        let CreateCharge { reference, .. } = call.request().expect("the schema has two calls");
        let order = self.note_activity(&reference);
        if self.reversed.contains(&order) || random.one_in(10) {
            return call.refusal(402, "declined");
        }
        *self.charges.entry(order).or_default() += 1;
        call.response(&Charge { id: reference })
    }

    /// Checks that a confirmed order is paid and has its reservations, and that a rejected order is
    /// not paid.
    fn check_state(&self, state: &Reader<'_>) -> Result<(), String> {
        let is_kept = |reservation| reservation > 0 && !self.released.contains(&reservation);
        for row in state.orders().all() {
            let is_paid = self.posted.contains(&order::code(row.id));
            let has_all = is_kept(row.stock_reservation) && is_kept(row.slot_reservation);
            let is_consistent = match row.state() {
                State::Pending => row.replies <= order::RESERVATIONS,
                State::Confirmed | State::Shipped => is_paid && has_all,
                State::Rejected => !is_paid,
            };
            if !is_consistent {
                return Err(format!("{row:?}; paid: {is_paid}; has stock and slot: {has_all}"));
            }
            self.check_card(&row)?;
        }
        Ok(())
    }

    /// Checks that each order is decided, and that only confirmed orders keep a reservation.
    fn check_end(&self, state: &Reader<'_>) -> Result<(), String> {
        self.check_state(state)?;
        let mut known = self.released.clone();
        for row in state.orders().all() {
            match row.state() {
                State::Pending => return Err(format!("{row:?} stays pending")),
                State::Confirmed | State::Shipped => {
                    known.extend([row.stock_reservation, row.slot_reservation]);
                }
                State::Rejected => {}
            }
        }
        if let Some(leaked) = (1..=self.reservation).find(|id| !known.contains(id)) {
            return Err(format!("reservation {leaked} is kept without a confirmed order"));
        }
        self.held.first().map_or(Ok(()), |id| Err(format!("transfer {id} still holds money")))
    }
}

impl OrdersWorkload {
    /// Checks that a confirmed checkout is charged once, and a rejected one never or with a refund.
    fn check_card(&self, row: &Order) -> Result<(), String> {
        let is_checkout = row.purchase.as_ref().is_some_and(|it| it.customer == CARD_HOLDER);
        let charges = self.charges.get(&row.id).copied().unwrap_or(0);
        let is_reversed = self.reversed.contains(&row.id);
        let is_consistent = match row.state() {
            State::Pending => true,
            State::Confirmed | State::Shipped => charges == u32::from(is_checkout) && !is_reversed,
            State::Rejected => charges == 0 || is_reversed,
        };
        if charges > 1 || !is_consistent {
            return Err(format!("{row:?}; charges: {charges}; reversed: {is_reversed}"));
        }
        Ok(())
    }

    /// Returns the order of a reference or of a transfer, and aims the next cancels at it.
    fn note_activity(&mut self, reference: &str) -> u64 {
        self.active = order_of_reference(reference).expect("the text names an order");
        self.active
    }

    fn next_reservation(&mut self) -> u64 {
        self.reservation += 1;
        self.reservation
    }
}

fn nothing_held() -> Refusal {
    let refusal = Refusal::platform(Code::FailedPrecondition, "the transfer holds nothing");
    Refusal { kind: ledger::NothingHeld::KIND, ..refusal }
}
