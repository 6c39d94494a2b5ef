//! Finds the outside calls that a failed run would leave in effect.
//!
//! A cancellation or an uncaught error skips the rest of the function, which may have had a refund.
//! No analysis of code can find each form of a refund, so this module counts calls instead.
//!
//! Invariant: a run fails only if the calls before its error were refused, kept or undone. A call
//! counts as undone if the run has made another call to its endpoint after the error.

use std::collections::BTreeMap;

use super::error::{DEADLINE_PASSED, FlowError};
use super::step::Received;
use crate::Code;
use crate::workflow::journal::{Entry, EntryKind};

#[derive(Default)]
pub(super) struct Effects {
    calls: Vec<Call>,
    /// The errors that the function has received, in their order.
    errors: Vec<Error>,
    /// The author has kept the effects of the calls before this position.
    kept: usize,
}

struct Call {
    number: u64,
    name: String,
    /// The number of inputs before the call.
    inputs: u64,
    endpoint: String,
    needs_undo: bool,
}

struct Error {
    refusal: String,
    reason: String,
    /// The number of calls before the error.
    calls: usize,
    /// The position of the call that has failed.
    of_call: Option<usize>,
}

/// The calls that need an undo, by their positions. Each call from `cleanup` on can undo one.
pub(super) struct Debts {
    calls: Vec<usize>,
    cleanup: usize,
}

impl Effects {
    pub(super) fn note_step(&mut self, step: &Entry) {
        if step.kind() == EntryKind::Call {
            let Entry { number, inputs, needs_undo, .. } = *step;
            let (name, endpoint) = (step.name.clone(), step.endpoint.clone());
            self.calls.push(Call { number, name, inputs, endpoint, needs_undo });
        } else if !step.refusal.is_empty() {
            self.note_error(&step.refusal, &step.reason, None);
        }
    }

    pub(super) fn note_input(&mut self, input: &Entry) {
        let call = self.calls.binary_search_by_key(&input.step, |it| it.number).ok();
        if input.kind() == EntryKind::Cancel {
            let FlowError { refusal, reason, .. } = FlowError::cancelled();
            self.note_error(&refusal, &reason, None);
        } else if input.kind() == EntryKind::Result && call.is_none() {
            self.note_error(Code::DeadlineExceeded.name(), DEADLINE_PASSED, None);
        } else if !input.refusal.is_empty() {
            self.note_error(&input.refusal, &input.reason, call);
        }
    }

    fn note_error(&mut self, refusal: &str, reason: &str, of_call: Option<usize>) {
        let (refusal, reason) = (refusal.to_owned(), reason.to_owned());
        self.errors.push(Error { refusal, reason, calls: self.calls.len(), of_call });
    }

    pub(super) fn keep(&mut self) {
        self.kept = self.calls.len();
    }

    /// Returns true if a call from before the newest of so many inputs has no result. Its result could
    /// have come first, and could have led to other calls.
    pub(super) fn has_overtaken_call(&self, inputs: u64, received: &Received) -> bool {
        self.calls.iter().any(|it| it.inputs < inputs && !received.results.contains_key(&it.number))
    }

    /// Returns the debts of a function that has just ended with an error.
    pub(super) fn debts(&self, error: &FlowError, received: &Received) -> Debts {
        let is_same = |it: &&Error| (&it.refusal, &it.reason) == (&error.refusal, &error.reason);
        let of_step = self.errors.iter().rev().find(is_same);
        let cleanup = of_step.map_or(self.calls.len(), |it| it.calls);
        let refused = of_step.and_then(|it| it.of_call).map(|it| &self.calls[it]);
        let refused = refused.filter(|it| received.was_refused(it.number));
        let is_debt = |call: &Call| match of_step {
            // A provider that declines the confirmation of a payment has ended that payment.
            Some(_) => {
                refused.is_none_or(|it| it.endpoint != call.endpoint || it.name == call.name)
            }
            // The function has chosen its own refusal, and knew all results that it had received.
            None => !received.results.contains_key(&call.number),
        };
        let is_open = |at: &usize| self.calls[*at].needs_undo && is_debt(&self.calls[*at]);
        Debts { calls: (self.kept..cleanup).filter(is_open).collect(), cleanup }
    }

    /// Returns the entry and the name of each call that is neither refused nor undone. One call can
    /// undo several different ones, as a refund undoes an authorization and its capture.
    pub(super) fn unpaid(&self, debts: &Debts, received: &Received) -> Vec<(u64, String)> {
        let may_count = |call: &&Call| !received.was_refused(call.number);
        let mut counts = BTreeMap::<&str, usize>::new();
        let open = debts.calls.iter().map(|at| &self.calls[*at]).filter(may_count).filter(|call| {
            let cleanup = self.calls[debts.cleanup..].iter().filter(may_count);
            let undos = cleanup.filter(|it| it.endpoint == call.endpoint).count();
            let count = counts.entry(&call.name).or_default();
            *count += 1;
            *count > undos
        });
        open.map(|call| (call.number, call.name.clone())).collect()
    }
}

/// Returns the problem of a run with the result of [`Effects::unpaid`].
pub(super) fn problem(unpaid: &[(u64, String)]) -> String {
    let [(number, name), others @ ..] = unpaid else { unreachable!("a call is unpaid") };
    let others =
        if others.is_empty() { String::new() } else { format!(", and {} more", others.len()) };
    format!(
        "the run has failed, and no cleanup has undone its call `{name}` (entry {number}{others}); \
         undo it at the provider if necessary, and `skip`; in the code, add `undoWith`, or give the \
         call the option `needs_undo: false`"
    )
}
