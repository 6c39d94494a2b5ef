//! TLS between nodes: mutual authentication with certificates of one authority, or clear text.
//!
//! The signature of the authority alone permits nothing, because the authority may also sign for
//! other programs. A certificate proves hosts, and the peer registry binds each node to a host.

use std::sync::Arc;
use std::time::SystemTime;

use onebox_gateway::{PemError, PemFile, Reading, Reloading};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::client::verify_server_name;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use tokio_rustls::rustls::{RootCertStore, ServerConfig};
use tonic::Status;
use tonic::transport::{Certificate, ClientTlsConfig, Identity};

use crate::exit::StartError;
use crate::settings::peer_tls::PeerTls;

const CERTIFICATE: &str = "peer_tls.certificate";

/// The hosts for which the other side of a connection has a certificate.
#[derive(Debug, Clone)]
pub(crate) enum HostProof {
    /// The connection does not use TLS. All claims are accepted.
    NotRequired,
    /// The other side has connected with this certificate.
    Certificate(CertificateDer<'static>),
    /// This node has connected to this address, and TLS has verified its host.
    Dialed(String),
}

impl HostProof {
    /// Returns true if the other side may act for the host of an address.
    pub(crate) fn covers(&self, address: &str) -> bool {
        let host = host_of(address);
        match self {
            HostProof::NotRequired => true,
            HostProof::Certificate(certificate) => {
                ServerName::try_from(host).is_ok_and(|name| is_for(certificate, &name))
            }
            HostProof::Dialed(dialed) => host_of(dialed) == host,
        }
    }
}

/// Returns true if this node can open no new connection to another one.
pub(crate) fn has_expired_certificate() -> bool {
    let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
    // TLS ignores the dates of an authority.
    onebox_gateway::certificates_in_use().get(CERTIFICATE).is_some_and(|it| it.until < now)
}

/// Returns an address without its port, and without the brackets of IPv6.
pub(super) fn host_of(address: &str) -> &str {
    address.rsplit_once(':').map_or(address, |(host, _)| host).trim_matches(['[', ']'])
}

fn is_for(certificate: &CertificateDer<'_>, name: &ServerName<'_>) -> bool {
    ParsedCertificate::try_from(certificate)
        .is_ok_and(|certificate| verify_server_name(&certificate, name).is_ok())
}

/// The security of peer connections.
#[derive(Clone)]
pub(crate) enum Security {
    ClearText,
    Mutual { sides: Reloading<Sides>, names: Arc<[ServerName<'static>]> },
}

/// The configurations for both sides of a connection.
#[derive(Clone)]
pub(crate) struct Sides {
    client: ClientTlsConfig,
    server: TlsAcceptor,
}

/// The certificate, its key, and the authority.
type Files = [PemFile; 3];

impl Sides {
    fn read([certificate, key, authority]: &Files, reading: Reading) -> Result<Sides, PemError> {
        let (provider, mut roots) =
            (Arc::new(onebox_gateway::crypto_provider()), RootCertStore::empty());
        roots.add_parsable_certificates(authority.certificates()?);
        let verifier = WebPkiClientVerifier::builder_with_provider(roots.into(), provider.clone());
        let verifier = verifier.build().map_err(|error| authority.error(error))?;
        let (chain, private) = (certificate.certificates()?, key.key()?);
        if reading == Reading::Renewal {
            let verified = verifier.verify_client_cert(&chain[0], &chain[1..], UnixTime::now());
            verified
                .map_err(|why| certificate.error(format!("the peers would refuse it: {why}")))?;
        }
        let mut server = ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .and_then(|it| it.with_client_cert_verifier(verifier).with_single_cert(chain, private))
            .map_err(|error| certificate.error(error))?;
        server.alpn_protocols = vec![b"h2".to_vec()];
        let client = ClientTlsConfig::new()
            .ca_certificate(Certificate::from_pem(authority.text()?))
            .identity(Identity::from_pem(certificate.text()?, key.text()?));
        Ok(Sides { client, server: TlsAcceptor::from(Arc::new(server)) })
    }
}

impl Security {
    /// Reads the certificate files once.
    ///
    /// # Errors
    /// A file cannot be used.
    pub(crate) fn read(files: &PeerTls) -> Result<Security, String> {
        Security::with(files, |files| Sides::read(&files, Reading::First).map(Reloading::fixed))
    }

    /// Fails unless a running node would switch to the files.
    pub(crate) fn check(files: &PeerTls) -> Result<(), StartError> {
        Security::with(files, |files| Sides::read(&files, Reading::Renewal).map(Reloading::fixed))?;
        Ok(())
    }

    /// Like [`Security::read`]. New connections use the files after each change.
    pub(crate) fn watch(files: &PeerTls) -> Result<Security, String> {
        Security::with(files, |files| {
            Reloading::watch(files.to_vec(), move |reading| Sides::read(&files, reading))
        })
    }

    fn with(
        files: &PeerTls,
        read: fn(Files) -> Result<Reloading<Sides>, PemError>,
    ) -> Result<Security, String> {
        if !files.is_set() {
            return Ok(Security::ClearText);
        }
        let named = [
            (CERTIFICATE, &files.certificate),
            ("peer_tls.key", &files.key),
            ("peer_tls.authority", &files.authority),
        ];
        let sides = read(named.map(|(setting, path)| PemFile { setting, path: path.clone() }))?;
        let names = onebox_input::list(&files.names);
        let names = names.map(|name| {
            ServerName::try_from(name.to_owned())
                .map_err(|_| format!("peer_tls.names: {name:?} is not the name of a host"))
        });
        let names = names.collect::<Result<_, _>>()?;
        Ok(Security::Mutual { sides, names })
    }

    /// Returns the proof of a process that has connected with these certificates. The certificate
    /// must be for one of `peer_tls.names`, or without that setting for the host of one of
    /// `addresses`.
    ///
    /// # Errors
    /// The reason to refuse the connection.
    pub(crate) fn admit(
        &self,
        certificates: Option<&[CertificateDer<'static>]>,
        addresses: &[String],
    ) -> Result<HostProof, Status> {
        let Security::Mutual { names, .. } = self else { return Ok(HostProof::NotRequired) };
        let Some([certificate, ..]) = certificates else {
            return Err(Status::unauthenticated("no certificate; set peer_tls"));
        };
        let proof = HostProof::Certificate(certificate.clone());
        let is_allowed = match names.is_empty() {
            true => addresses.iter().any(|address| proof.covers(address)),
            false => names.iter().any(|name| is_for(certificate, name)),
        };
        is_allowed.then_some(proof).ok_or_else(|| {
            Status::permission_denied(
                "the certificate is for no host of this cluster; on all nodes, add its host to \
                 peers, or to peer_tls.names if that is set",
            )
        })
    }

    /// Returns the proof of the node that has accepted a connection at this address.
    pub(crate) fn proof_of_server(&self, address: &str) -> HostProof {
        match self {
            Security::ClearText => HostProof::NotRequired,
            Security::Mutual { .. } => HostProof::Dialed(address.to_owned()),
        }
    }

    pub(crate) fn scheme(&self) -> &'static str {
        match self {
            Security::ClearText => "http",
            Security::Mutual { .. } => "https",
        }
    }

    pub(crate) fn server(&self) -> Option<TlsAcceptor> {
        self.sides().map(|it| it.server)
    }

    pub(crate) fn client(&self) -> Option<ClientTlsConfig> {
        self.sides().map(|it| it.client)
    }

    fn sides(&self) -> Option<Sides> {
        match self {
            Security::ClearText => None,
            Security::Mutual { sides, .. } => Some(sides.current()),
        }
    }
}
