//! One client's part in a live query: the response to an ordinary request, and then the results of
//! the runs that it shares with other clients.
//!
//! Invariants: no result is older than the one before. A shared run has no caller, so its result
//! cannot contain the rows of one. If the query reads the caller, that run ends without a result,
//! and each caller gets separate runs.
//!
//! A shared run cannot check a login. The watch of a user therefore also follows a *probe*: a query
//! that reads only the rows of that login, and fails when it ends. The probe can lag behind a result,
//! so the watch also checks the login before it passes on a shared result.

use std::sync::Arc;

use http::HeaderMap;
use onebox_service::pushed::shared_caller;
use onebox_service::{Caller, MethodId, login};
use tokio::sync::watch;
use tokio::time::Instant;

use super::runs::{is_temporary, message_of, retry_pause, subscribe};
use crate::calls::json_call::request_without_body;
use crate::request::headers::RequestHeaders;
use crate::request::problem::Problem;
use crate::request::routes::RouteMatch;
use crate::state::gateway::Gateway;
use crate::state::live_queries::{Latest, Message, Query};
use crate::state::logins::confirm_login;

pub(super) struct Watch {
    gateway: Arc<Gateway>,
    headers: RequestHeaders,
    query: Query,
    /// `None` until the ordinary request has succeeded. Otherwise a watch would bypass the quota.
    results: Option<Results>,
    probe: Option<watch::Receiver<Latest>>,
    /// The hash of the last message.
    last: Option<u64>,
}

struct Results {
    latest: watch::Receiver<Latest>,
    is_shared: bool,
    /// The position of the last result, and the time of the ordinary request.
    position: String,
    began: Instant,
    /// The last result. It ends a wait if the next run is older.
    result: Message,
}

impl Watch {
    /// Checks a request. `parameters` is the query string of its URL.
    pub(super) fn new(
        gateway: &Arc<Gateway>,
        headers: &HeaderMap,
        route: &RouteMatch<'_>,
        parameters: &str,
        method: MethodId,
    ) -> Result<Watch, Box<Problem>> {
        let headers = gateway.admit_call((headers, None), method)?;
        gateway.authorize(method, &headers)?;
        let body = request_without_body(gateway, parameters, route, method)?;
        let query =
            Query { tenant: headers.tenant.clone(), method, body, caller: headers.caller.clone() };
        Ok(Watch {
            gateway: Arc::clone(gateway),
            headers,
            query,
            results: None,
            probe: None,
            last: None,
        })
    }

    pub(super) fn gateway(&self) -> &Gateway {
        &self.gateway
    }

    pub(super) fn method(&self) -> MethodId {
        self.query.method
    }

    /// Returns a future that ends when a published version encodes the request of a path differently.
    pub(super) fn outdated(&self, path: String) -> impl Future<Output = ()> + Send + use<> {
        let (gateway, Query { method, body, .. }) = (Arc::clone(&self.gateway), self.query.clone());
        async move {
            let (path, parameters) = path.split_once('?').unwrap_or((&path, ""));
            let mut publications = gateway.live_queries.publications.follow(&gateway.service);
            while publications.changed().await.is_ok() {
                let Ok(route) = gateway.routes.find(&http::Method::GET, path) else { continue };
                let now = request_without_body(&gateway, parameters, &route, method);
                if now.ok().as_ref() != Some(&body) {
                    return;
                }
            }
            std::future::pending().await
        }
    }

    /// Returns the first message: the response, or the reason why there is none yet.
    pub(super) async fn begin(&mut self) -> Result<Message, Box<Problem>> {
        let message = self.request().await?;
        if self.results.is_none() && self.gateway.response_bytes.is_exhausted() {
            return Err(Problem::overloaded("response bytes"));
        }
        self.is_new(&message);
        Ok(message)
    }

