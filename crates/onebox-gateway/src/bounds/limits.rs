//! The limits of the gateway, with units and reasons. Operators can change the limits in
//! [`GatewaySettings`]. The other limits are constants.
//!
//! Untrusted clients can make the gateway allocate at most:
//! - `3 * bodies_in_flight_bytes_max` for request bodies
//! - `responses_in_flight_bytes_max` for responses, plus the responses to the writes that were in
//!   flight when that limit was reached
//! - `connections_max * (HEAD_BYTES_MAX + H2_CONNECTION_WINDOW_BYTES)` for connections
//! - `HEADS_IN_FLIGHT_BYTES_MAX` for the heads of requests that wait for a body or a response
//! - `2 * PUBLIC_BYTES_MAX` and `PUBLIC_RESPONSES_MAX` streams for requests without a token

use std::time::Duration;

use crate::bounds::issuer_settings::IssuerSettings;
use crate::bounds::origins::check_origins;
use crate::bounds::webhook_settings::WebhookSettings;
use crate::declare_settings;

/// The maximum size of a request head: request line and headers. The longest path and all onebox
/// headers fit several times.
pub(crate) const HEAD_BYTES_MAX: usize = 32 * 1024;
/// The maximum total size of all request heads in flight: two thousand of the maximum size, or
/// 80,000 usual ones.
pub(crate) const HEADS_IN_FLIGHT_BYTES_MAX: usize = 64 * 1024 * 1024;
/// The memory of a header besides its text. The request line counts as four headers, as in HTTP/2.
pub(crate) const FIELD_OVERHEAD_BYTES: usize = 64;
/// The maximum total size of the heads of public requests, and that of their responses. A public
/// request has no valid token, or needs none.
pub(crate) const PUBLIC_BYTES_MAX: usize = 4 * 1024 * 1024;
/// The maximum number of unfinished responses to public requests, such as `Health.Watch`.
pub(crate) const PUBLIC_RESPONSES_MAX: usize = 1_024;
/// The number of clients' shares of the limits above which the unused shares are removed.
pub(crate) const SHARES_MAX: usize = 16_384;
/// The maximum length of an error message of the gateway, which may repeat text of the client.
pub(crate) const MESSAGE_BYTES_MAX: usize = 2_048;
/// The flow control window of an HTTP/2 stream.
pub(crate) const H2_WINDOW_BYTES: u32 = 128 * 1024;

