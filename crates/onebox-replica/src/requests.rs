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

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use onebox_service::attempt::{RequestId, RequestStatus, SessionId};
use onebox_service::buggify::buggify;
use onebox_service::keyspace;
use onebox_service::mutant::mutant;
use onebox_service::{Code, Fault, Keyspace, KeyspaceMut, Refusal, TenantId, Time};

use crate::limits::{
    EXPIRED_PER_ENTRY_MAX, Limits, SESSION_TRIM_STEP, SESSIONS_SKIPPED, TIME_RESET_KEYS_MAX,
};
use crate::quotas;
use crate::rows::{
    IdempotencyRow, RetainedResponse, SessionRow, TenantRow, delete, index, key, put, read_number,
    unpack,
};
use crate::tenant_rows::TenantRows;

/// The rows under [`index::COUNTER`].
#[derive(Debug, Clone, Copy)]
enum Counter {
    LastTenant = 0,
    LastSession = 1,
    OpenSessions = 2,
    PlacedTenants = 3,
}

/// The result of looking up a request id.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum KnownRequest {
    /// The request has not taken effect.
    New,
    /// The request took effect, and its response is retained.
    Answered(RetainedResponse),
    /// The client has acknowledged the response, so it is not retained anymore.
    Acknowledged,
    /// The session has expired or was never opened.
    SessionGone,
    /// The session has too many unacknowledged responses.
    WindowFull,
}

/// The result of looking up an idempotency key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum KnownKey {
    New,
    /// The key was used for the same request, which had this response.
    Answered(Vec<u8>),
    /// The key was used for the same request, which was refused. Contains the encoded refusal.
    Refused(Vec<u8>),
    /// The key was used for a different request.
    DifferentRequest,
    /// The key is new, but the tenant has this maximum of keys.
    TableFull(u64),
}

/// The method name that is retained for a withdrawn request. No service can have this method.
pub(crate) const WITHDRAWN: &str = "onebox.Withdraw";

/// The method name that is retained for a request that was refused under an idempotency key.
pub(crate) const REFUSED: &str = "onebox.Refuse";

