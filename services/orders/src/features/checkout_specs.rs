//! The specs of `Checkout`: a refusal and a cancel at each of its waits.

use onebox::prelude::*;

use super::given;
use crate::*;

const SEED: u64 = 1;
/// The id of the order, and the first random number of `SEED`.
const REFERENCE: &str = "order-1-2f9b6e9f358a212e";
const CANCEL: CancelCheckoutRequest = CancelCheckoutRequest { run: 1 };
const STOCK: inventory::ReserveResponse = inventory::ReserveResponse { reservation: 7 };
const SLOT: capacity::ReserveResponse = capacity::ReserveResponse { reservation: 8, until: None };
const HOLD: ledger::TransferResponse = ledger::TransferResponse { at: None };
const CONFIRM: capacity::ConfirmRequest = capacity::ConfirmRequest { reservation: 8 };
const RELEASE: capacity::ReleaseRequest = capacity::ReleaseRequest { reservation: 8 };

pub(super) fn all() -> Vec<Spec> {
    let confirmed = posting("an order with its reservations and its charge is confirmed")
        .then_response(post(), ledger::PostTransferResponse {})
        .records([OrderConfirmed { order: 1 }])
        .completes::<Checkout>(Charge { id: "ch_1".into() });
    let invalid = spec("a checkout needs a card")
        .when(CheckoutRequest { purchase: Some(given::purchase()), card: String::new() })
        .refused(Refusal::platform(Code::InvalidArgument, ""));
    [confirmed, invalid].into_iter().chain(refusals()).chain(cancels()).collect()
}

fn refusals() -> Vec<Spec> {
    vec![
        reserving("without stock, later reservations are released and no card is charged")
            .then_refusal(stock(), inventory::NotEnoughAvailable::KIND)
            .then_response(slot(), SLOT)
            .then_response(hold(), HOLD)
            .voids_hold()
            .releases_slot()
            .rejects(inventory::NotEnoughAvailable::KIND),
        with_stock("without a slot, the money and the stock are released")
            .then_refusal(slot(), capacity::NotEnoughCapacity::KIND)
            .then_response(hold(), HOLD)
            .voids_hold()
            .releases_stock()
            .rejects(capacity::NotEnoughCapacity::KIND),
        with_slot("without the accounts in the ledger, no card is charged")
            .then_refusal(hold(), ledger::UnknownAccount::KIND)
            .releases_slot()
            .releases_stock()
            .rejects(ledger::UnknownAccount::KIND),
        charging("a declined card releases everything")
            .then_refusal(charge(), "http.402: declined")
            .reverses_charge()
            .releases_all()
            .rejects("http.402"),
        charging("a charge with an unknown outcome is reversed")
            .then_deadline(charge())
            .reverses_charge()
            .releases_all()
            .rejects("DEADLINE_EXCEEDED"),
        charging("an order is not rejected while its charge may stand")
            .then_deadline(charge())
            .calls(reversal())
            .then_deadline(reversal())
            .parks::<Checkout>(),
        confirming("an order whose slot has expired is refunded")
            .then_refusal(CONFIRM, capacity::UnknownReservation::KIND)
            .reverses_charge()
            .voids_hold()
            .calls(RELEASE)
            .then_refusal(RELEASE, capacity::UnknownReservation::KIND)
            .releases_stock()
            .rejects(capacity::UnknownReservation::KIND),
        posting("an order whose hold has expired is refunded")
            .then_refusal(post(), ledger::NothingHeld::KIND)
            .reverses_charge()
            .finds_no_hold()
            .releases_slot()
            .releases_stock()
            .rejects(ledger::NothingHeld::KIND),
    ]
}