/// The flow control window of an HTTP/2 connection. h2 counts each unread frame with up to 256 bytes
/// against half of this window, and closes the connection above it. The size allows one paused
/// stream of calls in frames of 20 bytes.
pub(crate) const H2_CONNECTION_WINDOW_BYTES: u32 = 24 * H2_WINDOW_BYTES;
/// The maximum length of an idempotency key. Two UUIDs and a prefix fit. The node stores each key
/// in a row.
pub(crate) const KEY_CHARS_MAX: usize = 128;
/// The maximum length of a position token from a client. The tokens that a node issues are far
/// shorter.
pub(crate) const TOKEN_CHARS_MAX: usize = 128;
/// The maximum length of a request id in a path. The ids that a node issues are far shorter.
pub(crate) const REQUEST_ID_CHARS_MAX: usize = 128;
/// The maximum number of query parameters of a platform route. A method has no such limit.
pub(crate) const QUERY_PARAMETERS_MAX: usize = 64;
/// The size from which the gateway keeps a copy of a request, to name a field that is too long for
/// a table key.
pub(crate) const LONG_REQUEST_BYTES: usize = 512;
/// The number of bytes of a client's text that an error repeats.
pub(crate) const SHOWN_BYTES_MAX: usize = 100;
/// The maximum length of the description of an invalid request, and of the name of its field.
pub(crate) const ERROR_BYTES_MAX: usize = 400;
/// The maximum length of a body on a route that has none: an empty object with white space.
pub(crate) const EMPTY_OBJECT_BYTES_MAX: usize = 16;
/// The time for a request to the health service, to reflection and to pages. They need no token, so
/// an unfinished request must not occupy memory for long.
pub(crate) const OPEN_REQUEST_TIME_MAX: Duration = Duration::from_secs(5);
/// The maximum size of a request to the health service and to reflection.
pub(crate) const UNAUTHENTICATED_REQUEST_BYTES_MAX: usize = 16 * 1024;
/// The length to which an unknown path is truncated before the search for the closest route.
pub(crate) const COMPARED_PATH_BYTES_MAX: usize = 128;
/// The maximum number of bytes of a rejected body that the gateway reads and discards. An HTTP/1.1
/// client that sends its whole body first then sees the error and not a connection reset.
pub(crate) const DISCARDED_BYTES_MAX: u64 = 16 * 1024 * 1024;
/// The maximum time for discarding a rejected body.
pub(crate) const DISCARD_TIME_MAX: Duration = Duration::from_secs(5);
/// The maximum size of an encoded google.rpc.Status. The gateway sends it in a header, and gRPC
/// clients commonly accept 8 KiB of headers.
pub(crate) const GRPC_DETAILS_BYTES_MAX: usize = 4 * 1024;
/// The maximum size of a gRPC error message, which is also sent in a header. Percent-encoding can
/// triple the size.
pub(crate) const GRPC_MESSAGE_BYTES_MAX: usize = 1024;
/// The default `Retry-After`. A full queue drains in this time.
pub(crate) const RETRY_AFTER: Duration = Duration::from_secs(1);
/// The maximum number of specs that run or wait for the thread that runs them. A client usually
/// sends one spec at a time.
pub(crate) const SPECS_RUNNING_MAX: usize = 8;
/// Failed logins for one account from one address, before it must wait.
pub(crate) const GUESSES_PER_ADDRESS_MAX: u32 = 10;
/// Failed logins for one account from all addresses, before they must wait.
pub(crate) const GUESSES_PER_ACCOUNT_MAX: u32 = 100;
/// Time after which a node forgets one failed login of an account.
pub(crate) const GUESS_INTERVAL: Duration = Duration::from_secs(60);
/// Counts of failed logins that a node keeps. Further attempts must wait.
pub(crate) const GUESSED_ACCOUNTS_MAX: usize = 1_000_000;
/// The number of events on a page by default.
pub(crate) const EVENTS_DEFAULT: usize = 100;
/// The maximum number of events on a page.
pub(crate) const EVENTS_MAX: usize = 1_000;
/// Seconds for which a request may wait for events.
pub(crate) const EVENTS_WAIT_SECONDS_MAX: u64 = 60;
/// Seconds for which a worker may lease the events of a subscription.
pub(crate) const LEASE_SECONDS_MAX: u64 = 3_600;
/// Bytes of the sender's id of an incoming webhook.
pub(crate) const WEBHOOK_ID_BYTES_MAX: usize = 255;
/// Events in one incoming webhook.
pub(crate) const WEBHOOK_EVENTS_MAX: usize = 10_000;
/// Fields in the form of an incoming webhook.
pub(crate) const WEBHOOK_FORM_FIELDS_MAX: usize = 1_000;
/// Signatures of an incoming webhook that are tried with a public key.
pub(crate) const WEBHOOK_PUBLIC_SIGNATURES_MAX: usize = 4;
/// Cached certificates of one sender of webhooks.
pub(crate) const WEBHOOK_CERTIFICATES_MAX: usize = 16;
/// Time after which a node fetches such a certificate again.
pub(crate) const WEBHOOK_CERTIFICATE_AGE_MAX: Duration = Duration::from_secs(3_600);
/// Time between two fetches of unknown certificates of one sender.
pub(crate) const WEBHOOK_FETCH_INTERVAL_MIN: Duration = Duration::from_millis(200);
/// Pause of a batch of events after an overload or an exceeded rate.
pub(crate) const WEBHOOK_LOAD_PAUSE: Duration = Duration::from_millis(100);
/// Bytes of the URL of a webhook.
pub(crate) const WEBHOOK_URL_BYTES_MAX: usize = 1_024;
/// The size at which a page of events ends, in bytes. The last event may exceed it.
pub(crate) const EVENTS_PAGE_BYTES: usize = 1024 * 1024;
/// The same for a part of a stream. Each stream keeps one part in memory.
pub(crate) const EVENTS_STREAM_BYTES: usize = 64 * 1024;
/// The number of streams and watches that a node always allows.
pub(crate) const STREAMS_MIN: usize = 10_000;

