//! The bounded queue of attempts that are not executed yet.

use std::collections::VecDeque;

use onebox_service::attempt::{Attempt, Command};
use onebox_service::buggify::buggify;

use crate::input::Token;
use crate::limits::Limits;

/// Estimated bytes of an attempt in memory, without its variable parts.
const ATTEMPT_OVERHEAD_BYTES: usize = 256;

/// Attempts in order of arrival, limited in number and bytes.
#[derive(Debug, Default)]
pub(crate) struct Queue {
    attempts: VecDeque<(Token, Attempt)>,
    bytes: usize,
}

impl Queue {
    /// Adds an attempt. Returns its token as the error if the queue is full.
    pub(crate) fn push(
        &mut self,
        token: Token,
        attempt: Attempt,
        limits: &Limits,
    ) -> Result<(), Token> {
        let bytes = self.bytes + attempt_bytes(&attempt);
        if self.attempts.len() >= limits.queue_requests_max
            || bytes > limits.queue_bytes_max
            || buggify("the queue seems full", 256)
        {
            return Err(token);
        }
        self.bytes = bytes;
        self.attempts.push_back((token, attempt));
        Ok(())
    }

    /// Removes the oldest attempt.
    pub(crate) fn pop(&mut self) -> Option<(Token, Attempt)> {
        let (token, attempt) = self.attempts.pop_front()?;
        self.bytes -= attempt_bytes(&attempt);
        Some((token, attempt))
    }

    /// Returns up to `count` commands, without the `skipped` oldest ones.
    pub(crate) fn commands(&self, skipped: usize, count: usize) -> Vec<Command> {
        let attempts = self.attempts.iter().skip(skipped).take(count);
        attempts.map(|(_, attempt)| attempt.command.clone()).collect()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.attempts.is_empty()
    }

    pub(crate) fn len(&self) -> usize {
        self.attempts.len()
    }
}

fn attempt_bytes(attempt: &Attempt) -> usize {
    let variable = match &attempt.command {
        Command::Call { tenant, body, key, .. } => {
            tenant.len() + body.len() + key.as_ref().map_or(0, String::len)
        }
        Command::Delivery { tenant, body } => tenant.len() + body.len(),
        Command::CreateTenant { name } | Command::PlaceTenant { name, .. } => name.len(),
        Command::OpenSession | Command::TouchSession | Command::Withdraw => 0,
    };
    ATTEMPT_OVERHEAD_BYTES + variable
}

#[cfg(test)]
mod tests {
    use onebox_service::attempt::{RequestId, Sequence, SessionId};
    use onebox_service::{MethodId, Time};

    use super::*;

    fn attempt(body_bytes: usize) -> Attempt {
        let id = RequestId { session: SessionId(1), sequence: Sequence(1), not_after: Time(0) };
        let command = Command::Call {
            tenant: String::new(),
            method: MethodId(0),
            body: vec![0; body_bytes],
            key: None,
            caller: onebox_service::ANONYMOUS.clone(),
        };
        Attempt { id, acknowledged_below: Sequence(0), command }
    }

    #[test]
    fn removed_and_rejected_attempts_do_not_count_towards_the_bytes() {
        let limits =
            Limits { queue_bytes_max: 2 * (ATTEMPT_OVERHEAD_BYTES + 100), ..Limits::default() };
        let mut queue = Queue::default();
        for round in 0..1000 {
            let mut push = |token, bytes| queue.push(Token(token), attempt(bytes), &limits);
            assert_eq!(push(1, 100), Ok(()), "round {round}");
            assert_eq!(push(2, 101), Err(Token(2)), "round {round}");
            assert_eq!(push(3, 100), Ok(()), "round {round}");
            assert_eq!(push(4, 0), Err(Token(4)), "round {round}");
            let popped =
                [queue.pop(), queue.pop(), queue.pop()].map(|next| next.map(|(token, _)| token));
            assert_eq!(popped, [Some(Token(1)), Some(Token(3)), None], "first in, first out");
        }
        assert_eq!((queue.bytes, queue.len(), queue.is_empty()), (0, 0, true));
    }

    #[test]
    fn names_and_keys_count_towards_the_bytes_and_empty_attempts_towards_the_number() {
        let limits = Limits {
            queue_requests_max: 3,
            queue_bytes_max: 4 * ATTEMPT_OVERHEAD_BYTES,
            ..Limits::default()
        };
        let mut queue = Queue::default();
        let with = |command| Attempt { command, ..attempt(0) };
        let long_name = Command::CreateTenant { name: "n".repeat(4 * ATTEMPT_OVERHEAD_BYTES) };
        assert_eq!(queue.push(Token(1), with(long_name), &limits), Err(Token(1)));
        let long_key = Command::Call {
            tenant: String::new(),
            method: MethodId(0),
            body: Vec::new(),
            key: Some("k".repeat(1000)),
            caller: onebox_service::ANONYMOUS.clone(),
        };
        assert_eq!(queue.push(Token(2), with(long_key), &limits), Err(Token(2)));
        for number in 3..6 {
            assert_eq!(queue.push(Token(number), with(Command::TouchSession), &limits), Ok(()));
        }
        assert_eq!(queue.push(Token(6), with(Command::OpenSession), &limits), Err(Token(6)));
    }

    #[test]
    fn commands_skips_the_oldest_attempts() {
        let mut queue = Queue::default();
        for bytes in 0..5 {
            assert_eq!(queue.push(Token(0), attempt(bytes), &Limits::default()), Ok(()));
        }
        let sizes = |skipped, count| -> Vec<usize> {
            let sizes = queue.commands(skipped, count).into_iter().map(|command| match command {
                Command::Call { body, .. } => body.len(),
                other => panic!("unexpected command {other:?}"),
            });
            sizes.collect()
        };
        assert_eq!((sizes(1, 2), sizes(3, 9), sizes(9, 9)), (vec![1, 2], vec![3, 4], vec![]));
    }
}
