//! Keeps the names of API keys, logins and JWTs apart, because rows store only a name as their owner.
//!
//! The service chooses the names of its logins, so the other kinds get a prefix: `key:` for an API
//! key, and the name of its issuer for a JWT. No stored name changes. A token whose name another kind
//! could have is refused instead.

use onebox_service::{Code, Schema};

use super::conventions::Conventions;
use super::permissions::check_admin;
use super::problem::Problem;
use crate::backend::{Access, CallerKind};
use crate::bounds::limits::GatewaySettings;

/// The beginning of the name of a new API key in a service with logins.
pub const KEY_PREFIX: &str = "key:";

/// Returns the name of the caller with a new API key. `is_taken` is true if a valid or revoked key has
/// the given name already.
pub fn name_of_new_key(
    name: &str,
    is_taken: bool,
    schema: &Schema,
    settings: &GatewaySettings,
) -> String {
    let stays = is_taken
        || name.starts_with(KEY_PREFIX)
        || is_shared(settings, name)
        || !has_logins(schema);
    if stays { name.to_owned() } else { format!("{KEY_PREFIX}{name}") }
}

/// Returns true if a method of a service can return the token of a login.
pub fn has_logins(schema: &Schema) -> bool {
    Conventions::new(schema).has_logins
}

/// Refuses a token of a service with logins, if a caller of another kind could have its name.
pub(crate) fn check(access: &Access, settings: &GatewaySettings) -> Result<(), Box<Problem>> {
    let name = &access.caller.name;
    let prefix = name.split_once(':').map(|(prefix, _)| prefix);
    let names_issuer = || settings.issuers.iter().any(|it| Some(&it.name[..]) == prefix);
    let problem = match access.kind {
        CallerKind::Login if name.starts_with(KEY_PREFIX) || names_issuer() => {
            "the name of this login begins like those of API keys or of an issuer; log the user in \
             under another name"
        }
        CallerKind::Jwt if !names_issuer() && check_admin(access).is_err() => {
            "a login of this service could have the name of this JWT; give its issuer a name in \
             gateway.issuers"
        }
        CallerKind::Unnamed | CallerKind::ApiKey | CallerKind::Login | CallerKind::Jwt => {
            return Ok(());
        }
    };
    if is_shared(settings, name) {
        return Ok(());
    }
    let message = format!("{problem}, or set gateway.shared_callers if both are one caller");
    Err(Problem::new(Code::Unauthenticated, message))
}

fn is_shared(settings: &GatewaySettings, name: &str) -> bool {
    settings.shared_callers.iter().any(|it| it == name || it == "*")
}

#[cfg(test)]
mod tests {
    use onebox_service::Caller;

    use super::*;
    use crate::bounds::issuer_settings::IssuerSettings;

    #[test]
    fn no_two_kinds_of_tokens_share_a_name_unless_a_setting_lists_it() {
        let settings = GatewaySettings {
            issuers: vec![IssuerSettings { name: "staff".to_owned(), ..IssuerSettings::default() }],
            shared_callers: vec!["8".to_owned()],
            ..GatewaySettings::default()
        };
        let accepts = |kind, name: &str, role| {
            let access = Access { kind, caller: Caller::user(name, &[role]), tenants: Vec::new() };
            check(&access, &settings).is_ok()
        };
        let names = ["7", "8", "customer:7", "key:7", "staff:7"];
        let accepted = |kind| Vec::from_iter(names.into_iter().filter(|it| accepts(kind, it, "")));
        assert_eq!(accepted(CallerKind::Login), ["7", "8", "customer:7"]);
        assert_eq!(accepted(CallerKind::Jwt), ["8", "staff:7"]);
        assert!(accepts(CallerKind::Jwt, "7", "admin"));
    }
}
