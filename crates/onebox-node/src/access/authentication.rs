//! Decides who sends a request: from an API key or a login that the cluster issued, or from a JWT of
//! another issuer.

use std::path::Path;
use std::time::{SystemTime, UNIX_EPOCH};

use onebox_gateway::{Access, CallerKind, GatewaySettings, Page};
use onebox_replica::capabilities::api_keys::ApiKey;
use onebox_service::login::token::{Claims, is_of_login};
use onebox_service::{Caller, Code, Refusal, Signer};

use crate::access::jwt::Issuers;
use crate::access::shared_callers::SharedCallers;
use crate::access::{local_token, oidc};

/// The beginning of every API key.
const API_KEY_PREFIX: &str = "ob_";

/// Checks the tokens of requests.
pub struct Authentication {
    mode: Mode,
    jwt: Option<Issuers>,
    /// The hash of the token in the data directory.
    local_token: Option<blake3::Hash>,
    shared_callers: SharedCallers,
    login_pages: [Page; 2],
}

/// Whether requests need a token.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Mode {
    /// Tokens are ignored.
    None,
    /// A token is checked, but requests without a token are accepted.
    Optional,
    Required,
}

impl Authentication {
    /// Reads the effective settings.
    ///
    /// # Errors
    /// A setting for JWTs is invalid, or a file with their keys cannot be used.
    pub(crate) fn new(settings: &GatewaySettings) -> Result<Authentication, String> {
        let mode = match &settings.authentication[..] {
            "none" => Mode::None,
            "local" => Mode::Optional,
            _ => Mode::Required,
        };
        let jwt = Issuers::new(settings.all_issuers())?;
        Ok(Authentication {
            mode,
            jwt,
            local_token: None,
            shared_callers: SharedCallers::new(settings.shared_callers.clone()),
            login_pages: oidc::login_pages(settings),
        })
    }

    /// Also accepts the token in a data directory. A full disk must not prevent a start.
    pub(crate) fn with_local_token(self, data: &Path) -> Authentication {
        let token = local_token::read_or_create(data).inspect_err(|error| {
            tracing::warn!(%error, "cannot write admin/token: some local commands need an API key");
        });
        Authentication { local_token: token.ok().map(|it| blake3::hash(it.as_bytes())), ..self }
    }

    /// Returns the public pages that the console needs for a login.
    pub fn login_pages(&self) -> &[Page] {
        &self.login_pages
    }

    /// Returns what a token allows.
    pub fn authenticate(&self, token: Option<&str>, keys: &[ApiKey]) -> Result<Access, Refusal> {
        let access = self.check(token, keys)?;
        if access.kind == CallerKind::Jwt {
            self.shared_callers.check(&access, keys)?;
        }
        Ok(access)
    }

    /// Like [`authenticate`](Self::authenticate), for the token of a login. The partition of its
    /// tenant later checks that the login has not ended.
    pub(crate) fn authenticate_login(
        &self,
        token: &str,
        signer: &Signer,
        keys: &[ApiKey],
    ) -> Result<Access, Refusal> {
        if self.mode == Mode::None {
            return self.check(None, keys);
        }
        let claims = Claims::verify(token, signer, seconds_since_1970())?;
        let access = Access {
            kind: CallerKind::Login,
            caller: claims.caller(),
            tenants: vec![claims.tenant],
        };
        self.shared_callers.check(&access, keys).map(|()| access)
    }

    fn check(&self, token: Option<&str>, keys: &[ApiKey]) -> Result<Access, Refusal> {
        let Some(token) = token.filter(|_| self.mode != Mode::None) else {
            return match self.mode {
                Mode::None | Mode::Optional => Ok(Access::of_operator()),
                Mode::Required => Err(refuse(
                    "the request has no token; send the header `Authorization: Bearer TOKEN`; \
                     `keys create` prints a token, and `serve --dev` needs none",
                )),
            };
        };
        match (token.strip_prefix(API_KEY_PREFIX), &self.jwt) {
            (Some(rest), _) => check_api_key(token, rest, keys),
            // Hashes compare in constant time.
            _ if token.starts_with(local_token::PREFIX) => {
                let is_own = self.local_token == Some(blake3::hash(token.as_bytes()));
                let other = "the token is from the data directory of another node; use an API key";
                is_own.then(Access::of_operator).ok_or_else(|| refuse(other))
            }
            _ if is_of_login(token) => {
                Err(refuse("a second site accepts no login; use the cluster"))
            }
            (None, Some(jwt)) => jwt.check(token, seconds_since_1970()),
            (None, None) => Err(refuse("the token is not an API key of this cluster")),
        }
    }
}

/// Returns true for a token that looks like an API key.
pub(crate) fn is_api_key(token: Option<&str>) -> bool {
    token.is_some_and(|token| token.starts_with(API_KEY_PREFIX))
}

fn refuse(message: &str) -> Refusal {
    Refusal::platform(Code::Unauthenticated, message)
}

fn check_api_key(token: &str, rest: &str, keys: &[ApiKey]) -> Result<Access, Refusal> {
    let id = rest.split('_').next().unwrap_or_default();
    let hash = blake3::hash(token.as_bytes());
    let found = keys
        .binary_search_by(|key| key.id[..].cmp(id))
        .ok()
        .map(|position| &keys[position])
        .filter(|key| constant_time_eq::constant_time_eq(&key.hash, hash.as_bytes()));
    let Some(ApiKey { name, tenants, roles, expires_at, .. }) = found else {
        return Err(refuse("the API key is unknown, or was revoked"));
    };
    if *expires_at != 0 && *expires_at <= seconds_since_1970() {
        return Err(refuse("the API key has expired"));
    }
    let caller = Caller { name: name.clone(), roles: roles.clone(), has_all_roles: false };
    Ok(Access { kind: CallerKind::ApiKey, caller, tenants: tenants.clone() })
}

