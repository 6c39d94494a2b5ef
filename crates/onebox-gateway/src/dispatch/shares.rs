//! Divides the limits of the gateway among its clients, so that one client cannot block all others.
//!
//! Tokens for the same tenants share one half of each limit. Tokens for all tenants may use the
//! whole limits. Public requests, which have no valid token or need none, have separate limits.
//! Webhooks, and calls of public methods without a token, share three eighths of the limits, of which
//! one address gets two. Anybody can sign up, so one user with a login gets half of the tenant's part.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};

use axum::body::{Body, HttpBody};
use axum::middleware::Next;
use bytes::Bytes;
use http::header::{AUTHORIZATION, CONTENT_LENGTH, CONTENT_TYPE, RETRY_AFTER};
use http::request::Parts;
use http::{Method, Request, Response, StatusCode};
use http_body_util::BodyExt;
use onebox_service::{Code, Reason};

use crate::backend::{Access, CallerKind};
use crate::bounds::client_address::ClientAddress;
use crate::bounds::limiter::{Limiter, Permit};
use crate::bounds::limits::{
    self, GatewaySettings, PUBLIC_BYTES_MAX, PUBLIC_RESPONSES_MAX, SHARES_MAX,
};
use crate::dispatch::grpc_request;
use crate::dispatch::request_steps::{handle, pass_on};
use crate::platform_routes::metrics_page;
use crate::request::targets::Target;
use crate::request::{cookie, headers};
use crate::state::gateway::Gateway;
use crate::state::logins::{check_login, repeats_sign_up};

/// The clients that share one copy of the gateway.
#[derive(PartialEq, Eq, Hash)]
enum Client {
    Tenants(Vec<String>),
    User { tenants: Vec<String>, name: String },
    Stranger(Option<ClientAddress>),
}

/// Copies of the gateway that differ only in their limiters.
pub(crate) struct Shares {
    whole: Arc<Gateway>,
    by_client: Mutex<HashMap<Client, Arc<Gateway>>>,
    public: Arc<Gateway>,
    public_methods: Arc<Gateway>,
    public_responses: Arc<Limiter>,
}

impl Shares {
    pub(crate) fn new(whole: Arc<Gateway>) -> Shares {
        let public = Arc::new(Gateway {
            head_bytes: Limiter::new(PUBLIC_BYTES_MAX),
            response_bytes: Limiter::new(PUBLIC_BYTES_MAX),
            ..Gateway::clone(&whole)
        });
        let public_responses = Limiter::new(PUBLIC_RESPONSES_MAX);
        // The calls and live queries of users must not wait for those of strangers.
        let public_methods = Arc::new(Gateway {
            live_queries: Arc::default(),
            call_queues: Arc::default(),
            ..part(&whole, |it| it.eighths(3))
        });
        Shares { whole, by_client: Mutex::default(), public, public_methods, public_responses }
    }

    /// Handles a request within the limits of its sender. Each route checks the permissions itself.
    /// A call finds the [`Access`] of its token in the extensions, and need not verify it again.
    pub(crate) async fn handle(&self, mut request: Request<Body>) -> Response<Body> {
        if request.uri().path().starts_with("/health/") {
            return self.limit_public(handle(&self.public, request).await, true);
        }
        let is_safe = request.method().is_safe();
        // The signature of a webhook can be in this header.
        if headers::is_for_proxy(request.headers(), self.whole.scheme())
            && !self.is_open(request.method(), request.uri().path(), true)
        {
            request.headers_mut().remove(AUTHORIZATION);
        }
        let mut of_cookie = None;
        if !self.whole.conventions.dialect.login_cookie.is_empty()
            && !request.headers().contains_key(AUTHORIZATION)
        {
            (request, of_cookie) = Box::pin(self.with_token_of_cookie(request)).await;
        }
        match of_cookie.map_or_else(|| self.whole.authenticate(request.headers()), Ok) {
            Ok(access) if access.tenants.is_empty() => {
                let own = self.for_guesses(&self.whole, &request);
                if access.kind != CallerKind::Unnamed {
                    request.extensions_mut().insert(access);
                }
                handle(own.as_ref().unwrap_or(&self.whole), request).await
            }
            Ok(access) => {
                let share = self.of_token(&access);
                request.extensions_mut().insert(access);
                handle_in_share(&self.for_guesses(&share, &request).unwrap_or(share), request).await
            }
            Err(_) if self.calls_public_method(&request) => {
                handle_in_share(&self.of_stranger(&request), request).await
            }
            Err(_) => {
                let response = handle(&self.public, request).await;
                // A new key can become valid meanwhile. The response to a write must stay intact.
                if response.status().is_success() && !is_safe {
                    return response;
                }
                self.limit_public(response, false)
            }
        }
    }

