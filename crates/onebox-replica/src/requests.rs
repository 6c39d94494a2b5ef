//! The request table: sessions, retained responses, idempotency keys and tenants, as rows of the
//! replicated state.
//!
//! Invariant: each request takes effect at most once. Every write depends only on existing rows and
//! on the entry, so that leader and followers write the same rows. The caches in this module only
//! save reads.
//!
//! The responses of a session are written once per entry, into one row of each tenant that it
//! called. The row is deleted when the client has acknowledged all responses in it. FORMAT.md has
//! the layouts.

pub(crate) mod idempotency_keys;
pub(crate) mod import_marks;
pub(crate) mod import_notes;
pub(crate) mod request_hashes;
pub mod request_ids;
mod responses;
mod used_keys;

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use onebox_service::attempt::{RequestId, RequestStatus, SessionId};
use onebox_service::buggify::buggify;
use onebox_service::mutant::mutant;
use onebox_service::{Fault, Keyspace, KeyspaceMut, TenantId, Time, keyspace, row_numbers};

use self::responses::{
    OpenedResponse, acknowledged_rows, delete_responses, find_response, first_response_rows,
    is_listed, scan_response_rows,
};
use crate::limits::{Limits, SESSION_TRIM_STEP, SESSIONS_SKIPPED};
use crate::log::counters::{Counter, read_counter, write_counter};
use crate::log::entry::Retention;
use crate::log::rows::{RetainedResponse, SessionRow, TenantRow, delete, key, put, unpack};
use crate::tenants::directory;
use crate::tenants::tenant_rows::TenantRows;

/// The result of looking up a request id.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum KnownRequest {
    /// The request has not taken effect.
    New,
    /// The request took effect, and its response is retained.
    Answered(OpenedResponse),
    /// The client has acknowledged the response, so it is not retained anymore.
    Acknowledged,
    /// The session has expired or was never opened.
    SessionGone,
    /// The session has too many unacknowledged responses.
    WindowFull,
}

/// The method name that is retained for a withdrawn request. No service can have this method.
pub(crate) const WITHDRAWN: &str = "onebox.Withdraw";

/// The method name that is retained for a request that was refused under an idempotency key.
pub(crate) const REFUSED: &str = "onebox.Refuse";

/// A request that took effect.
#[derive(Debug)]
pub(crate) struct EffectiveRequest<'r> {
    pub(crate) tenant: TenantId,
    pub(crate) session: u64,
    pub(crate) sequence: u64,
    pub(crate) acknowledged_below: u64,
    pub(crate) method: &'r str,
    pub(crate) response: &'r [u8],
}

/// The request table of one replica.
#[derive(Debug)]
pub struct RequestTable {
    limits: Limits,
    /// Caches the sessions used since the last undo.
    sessions: BTreeMap<u64, CachedSession>,
    /// The responses that the open entry, or the entry being applied, adds to each session.
    additions: BTreeMap<u64, Additions>,
    /// The rows of tenants, with the changes of the open entry or of the entry being applied.
    pub(crate) tenants: TenantRows,
    /// No idempotency key expires before this time.
    next_key_expiry: Time,
    /// No session expires before this time.
    next_session_expiry: Time,
    /// The time of the last finished entry.
    finished_at: Time,
    /// The open entry removes all expired keys and sessions, instead of a limited number.
    expires_all: bool,
}

#[derive(Debug)]
struct CachedSession {
    row: SessionRow,
    /// The unacknowledged requests that took effect. The fair queue reorders the requests of a
    /// session, so a new request can have any sequence number in the session's window.
    answered: SequenceSet,
}

/// A sparse bitmap of sequence numbers.
#[derive(Debug, Default)]
struct SequenceSet(BTreeMap<u64, u64>);

impl SequenceSet {
    fn insert(&mut self, sequence: u64) {
        *self.0.entry(sequence / 64).or_default() |= 1 << (sequence % 64);
    }

    fn contains(&self, sequence: u64) -> bool {
        self.0.get(&(sequence / 64)).is_some_and(|word| word & (1 << (sequence % 64)) != 0)
    }

    /// Frees the words that contain only lower numbers.
    fn trim_below(&mut self, sequence: u64) {
        self.0 = self.0.split_off(&(sequence / 64));
    }
}

#[derive(Debug, Default)]
struct Additions {
    acknowledged_below: u64,
    /// The responses to requests of each tenant.
    responses: BTreeMap<TenantId, AddedResponses>,
}

#[derive(Debug, Default)]
struct AddedResponses {
    first_sequence: u64,
    /// A row of responses; see [`RetainedResponse`].
    row: Vec<u8>,
}

