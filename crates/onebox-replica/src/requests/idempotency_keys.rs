//! The idempotency keys of the request table: their lookup, their rows and their expiry.

use std::ops::{ControlFlow, Range};

use onebox_service::login::retry;
use onebox_service::mutant::mutant;
use onebox_service::personal::{Opener, open_fingerprint};
use onebox_service::webhook::{self, WEBHOOK_ID_RETENTION_MICROS};
use onebox_service::{Fault, Keyspace, KeyspaceMut, Sealed, TenantId, Time, row_numbers};

use super::{Expired, RequestTable, expired, used_keys};
use crate::limits::{EXPIRED_PER_ENTRY_MAX, PERSONS_PER_KEY_MAX, TIME_RESET_KEYS_MAX};
use crate::log::entry::Retention;
use crate::log::rows::{IdempotencyRow, TenantRow, delete, key, put, unpack};
use crate::tenants::quotas;

/// The bits that are zero in each fingerprint from format 7 on. An earlier fingerprint also covers
/// tracing headers and the name of a person, so it cannot show that a request is no retry.
pub(crate) const FORMAT_7_ZEROS: u128 = u32::MAX as u128;

/// The result of looking up an idempotency key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum KnownKey {
    New,
    /// The key was used for the same request, which had this response.
    Answered(Vec<u8>),
    /// The key was used for the same request, which was refused. Contains the encoded refusal.
    Refused(Vec<u8>),
    /// The key was used for the same request, whose result no majority has confirmed.
    Unconfirmed,
    /// A request has taken effect under the key, and its response has expired.
    Expired,
    /// The key was used for a different request.
    DifferentRequest,
    /// The key is new for this caller, but the same request has taken effect for a stranger or a person.
    OtherCaller,
    /// The key is new, but the tenant has this maximum of keys.
    TableFull(u64),
}

impl RequestTable {
    /// Looks up an idempotency key at log time `now`. `whole` also covers the personal fields of the
    /// request.
    pub(crate) fn known_key(
        &mut self,
        space: &dyn Keyspace,
        tenant: TenantId,
        key: &str,
        (fingerprint, whole): (u128, Option<u128>),
        now: Time,
    ) -> Result<KnownKey, Fault> {
        if mutant("idempotency key ignored") {
            return Ok(KnownKey::New);
        }
        let live = |key: &str| Ok(read_key(space, tenant, key)?.filter(|row| row.expires > now));
        if let Some(row) =
            live(key)?.map_or_else(|| live(&other_spelling(key)), |it| Ok(Some(it)))?
        {
            let is_same = match whole {
                Some(whole) if row.fingerprint == fingerprint => {
                    open_fingerprint(space, tenant, row.response.borrowed())?
                        .is_none_or(|it| it == whole)
                }
                Some(_) | None => row.fingerprint == fingerprint,
            };
            return Ok(match is_same {
                true if row.is_refused && row.response.is_empty() => KnownKey::Unconfirmed,
                true if row.is_refused => {
                    KnownKey::Refused(Opener::open_response(space, tenant, row.response)?)
                }
                true => KnownKey::Answered(Opener::open_response(space, tenant, row.response)?),
                false => KnownKey::DifferentRequest,
            });
        }
        if used_keys::has(space, tenant, key, now)? && !mutant("expired key executes again") {
            return Ok(KnownKey::Expired);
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

    /// Writes the rows of an idempotency key. The tenant must have a row.
    pub(crate) fn apply_key(
        &mut self,
        space: &mut dyn KeyspaceMut,
        (tenant, key): (TenantId, &str),
        fingerprint: u128,
        (response, is_refused): (Sealed<&[u8]>, bool),
        (now, retention): (Time, Retention),
    ) -> Result<(), Fault> {
        let micros_min = if webhook::is_key(key) { WEBHOOK_ID_RETENTION_MICROS } else { 1 };
        // The expiry row of an earlier use stays. These writes thus do not depend on the progress
        // of the expiry, which other tenants affect.
        let expires = now.plus_micros(retention.idempotency_micros.max(micros_min));
        let row = IdempotencyRow { fingerprint, expires, is_refused, response: response.to_vec() };
        put(space, tenant, row_numbers::KEY, &key, &row.encode())?;
        if !is_refused {
            used_keys::add(space, tenant, key, now)?;
        }
        put(space, tenant, row_numbers::KEY_EXPIRY, &(expires.0, key), &[])?;
        let tenant_row = self.tenants.get_mut(space, tenant)?;
        tenant_row.idempotency_keys += 1;
        tenant_row.next_key_expiry = tenant_row.next_key_expiry.min(expires);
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
        let (of, later) =
            ((tenant, row_numbers::KEY_EXPIRY), (expires.plus_micros(1), TenantRow::NEVER));
        let (keys, _) =
            expired::<String>(space, of, later, TIME_RESET_KEYS_MAX, |fields| unpack(fields))?;
        for (time, key) in &keys {
            delete(space, tenant, row_numbers::KEY_EXPIRY, &(time.0, key))?;
            let Some(row) = read_key(space, tenant, key)? else { continue };
            put(space, tenant, row_numbers::KEY, key, &IdempotencyRow { expires, ..row }.encode())?;
            put(space, tenant, row_numbers::KEY_EXPIRY, &(expires.0, key), &[])?;
            let tenant_row = self.tenants.get_mut(space, tenant)?;
            tenant_row.next_key_expiry = tenant_row.next_key_expiry.min(expires);
        }
        Ok(keys.len())
    }

    /// Removes expired keys, at most [`EXPIRED_PER_ENTRY_MAX`] in total. Returns a time before
    /// which no other key expires.
    pub(super) fn remove_expired_keys(
        &mut self,
        space: &mut dyn KeyspaceMut,
        now: Time,
    ) -> Result<Time, Fault> {
        let mut left = self.limits.expired_per_entry_max;
        let of = (TenantId::PLATFORM, row_numbers::NEXT_KEY_EXPIRY);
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
                delete(
                    space,
                    TenantId::PLATFORM,
                    row_numbers::NEXT_KEY_EXPIRY,
                    &(time.0, tenant.0),
                )?;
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
                delete(space, tenant, row_numbers::KEY_EXPIRY, &(time.0, &key))?;
                if read_key(space, tenant, &key)?.is_some_and(|row| row.expires == time) {
                    delete(space, tenant, row_numbers::KEY, &key)?;
                }
            }
        }
        Ok(next)
    }
}

