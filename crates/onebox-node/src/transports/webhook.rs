//! The transport to webhooks.

use std::sync::Arc;

use http::Uri;
use onebox_gateway::Pending;
use onebox_replica::capabilities::deliveries::dispatcher::{Completion, Post};

use super::{Kind, Transport};
use crate::outgoing_http::OutgoingHttp;

pub(super) const KIND: Kind = Kind {
    accepts: |url| url.parse().is_ok_and(is_valid),
    usage: "a URL like https://example.com/hook, without a user or a password",
    open: |settings| Ok(Arc::new(OutgoingHttp::new(settings)?)),
};

fn is_valid(uri: Uri) -> bool {
    matches!(uri.scheme_str(), Some("http" | "https"))
        && uri.authority().is_some_and(|authority| !authority.as_str().contains('@'))
}

impl Transport for OutgoingHttp {
    fn post(self: Arc<Self>, post: Post) -> Pending<Completion> {
        Box::pin(async move { self.post_event(post).await })
    }
}
