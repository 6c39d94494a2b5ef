//! Fetches the keys of an OpenID Connect provider, and serves the console's login module.
//!
//! Invariants: neither a request nor the start of a node waits for the provider. Tokens cause at
//! most one fetch per [`FETCH_INTERVAL_MIN`].

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::mpsc::{RecvTimeoutError, SyncSender, sync_channel};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use http::{Request, Uri, header};
use http_body_util::{BodyExt, Full, Limited};
use jsonwebtoken::jwk::{AlgorithmParameters, Jwk, JwkSet, PublicKeyUse};
use onebox_gateway::{GatewaySettings, Page, erased};
use onebox_service::{Code, Refusal};
use prost::bytes::Bytes;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::machine::mutex::lock;
use crate::outgoing_http::{HttpClient, new_client, root_cause};

const FETCH_INTERVAL_MIN: Duration = Duration::from_secs(2);
/// A key that the provider withdraws is accepted for this long.
const FETCH_INTERVAL_MAX: Duration = Duration::from_secs(60);
const FETCH_TIME_MAX: Duration = Duration::from_secs(10);
/// The time for which the last keys stay in use while fetches fail.
const KEYS_AGE_MAX: Duration = Duration::from_secs(24 * 3600);
const DOCUMENT_BYTES_MAX: usize = 1 << 20;
const UNKNOWN_IDS_MAX: usize = 1_024;

/// The keys of a provider. A thread fetches them until this value is dropped.
pub(crate) struct Provider {
    cache: Arc<Mutex<KeyCache>>,
    wake: SyncSender<()>,
}

impl Provider {
    pub(crate) fn start(issuer: &str) -> Result<Provider, String> {
        secure_url(issuer)?;
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let runtime = runtime.map_err(|error| format!("cannot start the OIDC client: {error}"))?;
        let ((wake, woken), cache) = (sync_channel(1), Arc::<Mutex<KeyCache>>::default());
        let (provider, issuer) = (Provider { cache: Arc::clone(&cache), wake }, issuer.to_owned());
        std::thread::spawn(move || {
            let client = new_client();
            loop {
                let began = Instant::now();
                let keys = erased::block_on(&runtime, async {
                    tokio::time::timeout(FETCH_TIME_MAX, fetch_keys(&client, &issuer)).await
                });
                match keys.unwrap_or_else(|_| Err("no response in time".to_owned())) {
                    Ok(keys) => lock(&cache).fetched = Some((began, Arc::new(keys))),
                    Err(problem) => {
                        tracing::warn!(issuer, problem, "cannot fetch the keys for JWTs")
                    }
                }
                std::thread::sleep(FETCH_INTERVAL_MIN);
                if woken.recv_timeout(FETCH_INTERVAL_MAX - FETCH_INTERVAL_MIN)
                    == Err(RecvTimeoutError::Disconnected)
                {
                    return;
                }
            }
        });
        Ok(provider)
    }

    /// Returns the keys that decide about a token with this key id.
    ///
    /// # Errors
    /// UNAVAILABLE if the provider may have the key, but this node does not.
    pub(crate) fn keys_for(&self, id: Option<&str>) -> Result<Arc<JwkSet>, Refusal> {
        let keys = lock(&self.cache).keys_for(id, Instant::now());
        if keys.as_ref().is_none_or(|keys| id.is_some_and(|id| keys.find(id).is_none())) {
            // If the channel is full, a fetch is due already.
            let _ = self.wake.try_send(());
        }
        let message = "this node has not fetched the token's key from gateway.jwt_issuer; retry";
        keys.ok_or_else(|| Refusal::platform(Code::Unavailable, message))
    }
}

#[derive(Default)]
struct KeyCache {
    /// The start and the result of the last successful fetch.
    fetched: Option<(Instant, Arc<JwkSet>)>,
    /// The time of the first token with each unknown key id.
    unknown: HashMap<blake3::Hash, Instant>,
}

impl KeyCache {
    /// Returns the keys if they contain the id, or if they are newer than its first token.
    fn keys_for(&mut self, id: Option<&str>, now: Instant) -> Option<Arc<JwkSet>> {
        let (began, keys) =
            self.fetched.clone().filter(|(began, _)| now < *began + KEYS_AGE_MAX)?;
        let Some(id) = id.filter(|id| keys.find(id).is_none()) else { return Some(keys) };
        if self.unknown.len() >= UNKNOWN_IDS_MAX {
            self.unknown.clear();
        }
        (*self.unknown.entry(blake3::hash(id.as_bytes())).or_insert(now) < began).then_some(keys)
    }
}

/// Follows OpenID Connect Discovery 1.0, section 4.
async fn fetch_keys(client: &HttpClient, issuer: &str) -> Result<JwkSet, String> {
    let url = format!("{}/.well-known/openid-configuration", issuer.trim_end_matches('/'));
    let metadata: Value = serde_json::from_slice(&get(client, &url).await?)
        .map_err(|error| format!("{url}: {error}"))?;
    if metadata["issuer"] != issuer {
        return Err(format!(
            "{url} names the issuer {}; correct gateway.jwt_issuer",
            metadata["issuer"]
        ));
    }
    let url = metadata["jwks_uri"].as_str().ok_or_else(|| format!("{url} has no jwks_uri"))?;
    signature_keys(&get(client, url).await?).map_err(|error| format!("{url}: {error}"))
}