fn cancels() -> [Spec; 6] {
    [
        reserving("a cancel releases the reservations that are under way")
            .then_request(CANCEL)
            .then_response(stock(), STOCK)
            .then_response(slot(), SLOT)
            .then_response(hold(), HOLD)
            .releases_all(),
        with_stock("a cancel after the first reservation releases all three")
            .then_request(CANCEL)
            .then_response(slot(), SLOT)
            .then_response(hold(), HOLD)
            .releases_all(),
        with_slot("a cancel before the last reservation charges no card")
            .then_request(CANCEL)
            .then_response(hold(), HOLD)
            .releases_all(),
        charging("a cancel reverses a charge without waiting for its result")
            .then_request(CANCEL)
            .calls(reversal())
            .then_refusal(charge(), "http.402: reversed")
            .then_response(reversal(), Reversal {})
            .releases_all(),
        confirming("a cancel after the charge refunds it")
            .then_request(CANCEL)
            .calls(reversal())
            .then_response(CONFIRM, capacity::ConfirmResponse {})
            .then_response(reversal(), Reversal {})
            .releases_all(),
        posting("a cancel during the last step returns the posted money")
            .then_request(CANCEL)
            .then_response(post(), ledger::PostTransferResponse {})
            .calls_and_gets(requests::return_card_payment(1, 900), Default::default())
            .reverses_charge()
            .finds_no_hold()
            .releases_slot()
            .releases_stock(),
    ]
    .map(|spec| spec.rejects("ABORTED"))
}

// Each of these functions continues the previous one up to the next wait.

fn reserving(name: &str) -> Spec {
    let started = spec(name)
        .when(CheckoutRequest { purchase: Some(given::purchase()), card: "visa".into() })
        .returns(CheckoutRun { run: 1, ..Default::default() })
        .records([given::placed()]);
    Spec { seed: Some(SEED), ..started }.calls(stock()).calls(slot()).calls(hold())
}

fn with_stock(name: &str) -> Spec {
    reserving(name).then_response(stock(), STOCK).records([given::STOCK])
}

fn with_slot(name: &str) -> Spec {
    with_stock(name).then_response(slot(), SLOT).records([given::SLOT])
}

fn charging(name: &str) -> Spec {
    with_slot(name).then_response(hold(), HOLD).records([given::MONEY]).calls(charge())
}

fn confirming(name: &str) -> Spec {
    charging(name).then_response(charge(), Charge { id: "ch_1".into() }).calls(CONFIRM)
}

fn posting(name: &str) -> Spec {
    confirming(name).then_response(CONFIRM, capacity::ConfirmResponse {}).calls(post())
}

/// The compensations that a spec expects.
trait Undoes: Into<Spec> {
    fn reverses_charge(self) -> Spec {
        self.into().calls_and_gets(reversal(), Reversal {})
    }

    fn voids_hold(self) -> Spec {
        self.into().calls_and_gets(void(), ledger::VoidTransferResponse {})
    }

    fn finds_no_hold(self) -> Spec {
        self.into().calls(void()).then_refusal(void(), ledger::NothingHeld::KIND)
    }

    fn releases_slot(self) -> Spec {
        self.into().calls_and_gets(RELEASE, capacity::ReleaseResponse {})
    }

    fn releases_stock(self) -> Spec {
        let cancel = inventory::CancelRequest { reservation: 7 };
        self.into().calls_and_gets(cancel, inventory::CancelResponse {})
    }

    fn releases_all(self) -> Spec {
        self.voids_hold().releases_slot().releases_stock()
    }

    fn rejects(self, refusal: &str) -> Spec {
        let rejected = OrderRejected { order: 1, refusal: refusal.into() };
        self.into().records([rejected]).fails::<Checkout>(refusal)
    }
}

impl Undoes for Spec {}

fn stock() -> inventory::ReserveRequest {
    requests::reserve_stock(1, &given::purchase())
}

fn slot() -> capacity::ReserveRequest {
    requests::reserve_slot(&given::purchase())
}

fn hold() -> ledger::TransferRequest {
    ledger::TransferRequest { from: "cards".into(), ..requests::hold_money(1, &given::purchase()) }
}

fn charge() -> CreateCharge {
    CreateCharge { reference: REFERENCE.into(), amount: 900, card: "visa".into() }
}

fn reversal() -> ReverseCharge {
    ReverseCharge { reference: REFERENCE.into() }
}

fn post() -> ledger::PostTransferRequest {
    ledger::PostTransferRequest { id: "order-1".into(), amount: None }
}

fn void() -> ledger::VoidTransferRequest {
    ledger::VoidTransferRequest { id: "order-1".into() }
}
