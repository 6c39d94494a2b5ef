//! Decides whether an attempt of a call is safe, and when its attempts end.
//!
//! Invariant: no attempt begins after the provider may have forgotten the key, unless an operator has
//! allowed it. The first attempt that counts may be one of a lost cluster:
//!
//! ```text
//! backup ── POST, charged ── all nodes lost ── restore ── resume ── POST with the same key
//!           └──────────────── must be shorter than `key_seconds` ───┘
//! ```

use onebox_service::outside_call::{DueCall, EndpointCalled, KEY_SECONDS_DEFAULT};
use onebox_service::restore_time::{self, Interruption, RESEND_MICROS};
use onebox_service::{Fault, Keyspace, Sealed, TenantId, Time};

use crate::limits::SECOND;

const SHIFTED: &str = "a lost cluster may have used its key for another row or person; search for \
    its request at the provider, and not for its key";
const FORGOTTEN: &str = "the provider may have executed it, and forgotten its key since";

/// The rules for the next attempt of a call.
#[derive(Clone, Copy)]
pub(super) struct Terms {
    /// The log time from which no attempt begins.
    pub(super) deadline: u64,
    /// A lost cluster may have made the call, and may have received a result.
    pub(super) may_be_lost: bool,
    /// The reason why the call must wait for an operator.
    pub(super) doubt: Option<&'static str>,
    /// A lost cluster may have made the only attempt that `at_most_once` allows.
    pub(super) may_be_spent: bool,
}

impl Terms {
    pub(super) fn of(
        (space, tenant): (&dyn Keyspace, TenantId),
        (row, call): (&DueCall, &EndpointCalled<Sealed>),
        now: u64,
    ) -> Result<Terms, Fault> {
        let http = &call.http;
        let duration = u64::from(http.deadline_seconds) * SECOND;
        let key_seconds =
            if http.key_seconds == 0 { KEY_SECONDS_DEFAULT } else { http.key_seconds };
        let memory = duration.max(u64::from(key_seconds) * SECOND);
        let created = call.deadline.saturating_sub(duration);
        let due = call.due().unwrap_or_default();
        let Interruption { lost_from, paused_at, resumed_at, .. } = Interruption::read(space)?;
        let restored_at = restore_time::of(space, tenant)?;
        let was_due = restore_time::since(space, tenant, due, Time(now))?;
        let reopened_at = restored_at.map(|at| restore_time::reopened_at(space, at, Time(now)));
        let window = memory.max(RESEND_MICROS);
        let may_be_resent = call.cause.is_some_and(|it| it.may_be_resent)
            && reopened_at.transpose()?.is_some_and(|at| due.0 < at.saturating_add(window));

        let first_attempt = match was_due {
            Some(restored_at) if created > restored_at.0 => due.0.max(lost_from).min(created),
            None if (paused_at..resumed_at).contains(&created) && created > paused_at => resumed_at,
            Some(_) | None => created,
        };
        let needs_key = http.verb != "GET" && !http.at_most_once && !row.is_released;
        let forgotten_at = match needs_key {
            true => first_attempt.saturating_add(memory),
            false => u64::MAX,
        };
        let continued_at = resumed_at.max(restored_at.unwrap_or_default().0);
        // The deadline of a call from before format 7 has begun with the call.
        let has_begun = (call.cause.is_none() && was_due.is_none() && !row.is_released)
            || (row.failures > 0 && row.stored_at >= continued_at);
        let deadline = match row.deadline {
            _ if !has_begun => now.saturating_add(duration).min(forgotten_at),
            0 => call.deadline,
            stored => stored,
        };
        let may_be_lost = http.verb != "GET" && (was_due.is_some() || may_be_resent);
        let is_uncertain = may_be_lost && call.cause.is_some_and(|it| it.is_uncertain);
        let doubt = is_uncertain.then_some(SHIFTED).or((now >= forgotten_at).then_some(FORGOTTEN));
        let doubt = doubt.filter(|_| !has_begun && !row.is_released);
        Ok(Terms {
            deadline,
            may_be_lost,
            doubt,
            may_be_spent: http.at_most_once && was_due.is_some() && !row.is_released,
        })
    }
}