/// The streams and watches for each allowed connection, if these are more.
pub(crate) const STREAMS_PER_CONNECTION: usize = 4;

/// The lowest default of `connections_max`.
const CONNECTIONS_MIN: usize = 2_048;

/// The memory of the machine for each connection that the default allows.
const MEMORY_PER_CONNECTION_BYTES: u64 = 512 * 1024;

/// The last quarter of the connections is reserved for clients without server-sent events.
pub(crate) const CONNECTIONS_RESERVE_DIVISOR: usize = 4;
/// The live queries of one tenant that run at the same time.
pub(crate) const LIVE_RUNS_MAX: usize = 16;

/// The slots for calls in flight on one stream, and in a shared window. A usual write takes
/// one slot.
pub(crate) const WINDOW_SLOTS_MAX: u32 = 16_384;
/// The latency of a batch above which the node's window shrinks. Well below the time after which
/// `onebox-client` repeats an attempt.
pub(crate) const WINDOW_LATENCY_MAX: Duration = Duration::from_millis(400);
/// The slots of the largest batch, and of the smallest window.
pub(crate) const BATCH_SLOTS_MAX: u32 = 512;
/// The estimated memory of a call in a batch, or of its error, besides the request.
pub(crate) const CALL_OVERHEAD_BYTES: usize = 512;
/// The request bytes per slot.
pub(crate) const SLOT_BYTES: usize = 256;
/// The slots of a short write whose method is costly, or has not run yet.
pub(crate) const WRITE_SLOTS_MAX: u32 = 32;
/// The slots of a read, whose response can be large.
pub(crate) const READ_SLOTS: u32 = 64;
/// The batches of one stream whose responses are not sent yet.
pub(crate) const STREAM_BATCHES_MAX: usize = 1_024;
/// The number of buffered request bytes at which a stream stops reading ahead.
pub(crate) const STREAM_BUFFER_BYTES: usize = 64 * 1024;
/// The number of unsent response bytes at which a stream starts no further call.
pub(crate) const STREAM_UNSENT_BYTES_MAX: usize = 4 * 1024 * 1024;
/// The interval at which a stream that waits for memory checks the limit again.
pub(crate) const STREAM_PAUSE: Duration = Duration::from_millis(20);
/// The interval at which an idle stream of calls checks whether the node stops.
pub(crate) const STREAM_STOP_CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// The interval at which `Health.Watch` checks the health of the node.
pub(crate) const HEALTH_WATCH_INTERVAL: Duration = Duration::from_secs(1);
/// The number of new client addresses after which those without a connection are forgotten.
pub(crate) const ADDRESSES_MAX: usize = 8_192;
/// The time without a leader for which a node still accepts API keys and logins.
pub const CREDENTIAL_TRUST_TIME: Duration = Duration::from_secs(30);
/// The pause after an error of `accept`, such as a lack of file descriptors.
pub(crate) const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// The interval of pings on an idle HTTP/2 connection, and the timeout of each ping.
pub(crate) const H2_PING_INTERVAL: Duration = Duration::from_secs(20);