impl RequestTable {
    pub(crate) fn new(limits: Limits) -> RequestTable {
        RequestTable {
            limits,
            sessions: BTreeMap::new(),
            additions: BTreeMap::new(),
            tenants: TenantRows::default(),
            next_key_expiry: Time(0),
            next_session_expiry: Time(0),
            finished_at: Time(0),
            expires_all: false,
        }
    }

    /// Discards everything that is not in rows. Called after an undo.
    pub(crate) fn clear_cache(&mut self) {
        self.sessions.clear();
        self.additions.clear();
        self.expires_all = false;
        if !mutant("event numbers not undone") {
            self.tenants.clear();
        }
        self.next_key_expiry = Time(0);
        self.next_session_expiry = Time(0);
    }

    // ---- tenants ----

    /// Discards the cached rows that the end of a removal changes.
    pub(crate) fn forget_tenant(&mut self, tenant: TenantId) {
        self.tenants.forget(tenant);
        self.sessions.clear();
    }

    /// Makes the open entry remove all expired keys and sessions. The progress of the expiry differs
    /// between [partial](crate::capabilities::erasure) states, and must be equal after an erasure.
    pub(crate) fn expire_all(&mut self) {
        self.expires_all = true;
    }

    /// Returns true if the open entry has responses of a tenant.
    pub(crate) fn has_new_responses(&self, tenant: TenantId) -> bool {
        self.additions.values().any(|added| added.responses.contains_key(&tenant))
    }

    /// Returns true if the last entry may have left expired keys or sessions to the next entry.
    pub(crate) fn has_expired_rows(&self) -> bool {
        self.next_key_expiry.min(self.next_session_expiry) <= self.finished_at
    }

    /// Creates a tenant. Returns `None` if the partition has too many.
    pub(crate) fn create_tenant(
        &self,
        space: &mut dyn KeyspaceMut,
        name: &str,
    ) -> Result<Option<TenantId>, Fault> {
        let tenant = directory::next_tenant_id(space)?;
        if !directory::has_room_for(space, tenant, self.limits.tenants_max)? {
            return Ok(None);
        }
        directory::apply_tenant(space, name, tenant)?;
        Ok(Some(tenant))
    }

    /// Assigns a tenant to another partition. Returns false if too many tenants are assigned.
    pub(crate) fn place_tenant(
        &self,
        space: &mut dyn KeyspaceMut,
        name: &str,
        partition: u32,
    ) -> Result<bool, Fault> {
        let has_room = directory::has_room_for_placement(space, self.limits.tenants_max)?;
        if has_room {
            directory::apply_placement(space, name, partition)?;
        }
        Ok(has_room)
    }

    // ---- lookups ----

    /// Looks up a request id at log time `now`.
    pub(crate) fn known_request(
        &mut self,
        space: &dyn Keyspace,
        id: RequestId,
        acknowledged_below: u64,
        now: Time,
    ) -> Result<KnownRequest, Fault> {
        let window_max = self.limits.session_window_max;
        if mutant("request table ignored") {
            return Ok(KnownRequest::New);
        }
        if buggify("sessions are read again", 64) {
            self.sessions.clear();
        }
        let Some(session) = self.session(space, id.session.0)? else {
            return Ok(KnownRequest::SessionGone);
        };
        if session.row.expires <= now {
            return Ok(KnownRequest::SessionGone);
        }
        if id.sequence.0 < session.row.acknowledged_below {
            return Ok(KnownRequest::Acknowledged);
        }
        let window_start = session.row.acknowledged_below.max(acknowledged_below);
        if id.sequence.0 >= window_start.saturating_add(window_max) {
            return Ok(KnownRequest::WindowFull);
        }
        let row = session.row;
        if !session.answered.contains(id.sequence.0) {
            return Ok(KnownRequest::New);
        }
        if let Some(additions) = self.additions.get(&id.session.0)
            && let Some(response) = additions.responses.iter().find_map(|(tenant, added)| {
                Some((*tenant, RetainedResponse::find(&added.row, id.sequence.0)?))
            })
        {
            return responses::opened(space, response).map(KnownRequest::Answered);
        }
        let found = find_response(space, id, &row)?;
        Ok(found.map_or(KnownRequest::New, KnownRequest::Answered))
    }

