//! Verifies JWTs with the keys of their issuers.
//!
//! Invariant: the claim `iss` selects one issuer, and only the keys and rules of that issuer apply.

use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use jsonwebtoken::dangerous::insecure_decode_claims;
use jsonwebtoken::errors::ErrorKind;
use jsonwebtoken::jwk::{AlgorithmParameters, Jwk, JwkSet};
use jsonwebtoken::{DecodingKey, Validation, decode, decode_header};
use onebox_gateway::{Access, IssuerSettings};
use onebox_service::{Code, Refusal};
use serde_json::Value;

use crate::access::claims::ClaimRules;
use crate::access::oidc::{Provider, parse_keys};
use crate::access::signatures;
use crate::access::verified_tokens::VerifiedTokens;
use crate::machine::mutex::lock;

/// The interval at which the file with the keys for JWTs is read again.
const JWT_KEYS_INTERVAL: Duration = Duration::from_secs(30);
/// Google documents that `iss` is this URL, or only its host.
const GOOGLE: &str = "https://accounts.google.com";
/// The characters of an error that repeats claims.
const ERROR_CHARS_MAX: usize = 500;
/// RFC 7518 demands 2048 bits. The library does not check that.
const RSA_MODULUS_BYTES_MIN: usize = 256;
/// The library panics at a shorter key.
const ED25519_KEY_BYTES: usize = 32;

/// The issuers whose JWTs a node accepts.
pub(super) struct Issuers {
    issuers: Vec<Issuer>,
}

struct Issuer {
    /// The claim `iss`. Empty for any.
    url: String,
    /// The beginning of the names of its callers. Empty for the first issuer.
    prefix: String,
    keys: KeySource,
    rules: ClaimRules,
    verified: Mutex<VerifiedTokens>,
}

enum KeySource {
    File(Arc<Mutex<Arc<JwkSet>>>),
    Provider(Provider),
}

impl Issuers {
    /// Returns `None` without issuers.
    ///
    /// # Errors
    /// A setting is invalid, or a file with keys cannot be used.
    pub(super) fn new(settings: Vec<IssuerSettings>) -> Result<Option<Issuers>, String> {
        signatures::install();
        let mut issuers = settings.into_iter().map(Issuer::new).collect::<Result<Vec<_>, _>>()?;
        issuers.sort_by_key(|issuer| issuer.url.is_empty());
        Ok((!issuers.is_empty()).then_some(Issuers { issuers }))
    }

    /// Returns what a token allows. `second` is the time since 1970.
    pub(super) fn check(&self, token: &str, second: u64) -> Result<Access, Refusal> {
        let hash = blake3::hash(token.as_bytes());
        let recall = |issuer: &Issuer| {
            let keys = issuer.keys_for(None).ok()?;
            lock(&issuer.verified).get(keys, &hash, second)
        };
        if let Some(access) = self.issuers.iter().find_map(recall) {
            return Ok(access);
        }
        let issuer = self.issuer_of(token)?;
        let (access, expires_at, keys) = issuer.check(token)?;
        let owns =
            |it: &Issuer| !it.prefix.is_empty() && access.caller.name.starts_with(&it.prefix);
        if issuer.prefix.is_empty() && self.issuers.iter().any(owns) {
            return Err(invalid("its claim sub begins with a name in gateway.issuers"));
        }
        lock(&issuer.verified).insert(&keys, hash, access.clone(), second..expires_at);
        Ok(access)
    }

    fn issuer_of(&self, token: &str) -> Result<&Issuer, Refusal> {
        let payload = token.split('.').nth(1).and_then(|it| URL_SAFE_NO_PAD.decode(it).ok());
        let claims = payload.and_then(|json| serde_json::from_slice::<Value>(&json).ok());
        let claims = claims.ok_or_else(|| {
            invalid(
                "it is neither an API key nor a JWT; if your provider's access tokens are \
                     opaque, request one for an audience, or send the ID token",
            )
        })?;
        let stated = &claims["iss"];
        let is_named = |Issuer { url, .. }: &&Issuer| {
            url.is_empty()
                || stated == url
                || stated.as_array().is_some_and(|all| all.iter().any(|it| it == url))
                || (url == GOOGLE && stated == GOOGLE.trim_start_matches("https://"))
        };
        self.issuers.iter().find(is_named).ok_or_else(|| {
            invalid(format!("its claim iss is {stated}, which is not exactly a gateway.jwt_issuer"))
        })
    }
}

