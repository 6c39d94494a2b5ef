//! Races whose winner is the future with the earliest input, also if the function awaits them late.
//!
//! A future of the author can only be polled. A race therefore hides the later inputs from it.

use std::future::poll_fn;
use std::pin::pin;
use std::task::Poll;

use super::error::{DEADLINE_PASSED, FlowResult};
use super::flow::Flow;
use super::step::{Either, first};
use crate::{Code, Duration, Refusal, Time};

impl Flow<'_> {
    /// Waits for one of two futures, and drops the other. The future whose input came first wins. A
    /// dropped call still takes effect, and a dropped wait consumes no signal.
    pub async fn first<L: Future, R: Future>(
        &self,
        left: L,
        right: R,
    ) -> Either<L::Output, R::Output> {
        let mut race = pin!(first(left, right));
        let mut seen = 0;
        poll_fn(|context| {
            loop {
                let unread = self.received.borrow().unread.range(seen..).next().copied();
                let Some(input) = unread.filter(|it| self.received.borrow().is_visible(*it)) else {
                    return race.as_mut().poll(context);
                };
                seen = input + 1;
                if let Poll::Ready(winner) = self.up_to(input, || race.as_mut().poll(context)) {
                    return Poll::Ready(winner);
                }
            }
        })
        .await
    }

    /// Waits for `work`, but not longer than `duration`. Calls that `work` has begun continue.
    ///
    /// # Errors
    /// DEADLINE_EXCEEDED.
    pub fn within<F: Future>(
        &self,
        duration: Duration,
        work: F,
    ) -> impl Future<Output = FlowResult<F::Output>> {
        let sleep = self.take_sleep(|now| Time(now.0.saturating_add(duration.to_micros())));
        self.effects.borrow_mut().mark_deadline(sleep);
        let race = first(work, self.await_sleep(sleep));
        async move {
            let mut race = pin!(race);
            let winner = poll_fn(|context| {
                let deadline = self.received.borrow().results.get(&sleep).map(|it| it.number);
                self.up_to(deadline.unwrap_or(u64::MAX), || race.as_mut().poll(context))
            });
            match winner.await {
                Either::Left(result) => Ok(result),
                Either::Right(()) => {
                    Err(Refusal::platform(Code::DeadlineExceeded, DEADLINE_PASSED).into())
                }
            }
        }
    }

    /// Runs `poll` without the unread inputs after this entry.
    fn up_to<T>(&self, last: u64, poll: impl FnOnce() -> T) -> T {
        let outer = self.received.borrow().last_visible;
        self.received.borrow_mut().last_visible = Some(outer.map_or(last, |it| it.min(last)));
        let result = poll();
        self.received.borrow_mut().last_visible = outer;
        result
    }
}
