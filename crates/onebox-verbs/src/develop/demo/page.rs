//! Serves the live page: the console or an HTML file, and its data as JSON, on a loopback port.

use std::future::ready;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use axum::Router;
use axum::response::{IntoResponse, Response};
use http::request::Parts;
use http::{StatusCode, header};
use onebox_node::{CONSOLE_POLICY, erased};
use onebox_web::{console, media_type};
use tokio::net::TcpListener;

use super::timeline::Timeline;

/// An open page sends requests at shorter intervals than this one.
pub(super) const REQUEST_EVERY_MAX: Duration = Duration::from_secs(1);
/// A page counts as closed after this time without a request.
const IDLE_TIME_MAX: Duration = Duration::from_secs(10);

/// The files of a page.
#[derive(Clone, Copy)]
pub(super) enum Site {
    Html(&'static str),
    /// The console with the page Chaos. It outlives each node, because the demo serves it.
    Console,
}

impl Site {
    /// Returns the media type and the content of a file.
    fn file(self, path: &str) -> Option<(&'static str, String)> {
        let text = String::from_utf8_lossy;
        match self {
            Site::Html(html) => (path == "/").then(|| ("text/html", html.to_owned())),
            Site::Console if path == "/" => Some((
                "text/html",
                text(console::INDEX.content).replace("<body", "<body data-demo"),
            )),
            Site::Console => {
                let mut files = console::FILES.iter().chain(console::DEMO_FILES);
                let file = files.find(|file| file.path == path)?;
                Some((media_type(path), text(file.content).into_owned()))
            }
        }
    }
}

/// Serves the page until the runtime ends. Returns its address. `json` receives the method and the
/// path of each other request, and returns `None` for an unknown path.
///
/// # Errors
/// Returns a description if there is no free port.
pub(super) async fn serve(
    site: Site,
    json: impl Fn(&str, &str) -> Option<String> + Clone + Send + Sync + 'static,
) -> Result<SocketAddr, String> {
    let failed = |error| format!("cannot serve the page on 127.0.0.1: {error}");
    let listener = TcpListener::bind("127.0.0.1:0").await.map_err(failed)?;
    let address = listener.local_addr().map_err(failed)?;
    let router: Router =
        Router::new().fallback(move |request: Parts| ready(respond(&request, site, &json)));
    erased::spawn(async move { drop(axum::serve(listener, router).await) });
    Ok(address)
}

fn respond(request: &Parts, site: Site, json: &dyn Fn(&str, &str) -> Option<String>) -> Response {
    let host = request.headers.get(header::HOST).and_then(|host| host.to_str().ok());
    let host = host.unwrap_or_default().to_ascii_lowercase();
    // A page of another site could reach this port through a DNS record for 127.0.0.1.
    if !matches!(host.split(':').next(), Some("127.0.0.1" | "localhost")) {
        return StatusCode::FORBIDDEN.into_response();
    }
    let path = request.uri.path();
    let (status, content_type, body) = match json(request.method.as_str(), path) {
        Some(json) => (StatusCode::OK, "application/json", json),
        None if let Some((media_type, file)) = site.file(path) => {
            (StatusCode::OK, media_type, file)
        }
        None => (StatusCode::NOT_FOUND, "text/plain", "there is only /\n".to_owned()),
    };
    let policy = match site {
        Site::Html(_) => "frame-ancestors 'none'",
        Site::Console => CONSOLE_POLICY,
    };
    let headers = [(header::CONTENT_TYPE, content_type), (header::CONTENT_SECURITY_POLICY, policy)];
    (status, headers, body).into_response()
}

/// Waits until an open page has fetched the final state.
pub(super) async fn await_last_request(timeline: &Timeline) {
    let done = Instant::now();
    let mut has_fetched = false;
    while !has_fetched && timeline.is_watched(IDLE_TIME_MAX) {
        has_fetched = timeline.is_watched(done.elapsed());
        // The response also needs time.
        tokio::time::sleep(REQUEST_EVERY_MAX / 2).await;
    }
}