impl Issuer {
    fn new(settings: IssuerSettings) -> Result<Issuer, String> {
        let failed = |setting, cause| format!("{}: {cause}", settings.name_of(setting));
        let (url, file) = (settings.jwt_issuer.clone(), settings.jwt_keys.clone());
        if url == GOOGLE && settings.jwt_callers.is_empty() && !settings.jwt_tenant.is_empty() {
            let cause = "anybody can get a token of Google; add a condition like hd=shop.example, or \
                         iss=https://accounts.google.com to admit all of its users";
            return Err(failed("jwt_callers", cause.to_owned()));
        }
        let keys = if file.is_empty() {
            KeySource::Provider(Provider::start(&url).map_err(|it| failed("jwt_issuer", it))?)
        } else {
            let keys = read_keys(&file).map_err(|cause| failed("jwt_keys", cause))?;
            let keys = Arc::new(Mutex::new(Arc::new(keys)));
            read_regularly(file, Arc::downgrade(&keys));
            KeySource::File(keys)
        };
        let prefix =
            if settings.name.is_empty() { String::new() } else { format!("{}:", settings.name) };
        let rules = ClaimRules::new(settings)?;
        Ok(Issuer { url, prefix, keys, rules, verified: Mutex::default() })
    }

    fn keys_for(&self, id: Option<&str>) -> Result<Arc<JwkSet>, Refusal> {
        match &self.keys {
            KeySource::File(keys) => Ok(Arc::clone(&lock(keys))),
            KeySource::Provider(provider) => provider.keys_for(id),
        }
    }

    /// Also returns the claim `exp`, and the keys that have decided.
    fn check(&self, token: &str) -> Result<(Access, u64, Arc<JwkSet>), Refusal> {
        let header = decode_header(token).map_err(invalid)?;
        let keys = self.keys_for(header.kid.as_deref())?;
        let key = match &header.kid {
            Some(id) => keys.find(id),
            None => keys.keys.first(),
        };
        let key = key.ok_or_else(|| invalid("its key is not in the JWK set of the issuer"))?;
        check_length(key)?;
        let algorithm = key.common.key_algorithm.and_then(|name| name.to_string().parse().ok());
        // The key states its algorithm. A token must not choose another one.
        let mut validation = Validation::new(algorithm.unwrap_or(header.alg));
        // Some issuers write null or a negative time for a token without a start. The library would
        // refuse both.
        let claims = insecure_decode_claims::<Value>(token).map_err(invalid)?;
        validation.validate_nbf =
            !claims["nbf"].is_null() && claims["nbf"].as_f64().is_none_or(|it| it >= 0.0);
        validation.validate_aud = false;
        let key = DecodingKey::from_jwk(key).map_err(invalid)?;
        let decoded =
            decode::<Value>(token, &key, &validation).map_err(|error| match error.kind() {
                ErrorKind::ExpiredSignature => invalid("it has expired (claim exp)"),
                ErrorKind::ImmatureSignature => invalid("it is not valid yet (claim nbf)"),
                ErrorKind::InvalidSignature => {
                    invalid("its signature does not match the issuer's key")
                }
                ErrorKind::MissingRequiredClaim(name) => {
                    invalid(format!("its claim {name} is missing or no number"))
                }
                _ => invalid(error),
            })?;
        let access = self.rules.access(&decoded.claims).map_err(invalid)?;
        Ok((access, decoded.claims["exp"].as_u64().unwrap_or(0), keys))
    }
}

fn check_length(key: &Jwk) -> Result<(), Refusal> {
    let bytes = |text: &str| URL_SAFE_NO_PAD.decode(text).map_err(invalid);
    if let AlgorithmParameters::RSA(key) = &key.algorithm
        && bytes(&key.n)?.iter().skip_while(|byte| **byte == 0).count() < RSA_MODULUS_BYTES_MIN
    {
        return Err(invalid("its RSA key has fewer than 2048 bits; give the issuer a longer one"));
    }
    if let AlgorithmParameters::OctetKeyPair(key) = &key.algorithm
        && bytes(&key.x)?.len() != ED25519_KEY_BYTES
    {
        return Err(invalid("its Ed25519 key does not have 32 bytes; correct the JWK set"));
    }
    Ok(())
}

fn invalid(cause: impl ToString) -> Refusal {
    let cause: String = cause.to_string().chars().take(ERROR_CHARS_MAX).collect();
    Refusal::platform(Code::Unauthenticated, format!("the token is invalid: {cause}"))
}

fn read_keys(file: &str) -> Result<JwkSet, String> {
    let fail =
        |error: &dyn std::fmt::Display| format!("cannot read the JWK set in {file}: {error}");
    parse_keys(onebox_input::text::read(file).map_err(|error| fail(&error))?.as_bytes())
        .map_err(|error| fail(&error))
}