/// How long sessions and idempotency keys are kept. Each entry contains the values it was executed
/// with, so that a replay does not depend on the current configuration.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Retention {
    /// Microseconds after which an unused session expires.
    pub session_idle_micros: u64,
    /// Microseconds for which an idempotency key is retained.
    pub idempotency_micros: u64,
}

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
pub(crate) struct RequestTable {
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

/// A row of responses of some session: its tenant and its first sequence number.
type ResponsesKey = (TenantId, u64);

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
    /// between [partial](crate::erasure) states, and must be equal after an erasure.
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
        let tenant = next_tenant_id(space)?;
        if tenant.0 - crate::tenant_move::retired_ids(space)? > self.limits.tenants_max {
            return Ok(None);
        }
        apply_tenant(space, name, tenant)?;
        Ok(Some(tenant))
    }

    /// Assigns a tenant to another partition. Returns false if too many tenants are assigned.
    pub(crate) fn place_tenant(
        &self,
        space: &mut dyn KeyspaceMut,
        name: &str,
        partition: u32,
    ) -> Result<bool, Fault> {
        let has_room = read_counter(space, Counter::PlacedTenants)? < self.limits.tenants_max;
        if has_room {
            apply_placement(space, name, partition)?;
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
            && let Some(response) = additions
                .responses
                .values()
                .find_map(|added| RetainedResponse::find(&added.row, id.sequence.0))
        {
            return Ok(KnownRequest::Answered(response));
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
            KnownRequest::Answered(RetainedResponse { method, response }) => {
                RequestStatus::TookEffect { method, response }
            }
            KnownRequest::Acknowledged | KnownRequest::SessionGone => RequestStatus::Forgotten,
            KnownRequest::New | KnownRequest::WindowFull if now <= id.not_after => {
                RequestStatus::Pending
            }
            KnownRequest::New | KnownRequest::WindowFull => RequestStatus::NoEffect,
        })
    }

    /// Looks up an idempotency key at log time `now`.
    pub(crate) fn known_key(
        &mut self,
        space: &dyn Keyspace,
        tenant: TenantId,
        key: &str,
        fingerprint: u128,
        now: Time,
    ) -> Result<KnownKey, Fault> {
        if mutant("idempotency key ignored") {
            return Ok(KnownKey::New);
        }
        if let Some(row) = read_key(space, tenant, key)?.filter(|row| row.expires > now) {
            return Ok(match row.fingerprint == fingerprint {
                true if row.is_refused => KnownKey::Refused(row.response),
                true => KnownKey::Answered(row.response),
                false => KnownKey::DifferentRequest,
            });
        }
        let quota = quotas::maximum(self.tenants.quota(space, tenant)?.keys);
        let max = quota.min(self.limits.idempotency_keys_max);
        let is_full = match self.tenants.get(space, tenant)? {
            Some(row) if row.idempotency_keys >= max => {
                row.idempotency_keys - expiring_keys(space, (tenant, &row), now)? >= max
            }
            Some(_) | None => false,
        };
        Ok(if is_full { KnownKey::TableFull(max) } else { KnownKey::New })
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
    pub(crate) fn apply_session(
        &mut self,
        space: &mut dyn KeyspaceMut,
        session: SessionId,
        now: Time,
        retention: Retention,
    ) -> Result<(), Fault> {
        let expires = now.plus_micros(retention.session_idle_micros);
        let main_tenant = TenantId::PLATFORM;
        let row = SessionRow { acknowledged_below: 0, responses_from: 0, expires, main_tenant };
        put(space, TenantId::PLATFORM, index::SESSION, &session.0, &row.encode())?;
        put(space, TenantId::PLATFORM, index::SESSION_EXPIRY, &(expires.0, session.0), &[])?;
        let open = read_counter(space, Counter::OpenSessions)?;
        write_counter(space, Counter::LastSession, session.0)?;
        write_counter(space, Counter::OpenSessions, open + 1)?;
        self.next_session_expiry = self.next_session_expiry.min(expires);
        let cached = CachedSession { row, answered: SequenceSet::default() };
        self.sessions.insert(session.0, cached);
        Ok(())
    }

    /// Writes the rows of an idempotency key. The tenant must have a row.
    pub(crate) fn apply_key(
        &mut self,
        space: &mut dyn KeyspaceMut,
        (tenant, key): (TenantId, &str),
        fingerprint: u128,
        (response, is_refused): (&[u8], bool),
        (now, retention): (Time, Retention),
    ) -> Result<(), Fault> {
        // The expiry row of an earlier use stays. These writes thus do not depend on the progress of
        // the expiry, which other tenants affect.
        let expires = now.plus_micros(retention.idempotency_micros.max(1));
        let row = IdempotencyRow { fingerprint, expires, is_refused, response: response.to_vec() };
        put(space, tenant, index::KEY, &key, &row.encode())?;
        put(space, tenant, index::KEY_EXPIRY, &(expires.0, key), &[])?;
        let tenant_row = self.tenants.get_mut(space, tenant)?;
        tenant_row.idempotency_keys += 1;
        tenant_row.next_key_expiry = tenant_row.next_key_expiry.min(expires);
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
            put(space, tenant, index::RESPONSES, &(id, first_sequence), &responses)?;
            if is_listed(&row, tenant) {
                let fields = (id, first_sequence, tenant.0);
                put(space, TenantId::PLATFORM, index::OTHER_RESPONSES, &fields, &[])?;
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
            delete(space, TenantId::PLATFORM, index::SESSION_EXPIRY, &(row.expires.0, id))?;
            row.expires = now.plus_micros(idle);
            put(space, TenantId::PLATFORM, index::SESSION_EXPIRY, &(row.expires.0, id), &[])?;
        }
        if let Some(session) = self.sessions.get_mut(&id)
            && session.row != row
        {
            session.row = row;
            session.answered.trim_below(row.acknowledged_below);
            put(space, TenantId::PLATFORM, index::SESSION, &id, &row.encode())?;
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
            ((platform, index::SESSION_EXPIRY), (now.plus_micros(1), TenantRow::NEVER));
        let (sessions, _) = expired::<u64>(space, of, later, usize::MAX, |fields| unpack(fields))?;
        for (time, id) in sessions {
            let Some(value) = space.get(&key(platform, index::SESSION, &id))? else { continue };
            let row = SessionRow { expires: now, ..SessionRow::decode(&value) };
            delete(space, platform, index::SESSION_EXPIRY, &(time.0, id))?;
            put(space, platform, index::SESSION, &id, &row.encode())?;
            put(space, platform, index::SESSION_EXPIRY, &(now.0, id), &[])?;
        }
        self.sessions.clear();
        self.next_session_expiry = Time(0);
        Ok(())
    }

    /// Makes idempotency keys of a tenant expire at `expires` instead of later. Returns their
    /// number, which is at most [`TIME_RESET_KEYS_MAX`].
    pub(crate) fn shorten_keys(
        &mut self,
        space: &mut dyn KeyspaceMut,
        tenant: TenantId,
        expires: Time,
    ) -> Result<usize, Fault> {
        let (of, later) = ((tenant, index::KEY_EXPIRY), (expires.plus_micros(1), TenantRow::NEVER));
        let (keys, _) =
            expired::<String>(space, of, later, TIME_RESET_KEYS_MAX, |fields| unpack(fields))?;
        for (time, key) in &keys {
            delete(space, tenant, index::KEY_EXPIRY, &(time.0, key))?;
            let Some(row) = read_key(space, tenant, key)? else { continue };
            put(space, tenant, index::KEY, key, &IdempotencyRow { expires, ..row }.encode())?;
            put(space, tenant, index::KEY_EXPIRY, &(expires.0, key), &[])?;
            let tenant_row = self.tenants.get_mut(space, tenant)?;
            tenant_row.next_key_expiry = tenant_row.next_key_expiry.min(expires);
        }
        Ok(keys.len())
    }

    /// Returns how many sessions the open entry removes when it is sealed. See
    /// [`RequestTable::expiring_keys`].
    fn expiring_sessions(&self, space: &dyn Keyspace, now: Time) -> Result<u64, Fault> {
        let (expired, _) = self.expired_sessions(space, now)?;
        Ok(expired.len() as u64)
    }

    fn expired_sessions(&self, space: &dyn Keyspace, now: Time) -> Result<Expired<u64>, Fault> {
        let times = (self.next_session_expiry, now);
        let of = (TenantId::PLATFORM, index::SESSION_EXPIRY);
        expired(space, of, times, self.limits.expired_per_entry_max, |fields| unpack(fields))
    }

    /// Removes expired keys, at most [`EXPIRED_PER_ENTRY_MAX`] in total. Returns a time before
    /// which no other key expires.
    fn remove_expired_keys(
        &mut self,
        space: &mut dyn KeyspaceMut,
        now: Time,
    ) -> Result<Time, Fault> {
        let mut left = self.limits.expired_per_entry_max;
        let of = (TenantId::PLATFORM, index::NEXT_KEY_EXPIRY);
        let times = (self.next_key_expiry, now);
        let (tenants, mut next) =
            expired(space, of, times, left, |fields| unpack::<(u64, u64)>(fields))?;
        for (time, tenant) in tenants {
            if left == 0 {
                return Ok(next.min(time));
            }
            let tenant = TenantId(tenant);
            if self.tenants.get(space, tenant)?.is_none() {
                // A partial state lacks the rows of the tenant.
                delete(space, TenantId::PLATFORM, index::NEXT_KEY_EXPIRY, &(time.0, tenant.0))?;
                continue;
            }
            let row = self.tenants.get_mut(space, tenant)?;
            let (keys, next_of_tenant) = expired_keys(space, (tenant, row), now, left)?;
            row.idempotency_keys = row.idempotency_keys.saturating_sub(keys.len() as u64);
            row.next_key_expiry = next_of_tenant;
            next = next.min(next_of_tenant);
            // A tenant without expired keys costs work, too.
            left = left.saturating_sub(keys.len().max(1));
            for (time, key) in keys {
                delete(space, tenant, index::KEY_EXPIRY, &(time.0, &key))?;
                if read_key(space, tenant, &key)?.is_some_and(|row| row.expires == time) {
                    delete(space, tenant, index::KEY, &key)?;
                }
            }
        }
        Ok(next)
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
            let key = key(TenantId::PLATFORM, index::SESSION, &session);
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
                put(space, TenantId::PLATFORM, index::SESSION, &session, &row.encode())?;
                self.sessions.remove(&session);
                return Ok(time);
            }
            delete(space, TenantId::PLATFORM, index::SESSION_EXPIRY, &(time.0, session))?;
            delete(space, TenantId::PLATFORM, index::SESSION, &session)?;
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
            let Some(value) = space.get(&key(TenantId::PLATFORM, index::SESSION, &id))? else {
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

/// Returns the id of a tenant, or `None` if this partition has no tenant of this name.
///
/// # Errors
/// The fault of reading the tenant's row.
pub fn tenant(space: &dyn Keyspace, name: &str) -> Result<Option<TenantId>, Fault> {
    if name == "default" {
        return Ok(Some(TenantId::DEFAULT));
    }
    Ok(read_number(space, index::TENANT, &name)?.map(TenantId))
}

/// Returns the id of the newest tenant.
pub(crate) fn last_tenant(space: &dyn Keyspace) -> Result<TenantId, Fault> {
    Ok(TenantId(read_counter(space, Counter::LastTenant)?).max(TenantId::DEFAULT))
}

/// Returns the id for a new tenant. A restore may have erased ids after the last one.
pub(crate) fn next_tenant_id(space: &dyn Keyspace) -> Result<TenantId, Fault> {
    let mut id = last_tenant(space)?.0 + 1;
    while crate::is_removed(space, TenantId(id))? {
        id += 1;
    }
    Ok(TenantId(id))
}

/// Returns the name of a tenant that exists.
pub(crate) fn tenant_name(space: &dyn Keyspace, tenant: TenantId) -> Result<String, Fault> {
    let name = space.get(&key(TenantId::PLATFORM, index::TENANT_NAME, &tenant.0))?;
    Ok(String::from_utf8_lossy(name.as_deref().unwrap_or(b"default")).into_owned())
}

/// Returns up to `count` names of tenants that follow `after`, except `default`.
pub(crate) fn tenant_names(
    space: &dyn Keyspace,
    after: &str,
    count: usize,
) -> Result<Vec<String>, Fault> {
    let head = key(TenantId::PLATFORM, index::TENANT, &());
    let from = keyspace::end_of_prefix(key(TenantId::PLATFORM, index::TENANT, &after));
    let mut names = Vec::new();
    space.scan(&from, &keyspace::end_of_prefix(head.clone()), &mut |key, _| {
        names.push(unpack(&key[head.len()..]));
        if names.len() < count { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    })?;
    Ok(names)
}

/// Writes the rows of a new tenant.
pub(crate) fn apply_tenant(
    space: &mut dyn KeyspaceMut,
    name: &str,
    tenant: TenantId,
) -> Result<(), Fault> {
    put(space, TenantId::PLATFORM, index::TENANT, &name, &tenant.0.to_be_bytes())?;
    put(space, TenantId::PLATFORM, index::TENANT_NAME, &tenant.0, name.as_bytes())?;
    write_counter(space, Counter::LastTenant, tenant.0)
}

/// Skips session ids at the beginning of a timeline. The ended timeline may have opened sessions
/// that the new one does not have. Their ids must not identify other sessions now: a late request
/// of an old session would receive the response to another request.
pub(crate) fn skip_sessions(space: &mut dyn KeyspaceMut) -> Result<(), Fault> {
    let last = read_counter(space, Counter::LastSession)?;
    let skipped = if mutant("sessions reused after a recovery") { 0 } else { SESSIONS_SKIPPED };
    write_counter(space, Counter::LastSession, last.saturating_add(skipped))
}

/// Returns the other partition to which a tenant is assigned, if this partition assigned it.
pub(crate) fn placement(space: &dyn Keyspace, name: &str) -> Result<Option<u32>, Fault> {
    let number = read_number(space, index::PLACEMENT, &name)?;
    Ok(number.map(|number| u32::try_from(number).expect("partition numbers have 32 bits")))
}

/// Writes the rows of a tenant that is assigned to another partition.
pub(crate) fn apply_placement(
    space: &mut dyn KeyspaceMut,
    name: &str,
    partition: u32,
) -> Result<(), Fault> {
    put(space, TenantId::PLATFORM, index::PLACEMENT, &name, &u64::from(partition).to_be_bytes())?;
    let placed = read_counter(space, Counter::PlacedTenants)?;
    write_counter(space, Counter::PlacedTenants, placed + 1)
}

/// Returns the refusal for a tenant that is not in this partition. If the tenant is assigned to
/// another partition, the refusal names it.
///
/// # Errors
/// The fault of reading the tenant's assignment.
pub fn absent_tenant(space: &dyn Keyspace, name: &str) -> Result<Refusal, Fault> {
    if let Some(erased) = crate::erasure::refusal(space, name)? {
        return Ok(erased);
    }
    Ok(match placement(space, name)? {
        Some(partition) => Refusal::wrong_partition(name, partition),
        None => Refusal::platform(
            Code::NotFound,
            format!("there is no tenant {name:?}; create it with POST /onebox/v1/tenants"),
        ),
    })
}

/// Returns true if a session's row of responses in this tenant is listed under
/// [`index::OTHER_RESPONSES`].
fn is_listed(session: &SessionRow, tenant: TenantId) -> bool {
    tenant == TenantId::PLATFORM || tenant != session.main_tenant
}

fn find_response(
    space: &dyn Keyspace,
    id: RequestId,
    session: &SessionRow,
) -> Result<Option<RetainedResponse>, Fault> {
    // Usually a session has only one request in an entry. The key of the row then has the sequence
    // number of this request.
    let own_key = key(session.main_tenant, index::RESPONSES, &(id.session.0, id.sequence.0));
    let own_row = space.get(&own_key)?;
    let mut found = own_row.and_then(|row| RetainedResponse::find(&row, id.sequence.0));
    if found.is_some() {
        return Ok(found);
    }
    scan_response_rows(space, (id.session.0, session), u64::MAX, |_, row| {
        found = RetainedResponse::find(row, id.sequence.0);
        if found.is_some() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    })?;
    Ok(found)
}

/// Deletes a row of responses of a session.
fn delete_responses(
    space: &mut dyn KeyspaceMut,
    (id, session): (u64, &SessionRow),
    (tenant, first): ResponsesKey,
) -> Result<(), Fault> {
    delete(space, tenant, index::RESPONSES, &(id, first))?;
    if is_listed(session, tenant) {
        delete(space, TenantId::PLATFORM, index::OTHER_RESPONSES, &(id, first, tenant.0))?;
    }
    Ok(())
}

/// Returns up to `count` rows of responses of a session, and the lowest first sequence number of
/// the other rows.
fn first_response_rows(
    space: &dyn Keyspace,
    session: (u64, &SessionRow),
    count: usize,
) -> Result<(Vec<ResponsesKey>, Option<u64>), Fault> {
    let (mut rows, mut next) = (Vec::new(), None);
    let mut each = |row: ResponsesKey| {
        if rows.len() < count {
            rows.push(row);
            return ControlFlow::Continue(());
        }
        next = Some(next.map_or(row.1, |next: u64| next.min(row.1)));
        ControlFlow::Break(())
    };
    scan_main_responses(space, session, |row, _| each(row))?;
    scan_other_responses(space, session, each)?;
    Ok((rows, next))
}

/// Returns the rows in which all responses are acknowledged, and the lowest first sequence number
/// of the other rows up to `acknowledged_below`.
fn acknowledged_rows(
    space: &dyn Keyspace,
    session: (u64, &SessionRow),
    acknowledged_below: u64,
) -> Result<(Vec<ResponsesKey>, Option<u64>), Fault> {
    let (mut acknowledged, mut first_kept) = (Vec::new(), None);
    scan_response_rows(space, session, acknowledged_below, |row, responses| {
        if RetainedResponse::highest_sequence(responses) < acknowledged_below {
            acknowledged.push(row);
        } else {
            first_kept = Some(first_kept.map_or(row.1, |first: u64| first.min(row.1)));
        }
        ControlFlow::Continue(())
    })?;
    Ok((acknowledged, first_kept))
}

/// Calls `each` with the key and the value of each row of responses of a session: first those of
/// its main tenant, then the others, each in the order of their first sequence numbers. Skips the
/// rows whose first sequence number exceeds `first_max`.
fn scan_response_rows(
    space: &dyn Keyspace,
    session: (u64, &SessionRow),
    first_max: u64,
    mut each: impl FnMut(ResponsesKey, &[u8]) -> ControlFlow<()>,
) -> Result<(), Fault> {
    let mut flow = ControlFlow::Continue(());
    scan_main_responses(space, session, |row, responses| {
        if row.1 > first_max {
            return ControlFlow::Break(());
        }
        flow = each(row, responses);
        flow
    })?;
    if flow.is_break() {
        return Ok(());
    }
    let mut fault = None;
    scan_other_responses(space, session, |(tenant, first)| {
        if first > first_max {
            return ControlFlow::Break(());
        }
        match space.get(&key(tenant, index::RESPONSES, &(session.0, first))) {
            Ok(Some(responses)) => each((tenant, first), &responses),
            Ok(None) => ControlFlow::Continue(()),
            Err(error) => {
                fault = Some(error);
                ControlFlow::Break(())
            }
        }
    })?;
    fault.map_or(Ok(()), Err)
}

/// Calls `each` with the rows of responses in the session's main tenant.
fn scan_main_responses(
    space: &dyn Keyspace,
    (id, session): (u64, &SessionRow),
    mut each: impl FnMut(ResponsesKey, &[u8]) -> ControlFlow<()>,
) -> Result<(), Fault> {
    let tenant = session.main_tenant;
    if tenant == TenantId::PLATFORM {
        return Ok(());
    }
    let prefix_len = key(tenant, index::RESPONSES, &()).len();
    let from = key(tenant, index::RESPONSES, &(id, session.responses_from));
    let to = keyspace::end_of_prefix(key(tenant, index::RESPONSES, &id));
    space.scan(&from, &to, &mut |key, responses| {
        let (_, first): (u64, u64) = unpack(&key[prefix_len..]);
        each((tenant, first), responses)
    })
}

/// Calls `each` with the keys of the rows of responses in other tenants.
fn scan_other_responses(
    space: &dyn Keyspace,
    (id, session): (u64, &SessionRow),
    mut each: impl FnMut(ResponsesKey) -> ControlFlow<()>,
) -> Result<(), Fault> {
    let of = |fields| key(TenantId::PLATFORM, index::OTHER_RESPONSES, fields);
    let prefix_len = key(TenantId::PLATFORM, index::OTHER_RESPONSES, &()).len();
    let to = keyspace::end_of_prefix(key(TenantId::PLATFORM, index::OTHER_RESPONSES, &id));
    space.scan(&of(&(id, session.responses_from)), &to, &mut |key, _| {
        let (_, first, tenant): (u64, u64, u64) = unpack(&key[prefix_len..]);
        each((TenantId(tenant), first))
    })
}

/// Returns how many keys of a tenant can be removed at log time `now`.
///
/// A full table with expired keys accepts a new key. If it refused the request, there might never
/// be an entry that removes the expired keys.
fn expiring_keys(
    space: &dyn Keyspace,
    tenant: (TenantId, &TenantRow),
    now: Time,
) -> Result<u64, Fault> {
    let (expired, _) = expired_keys(space, tenant, now, EXPIRED_PER_ENTRY_MAX)?;
    Ok(expired.len() as u64)
}

fn expired_keys(
    space: &dyn Keyspace,
    (tenant, row): (TenantId, &TenantRow),
    now: Time,
    max: usize,
) -> Result<Expired<String>, Fault> {
    let times = (row.next_key_expiry, now);
    expired(space, (tenant, index::KEY_EXPIRY), times, max, |fields| unpack(fields))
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

fn read_key(
    space: &dyn Keyspace,
    tenant: TenantId,
    name: &str,
) -> Result<Option<IdempotencyRow>, Fault> {
    let value = space.get(&key(tenant, index::KEY, &name))?;
    Ok(value.map(|value| IdempotencyRow::decode(&value)))
}

fn read_counter(space: &dyn Keyspace, counter: Counter) -> Result<u64, Fault> {
    Ok(read_number(space, index::COUNTER, &(counter as u64))?.unwrap_or(0))
}

fn write_counter(space: &mut dyn KeyspaceMut, counter: Counter, number: u64) -> Result<(), Fault> {
    put(space, TenantId::PLATFORM, index::COUNTER, &(counter as u64), &number.to_be_bytes())
}
