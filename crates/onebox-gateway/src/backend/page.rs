//! A page that the node provides, and the gateway serves.

use std::fmt;
use std::sync::Arc;

/// A page that a node serves with GET.
#[derive(Clone)]
pub struct Page {
    /// The path, for example `/docs`. The schema cannot use it.
    pub path: &'static str,
    /// The header `Content-Type`.
    pub media_type: &'static str,
    /// Returns the page. The gateway calls it at the first request, and keeps the result.
    pub content: Arc<dyn Fn() -> Vec<u8> + Send + Sync>,
}

impl fmt::Debug for Page {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Page").field("path", &self.path).finish_non_exhaustive()
    }
}

/// The `Content-Security-Policy` of the console: only its own scripts run, no string becomes
/// markup, and no other page can embed it. Connections also go to the identity provider and, in the
/// demo, to the nodes.
pub const CONSOLE_POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; \
    img-src data:; connect-src 'self' https: http://127.0.0.1:* http://localhost:*; \
    base-uri 'none'; form-action 'none'; frame-ancestors 'none'; \
    require-trusted-types-for 'script'; trusted-types 'none'";
