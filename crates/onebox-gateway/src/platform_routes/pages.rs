//! Serves the pages that a node provides besides the routes of the service.

use std::sync::{Arc, OnceLock};

use axum::Router;
use axum::body::Body;
use axum::response::Redirect;
use axum::routing::get;
use bytes::Bytes;
use http::header::{self, HeaderValue};
use http::{HeaderMap, Response, StatusCode, Uri};
use ring::digest::{SHA256, digest};

use crate::backend::page::{CONSOLE_POLICY, Page};

pub(crate) fn mount(router: Router, pages: Vec<Page>) -> Router {
    let router = redirected(&pages).fold(router, |router, path| {
        // A relative target also works below the path of a proxy.
        let name = path.rsplit('/').next().unwrap_or_default();
        let redirect = move |uri: Uri| async move {
            let query = uri.query().map(|it| format!("?{it}")).unwrap_or_default();
            Redirect::temporary(&format!("{name}/{query}"))
        };
        router.route(path, get(redirect))
    });
    pages.into_iter().fold(router, |router, page| {
        let (path, kept) = (page.path, Arc::new(OnceLock::new()));
        let handler = move |request: HeaderMap| {
            let content = kept.get_or_init(|| with_tag((page.content)()));
            std::future::ready(respond(&page, content, &request))
        };
        router.route(path, get(handler))
    })
}

/// Returns the paths of folders without their last slash, where relative links would break.
pub(crate) fn redirected(pages: &[Page]) -> impl Iterator<Item = &'static str> {
    let own = pages.iter().filter(|page| page.path.starts_with("/web/"));
    let folders = own.filter_map(|page| page.path.strip_suffix('/'));
    folders.filter(|path| pages.iter().all(|page| page.path != *path))
}

fn with_tag(content: Vec<u8>) -> (Bytes, String) {
    let hash = *digest(&SHA256, &content).as_ref().first_chunk().expect("it has 32 bytes");
    (content.into(), format!("\"{:032x}\"", u128::from_be_bytes(hash)))
}

/// Browsers ask again at each use, because a push can change any file.
fn respond(page: &Page, (content, tag): &(Bytes, String), request: &HeaderMap) -> Response<Body> {
    let mut known = request.get_all(header::IF_NONE_MATCH).iter().flat_map(HeaderValue::to_str);
    let mut response = Response::new(Body::empty());
    if known.any(|tags| tags == "*" || tags.contains(tag)) {
        *response.status_mut() = StatusCode::NOT_MODIFIED;
    } else {
        *response.body_mut() = Body::from(content.clone());
    }
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(page.media_type));
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-cache"));
    headers.insert(header::ETAG, tag.parse().expect("digits are valid in a header"));
    if matches!(page.path, "/console" | "/console/") {
        headers.insert(header::CONTENT_SECURITY_POLICY, HeaderValue::from_static(CONSOLE_POLICY));
    }
    response
}
