//! TLS for clients. The files of the certificate are read again when they change.

use std::fmt;
use std::sync::Arc;

use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::ServerConfig;
use tokio_rustls::rustls::crypto::{CryptoProvider, ring};

use crate::bounds::limits::GatewaySettings;
use crate::state::certificates::{PemError, PemFile, Reloading};

/// The certificate that clients see.
pub struct Tls(Reloading<TlsAcceptor>);

impl fmt::Debug for Tls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Tls").finish_non_exhaustive()
    }
}

impl Tls {
    /// Reads the files of the settings. Returns `None` without a certificate.
    ///
    /// # Errors
    /// A sentence with the file that cannot be used.
    pub fn read(settings: &GatewaySettings) -> Result<Option<Tls>, String> {
        if settings.tls_certificate.is_empty() {
            return Ok(None);
        }
        let certificate =
            PemFile { setting: "gateway.tls_certificate", path: settings.tls_certificate.clone() };
        let key = PemFile { setting: "gateway.tls_key", path: settings.tls_key.clone() };
        let files = vec![certificate.clone(), key.clone()];
        Ok(Some(Tls(Reloading::watch(files, move |_| read_acceptor(&certificate, &key))?)))
    }

    /// Returns the acceptor with the newest certificate that was read.
    pub(crate) fn acceptor(&self) -> TlsAcceptor {
        self.0.current()
    }
}

/// Returns the algorithms of all connections with TLS.
#[expect(deprecated, reason = "the provider with post-quantum algorithms needs a large C library")]
pub fn crypto_provider() -> CryptoProvider {
    ring::default_provider()
}

fn read_acceptor(certificate: &PemFile, key: &PemFile) -> Result<TlsAcceptor, PemError> {
    let (chain, private) = (certificate.certificates()?, key.key()?);
    let mut config = ServerConfig::builder_with_provider(Arc::new(crypto_provider()))
        .with_safe_default_protocol_versions()
        .and_then(|builder| builder.with_no_client_auth().with_single_cert(chain, private))
        .map_err(|error| certificate.error(error))?;
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    Ok(TlsAcceptor::from(Arc::new(config)))
}
