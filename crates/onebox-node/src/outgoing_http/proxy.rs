//! Opens the connections to `https` URLs, directly or through the proxy in `HTTPS_PROXY`.
//!
//! Invariant: the proxy carries only TLS, which this process verifies. An address of this machine
//! or of its link never goes to the proxy, where it would name another host.

use std::error::Error;
use std::net::IpAddr;
use std::pin::{Pin, pin};
use std::sync::{LazyLock, Once, OnceLock};
use std::task::{Context, Poll};
use std::time::Duration;

use http::Uri;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::client::legacy::connect::proxy::Tunnel;
use hyper_util::client::proxy::matcher::Matcher;
use hyper_util::rt::TokioIo;
use serde::{Deserialize, Serialize};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tower::{Service, ServiceExt};

use super::root_cause;

/// The time after which a direct connection counts as blocked by a firewall.
const DIRECT_WAIT: Duration = Duration::from_secs(2);

static USE: OnceLock<ProxyUse> = OnceLock::new();
static PROXY: LazyLock<Proxy> = LazyLock::new(|| {
    let read = |name: &str| {
        let value = std::env::var(name).ok().filter(|value| !value.is_empty());
        value.or_else(|| std::env::var(name.to_lowercase()).ok()).unwrap_or_default()
    };
    Proxy::new(&read("HTTPS_PROXY"), &read("NO_PROXY"))
});

type Connected<T = TokioIo<TcpStream>> = Result<T, Box<dyn Error + Send + Sync>>;

/// The values of the setting `use_proxy`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ProxyUse {
    /// Only if a direct connection fails. Release 0.2.0 ignores `HTTPS_PROXY`, and its deployments
    /// can depend on their direct connections.
    #[default]
    Fallback,
    /// Without a direct attempt.
    Always,
    /// `HTTPS_PROXY` is ignored.
    Never,
}

impl ProxyUse {
    /// Applies the setting to all HTTP clients of this process. The first call wins.
    pub fn apply(self) {
        USE.get_or_init(|| self);
    }
}

/// Opens the connection below TLS.
#[derive(Debug, Clone)]
pub struct ProxyConnector(pub(super) HttpConnector);

impl Service<Uri> for ProxyConnector {
    type Response = TokioIo<TcpStream>;
    type Error = Box<dyn Error + Send + Sync>;
    type Future = Pin<Box<dyn Future<Output = Connected> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Connected<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, to: Uri) -> Self::Future {
        static WARNING: Once = Once::new();
        let tcp = self.0.clone();
        let direct = connect_directly(tcp.clone(), to.clone());
        match USE.get().copied().unwrap_or_default() {
            _ if !PROXY.applies_to(&to) => Box::pin(direct),
            ProxyUse::Never => Box::pin(direct),
            ProxyUse::Always => Box::pin(PROXY.connect(tcp, to)),
            ProxyUse::Fallback => {
                WARNING.call_once(|| {
                    tracing::warn!(
                        "HTTPS_PROXY is used only after a direct connection fails; set use_proxy \
                         to always or never"
                    );
                });
                Box::pin(fall_back(direct, DIRECT_WAIT, PROXY.connect(tcp, to)))
            }
        }
    }
}

async fn connect_directly(tcp: HttpConnector, to: Uri) -> Connected {
    Ok(tcp.oneshot(to).await?)
}

async fn fall_back<T>(
    direct: impl Future<Output = Connected<T>>,
    wait: Duration,
    tunnel: impl Future<Output = Connected<T>>,
) -> Connected<T> {
    let mut direct = pin!(direct);
    let mut tunnel = pin!(tunnel);
    let first = match timeout(wait, &mut direct).await {
        Ok(first) => first,
        Err(_) => tokio::select! {
            first = &mut direct => first,
            second = &mut tunnel => match second {
                Ok(stream) => return Ok(stream),
                Err(error) => {
                    // The direct attempt can outlast the request, which then reports only a timeout.
                    tracing::warn!("{error}");
                    return direct.await;
                }
            },
        },
    };
    let cause = match first {
        Ok(stream) => return Ok(stream),
        Err(error) => root_cause(&*error),
    };
    tunnel.await.map_err(|error| format!("{cause}; {error}").into())
}

