//! Recognizes the retry of a call by its idempotency key, and selects the key that a new call stores.
//!
//! Invariants: a retry executes at most once, also after a login or a logout. No caller receives the
//! response to another one. Until format 7 is active, the keys are those of release 0.4.0, whose
//! leader may receive the next retry.

use std::borrow::Cow;

use onebox_service::login::retry::{self, Retry};
use onebox_service::mutant::mutant;
use onebox_service::pushed::with_active;
use onebox_service::{Caller, Fault, Format, MethodId, TenantId};

use super::Executor;
use super::call::fingerprint;
use crate::requests::idempotency_keys::{FORMAT_7_ZEROS, KnownKey, has_taken_effect};

/// A call with an idempotency key. `'k` is the lifetime of the key.
pub(super) struct KeyedCall<'k, 'c> {
    pub(super) tenant: TenantId,
    pub(super) key: &'k str,
    pub(super) caller: &'c Caller,
    pub(super) retry: &'c Retry,
    pub(super) method: MethodId,
    pub(super) body: &'c [u8],
    pub(super) without_secrets: &'c [u8],
}

/// The stored form of a key, and the hashes of its request.
#[derive(Default, PartialEq, Eq)]
pub(super) struct Identity<'k> {
    pub(super) key: Cow<'k, str>,
    /// Omits personal fields, because it would confirm a guess after an erasure.
    pub(super) fingerprint: u128,
    /// Also covers these fields. It is stored sealed, and also recognizes a request from before they
    /// were marked.
    pub(super) whole: Option<u128>,
}

impl Identity<'_> {
    fn of_format_7(self) -> Self {
        let mark = |hash: u128| hash & !FORMAT_7_ZEROS;
        Identity { fingerprint: mark(self.fingerprint), whole: self.whole.map(mark), ..self }
    }
}

impl Executor {
    /// Returns the identity under which a new call is stored, and the earlier use of its key.
    pub(super) fn recognize<'k>(
        &mut self,
        call: &KeyedCall<'k, '_>,
    ) -> Result<(Identity<'k>, KnownKey), Fault> {
        let KeyedCall { tenant, key, caller, retry, .. } = *call;
        let is_active = self.writer.active_format()? >= Format::V7;
        // A leader of 0.4.0 refuses the retry of a request with a tracing header, and never executes it.
        let of_format_6 =
            Retry { attempt_fields: retry.attempt_fields.clone(), ..Retry::default() };
        let identity = match (is_active, retry.is_of_person) {
            (false, _) => self.identity(call, key.into(), caller, &of_format_6)?,
            (true, false) => self.identity(call, key.into(), caller, retry)?.of_format_7(),
            // The key names the person, so the hashes can equal those of a stranger.
            (true, true) => {
                let own = retry::key_of_person(key, &caller.name);
                self.identity(call, own.into(), &Caller::default(), retry)?.of_format_7()
            }
        };
        let mut known = self.look_up_identity(tenant, &identity)?;
        let is_unused = |known: &KnownKey| matches!(known, KnownKey::New | KnownKey::TableFull(_));
        let may_be_older = match is_active && retry.is_of_person {
            true => is_unused(&known),
            false => known == KnownKey::DifferentRequest,
        };
        let older_forms = [&of_format_6, &Retry::default()];
        let count = if retry.attempt_fields.is_empty() { 1 } else { 2 };
        for form in older_forms.into_iter().take(count).filter(|_| may_be_older) {
            let older =
                self.look_up_identity(tenant, &self.identity(call, key.into(), caller, form)?)?;
            if !is_unused(&older) && older != KnownKey::DifferentRequest {
                return Ok((identity, older));
            }
        }
        if is_active && is_unused(&known) && self.was_sent_by_other_caller(call, &identity)? {
            known = KnownKey::OtherCaller;
        }
        Ok((identity, known))
    }

    /// Returns the identity of a row of an import.
    pub(super) fn identity_as_sent<'k>(
        &self,
        call: &KeyedCall<'k, '_>,
    ) -> Result<Identity<'k>, Fault> {
        self.identity(call, call.key.into(), call.caller, &Retry::default())
    }

    fn identity<'k>(
        &self,
        call: &KeyedCall<'_, '_>,
        key: Cow<'k, str>,
        caller: &Caller,
        retry: &Retry,
    ) -> Result<Identity<'k>, Fault> {
        let (service, method) = (&*self.writer.service, call.method);
        let prepared = service.preparation(method).map(|it| it.public_part(service, call.body));
        let request = prepared.as_deref().unwrap_or(call.without_secrets);
        let request = retry::without_fields(request, &retry.attempt_fields);
        let name = service.schema().info(method).name;
        let hash = |request: &[u8]| match &retry.secrets[..] {
            [] => fingerprint(caller, name, request),
            secrets => fingerprint(caller, name, &[request, secrets].concat()),
        };
        let blank = with_active(service, &self.writer.state, method, |service, method| {
            let fields = service.personal_fields()?;
            let name = service.schema().info(method).request;
            fields.has(name).then(|| fields.blank(name, &request))
        })?;
        Ok(match blank {
            None => Identity { key, fingerprint: hash(&request), whole: None },
            Some(blank) => Identity { key, fingerprint: hash(&blank), whole: Some(hash(&request)) },
        })
    }

    /// Returns true if a person may repeat the effective request of a stranger or of their former
    /// login, or a stranger that of a person.
    fn was_sent_by_other_caller(
        &self,
        call: &KeyedCall<'_, '_>,
        identity: &Identity<'_>,
    ) -> Result<bool, Fault> {
        let (state, now) = (&self.writer.state, self.writer.open.time);
        let finds = |keys| has_taken_effect(state, call.tenant, &keys, identity.fingerprint, now);
        let finds_one = |key: String| finds(key.clone()..key + "\u{1}");
        let finds_key = |key: &str| -> Result<bool, Fault> {
            Ok(finds_one(retry::with_other_quotes(key))? || finds_one(key.to_owned())?)
        };
        // Before format 7, the key of a person had no prefix.
        match retry::sent_by_stranger(call.key) {
            Some(key) => Ok(finds(retry::keys_of_persons(key))? || finds_key(key)?),
            None if call.retry.is_of_person => {
                let of_former = |hash| finds_one(retry::keys_of_persons(call.key).start + hash);
                Ok(finds_key(&retry::key_of_stranger(call.key))?
                    || finds_key(call.key)?
                    || retry::former_person(call.caller).map_or(Ok(false), of_former)?)
            }
            None => Ok(false),
        }
    }

    fn look_up_identity(
        &mut self,
        tenant: TenantId,
        Identity { key, fingerprint, whole }: &Identity<'_>,
    ) -> Result<KnownKey, Fault> {
        match (self.look_up_key(tenant, key, (*fingerprint, *whole))?, whole) {
            (KnownKey::DifferentRequest, Some(unmarked)) => {
                self.look_up_key(tenant, key, (*unmarked, *whole))
            }
            (known, _) => Ok(known),
        }
    }

    pub(super) fn look_up_key(
        &mut self,
        tenant: TenantId,
        key: &str,
        fingerprints: (u128, Option<u128>),
    ) -> Result<KnownKey, Fault> {
        let tenant = match mutant("tenants share idempotency keys") {
            true => TenantId::DEFAULT,
            false => tenant,
        };
        let now = self.writer.open.time;
        self.writer.requests.known_key(&self.writer.state, tenant, key, fingerprints, now)
    }
}
