//! Gives each timer, message and outside call of a request its [`Cause`].
//!
//! Invariant: the place of such work is its type, and the number of earlier ones of that type. Work
//! of other types can therefore come and go without a change of its key. A loop over rows shifts
//! its places if a restore has lost a row, so its places are then uncertain.

use crate::storage::restore_time::{self, RESEND_MICROS};
use crate::values::failure::or_abort;
use crate::{Caller, Cause, Format, Read, Time, Tx, format};

/// The reason why a feature runs.
#[derive(Debug, Clone, Copy, Default)]
pub enum Trigger<'t> {
    /// The feature runs in a spec or a trial, whose work has no causes.
    #[default]
    None,
    /// A request of a client. Most requests need no cause, so it is computed late.
    Request(ClientRequest<'t>),
    /// A timer, a message, an event, a record, or a step of a run.
    Work(Cause),
}

/// The parts of a client's request that identify it.
#[derive(Debug, Clone, Copy)]
pub struct ClientRequest<'r> {
    /// The name of the tenant, which unlike its id survives a move.
    pub tenant: &'r str,
    /// The idempotency key. Without one, each request is a cause of its own.
    pub key: Option<&'r str>,
    /// See [`Cause::fingerprint`].
    pub fingerprint: u64,
}

impl Trigger<'_> {
    /// Returns the cause of a request to a service. The time and the seed are those of the request.
    #[must_use]
    pub fn cause(self, service: &str, caller: &Caller, now: Time, seed: u64) -> Option<Cause> {
        let ClientRequest { tenant, key, fingerprint } = match self {
            Trigger::None => return None,
            Trigger::Work(cause) => return Some(cause),
            Trigger::Request(request) => request,
        };
        let [service, tenant, caller] = [service, tenant, &caller.name].map(str::as_bytes);
        Some(match key {
            None => Cause::new(&[service, tenant, &now.0.to_le_bytes(), &seed.to_le_bytes()], now),
            Some(key) => {
                // The header allows a key with and without quotes.
                let key = key.replace('"', "");
                let parts = [&b"key"[..], service, tenant, caller, key.as_bytes()];
                let mut cause = Cause::resendable(&parts, now);
                cause.fingerprint = fingerprint;
                cause
            }
        })
    }
}

/// The trigger of a transaction, and the places that its work has taken.
#[derive(Clone, Default)]
pub(crate) struct Causes<'t> {
    pub(crate) trigger: Trigger<'t>,
    pub(crate) places: Places,
}

/// The number of pieces of work of each type, by a hash of the type. A request has few types.
#[derive(Clone, Default)]
pub(crate) struct Places(Vec<(u64, u64)>);

impl Places {
    /// Counts a piece of work, and returns its number among those of its type.
    pub(crate) fn take(&mut self, kind: &str, name: &str) -> u64 {
        use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};
        let hash = xxh3_64_with_seed(name.as_bytes(), xxh3_64(kind.as_bytes()));
        let position = self.0.iter().position(|(known, _)| *known == hash).unwrap_or_else(|| {
            self.0.push((hash, 0));
            self.0.len() - 1
        });
        self.0[position].1 += 1;
        self.0[position].1
    }
}

impl Tx<'_> {
    /// Returns the cause of this request. Release 0.4.0 would drop it from the rows.
    pub(crate) fn cause(&self) -> Option<Cause> {
        let trigger = self.causes.trigger;
        trigger
            .cause(self.service_name(), self.caller(), self.now(), self.seed())
            .filter(|_| or_abort(format::active(self.keyspace())) >= Format::V7)
    }

    /// Returns the cause of the next timer, message or call with a request of this name. The kind of a
    /// message is its destination.
    pub(crate) fn next_cause(&mut self, kind: &str, name: &str) -> Option<Cause> {
        let (cause, number) = (self.cause()?, self.causes.places.take(kind, name));
        let mut child = cause.child(&[kind.as_bytes(), name.as_bytes(), &number.to_le_bytes()]);
        child.is_uncertain |= self.may_repeat_with_other_rows(cause, number);
        Some(child)
    }

    /// A scan or a second place indicates a loop. Most requests after a restore are new, so their
    /// places are uncertain only after both.
    fn may_repeat_with_other_rows(&self, cause: Cause, number: u64) -> bool {
        let signs = [number > 1, self.access().has_scanned()];
        let restored_at = || or_abort(restore_time::of(self.keyspace(), self.tenant()));
        signs.contains(&true)
            && restored_at().is_some_and(|at| {
                let reopened_at =
                    or_abort(restore_time::reopened_at(self.keyspace(), at, self.now()));
                let may_be_resent = cause.may_be_resent && cause.due < reopened_at + RESEND_MICROS;
                cause.due <= at.0 || (may_be_resent && signs == [true; 2])
            })
    }

    /// Continues as other work, such as the step of a run.
    pub(crate) fn set_cause(&mut self, cause: Option<Cause>) {
        let trigger = cause.map_or(Trigger::None, Trigger::Work);
        self.causes = Causes { trigger, places: Places::default() };
    }
}