struct Proxy {
    /// Has the URL and the credentials, unless they are invalid.
    address: Matcher,
    /// Matches the hosts outside of `NO_PROXY`. `None` if there are none, or without a proxy.
    hosts: Option<Matcher>,
}

impl Proxy {
    fn new(url: &str, exceptions: &str) -> Proxy {
        let is_used = !url.trim().is_empty() && exceptions.split(',').all(|it| it.trim() != "*");
        Proxy {
            address: Matcher::builder().https(url.trim()).build_lossy(),
            // A matcher with an invalid URL would select a direct connection in silence.
            hosts: is_used.then(|| Matcher::builder().https("unused").no(exceptions).build_lossy()),
        }
    }

    fn applies_to(&self, to: &Uri) -> bool {
        self.hosts.as_ref().is_some_and(|hosts| hosts.intercept(to).is_some())
            && !to.host().is_some_and(is_local)
    }

    async fn connect(&self, tcp: HttpConnector, to: Uri) -> Connected {
        let proxy = self.address.intercept(&to).filter(|it| it.uri().scheme_str() == Some("http"));
        let proxy = proxy.ok_or("HTTPS_PROXY must be a URL like http://user:password@host:3128")?;
        let mut tunnel = Tunnel::new(proxy.uri().clone(), tcp);
        if let Some(credentials) = proxy.basic_auth() {
            tunnel = tunnel.with_auth(credentials.clone());
        }
        tunnel.oneshot(to).await.map_err(|error| {
            let cause = root_cause(&error);
            format!("cannot connect through {}: {cause}; check HTTPS_PROXY", proxy.uri()).into()
        })
    }
}

fn is_local(host: &str) -> bool {
    match host.trim_matches(['[', ']']).parse().map(|ip: IpAddr| ip.to_canonical()) {
        Ok(IpAddr::V4(ip)) => ip.is_loopback() || ip.is_link_local() || ip.is_unspecified(),
        Ok(IpAddr::V6(ip)) => ip.is_loopback() || ip.is_unicast_link_local() || ip.is_unspecified(),
        Err(_) => {
            // Resolvers also read `127.1` and `0x7f000001` as addresses.
            let last = host.trim_end_matches('.').rsplit('.').next().unwrap_or_default();
            let last = last.to_ascii_lowercase();
            last == "localhost" || last.starts_with("0x") || last.parse::<u64>().is_ok()
        }
    }
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use super::*;

    #[test]
    fn the_proxy_applies_to_remote_https_urls_outside_of_the_exceptions() {
        let applies = |exceptions: &str, url: &str| {
            Proxy::new("http://proxy.test", exceptions).applies_to(&url.parse().unwrap())
        };
        assert!(applies("own.test", "https://bank.test") && applies("", "https://192.0.2.1"));
        assert!(!applies("", "http://bank.test") && !applies("*", "https://192.0.2.1"));
        for host in ["a.own.test", "192.0.2.1", "LOCALHOST.", "127.1", "[::ffff:127.0.0.1]:8"] {
            assert!(!applies("own.test, 192.0.2.0/24", &format!("https://{host}")), "{host}");
        }
    }

    #[tokio::test]
    async fn a_fallback_keeps_each_direct_connection_that_works() {
        let works = |name: &'static str| ready(Connected::Ok(name));
        let fails = |name: &str| ready(Connected::<&'static str>::Err(name.into()));
        let wait = Duration::ZERO;
        assert_eq!(fall_back(works("direct"), wait, works("proxy")).await.unwrap(), "direct");
        assert_eq!(fall_back(fails("direct"), wait, works("proxy")).await.unwrap(), "proxy");
        assert_eq!(fall_back(pending(), wait, works("proxy")).await.unwrap(), "proxy");
        assert_eq!(fall_back(fails("a"), wait, fails("b")).await.unwrap_err().to_string(), "a; b");
        let (refused, after_refusal) = tokio::sync::oneshot::channel();
        let slow = async { Connected::Ok(after_refusal.await.unwrap()) };
        let refusing = async {
            refused.send("direct").unwrap();
            fails("proxy").await
        };
        assert_eq!(fall_back(slow, wait, refusing).await.unwrap(), "direct");
    }
}
