//! Refuses a JWT or a login whose caller has the name of an API key.
//!
//! Rows, runs and idempotency keys store only the name of a caller. A user who signs up as `shop`
//! would therefore own the data of the key `shop`.

use onebox_gateway::{Access, CallerKind};
use onebox_replica::capabilities::api_keys::ApiKey;
use onebox_service::{Code, Refusal};

pub(super) struct SharedCallers {
    /// The setting `gateway.shared_callers`.
    allowed: Vec<String>,
}

impl SharedCallers {
    pub(super) fn new(allowed: Vec<String>) -> SharedCallers {
        SharedCallers { allowed }
    }

    /// Checks the caller of a valid JWT. An expired key counts, because it still owns its rows.
    pub(super) fn check(
        &self,
        Access { kind, caller, tenants }: &Access,
        keys: &[ApiKey],
    ) -> Result<(), Refusal> {
        let name = &caller.name;
        let shares_tenant = |key: &ApiKey| {
            tenants.is_empty()
                || key.tenants.is_empty()
                || key.tenants.iter().any(|it| tenants.contains(it))
        };
        // Anybody can sign up under the name of a revoked key. A provider chooses the names of JWTs.
        let counts = |key: &ApiKey| *kind == CallerKind::Login || !key.is_revoked();
        if self.allowed.iter().any(|it| it == name || it == "*")
            || !keys.iter().any(|key| key.name == *name && shares_tenant(key) && counts(key))
        {
            return Ok(());
        }
        let problem = format!(
            "the caller {name:?} of a token has the name of an API key; if both are one caller, add \
             the name to gateway.shared_callers"
        );
        Err(Refusal::platform(Code::Unauthenticated, problem))
    }
}

#[cfg(test)]
mod tests {
    use onebox_service::Caller;

    use super::*;

    #[test]
    fn a_jwt_shares_the_name_of_a_key_of_its_tenant_only_on_purpose() {
        let list = |text: &str| Vec::from_iter(text.split_whitespace().map(str::to_owned));
        let keys = [("shop", "acme"), ("operator", "")].map(|(name, tenants)| ApiKey {
            name: name.to_owned(),
            tenants: list(tenants),
            ..ApiKey::default()
        });
        for (name, tenants, allowed, is_accepted) in [
            ("ann", "acme", "", true),
            ("shop", "other", "", true),
            ("shop", "other acme", "", false),
            ("shop", "", "", false),
            ("operator", "other", "shop", false),
            ("shop", "acme", "shop", true),
            ("shop", "acme", "*", true),
        ] {
            let caller = Caller { name: name.to_owned(), roles: Vec::new(), has_all_roles: false };
            let access = Access { kind: CallerKind::Jwt, caller, tenants: list(tenants) };
            let shared = SharedCallers::new(list(allowed));
            let result = shared.check(&access, &keys);
            assert_eq!(result.is_ok(), is_accepted, "{name} in {tenants:?} with {allowed:?}");
        }
    }
}
