//! Limits the failed logins for an account, with the generic cell rate algorithm.
//!
//! An attempt counts from its start, so parallel ones gain nothing. A success takes it back.
//!
//! Invariant: one address cannot lock an account for the others, because it sustains only the rate
//! at which the limit of the account recovers.

use std::collections::HashMap;
use std::hash::{BuildHasher, Hash, RandomState};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

use crate::bounds::client_address::ClientAddress;
use crate::bounds::limits::{
    GUESS_INTERVAL, GUESSED_ACCOUNTS_MAX, GUESSES_PER_ACCOUNT_MAX, GUESSES_PER_ADDRESS_MAX,
};

#[derive(Default)]
pub(crate) struct Guesses {
    hasher: RandomState,
    counts: Mutex<Counts>,
}

#[derive(Default)]
struct Counts {
    /// The time at which all attempts with a hash are forgotten.
    used_until: HashMap<u64, Instant>,
    swept_at: Option<Instant>,
}

/// An attempt that counts as failed.
pub(crate) struct Guess([u64; 2]);

impl Guesses {
    /// Counts an attempt, or returns the time until the next one may begin.
    pub(crate) fn begin(
        &self,
        account: impl Hash,
        address: Option<ClientAddress>,
        now: Instant,
    ) -> Result<Guess, Duration> {
        let keys = [self.hasher.hash_one((&account, address)), self.hasher.hash_one(&account)];
        let Counts { used_until, swept_at } =
            &mut *self.counts.lock().unwrap_or_else(PoisonError::into_inner);
        if swept_at.is_none_or(|at| now >= at + GUESS_INTERVAL) {
            used_until.retain(|_, until| *until > now);
            *swept_at = Some(now);
        }
        let next =
            keys.map(|key| used_until.get(&key).map_or(now, |it| now.max(*it)) + GUESS_INTERVAL);
        let limits =
            [GUESSES_PER_ADDRESS_MAX, GUESSES_PER_ACCOUNT_MAX].map(|it| now + GUESS_INTERVAL * it);
        let wait = next[0].duration_since(limits[0]).max(next[1].duration_since(limits[1]));
        if !wait.is_zero() || used_until.len() >= GUESSED_ACCOUNTS_MAX {
            return Err(if wait.is_zero() { GUESS_INTERVAL } else { wait });
        }
        used_until.extend(keys.into_iter().zip(next));
        Ok(Guess(keys))
    }

    /// Takes an attempt back.
    pub(crate) fn forgive(&self, Guess(keys): Guess) {
        let mut counts = self.counts.lock().unwrap_or_else(PoisonError::into_inner);
        for key in keys {
            counts.used_until.entry(key).and_modify(|until| *until -= GUESS_INTERVAL);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_address_cannot_lock_an_account_and_many_cannot_guess_for_ever() {
        let (guesses, start) = (Guesses::default(), Instant::now());
        let address = |last: u8| Some(ClientAddress::new([10, 0, 0, last].into()));
        let tried = |last, minutes| {
            let now = start + GUESS_INTERVAL * minutes;
            (0..99).filter(|_| guesses.begin("ann", address(last), now).is_ok()).count()
        };
        assert_eq!((0..600).map(|minute| tried(1, minute)).sum::<usize>(), 10 + 599);
        for _ in 0..99 {
            guesses
                .forgive(guesses.begin("ann", address(2), start + GUESS_INTERVAL * 599).unwrap());
        }
        assert_eq!((3..200).map(|last| tried(last, 599)).sum::<usize>(), 100 - 10);
        assert!(guesses.begin("bob", address(1), start + GUESS_INTERVAL * 599).is_ok());
    }
}