    /// Passes a request on to a route that does not call the node.
    pub(crate) async fn pass_on(&self, request: Request<Body>, next: Next) -> Response<Body> {
        if request.uri().path() == metrics_page::PATH
            && self.whole.authenticate(request.headers()).is_ok_and(|it| it.tenants.is_empty())
        {
            return pass_on(&self.whole, request, next).await;
        }
        self.limit_public(pass_on(&self.public, request, next).await, false)
    }

    /// Returns true if a request may lack a token.
    fn is_open(&self, method: &Method, path: &str, has_token: bool) -> bool {
        let gateway = &self.whole;
        let method = match gateway.routes.find(method, path).map(|route| route.target) {
            Ok(Target::Method { id, .. }) if gateway.service.webhook(id).is_some() => return true,
            Ok(Target::Method { id, .. }) => Some(id),
            Ok(Target::Watches) => return !has_token,
            Ok(_) | Err(_) => grpc_request::method_of(gateway, path),
        };
        !has_token && method.is_some_and(|method| gateway.schema().info(method).is_public)
    }

    fn calls_public_method(&self, request: &Request<Body>) -> bool {
        let has_token = request.headers().contains_key(AUTHORIZATION);
        self.is_open(request.method(), request.uri().path(), has_token)
    }

    /// A page cannot remove its cookie. A cookie therefore counts as absent if it is invalid or of
    /// another tenant, and for a public method also if its login has ended.
    ///
    /// No response deletes the cookie, because it could overtake the one with the next login.
    async fn with_token_of_cookie(
        &self,
        request: Request<Body>,
    ) -> (Request<Body>, Option<Access>) {
        let (mut parts, body) = request.into_parts();
        let (name, mut access) = (&self.whole.conventions.dialect.login_cookie, None);
        if let Some(token) = cookie::authorization(name, &parts) {
            parts.headers.insert(AUTHORIZATION, token);
            match self.whole.authenticate(&parts.headers) {
                Ok(found) if self.accepts_cookie(&parts, &found).await => access = Some(found),
                Ok(_) | Err(_) => _ = parts.headers.remove(AUTHORIZATION),
            }
        }
        (Request::from_parts(parts, body), access)
    }

    async fn accepts_cookie(&self, parts: &Parts, access: &Access) -> bool {
        if access.kind != CallerKind::Login {
            return false;
        }
        let is_open = self.is_open(&parts.method, parts.uri.path(), false);
        if !is_open && !headers::names_tenant(&parts.headers) {
            return true;
        }
        let share = self.of_token(access);
        let headers = match share.parse_headers_of(&parts.headers, access.clone()) {
            Ok((headers, _)) => headers,
            // The page of a user must not show the login form because one node is cut off.
            Err(problem) => return problem.refusal.code == Code::Unavailable,
        };
        if !is_open {
            return true;
        }
        let token = share.token_of(&parts.headers).unwrap_or_default();
        if headers.key.as_ref().is_some_and(|key| repeats_sign_up(token, key)) {
            return false;
        }
        // The request itself meets any other failure again.
        let Ok(_permit) = share.acquire_call() else { return true };
        !Box::pin(check_login(&share, &headers))
            .await
            .is_err_and(|it| Reason::LoginEnded.explains(&it.refusal))
    }

    fn of_token(&self, Access { kind, caller, tenants }: &Access) -> Arc<Gateway> {
        let mut tenants = tenants.clone();
        tenants.sort_unstable();
        tenants.dedup();
        let of_tenants =
            |tenants| self.of_client(Client::Tenants(tenants), || part(&self.whole, Limiter::half));
        if *kind != CallerKind::Login {
            return of_tenants(tenants);
        }
        let user = Client::User { tenants, name: caller.name.clone() };
        let known =
            self.by_client.lock().unwrap_or_else(PoisonError::into_inner).get(&user).cloned();
        known.unwrap_or_else(|| {
            let Client::User { tenants, .. } = &user else { unreachable!("it is a user") };
            let shared = of_tenants(tenants.clone());
            self.of_client(user, || part(&shared, Limiter::half))
        })
    }