/// Returns true if a request may have taken effect under one of these keys: one has its fingerprint
/// or is from before format 7, or too many are in use to tell.
pub(crate) fn has_taken_effect(
    space: &dyn Keyspace,
    tenant: TenantId,
    keys: &Range<String>,
    fingerprint: u128,
    now: Time,
) -> Result<bool, Fault> {
    let [from, to] = [&keys.start, &keys.end].map(|it| key(tenant, row_numbers::KEY, it));
    let (mut count, mut is_found) = (0, false);
    space.scan(&from, &to, &mut |_, value| {
        let row = IdempotencyRow::decode(value);
        let has_effect = row.expires > now && (!row.is_refused || row.response.is_empty());
        count += usize::from(row.expires > now);
        let may_be_same = row.fingerprint == fingerprint || row.fingerprint & FORMAT_7_ZEROS != 0;
        is_found = count > PERSONS_PER_KEY_MAX || (has_effect && may_be_same);
        if is_found { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    })?;
    Ok(is_found)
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
    expired(space, (tenant, row_numbers::KEY_EXPIRY), times, max, |fields| unpack(fields))
}

/// Adds or removes quotes. A key is stored as it was sent, so that nodes of earlier releases find it.
///
/// `call --file` of e124071 sent its keys without the name of the file, which follows the `@`.
fn other_spelling(key: &str) -> String {
    if key.starts_with("line-")
        && let Some((former, file)) = key.split_once('@')
        && file.len() == 16
        && u64::from_str_radix(file, 16).is_ok()
    {
        return former.to_owned();
    }
    retry::with_other_quotes(key)
}

fn read_key(
    space: &dyn Keyspace,
    tenant: TenantId,
    name: &str,
) -> Result<Option<IdempotencyRow>, Fault> {
    let value = space.get(&key(tenant, row_numbers::KEY, &name))?;
    Ok(value.map(|value| IdempotencyRow::decode(&value)))
}
