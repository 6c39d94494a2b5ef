//! The futures that a workflow awaits, and the inputs that complete them.
//!
//! Invariant: a future depends only on the inputs so far. The function receives them one at a time
//! in the order of the journal, so each replay sees the same winner of a race.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::future::poll_fn;
use std::marker::PhantomData;
use std::pin::{Pin, pin};
use std::task::{Context, Poll, Waker};

use prost::Message;

use super::error::{FlowError, FlowResult};
use super::flow::{Callable, Compensations};
use super::replay::stop;
use crate::workflow::journal::{Entry, EntryKind};
use crate::{Code, Refusal};

/// The inputs that the function has received.
#[derive(Default)]
pub(super) struct Received {
    /// By the number of their step.
    pub(super) results: BTreeMap<u64, Entry>,
    /// The other inputs, until a future takes them.
    pub(super) untaken: Vec<Entry>,
    /// The entries of the inputs that have completed no future.
    pub(super) unread: BTreeSet<u64>,
    /// A race hides the unread inputs after this entry.
    pub(super) last_visible: Option<u64>,
    /// A combinator may poll only the futures that were woken.
    pub(super) wakers: Vec<Waker>,
}

impl Received {
    pub(super) fn add(&mut self, input: Entry) {
        self.unread.insert(input.number);
        if input.kind() == EntryKind::Result {
            self.results.entry(input.step).or_insert(input);
        } else {
            self.untaken.push(input);
        }
        self.wakers.drain(..).for_each(Waker::wake);
    }

    pub(super) fn is_visible(&self, input: u64) -> bool {
        self.last_visible.is_none_or(|last| input <= last) || !self.unread.contains(&input)
    }

    /// Returns true if a call has certainly had no effect.
    pub(super) fn was_refused(&self, step: u64) -> bool {
        let failed = self.results.get(&step).filter(|result| !result.refusal.is_empty());
        failed.is_some_and(|it| !FlowError::new(&it.refusal, &it.reason).is_outcome_unknown())
    }

    /// Waits for the oldest input that meets a condition, and removes it.
    pub(super) fn take(
        received: &RefCell<Received>,
        is_wanted: impl Fn(&Entry) -> bool,
    ) -> impl Future<Output = Entry> {
        poll_fn(move |context| {
            let mut received = received.borrow_mut();
            let found = received
                .untaken
                .iter()
                .position(|it| is_wanted(it) && received.is_visible(it.number));
            let Some(position) = found else { return received.wait(context) };
            let input = received.untaken.remove(position);
            received.unread.remove(&input.number);
            Poll::Ready(input)
        })
    }

    fn wait<T>(&mut self, context: &Context<'_>) -> Poll<T> {
        self.wakers.push(context.waker().clone());
        Poll::Pending
    }
}

/// A call that is under way. Await it for its result. The call also happens if nothing awaits it.
#[must_use = "await the step, or its refusal goes unnoticed"]
pub struct Step<'f, T> {
    pub(super) received: &'f RefCell<Received>,
    pub(super) compensations: &'f Compensations,
    pub(super) number: u64,
    /// The tenant that the call names, if any.
    pub(super) tenant: String,
    pub(super) response: PhantomData<fn() -> T>,
}

impl<T: Message + Default + 'static> Step<'_, T> {
    /// Registers a compensation. If the run fails, onebox waits for the result of this call, and
    /// after a success calls the request that `undo` returns, in the same tenant.
    ///
    /// The run is parked if that request is refused, or if the outcome of this call is unknown.
    pub fn undo_with<R: Callable<V>, V>(self, undo: impl Fn(T) -> R + 'static) -> Self {
        self.register(undo, |_| false)
    }

    /// Like [`Step::undo_with`], but accepts a refusal that a schema declares. Use it to release a
    /// hold that may have expired.
    pub fn try_undo_with<R: Callable<V>, V>(self, undo: impl Fn(T) -> R + 'static) -> Self {
        // Only the name of a declared refusal has a package.
        self.register(undo, |error| error.refusal.contains('.'))
    }

    fn register<R: Callable<V>, V>(
        self,
        undo: impl Fn(T) -> R + 'static,
        is_accepted: fn(&FlowError) -> bool,
    ) -> Self {
        let number = self.number;
        let tenant = self.tenant.clone();
        self.compensations.add(Some(number), async move |flow| {
            match flow.step::<T>(number).await {
                Ok(response) => match flow.call_to_undo(&tenant, &undo(response)).await {
                    Err(error) if !is_accepted(&error) => Err(error),
                    Ok(_) | Err(_) => Ok(()),
                },
                Err(error) if error.is_outcome_unknown() => {
                    let reason = format!("the call in entry {number} may have taken effect");
                    Err(FlowError::new(Code::Unknown.name(), &reason))
                }
                Err(_) => Ok(()),
            }
        });
        self
    }
}

impl<T: Message + Default> Future for Step<'_, T> {
    type Output = FlowResult<T>;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<FlowResult<T>> {
        let mut received = self.received.borrow_mut();
        let arrived = received.results.get(&self.number).map(|result| result.number);
        let Some(input) = arrived.filter(|it| received.is_visible(*it)) else {
            return received.wait(context);
        };
        received.unread.remove(&input);
        Poll::Ready(result_of(&received.results[&self.number]))
    }
}

fn result_of<T: Message + Default>(entry: &Entry) -> FlowResult<T> {
    check_success(entry).map(|()| data_of(entry))
}

pub(super) fn check_success(entry: &Entry) -> FlowResult<()> {
    match &entry.refusal[..] {
        "" => Ok(()),
        refusal => Err(FlowError::new(refusal, &entry.reason)),
    }
}

pub(super) fn data_of<T: Message + Default>(entry: &Entry) -> T {
    T::decode(&entry.data[..]).unwrap_or_else(|error| {
        let message = format!(
            "this build cannot read entry {} of the journal: {error}; restore the earlier type",
            entry.number
        );
        stop(Refusal::platform(Code::FailedPrecondition, message))
    })
}

/// The result of [`first`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Either<L, R> {
    /// The result of the first argument.
    Left(L),
    /// The result of the second argument.
    Right(R),
}

/// Like [`Flow::first`](super::Flow::first), but `left` wins if both are ready, whichever input came
/// first.
pub async fn first<L: Future, R: Future>(left: L, right: R) -> Either<L::Output, R::Output> {
    let (mut left, mut right) = (pin!(left), pin!(right));
    poll_fn(|context| match left.as_mut().poll(context) {
        Poll::Ready(result) => Poll::Ready(Either::Left(result)),
        Poll::Pending => right.as_mut().poll(context).map(Either::Right),
    })
    .await
}