    fn address_of(&self, request: &Request<Body>) -> Option<ClientAddress> {
        let GatewaySettings { client_address_header: header, client_address_hops: hops, .. } =
            &*self.whole.settings;
        let forwarded = (!header.is_empty())
            .then(|| ClientAddress::in_header(request.headers(), header, *hops));
        forwarded.flatten().or(request.extensions().get().copied())
    }

    /// Returns a copy of a share with the address of a request that may try a password.
    fn for_guesses(&self, share: &Gateway, request: &Request<Body>) -> Option<Arc<Gateway>> {
        let (conventions, path) = (&share.conventions, request.uri().path());
        conventions.has_accounts.then_some(())?;
        let method = match share.routes.find(request.method(), path).map(|route| route.target) {
            Ok(Target::Method { id, .. }) => Some(id),
            Ok(_) | Err(_) => grpc_request::method_of(share, path),
        };
        // A stream of calls has no method.
        let may_guess = method.is_none_or(|method| conventions.concerns_logins(method));
        may_guess.then(|| Arc::new(Gateway { client: self.address_of(request), ..share.clone() }))
    }

    fn of_stranger(&self, request: &Request<Body>) -> Arc<Gateway> {
        let client = self.address_of(request);
        let new = || Gateway { client, ..part(&self.public_methods, |it| it.eighths(2)) };
        self.of_client(Client::Stranger(client), new)
    }

    fn of_client(&self, client: Client, new: impl FnOnce() -> Gateway) -> Arc<Gateway> {
        let mut shares = self.by_client.lock().unwrap_or_else(PoisonError::into_inner);
        if shares.len() >= SHARES_MAX
            && shares.len() == shares.capacity()
            && !shares.contains_key(&client)
        {
            // The requests of a user count in the share of its tenant, without a reference to it.
            shares.retain(|_, it| {
                Arc::strong_count(it) > 1 || it.response_bytes.in_use() + it.head_bytes.in_use() > 0
            });
        }
        Arc::clone(shares.entry(client).or_insert_with(|| Arc::new(new())))
    }

    /// Counts a response until the client has received it. Above the limit, removes its body. The
    /// probe of a load balancer keeps its status.
    fn limit_public(&self, mut response: Response<Body>, is_probe: bool) -> Response<Body> {
        if response.body().is_end_stream() {
            return response;
        }
        let Some(permit) = self.public_responses.try_acquire(1).map(Arc::new) else {
            return if is_probe { response.map(|_| Body::empty()) } else { without_body(response) };
        };
        // `map_frame` hides the length.
        if let Some(length) = response.body().size_hint().exact() {
            response.headers_mut().insert(CONTENT_LENGTH, length.into());
        }
        let count = move |bytes| Bytes::from_owner(Counted { bytes, _permit: permit.clone() });
        response.map(|body| Body::new(body.map_frame(move |frame| frame.map_data(&count))))
    }
}

fn part(whole: &Gateway, divide: impl Fn(&Arc<Limiter>) -> Arc<Limiter>) -> Gateway {
    Gateway {
        specs_running: divide(&whole.specs_running),
        request_bytes: divide(&whole.request_bytes),
        head_bytes: divide(&whole.head_bytes),
        response_bytes: divide(&whole.response_bytes),
        calls: divide(&whole.calls),
        streams: divide(&whole.streams),
        read_window: Arc::default(),
        ..Gateway::clone(whole)
    }
}

async fn handle_in_share(share: &Arc<Gateway>, request: Request<Body>) -> Response<Body> {
    let response = handle(share, request).await;
    // Errors may exceed the limit, but must not fill the other half.
    if !response.status().is_success() && share.response_bytes.is_exhausted() {
        return without_body(response);
    }
    response
}

/// Removes the body, so that flow control cannot delay the response. A success becomes status 429.
fn without_body(response: Response<Body>) -> Response<Body> {
    let (mut parts, _) = response.into_parts();
    parts.headers.remove(CONTENT_LENGTH);
    parts.headers.remove(CONTENT_TYPE);
    if parts.status.is_success() {
        parts.status = StatusCode::TOO_MANY_REQUESTS;
        parts.headers.insert(RETRY_AFTER, limits::RETRY_AFTER.as_secs().into());
    }
    Response::from_parts(parts, Body::empty())
}

/// Bytes that keep a permit. The HTTP/2 connection buffers them after the end of their body.
struct Counted {
    bytes: Bytes,
    _permit: Arc<Permit>,
}

impl AsRef<[u8]> for Counted {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}