declare_settings! {
    /// The settings of the gateway.
    pub struct GatewaySettings in "gateway." {
        /// PEM file with the certificate for clients, and those of its authorities; read again when
        /// it changes
        tls_certificate: String = String::new(),
        /// PEM file with the private key of the certificate for clients
        tls_key: String = String::new(),
        /// true to accept requests from other machines without TLS, for example behind a proxy
        clear_text: bool = false,
        /// required: requests need a token; local: requests from this machine need none, for
        /// development; none: tokens are ignored, and each caller has all roles; empty for required
        authentication: String = String::new(),
        /// file with the public keys of JWTs, as a JWK set; read again when it changes
        jwt_keys: String = String::new(),
        /// audience that JWTs must name, or several, separated by commas; needed for JWTs
        // The keys may also sign tokens for other services.
        jwt_audience: String = String::new(),
        /// issuer that JWTs must name; without jwt_keys, the URL of an OpenID Connect provider
        // Empty for any issuer.
        jwt_issuer: String = String::new(),
        /// claims that may contain the audience; a dot leads into a nested claim
        jwt_audience_claims: Vec<String> = IssuerSettings::default().jwt_audience_claims,
        /// claims with the roles of the caller
        jwt_role_claims: Vec<String> = IssuerSettings::default().jwt_role_claims,
        /// claims with the tenants of the caller
        jwt_tenant_claims: Vec<String> = IssuerSettings::default().jwt_tenant_claims,
        /// tenant of all JWTs, instead of jwt_tenant_claims; * for all tenants
        jwt_tenant: String = String::new(),
        /// conditions like hd=shop.example, of which a JWT must meet one; empty for all JWTs
        jwt_callers: Vec<String> = Vec::new(),
        /// further roles, each with a condition, like: clerk if groups=sales
        jwt_grants: Vec<String> = Vec::new(),
        /// conditions like email=ann@shop.example for the roles admin and events in all tenants
        jwt_admins: Vec<String> = Vec::new(),
        /// further issuers of JWTs, each a table with a name and the settings jwt_*
        issuers: Vec<IssuerSettings> = Vec::new(),
        /// names under which an API key, a login and a JWT are the same caller on purpose; * for all
        shared_callers: Vec<String> = Vec::new(),
        /// public client with which the console logs in at jwt_issuer
        oidc_client_id: String = String::new(),
        /// scopes that the console requests, separated by spaces
        oidc_scope: String = "openid".to_owned(),
        /// URL of the provider at which the console logs in, if it differs from jwt_issuer
        oidc_provider: String = String::new(),
        /// true if the console uses an ID token, for a provider whose access tokens are no JWTs
        oidc_id_token: bool = false,
        /// senders of incoming webhooks, each a table with method, secrets or public_keys, and
        /// optionally tenant, tenant_field, base_url, certificate_urls and shares_secrets
        webhooks: Vec<WebhookSettings> = Vec::new(),
        /// seconds by which the timestamp of an incoming webhook may differ from the node's clock
        // The libraries of Stripe and of Standard Webhooks have the same default.
        webhook_tolerance_seconds: u64 = 300,
        /// origins whose web pages may call the service, separated by commas; * for all, none for
        /// none; local for those on this machine; empty for local if `listen` is on loopback
        // On other addresses, empty means `none`.
        cors_origins: String = String::new(),
        /// size of a request body
        // The default fits thousands of items. Larger requests would delay all others, because one
        // thread executes all writes of a partition.
        body_bytes_max: usize = 1024 * 1024,
        /// total size of the request bodies that are being received or executed
        // 64 bodies of the maximum size, or half a million bodies of 128 bytes.
        bodies_in_flight_bytes_max: usize = 64 * 1024 * 1024,
        /// total size of the responses that clients have not received yet
        // Dozens of the largest responses. Above the limit, the gateway rejects new calls, but
        // still sends the responses to writes that took effect.
        responses_in_flight_bytes_max: usize = 256 * 1024 * 1024,
        /// number of requests in progress
        // The calls of streams do not count. The default is a quarter of the default length of a
        // replica's queue.
        calls_in_flight_max: usize = 16_384,
        /// calls of one public method without a token that a node accepts per second and tenant
        public_requests_per_second: u32 = 100,
        /// header in which a proxy appends the address of its client, such as X-Forwarded-For; the
        /// limits of strangers and of failed logins then use that address
        client_address_header: String = String::new(),
        /// number of entries that your proxies append to that header; 2 for the load balancer of
        /// Google Cloud, or for nginx behind another proxy
        client_address_hops: usize = 1,
        /// number of client connections; 0 for one per 512 KiB of memory, and at least 2048; the
        /// limit of open files applies, too
        connections_max: usize = 0,
        /// number of connections from one address; 0 for half of all, and at least 1024
        // One client must not take the connections of all others. A proxy may need more.
        connections_per_address_max: usize = 0,
        /// number of requests in progress on one HTTP/2 connection
        // A proxy may send all its calls on one connection.
        streams_per_connection_max: u32 = 1_024,
        /// timeout in milliseconds of requests without Onebox-Timeout
        // Few users wait longer.
        request_timeout_default_ms: u64 = 10_000,
        /// longest timeout in milliseconds that requests may set
        // Much shorter than the time for which replicas keep the response to a request.
        request_timeout_max_ms: u64 = 60_000,
        /// milliseconds after which an idle client connection is closed
        // Limits the wait for the first bytes, for the next HTTP/1.1 request, and for the client to
        // receive a whole response. Proxies commonly close idle connections after 60 s. They should
        // close a connection before the node does, because a request that arrives at a closed
        // connection fails.
        connection_idle_ms_max: u64 = 75_000,
        /// milliseconds that a stopping node waits for requests in progress
        // Like the default timeout of a request.
        drain_ms_max: u64 = 10_000,
    }
}

