//! Finds the outside calls that a failed run would leave in effect.
//!
//! A cancellation or an uncaught error skips the rest of the function, which may have had a refund.
//! No analysis of code can find each form of a refund, so this module counts calls instead.
//!
//! Invariant: a run fails only if each call before its error was refused, kept or undone. `undoWith`
//! undoes its own call. Any other call after the error undoes one call of each type at its endpoint,
//! unless its option `needs_undo: false` shows that it is no part of the books, or its texts
//! show that it concerns a call that has never taken effect.

use std::collections::{BTreeMap, BTreeSet};

use prost::encoding::{DecodeContext, decode_key, string};

use super::error::{DEADLINE_PASSED, FlowError};
use super::step::Received;
use crate::Code;
use crate::delivery::outside_call::CallEffect;
use crate::storage::person::envelope::is_envelope;
use crate::workflow::journal::{Entry, EntryKind};

/// The calls that the problem of a run names.
const LISTED_MAX: usize = 5;

#[derive(Default)]
pub(super) struct Effects {
    calls: Vec<Call>,
    /// The errors that the function has received, in their order.
    errors: Vec<Error>,
    /// The author has kept the effects of the calls before this position.
    kept: usize,
    /// The entries of the sleeps whose end is an error.
    deadlines: BTreeSet<u64>,
    /// The entries of the calls whose own compensation has begun.
    undone: BTreeSet<u64>,
    /// Such a compensation is running.
    is_undoing_one: bool,
    /// The number of calls before the newest attempt of a compensation.
    attempt: usize,
}

struct Call {
    number: u64,
    name: String,
    request: Vec<u8>,
    /// The number of inputs before the call.
    inputs: u64,
    endpoint: String,
    needs_undo: bool,
    /// It undoes a known call, and therefore no other one.
    is_reserved: bool,
    /// An operator has skipped its compensation, and has thus taken it over.
    is_taken_over: bool,
}

struct Error {
    refusal: String,
    reason: String,
    /// The number of calls before the error.
    calls: usize,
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
            self.calls.push(Call {
                number,
                name,
                request: step.data.clone(),
                inputs,
                endpoint,
                needs_undo,
                is_reserved: self.is_undoing_one,
                is_taken_over: false,
            });
        } else if !step.refusal.is_empty() {
            self.note_error(&step.refusal, &step.reason);
        }
    }

    pub(super) fn set_newest(&mut self, effect: CallEffect) {
        let call = self.calls.last_mut().expect("the step is noted");
        CallEffect { endpoint: call.endpoint, needs_undo: call.needs_undo } = effect;
    }

    pub(super) fn note_input(&mut self, input: &Entry) {
        if input.kind() == EntryKind::Cancel {
            let FlowError { refusal, reason, .. } = FlowError::cancelled();
            self.note_error(&refusal, &reason);
        } else if input.kind() == EntryKind::Result && self.deadlines.contains(&input.step) {
            self.note_error(Code::DeadlineExceeded.name(), DEADLINE_PASSED);
        } else if !input.refusal.is_empty() {
            self.note_error(&input.refusal, &input.reason);
        }
    }

    fn note_error(&mut self, refusal: &str, reason: &str) {
        let (refusal, reason) = (refusal.to_owned(), reason.to_owned());
        self.errors.push(Error { refusal, reason, calls: self.calls.len() });
    }

    pub(super) fn mark_deadline(&mut self, sleep: u64) {
        self.deadlines.insert(sleep);
    }

    /// `call` is the one call that the compensation undoes, if that is known.
    pub(super) fn begin_compensation(&mut self, call: Option<u64>) {
        self.undone.extend(call);
        self.is_undoing_one = call.is_some();
    }

    pub(super) fn begin_attempt(&mut self) {
        self.attempt = self.calls.len();
    }

    pub(super) fn skip_attempt(&mut self) {
        self.calls[self.attempt..].iter_mut().for_each(|it| it.is_taken_over = true);
    }

    pub(super) fn has_undoable_call(&self) -> bool {
        self.calls[self.kept..].iter().any(|it| it.needs_undo)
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
        // A function that has chosen its own refusal knew all results that it had received.
        let is_debt =
            |call: &Call| of_step.is_some() || !received.results.contains_key(&call.number);
        let is_open = |at: &usize| self.calls[*at].needs_undo && is_debt(&self.calls[*at]);
        Debts { calls: (self.kept..cleanup).filter(is_open).collect(), cleanup }
    }

    /// Returns the entries of the calls that are neither refused nor undone. One call can undo several
    /// different ones, as a refund undoes an authorization and its capture.
    pub(super) fn unpaid(&self, debts: &Debts, received: &Received) -> Vec<u64> {
        let may_count = |call: &&Call| {
            (call.is_taken_over || !received.was_refused(call.number))
                && !self.undone.contains(&call.number)
        };
        let (earlier, later) = self.calls.split_at(debts.cleanup);
        // The response to an undo can repeat its request.
        let sources =
            earlier.iter().chain(later.iter().filter(|it| !it.needs_undo)).filter(may_count);
        let result =
            |call: &Call| received.results.get(&call.number).map_or(&[][..], |it| &it.data);
        let known = Vec::from_iter(sources.flat_map(|it| [&it.request[..], result(it)]));
        let is_related = |call: &&Call| !has_only_other_texts(&call.request, &known);
        let cleanup = Vec::from_iter(later.iter().filter(may_count).filter(is_related));
        let mut counts = BTreeMap::<&str, usize>::new();
        let open = debts.calls.iter().map(|at| &self.calls[*at]).filter(may_count).filter(|call| {
            let is_undo =
                |it: &&&Call| it.endpoint == call.endpoint && it.needs_undo && !it.is_reserved;
            let count = counts.entry(&call.name).or_default();
            *count += 1;
            *count > cleanup.iter().filter(is_undo).count()
        });
        open.map(|call| call.number).collect()
    }

    /// Returns the problem of a run with the result of [`Effects::unpaid`].
    pub(super) fn problem(&self, unpaid: &[u64]) -> String {
        let calls = self.calls.iter().filter(|it| unpaid.contains(&it.number)).take(LISTED_MAX);
        let calls = Vec::from_iter(calls.map(|it| format!("`{}` (entry {})", it.name, it.number)));
        format!(
            "the run has failed, and no cleanup has undone its call {}; undo it at the provider, \
             unless a later entry of `workflows show` has done that, and `skip`; in the code, add \
             `undoWith`, or give a call that stays the option `needs_undo: false`",
            calls.join(", ")
        )
    }
}

/// Returns true if a request consists of texts, none of which occurs in the known messages.
fn has_only_other_texts(mut request: &[u8], known: &[&[u8]]) -> bool {
    let is_readable = !request.is_empty() && !is_envelope(request);
    while is_readable && !request.is_empty() {
        let mut text = String::new();
        let is_text = decode_key(&mut request).is_ok_and(|(_, wire_type)| {
            string::merge(wire_type, &mut text, &mut request, DecodeContext::default()).is_ok()
        });
        let is_text = is_text && !text.is_empty() && !text.contains(char::is_control);
        if !is_text || known.iter().any(|it| String::from_utf8_lossy(it).contains(&text)) {
            return false;
        }
    }
    is_readable
}