    /// Returns the status of a request at log time `now`.
    pub(crate) fn request_status(
        &mut self,
        space: &dyn Keyspace,
        id: RequestId,
        now: Time,
    ) -> Result<RequestStatus, Fault> {
        // The session's window does not matter here.
        let acknowledged_below = u64::MAX - self.limits.session_window_max;
        Ok(match self.known_request(space, id, acknowledged_below, now)? {
            KnownRequest::Answered(retained)
                if [WITHDRAWN, REFUSED].contains(&&retained.method[..]) =>
            {
                RequestStatus::NoEffect
            }
            KnownRequest::Answered(OpenedResponse { method, response }) => {
                RequestStatus::TookEffect { method, response }
            }
            KnownRequest::Acknowledged | KnownRequest::SessionGone => RequestStatus::Forgotten,
            KnownRequest::New | KnownRequest::WindowFull if now <= id.not_after => {
                RequestStatus::Pending
            }
            KnownRequest::New | KnownRequest::WindowFull => RequestStatus::NoEffect,
        })
    }

    // ---- writes ----

    /// Opens a session. Returns `None` if too many are open.
    pub(crate) fn open_session(
        &mut self,
        space: &mut dyn KeyspaceMut,
        now: Time,
        retention: Retention,
    ) -> Result<Option<SessionId>, Fault> {
        let (open, max) = (read_counter(space, Counter::OpenSessions)?, self.limits.sessions_max);
        if open >= max && open - self.expiring_sessions(space, now)? >= max {
            return Ok(None);
        }
        let session = SessionId(read_counter(space, Counter::LastSession)? + 1);
        self.apply_session(space, session, now, retention)?;
        Ok(Some(session))
    }

    /// Writes the rows of a new session.
    pub fn apply_session(
        &mut self,
        space: &mut dyn KeyspaceMut,
        session: SessionId,
        now: Time,
        retention: Retention,
    ) -> Result<(), Fault> {
        let expires = now.plus_micros(retention.session_idle_micros);
        let main_tenant = TenantId::PLATFORM;
        let row = SessionRow { acknowledged_below: 0, responses_from: 0, expires, main_tenant };
        put(space, TenantId::PLATFORM, row_numbers::SESSION, &session.0, &row.encode())?;
        put(space, TenantId::PLATFORM, row_numbers::SESSION_EXPIRY, &(expires.0, session.0), &[])?;
        let open = read_counter(space, Counter::OpenSessions)?;
        write_counter(space, Counter::LastSession, session.0)?;
        write_counter(space, Counter::OpenSessions, open + 1)?;
        self.next_session_expiry = self.next_session_expiry.min(expires);
        let cached = CachedSession { row, answered: SequenceSet::default() };
        self.sessions.insert(session.0, cached);
        Ok(())
    }

    /// Retains the response of a request in the open entry. [`RequestTable::finish_entry`] writes
    /// it.
    pub(crate) fn retain_response(&mut self, request: &EffectiveRequest<'_>) {
        let EffectiveRequest { tenant, session, sequence, acknowledged_below, method, response } =
            *request;
        let additions = self.additions.entry(session).or_default();
        additions.acknowledged_below = additions.acknowledged_below.max(acknowledged_below);
        let added = additions.responses.entry(tenant).or_default();
        if added.row.is_empty() {
            added.first_sequence = sequence;
        }
        RetainedResponse::append(&mut added.row, sequence, method, response);
        if let Some(cached) = self.sessions.get_mut(&session) {
            cached.answered.insert(sequence);
        }
    }

    /// Updates the session of a request whose response is unreadable.
    pub(crate) fn skip_response(
        &mut self,
        session: u64,
        tenant: TenantId,
        acknowledged_below: u64,
    ) {
        let additions = self.additions.entry(session).or_default();
        additions.acknowledged_below = additions.acknowledged_below.max(acknowledged_below);
        additions.responses.entry(tenant).or_default();
    }

    /// Writes the entry's responses, deletes acknowledged ones, removes expired keys and sessions,
    /// and writes the rows of tenants.
    pub(crate) fn finish_entry(
        &mut self,
        space: &mut dyn KeyspaceMut,
        now: Time,
        retention: Retention,
    ) -> Result<(), Fault> {
        while let Some((&session, _)) = self.additions.first_key_value() {
            self.finish_session(space, session, (now, retention.session_idle_micros))?;
        }
        self.finished_at = now;
        self.expire_and_write_tenants(space, now)?;
        while self.expires_all && self.has_expired_rows() {
            self.expire_and_write_tenants(space, now)?;
        }
        self.expires_all = false;
        Ok(())
    }

    fn expire_and_write_tenants(
        &mut self,
        space: &mut dyn KeyspaceMut,
        now: Time,
    ) -> Result<(), Fault> {
        if now >= self.next_key_expiry {
            self.next_key_expiry = self.remove_expired_keys(space, now)?;
        }
        if now >= self.next_session_expiry {
            self.next_session_expiry = self.remove_expired_sessions(space, now)?;
        }
        self.next_key_expiry = self.next_key_expiry.min(self.tenants.write(space)?);
        Ok(())
    }