    /// Waits for a message that differs from the last one. Returns `None` if the node stops.
    pub(super) async fn next(&mut self) -> Result<Option<Message>, Box<Problem>> {
        loop {
            let message = if self.results.is_some() {
                let mut probe = self.probe.take();
                let message = tokio::select! {
                    biased;
                    has_ended = login_end(&mut probe) => {
                        return if has_ended { Err(Problem::from_refusal(login::ended(), None)) } else { Ok(None) };
                    }
                    message = self.next_result() => message,
                };
                self.probe = probe;
                if message.as_ref().is_some_and(|it| self.last != Some(it.hash))
                    && self.results.as_ref().is_some_and(|it| it.is_shared)
                {
                    let Query { tenant, method, caller, .. } = &self.query;
                    match Box::pin(confirm_login(&self.gateway, tenant, *method, caller)).await {
                        Ok(()) => {}
                        Err(problem) if is_temporary(&problem) => {
                            self.results = None;
                            continue;
                        }
                        Err(problem) => return Err(problem),
                    }
                }
                message
            } else {
                if self.last.is_some() {
                    tokio::time::sleep(retry_pause()).await;
                    if !self.gateway.backend.accepts_streams() {
                        return Ok(None);
                    }
                }
                // Without the box, an idle watch would keep the memory of this future.
                Some(Box::pin(self.request()).await?)
            };
            if message.as_ref().is_none_or(|message| self.is_new(message)) {
                return Ok(message);
            }
        }
    }

    fn is_new(&mut self, message: &Message) -> bool {
        self.last.replace(message.hash) != Some(message.hash)
    }

    async fn request(&mut self) -> Result<Message, Box<Problem>> {
        let gateway = &self.gateway;
        let Query { method, ref body, .. } = self.query;
        let began = Instant::now();
        let deadline = began + self.headers.timeout;
        let response = async {
            let place = gateway.wait_for_place(method, &self.headers, deadline).await?;
            let answer =
                gateway.call(place, method, self.headers.clone(), deadline, body.clone()).await?;
            Ok::<_, Box<Problem>>((answer.position.clone(), message_of(gateway, method, answer)?))
        };
        match response.await {
            Ok((position, message)) => {
                // A push may have changed the permission since the request.
                let info = gateway.schema().info(method);
                let is_allowed = info.check_caller(&self.query.caller).is_ok()
                    && (info.is_public || self.query.caller != Caller::default());
                let is_shared = is_allowed && !gateway.live_queries.is_personal(method);
                let caller =
                    if is_shared { shared_caller(info) } else { self.query.caller.clone() };
                let latest = subscribe(gateway, Query { caller, ..self.query.clone() });
                self.probe = login::number_of(&self.query.caller).map(|_| {
                    let caller = login::probe(&self.query.caller);
                    subscribe(gateway, Query { caller, body: Vec::new(), ..self.query.clone() })
                });
                self.results =
                    Some(Results { latest, is_shared, position, began, result: message.clone() });
                Ok(message)
            }
            Err(problem) if is_temporary(&problem) => {
                Ok(Message::of_problem(gateway, "waiting", &problem))
            }
            Err(problem) => Err(problem),
        }
    }

    async fn next_result(&mut self) -> Option<Message> {
        let Gateway { backend, live_queries, .. } = &*self.gateway;
        let results = self.results.as_mut()?;
        loop {
            if results.latest.changed().await.is_err() {
                if !std::mem::take(&mut results.is_shared)
                    || !live_queries.is_personal(self.query.method)
                {
                    return None;
                }
                results.latest = subscribe(&self.gateway, self.query.clone());
            } else if let Some(run) = &*results.latest.borrow_and_update() {
                let Some(position) = &run.position else { return Some(run.message.clone()) };
                let is_later =
                    run.ended >= results.began || backend.is_before(&results.position, position);
                if is_later && !backend.is_before(position, &results.position) {
                    results.position = position.clone();
                    results.result = run.message.clone();
                } else if run.message.hash == results.result.hash {
                    // Clients share the bytes of equal results.
                    results.result = run.message.clone();
                }
                return Some(results.result.clone());
            }
        }
    }
}

/// Returns true when a probe finds that its login has ended, and false if the node stops.
async fn login_end(probe: &mut Option<watch::Receiver<Latest>>) -> bool {
    let Some(probe) = probe else { return std::future::pending().await };
    probe.wait_for(|latest| latest.as_ref().is_some_and(|run| run.has_login_ended)).await.is_ok()
}