/// Reads the file again from time to time, because issuers replace their keys.
fn read_regularly(file: String, keys: Weak<Mutex<Arc<JwkSet>>>) {
    std::thread::spawn(move || {
        loop {
            std::thread::sleep(JWT_KEYS_INTERVAL);
            let Some(keys) = keys.upgrade() else { return };
            match read_keys(&file) {
                Ok(read) => *lock(&keys) = Arc::new(read),
                Err(problem) => tracing::warn!(problem, "the old keys for JWTs remain in use"),
            }
        }
    });
}

#[cfg(test)]
mod tests {
    use jsonwebtoken::{EncodingKey, Header};
    use serde_json::json;

    use super::*;

    fn encode(bytes: impl AsRef<[u8]>) -> String {
        URL_SAFE_NO_PAD.encode(bytes)
    }

    /// Returns an issuer whose first usable key is `key`.
    fn issuer_with(key: Value) -> Issuer {
        signatures::install();
        let set = json!({ "keys": [{ "kty": "AKP", "pub": "AA" }, key] });
        let keys = parse_keys(set.to_string().as_bytes()).expect("one key is supported");
        let settings = IssuerSettings { jwt_audience: "shop".into(), ..IssuerSettings::default() };
        Issuer {
            url: String::new(),
            prefix: String::new(),
            keys: KeySource::File(Arc::new(Mutex::new(Arc::new(keys)))),
            rules: ClaimRules::new(settings).expect("the settings are valid"),
            verified: Mutex::default(),
        }
    }

    /// Returns why a token with a wrong signature fails.
    fn refusal_with(algorithm: &str, key: Value) -> String {
        let header = json!({ "alg": algorithm }).to_string();
        let token = [header.as_bytes(), b"{}", &[1; 256]].map(encode).join(".");
        issuer_with(key).check(&token).map(drop).expect_err("the signature is wrong").message
    }

    fn refusal_with_rsa_key(modulus: &[u8]) -> String {
        refusal_with("RS256", json!({ "kty": "RSA", "n": encode(modulus), "e": "AQAB" }))
    }

    #[test]
    fn an_ed25519_key_needs_32_bytes() {
        for length in [0, 31, 33] {
            let key = json!({ "kty": "OKP", "crv": "Ed25519", "x": encode(vec![1; length]) });
            assert!(refusal_with("EdDSA", key).contains("does not have 32 bytes"), "{length}");
        }
    }

    #[test]
    fn a_token_without_a_start_is_valid_and_one_with_a_later_start_is_not() {
        let (secret, far) = ([7; 32], 1_u64 << 40);
        let issuer = issuer_with(json!({ "kty": "oct", "k": encode(secret) }));
        let key = EncodingKey::from_secret(&secret).expect("the secret is not empty");
        let is_valid = |start: Value| {
            let claims =
                json!({ "sub": "ann", "aud": "shop", "tenant": "*", "exp": far, "nbf": start });
            let token = jsonwebtoken::encode(&Header::default(), &claims, &key);
            issuer.check(&token.expect("the key fits")).is_ok()
        };
        assert_eq!([json!(null), json!(-1), json!(0)].map(is_valid), [true; 3]);
        assert_eq!([json!(far), json!(far.to_string())].map(is_valid), [false; 2]);
    }

    #[test]
    fn an_rsa_key_needs_2048_bits_and_a_key_of_an_unknown_type_is_skipped() {
        assert!(refusal_with_rsa_key(&[0xff; 256]).contains("signature does not match"));
        assert!(refusal_with_rsa_key(&[0xff; 128]).contains("fewer than 2048 bits"));
        let padded = [[0; 128], [0xff; 128]].concat();
        assert!(refusal_with_rsa_key(&padded).contains("fewer than 2048 bits"));
    }

    #[test]
    fn a_verified_token_fails_as_soon_as_its_key_is_withdrawn() {
        let secret = [7; 32];
        let issuers =
            Issuers { issuers: vec![issuer_with(json!({ "kty": "oct", "k": encode(secret) }))] };
        let claims = json!({ "sub": "ann", "aud": "shop", "tenant": "*", "exp": 1_u64 << 40 });
        let key = EncodingKey::from_secret(&secret).expect("the secret is not empty");
        let token = jsonwebtoken::encode(&Header::default(), &claims, &key).expect("the key fits");
        assert!(issuers.check(&token, 7).is_ok() && issuers.check(&token, 7).is_ok());
        let KeySource::File(keys) = &issuers.issuers[0].keys else { panic!("it has a file") };
        *lock(keys) = Arc::default();
        assert!(issuers.check(&token, 7).is_err());
    }
}