    /// Writes the entry's responses of a session, and updates the session's acknowledgement and
    /// expiry. To save writes, the latter happens only after [`SESSION_TRIM_STEP`] acknowledgements
    /// or a quarter of the idle time.
    fn finish_session(
        &mut self,
        space: &mut dyn KeyspaceMut,
        id: u64,
        (now, idle): (Time, u64),
    ) -> Result<(), Fault> {
        let session = self.session(space, id)?.map(|session| session.row);
        let Additions { acknowledged_below, responses } =
            self.additions.remove(&id).unwrap_or_default();
        let Some(mut row) = session else { return Ok(()) };
        if row.main_tenant == TenantId::PLATFORM {
            let called = responses.keys().find(|tenant| **tenant != TenantId::PLATFORM);
            row.main_tenant = called.copied().unwrap_or(TenantId::PLATFORM);
        }
        for (tenant, AddedResponses { first_sequence, row: responses }) in responses {
            if responses.is_empty() {
                continue;
            }
            put(space, tenant, row_numbers::RESPONSES, &(id, first_sequence), &responses)?;
            if is_listed(&row, tenant) {
                let fields = (id, first_sequence, tenant.0);
                put(space, TenantId::PLATFORM, row_numbers::OTHER_RESPONSES, &fields, &[])?;
            }
        }
        if acknowledged_below >= row.acknowledged_below + SESSION_TRIM_STEP {
            let (acknowledged, first_kept) =
                acknowledged_rows(space, (id, &row), acknowledged_below)?;
            for responses in acknowledged {
                delete_responses(space, (id, &row), responses)?;
            }
            row.acknowledged_below = acknowledged_below;
            row.responses_from =
                first_kept.map_or(acknowledged_below, |first| first.min(acknowledged_below));
        }
        if row.expires < now.plus_micros(idle - idle / 4) {
            delete(space, TenantId::PLATFORM, row_numbers::SESSION_EXPIRY, &(row.expires.0, id))?;
            row.expires = now.plus_micros(idle);
            put(space, TenantId::PLATFORM, row_numbers::SESSION_EXPIRY, &(row.expires.0, id), &[])?;
        }
        if let Some(session) = self.sessions.get_mut(&id)
            && session.row != row
        {
            session.row = row;
            session.answered.trim_below(row.acknowledged_below);
            put(space, TenantId::PLATFORM, row_numbers::SESSION, &id, &row.encode())?;
        }
        Ok(())
    }

    // ---- expiry ----

    /// Makes all sessions expire at `now`. The number of sessions is limited.
    pub(crate) fn end_sessions(
        &mut self,
        space: &mut dyn KeyspaceMut,
        now: Time,
    ) -> Result<(), Fault> {
        let platform = TenantId::PLATFORM;
        let (of, later) =
            ((platform, row_numbers::SESSION_EXPIRY), (now.plus_micros(1), TenantRow::NEVER));
        let (sessions, _) = expired::<u64>(space, of, later, usize::MAX, |fields| unpack(fields))?;
        for (time, id) in sessions {
            let Some(value) = space.get(&key(platform, row_numbers::SESSION, &id))? else {
                continue;
            };
            let row = SessionRow { expires: now, ..SessionRow::decode(&value) };
            delete(space, platform, row_numbers::SESSION_EXPIRY, &(time.0, id))?;
            put(space, platform, row_numbers::SESSION, &id, &row.encode())?;
            put(space, platform, row_numbers::SESSION_EXPIRY, &(now.0, id), &[])?;
        }
        self.sessions.clear();
        self.next_session_expiry = Time(0);
        Ok(())
    }

    /// Returns how many sessions the open entry removes when it is sealed. See
    /// [`RequestTable::expiring_keys`].
    fn expiring_sessions(&self, space: &dyn Keyspace, now: Time) -> Result<u64, Fault> {
        let (expired, _) = self.expired_sessions(space, now)?;
        Ok(expired.len() as u64)
    }

    fn expired_sessions(&self, space: &dyn Keyspace, now: Time) -> Result<Expired<u64>, Fault> {
        let times = (self.next_session_expiry, now);
        let of = (TenantId::PLATFORM, row_numbers::SESSION_EXPIRY);
        expired(space, of, times, self.limits.expired_per_entry_max, |fields| unpack(fields))
    }