impl GatewaySettings {
    /// Checks the settings for zeros and contradictions.
    ///
    /// # Errors
    /// A sentence with the invalid setting and its valid range.
    pub fn check(&self) -> Result<(), String> {
        let positive = [
            ("body_bytes_max", self.body_bytes_max == 0),
            ("responses_in_flight_bytes_max", self.responses_in_flight_bytes_max == 0),
            ("calls_in_flight_max", self.calls_in_flight_max == 0),
            ("public_requests_per_second", self.public_requests_per_second == 0),
            ("client_address_hops", self.client_address_hops == 0),
            ("streams_per_connection_max", self.streams_per_connection_max == 0),
            ("request_timeout_default_ms", self.request_timeout_default_ms == 0),
            ("connection_idle_ms_max", self.connection_idle_ms_max == 0),
        ];
        if let Some((name, _)) = positive.iter().find(|(_, zero)| *zero) {
            return Err(format!("{name} is 0; it must be at least 1"));
        }
        if self.bodies_in_flight_bytes_max < self.body_bytes_max {
            return Err(format!(
                "bodies_in_flight_bytes_max is {}; it must be at least body_bytes_max, which is {}",
                self.bodies_in_flight_bytes_max, self.body_bytes_max
            ));
        }
        if self.body_bytes_max > u32::MAX as usize {
            return Err(format!(
                "body_bytes_max is {}; it must be at most {}, the limit of gRPC messages",
                self.body_bytes_max,
                u32::MAX
            ));
        }
        if self.request_timeout_max_ms < self.request_timeout_default_ms {
            return Err(format!(
                "request_timeout_max_ms is {}; it must be at least request_timeout_default_ms, \
                 which is {}",
                self.request_timeout_max_ms, self.request_timeout_default_ms
            ));
        }
        let header = &self.client_address_header;
        if !header.is_empty() && header.parse::<http::HeaderName>().is_err() {
            return Err(format!(
                "client_address_header is {header:?}; it must be the name of a header"
            ));
        }
        if self.tls_certificate.is_empty() != self.tls_key.is_empty() {
            return Err("tls_certificate and tls_key must be set together".to_owned());
        }
        if !self.oidc_client_id.is_empty() && self.jwt_issuer.is_empty() {
            return Err("oidc_client_id needs jwt_issuer: the URL of the provider".to_owned());
        }
        let has_rules = !self.jwt_tenant.is_empty()
            || [&self.jwt_callers, &self.jwt_grants, &self.jwt_admins]
                .iter()
                .any(|it| !it.is_empty());
        if has_rules && self.jwt_keys.is_empty() && self.jwt_issuer.is_empty() {
            return Err("jwt_tenant, jwt_callers, jwt_grants and jwt_admins need jwt_issuer or \
                        jwt_keys in the same table; further issuers inherit no setting"
                .to_owned());
        }
        // An attempt that stays valid longer than its id is retained could be replayed.
        if !(1..=86_400).contains(&self.webhook_tolerance_seconds) {
            return Err("webhook_tolerance_seconds must be from 1 to 86400".to_owned());
        }
        self.webhooks.iter().try_for_each(WebhookSettings::check)?;
        let issuers = self.all_issuers();
        for position in issuers.len() - self.issuers.len()..issuers.len() {
            issuers[position].check_further(&issuers[..position])?;
        }
        issuers.iter().try_for_each(IssuerSettings::check)?;
        if !["", "local", "none", "required"].contains(&&self.authentication[..]) {
            return Err(format!(
                "authentication is {:?}; it must be required, local or none",
                self.authentication
            ));
        }
        check_origins(&self.cors_origins)
    }

