//! The provider's own account of its charges and reversals.
//!
//! Invariant: a reference is charged at most once, and never after its reversal. A caller that
//! repeats a reference with another idempotency key shows in the records.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::DECLINED_CARD;

/// The body of `POST /v1/charges`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewCharge {
    /// The caller's name for the payment.
    pub reference: String,
    /// Cents.
    pub amount: u32,
    /// The token of the card.
    pub card: String,
}

/// The state of a charge.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Status {
    /// The card has paid.
    Paid,
    /// The card has paid, and has received the amount back.
    Refunded,
    /// The card has not paid.
    Declined,
    /// The card has not paid, because the reversal arrived first.
    Blocked,
}

/// A charge that the provider has decided.
#[derive(Debug, Clone, Serialize)]
pub struct Charge {
    /// The provider's name for the charge.
    pub id: String,
    /// The request.
    #[serde(flatten)]
    pub request: NewCharge,
    /// The current state.
    pub status: Status,
    /// The idempotency keys of its calls.
    pub keys: BTreeSet<String>,
}

/// All charges and reversals.
#[derive(Debug, Default)]
pub struct Records {
    /// By reference.
    charges: BTreeMap<String, Charge>,
    reversed: BTreeSet<String>,
}

impl Records {
    /// Decides a charge, or returns the one with its reference. `None` if that one differs.
    pub fn charge(&mut self, key: &str, request: &NewCharge) -> Option<&Charge> {
        let status = if self.is_reversed(&request.reference) {
            Status::Blocked
        } else if request.card == DECLINED_CARD {
            Status::Declined
        } else {
            Status::Paid
        };
        let id = format!("ch_{}", self.charges.len() + 1);
        let new = Charge { id, request: request.clone(), status, keys: BTreeSet::new() };
        let charge = self.charges.entry(request.reference.clone()).or_insert(new);
        if charge.request != *request {
            return None;
        }
        charge.keys.insert(key.to_owned());
        Some(charge)
    }

    /// Refunds the charge with this reference, or blocks it if it arrives later.
    pub fn reverse(&mut self, reference: &str) {
        self.reversed.insert(reference.to_owned());
        if let Some(charge) = self.charges.get_mut(reference)
            && charge.status == Status::Paid
        {
            charge.status = Status::Refunded;
        }
    }

    /// Returns all charges.
    pub fn charges(&self) -> Vec<Charge> {
        self.charges.values().cloned().collect()
    }

    pub(crate) fn is_reversed(&self, reference: &str) -> bool {
        self.reversed.contains(reference)
    }
}