    /// Removes expired sessions and their responses. Returns when the next session expires.
    fn remove_expired_sessions(
        &mut self,
        space: &mut dyn KeyspaceMut,
        now: Time,
    ) -> Result<Time, Fault> {
        let (expired, next) = self.expired_sessions(space, now)?;
        let mut rows_left = self.limits.expired_per_entry_max;
        for (time, session) in expired {
            let key = key(TenantId::PLATFORM, row_numbers::SESSION, &session);
            let Some(value) = space.get(&key)? else { continue };
            let row = SessionRow::decode(&value);
            let (rows, remaining) = first_response_rows(space, (session, &row), rows_left)?;
            rows_left -= rows.len();
            for responses in rows {
                delete_responses(space, (session, &row), responses)?;
            }
            if let Some(first) = remaining {
                // The session has too many rows for one entry. The next entry continues here.
                let row = SessionRow { responses_from: first, ..row };
                put(space, TenantId::PLATFORM, row_numbers::SESSION, &session, &row.encode())?;
                self.sessions.remove(&session);
                return Ok(time);
            }
            delete(space, TenantId::PLATFORM, row_numbers::SESSION_EXPIRY, &(time.0, session))?;
            delete(space, TenantId::PLATFORM, row_numbers::SESSION, &session)?;
            delete_unconfirmed(space, session)?;
            let open = read_counter(space, Counter::OpenSessions)?;
            write_counter(space, Counter::OpenSessions, open.saturating_sub(1))?;
            self.sessions.remove(&session);
        }
        Ok(next)
    }

    // ---- the cache of sessions ----

    /// Returns a session, from its rows if it is not cached.
    fn session(
        &mut self,
        space: &dyn Keyspace,
        id: u64,
    ) -> Result<Option<&mut CachedSession>, Fault> {
        if let std::collections::btree_map::Entry::Vacant(vacant) = self.sessions.entry(id) {
            let Some(value) = space.get(&key(TenantId::PLATFORM, row_numbers::SESSION, &id))?
            else {
                return Ok(None);
            };
            let row = SessionRow::decode(&value);
            let added = self.additions.get(&id).into_iter().flat_map(|added| &added.responses);
            let mut answered = SequenceSet::default();
            let mut add = |row: &[u8]| {
                RetainedResponse::sequences(row).for_each(|sequence| answered.insert(sequence))
            };
            added.for_each(|(_, added)| add(&added.row));
            scan_response_rows(space, (id, &row), u64::MAX, |_, responses| {
                add(responses);
                ControlFlow::Continue(())
            })?;
            vacant.insert(CachedSession { row, answered });
        }
        Ok(self.sessions.get_mut(&id))
    }
}

/// Skips session ids at the beginning of a timeline. The ended timeline may have opened sessions
/// that the new one does not have. Their ids must not identify other sessions now: a late request
/// of an old session would receive the response to another request.
pub(crate) fn skip_sessions(space: &mut dyn KeyspaceMut) -> Result<(), Fault> {
    let last = read_counter(space, Counter::LastSession)?;
    let skipped = if mutant("sessions reused after a recovery") { 0 } else { SESSIONS_SKIPPED };
    write_counter(space, Counter::LastSession, last.saturating_add(skipped))
}

/// Deletes the row only if it exists, because a deletion changes the row hash of the entry.
fn delete_unconfirmed(space: &mut dyn KeyspaceMut, session: u64) -> Result<(), Fault> {
    let key = key(TenantId::PLATFORM, row_numbers::UNCONFIRMED, &session);
    if space.get(&key)?.is_some() { space.delete(&key) } else { Ok(()) }
}

/// Expired rows of an expiry index, and the expiry time of the first row after them.
type Expired<T> = (Vec<(Time, T)>, Time);

/// Returns the first expired rows of an expiry index, at most `max`. The scan starts at
/// `not_before` to avoid the deleted rows below.
fn expired<T>(
    space: &dyn Keyspace,
    (tenant, index): (TenantId, u32),
    (not_before, now): (Time, Time),
    max: usize,
    unpack_fields: impl Fn(&[u8]) -> (u64, T),
) -> Result<Expired<T>, Fault> {
    let prefix = key(tenant, index, &());
    let prefix_len = prefix.len();
    let from = key(tenant, index, &not_before.0);
    let (mut expired, mut next) = (Vec::new(), TenantRow::NEVER);
    space.scan(&from, &keyspace::end_of_prefix(prefix), &mut |key, _| {
        let (time, item) = unpack_fields(&key[prefix_len..]);
        if Time(time) > now || expired.len() == max {
            next = Time(time);
            return ControlFlow::Break(());
        }
        expired.push((Time(time), item));
        ControlFlow::Continue(())
    })?;
    Ok((expired, next))
}
