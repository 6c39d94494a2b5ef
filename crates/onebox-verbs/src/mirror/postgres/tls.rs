//! The options `sslmode` and `sslrootcert` of a PostgreSQL URL.
//!
//! As in libpq, `prefer` and `require` accept any certificate unless `sslrootcert` is set. Unlike
//! in libpq, `sslrootcert` requires TLS in every mode.

use std::io;
use std::sync::Arc;

use hyper_rustls::ConfigBuilderExt;
use percent_encoding::percent_decode_str;
use tokio_rustls::rustls::client::danger::{
    HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier,
};
use tokio_rustls::rustls::crypto::{self, WebPkiSupportedAlgorithms};
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme,
};
use x509_cert::der::{Decode, Encode};

/// Returns the URL without the options that tokio-postgres lacks, and the configuration for them.
pub(super) fn split_options(url: &str) -> Result<(String, ClientConfig), String> {
    let (credentials, rest) = url.split_at(url.find('@').unwrap_or(0));
    let (address, query) = rest.split_once('?').unwrap_or((rest, ""));
    let (mut kept, mut must_verify, mut authorities) = (Vec::new(), false, None);
    for option in query.split('&').filter(|option| !option.is_empty()) {
        match option.split_once('=') {
            Some(("sslmode", "verify-full" | "verify-ca")) | Some(("sslrootcert", "system")) => {
                must_verify = true;
            }
            Some(("sslrootcert", file)) => {
                (must_verify, authorities) = (true, Some(read_authorities(file)?))
            }
            Some(_) | None => kept.push(option),
        }
    }
    kept.extend(must_verify.then_some("sslmode=require"));
    let builder = onebox_node::outgoing_http::tls_builder();
    let builder = match authorities {
        Some(authorities) => builder.with_root_certificates(authorities),
        None if must_verify => builder.with_native_roots().map_err(|error| {
            format!("cannot read the system's certificates: {error}; set sslrootcert in --to")
        })?,
        None => {
            let algorithms = builder.crypto_provider().signature_verification_algorithms;
            builder.dangerous().with_custom_certificate_verifier(Arc::new(AnyServer(algorithms)))
        }
    };
    Ok((format!("{credentials}{address}?{}", kept.join("&")), builder.with_no_client_auth()))
}

/// Returns true if a handshake has failed because the certificate is older than X.509 version 3.
pub(super) fn is_unsupported_version(error: &(dyn std::error::Error + 'static)) -> bool {
    let content = error.downcast_ref::<io::Error>().and_then(io::Error::get_ref);
    let of_tls = content.and_then(|content| content.downcast_ref::<Error>());
    let Some(Error::InvalidCertificate(CertificateError::Other(other))) = of_tls else {
        return false;
    };
    matches!(other.0.downcast_ref::<webpki::Error>(), Some(webpki::Error::UnsupportedCertVersion))
}

fn read_authorities(file: &str) -> Result<RootCertStore, String> {
    let file = percent_decode_str(file).decode_utf8_lossy();
    let failed = |error: &dyn std::fmt::Display| format!("cannot read sslrootcert {file}: {error}");
    let mut authorities = RootCertStore::empty();
    let path = onebox_input::path::read(&*file).map_err(|error| failed(&error))?;
    let text = onebox_input::text::read(path).map_err(|error| failed(&error))?;
    for certificate in CertificateDer::pem_slice_iter(text.as_bytes()) {
        let certificate = certificate.map_err(|error| failed(&error))?;
        authorities.add(certificate).map_err(|error| failed(&error))?;
    }
    if authorities.is_empty() { Err(failed(&"it has no PEM certificate")) } else { Ok(authorities) }
}

/// Checks only that the server has the key of its certificate.
#[derive(Debug)]
struct AnyServer(WebPkiSupportedAlgorithms);

impl ServerCertVerifier for AnyServer {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        crypto::verify_tls12_signature(message, certificate, signature, &self.0).or_else(|error| {
            self.verify_tls13_signature(message, certificate, signature).or(Err(error))
        })
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        // rustls parses only certificates of version 3. `openssl x509 -req` writes version 1.
        let key = x509_cert::Certificate::from_der(certificate)
            .and_then(|parsed| parsed.tbs_certificate().subject_public_key_info().to_der());
        match key {
            Ok(key) => crypto::verify_tls13_signature_with_raw_key(
                message,
                &key.into(),
                signature,
                &self.0,
            ),
            Err(_) => crypto::verify_tls13_signature(message, certificate, signature, &self.0),
        }
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_schemes()
    }
}
