//! Gives the leader the facts from which it recognizes a retry under an idempotency key.

use onebox_service::attempt::ImportRow;
use onebox_service::login::retry::{Retry, without_fields};
use onebox_service::webhook;

use super::gateway::Gateway;
use crate::backend::{Call, CallerKind};

/// The bytes of the MAC that the leader receives.
const MAC_BYTES: usize = 16;

/// Adds these facts to a call. A webhook has its own identity, and so has a row of an import
/// without a former key.
pub(crate) fn describe(gateway: &Gateway, call: &mut Call, kind: CallerKind) {
    let is_of_client = |key: &&str| {
        !webhook::is_key(key) && ImportRow::decode(key).is_none_or(|it| !it.former_key.is_empty())
    };
    if call.key.as_deref().filter(is_of_client).is_none() {
        return;
    }
    let own = gateway.conventions.of(call.method);
    let attempt_fields = own.map(|it| it.attempt_fields.clone()).unwrap_or_default();
    let signer = own.filter(|it| it.has_secrets).and_then(|_| gateway.backend.login_signer());
    let secrets = signer.map(|signer| {
        // Neither the claims of a token nor a proof begin with this byte.
        let head = format!("\u{1}{:?}", call.tenant);
        let body = without_fields(&call.body, &attempt_fields);
        signer.sign(&[head.as_bytes(), &body].concat())[..MAC_BYTES].to_vec()
    });
    let is_of_person = kind.is_person();
    Retry { is_of_person, attempt_fields, secrets: secrets.unwrap_or_default() }
        .attach(&mut call.caller);
}