/// Returns the seconds since 1970.
pub(crate) fn seconds_since_1970() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |time| time.as_secs())
}

/// Creates an API key. Returns its row and the token, which nobody can compute from the row.
pub(crate) fn create_api_key(
    name: String,
    tenants: Vec<String>,
    roles: Vec<String>,
    expires_at: u64,
) -> Result<(ApiKey, String), String> {
    let text = |bytes: &[u8]| bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>();
    let id = text(&crate::directory::identity::entropy::<6>()?);
    let token =
        format!("{API_KEY_PREFIX}{id}_{}", text(&crate::directory::identity::entropy::<24>()?));
    let hash = blake3::hash(token.as_bytes()).as_bytes().to_vec();
    let created_at = seconds_since_1970();
    Ok((ApiKey { id, hash, name, tenants, roles, created_at, expires_at }, token))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    fn authentication(setting: &str) -> Authentication {
        let authentication = setting.to_owned();
        let settings = GatewaySettings { authentication, ..GatewaySettings::default() };
        Authentication::new(&settings).expect("the settings are valid")
    }

    #[test]
    fn a_token_is_required_unless_a_setting_opens_the_node() {
        let is_open = |setting| authentication(setting).check(None, &[]).is_ok();
        assert_eq!(["", "required", "local", "none"].map(is_open), [false, false, true, true]);
        // A proxy that checks the callers may pass on their credentials.
        assert!(authentication("none").check(Some("of a proxy"), &[]).is_ok());
        assert!(authentication("local").check(Some("of a proxy"), &[]).is_err());
    }

    #[test]
    fn an_api_key_is_valid_until_it_expires_or_is_revoked() {
        let authentication = authentication("required");
        let create = |expires_at| {
            let (tenants, roles) = (vec!["acme".to_owned()], vec!["clerk".to_owned()]);
            create_api_key("shop".to_owned(), tenants, roles, expires_at).expect("it is random")
        };
        let (key, token) = create(0);
        let check = |token: &str, keys: &[ApiKey]| {
            authentication.check(Some(token), keys).map_err(|refusal| refusal.message)
        };
        let access = check(&token, std::slice::from_ref(&key)).expect("the key is valid");
        assert!(access.caller.has_role("clerk") && !access.caller.has_role("admin"));
        assert_eq!(
            (&access.caller.name[..], &access.tenants[..]),
            ("shop", &["acme".to_owned()][..])
        );
        assert!(check(&token, &[]).unwrap_err().contains("revoked"));
        assert!(check(&format!("{token}0"), &[key]).unwrap_err().contains("unknown"));
        let (expired, token) = create(1);
        assert!(check(&token, &[expired]).unwrap_err().contains("expired"));
        assert!(check("other", &[]).unwrap_err().contains("not an API key"));
    }
    #[test]
    fn a_jwt_is_checked_against_the_keys_in_the_file() {
        use base64::Engine as _;
        let folder = std::env::temp_dir().join(format!("onebox-jwt-{}", std::process::id()));
        fs::create_dir_all(&folder).expect("the folder can be created");
        let file = folder.join("jwks.json");
        let secret = b"a secret of the identity provider";
        let encoded = base64::prelude::BASE64_URL_SAFE_NO_PAD.encode(secret);
        let key = format!(r#"{{"kty":"oct","alg":"HS256","kid":"one","k":"{encoded}"}}"#);
        let unsupported = r#"{"kty":"EC","crv":"secp256k1","kid":"two","x":"AA","y":"AA"}"#;
        fs::write(&file, format!(r#"{{"keys":[{unsupported},{key}]}}"#))
            .expect("the file can be written");
        let settings = GatewaySettings {
            jwt_keys: file.display().to_string(),
            jwt_audience: "inventory".to_owned(),
            jwt_issuer: "https://login.example".to_owned(),
            ..GatewaySettings::default()
        };
        let authentication = Authentication::new(&settings).expect("the file is valid");
        let check = |claims: &serde_json::Value, secret: &[u8]| {
            let header = jsonwebtoken::Header { kid: Some("one".to_owned()), ..Default::default() };
            let key = jsonwebtoken::EncodingKey::from_secret(secret).expect("it is not empty");
            let token = jsonwebtoken::encode(&header, claims, &key).expect("it can be signed");
            authentication.check(Some(&token), &[]).map_err(|refusal| refusal.message)
        };
        let exp = seconds_since_1970() + 600;
        let claims = serde_json::json!({
            "sub": "ada", "tenant": "acme", "roles": ["clerk"], "aud": "inventory", "exp": exp,
            "iss": "https://login.example"
        });
        let access = check(&claims, secret).expect("the token is valid");
        assert_eq!((&access.caller.name[..], access.tenants), ("ada", vec!["acme".to_owned()]));
        assert!(access.caller.has_role("clerk") && !access.caller.has_role("admin"));
        assert!(check(&claims, b"another secret").unwrap_err().contains("invalid"));
        for claim in ["exp", "aud", "iss", "sub", "tenant"] {
            let mut wrong = claims.clone();
            wrong[claim] = 1.into();
            assert!(check(&wrong, secret).is_err(), "{wrong}");
            wrong.as_object_mut().expect("the claims are an object").remove(claim);
            assert!(check(&wrong, secret).is_err(), "{wrong}");
        }
        fs::remove_dir_all(&folder).expect("the folder can be removed");
    }
}