    /// Returns true if some requests need no token, although their method is not public.
    pub fn is_open(&self) -> bool {
        ["local", "none"].contains(&&self.authentication[..])
    }

    /// Returns the issuer of the settings `jwt_*`, if they name one, and the further issuers.
    pub fn all_issuers(&self) -> Vec<IssuerSettings> {
        let first = IssuerSettings {
            name: String::new(),
            jwt_keys: self.jwt_keys.clone(),
            jwt_issuer: self.jwt_issuer.clone(),
            jwt_audience: self.jwt_audience.clone(),
            jwt_audience_claims: self.jwt_audience_claims.clone(),
            jwt_role_claims: self.jwt_role_claims.clone(),
            jwt_tenant_claims: self.jwt_tenant_claims.clone(),
            jwt_tenant: self.jwt_tenant.clone(),
            jwt_callers: self.jwt_callers.clone(),
            jwt_grants: self.jwt_grants.clone(),
            jwt_admins: self.jwt_admins.clone(),
        };
        let has_first = !(self.jwt_keys.is_empty() && self.jwt_issuer.is_empty());
        has_first.then_some(first).into_iter().chain(self.issuers.clone()).collect()
    }

    /// Limits the connections to those that fit into the memory and the open files of a machine.
    pub fn fit_connections(&mut self, memory_bytes: u64, files: usize) {
        if self.connections_max == 0 {
            self.connections_max =
                ((memory_bytes / MEMORY_PER_CONNECTION_BYTES) as usize).max(CONNECTIONS_MIN);
        }
        self.connections_max = self.connections_max.min(files);
    }

    pub(crate) fn connections(&self) -> usize {
        match self.connections_max {
            0 => CONNECTIONS_MIN,
            max => max,
        }
    }

    pub(crate) fn connections_per_address(&self) -> usize {
        match self.connections_per_address_max {
            0 => self.connections().max(CONNECTIONS_MIN) / 2,
            max => max,
        }
    }

    pub(crate) fn timeout_default(&self) -> Duration {
        Duration::from_millis(self.request_timeout_default_ms)
    }

    pub(crate) fn timeout_max(&self) -> Duration {
        Duration::from_millis(self.request_timeout_max_ms)
    }
}