/// Returns the supported keys of a JWK set.
pub(crate) fn parse_keys(json: &[u8]) -> Result<JwkSet, String> {
    /// A set with keys that onebox may not support. Issuers add such keys at any time.
    #[derive(Deserialize)]
    struct Keys {
        keys: Vec<serde_json::Value>,
    }
    if json.trim_ascii_start().starts_with(b"-----BEGIN") {
        return Err("it is in PEM; convert the public key to a JWK set".to_owned());
    }
    let Keys { keys } = serde_json::from_slice(json).map_err(|error| error.to_string())?;
    // An issuer that has withdrawn all keys has an empty set.
    let is_empty = keys.is_empty();
    let keys = keys.into_iter().filter_map(|key| serde_json::from_value::<Jwk>(key).ok());
    let keys: Vec<Jwk> =
        keys.filter(|key| !matches!(key.algorithm, AlgorithmParameters::Other(_))).collect();
    if keys.is_empty() && !is_empty {
        Err("it has no key that is supported: a complete one whose kty is RSA, EC or OKP"
            .to_owned())
    } else {
        Ok(JwkSet { keys })
    }
}

/// Omits symmetric keys, because everybody can sign with a published one.
fn signature_keys(json: &[u8]) -> Result<JwkSet, String> {
    let mut set = parse_keys(json)?;
    set.keys.retain(|key| {
        !matches!(key.algorithm, AlgorithmParameters::OctetKey(_))
            && matches!(key.common.public_key_use, None | Some(PublicKeyUse::Signature))
    });
    Ok(set)
}

pub(super) async fn get(client: &HttpClient, url: &str) -> Result<Bytes, String> {
    let fail = |error: &dyn std::error::Error| format!("{url}: {}", root_cause(error));
    // The runtime stands still between fetches, and would not notice the end of a connection.
    let request = Request::get(secure_url(url)?).header(header::CONNECTION, "close");
    let request = request.header(header::USER_AGENT, "onebox").body(Full::default());
    let response = client.request(request.map_err(|error| fail(&error))?);
    let response = response.await.map_err(|error| fail(&error))?;
    if !response.status().is_success() {
        return Err(format!("{url} returned {}", response.status()));
    }
    let body = Limited::new(response.into_body(), DOCUMENT_BYTES_MAX).collect().await;
    Ok(body.map_err(|error| fail(&*error))?.to_bytes())
}

fn secure_url(url: &str) -> Result<Uri, String> {
    let is_local = |host: &str| {
        host == "localhost"
            || host.trim_matches(['[', ']']).parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
    };
    let is_secure = |uri: &Uri| match uri.scheme_str() {
        Some("http") => uri.host().is_some_and(is_local),
        scheme => scheme == Some("https"),
    };
    url.parse()
        .ok()
        .filter(is_secure)
        .ok_or_else(|| format!("cannot trust keys from {url:?}; use an https URL"))
}

/// Returns the description of the console's client, and the module that uses it.
pub(crate) fn login_pages(settings: &GatewaySettings) -> [Page; 2] {
    let client = match &settings.oidc_client_id[..] {
        "" => json!({}),
        id => json!({
            "issuer": match &settings.oidc_provider[..] {
                "" => &settings.jwt_issuer,
                provider => provider,
            },
            "clientId": id,
            "audience": onebox_input::list(&settings.jwt_audience).next(),
            "idToken": settings.oidc_id_token,
            "scope": settings.oidc_scope,
        }),
    };
    [
        Page {
            path: "/onebox/v1/login",
            media_type: "application/json",
            content: Arc::new(move || client.to_string().into_bytes()),
        },
        Page {
            path: "/console/login.js",
            media_type: "text/javascript; charset=utf-8",
            content: Arc::new(|| include_bytes!("../oidc/login.js").to_vec()),
        },
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_recent_public_keys_from_secure_urls_are_used() {
        let json = br#"{"keys":[{"kty":"oct","kid":"shared","k":"AA"},
            {"kty":"OKP","crv":"Ed25519","kid":"public","x":"AA"}]}"#;
        let (now, keys) = (Instant::now(), signature_keys(json).expect("the set is valid"));
        let mut cache = KeyCache { fetched: Some((now, keys.into())), ..KeyCache::default() };
        assert!(cache.keys_for(Some("shared"), now).is_none());
        assert!(cache.keys_for(Some("public"), now + KEYS_AGE_MAX / 2).is_some());
        assert!(cache.keys_for(Some("public"), now + KEYS_AGE_MAX).is_none());
        (0..=UNKNOWN_IDS_MAX).for_each(|id| drop(cache.keys_for(Some(&id.to_string()), now)));
        assert!(cache.unknown.len() <= UNKNOWN_IDS_MAX);
        let urls = ["https://a.example", "http://[::1]:1", "http://a.example", "a.example"];
        assert_eq!(urls.map(|url| secure_url(url).is_ok()), [true, true, false, false]);
    }
}
