//! Reads the files of certificates again when they change, and records when the certificates expire.
//!
//! Invariant: files that cannot be used replace nothing, because a renewal writes them one by one.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;
use std::{fmt, fs, thread};

use prometheus_client::collector::Collector;
use prometheus_client::encoding::DescriptorEncoder;
use prometheus_client::metrics::MetricType;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use x509_cert::der::Decode;

const CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// A renewal is late this long before the expiry, or in the last fifth of the lifetime.
const WARNING_SECONDS: u64 = 14 * 86_400;

/// The certificates that this process uses, by their settings.
static IN_USE: Mutex<BTreeMap<&'static str, Validity>> = Mutex::new(BTreeMap::new());

/// The lifetime of a certificate, in seconds since 1970.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Validity {
    /// Its beginning.
    pub from: u64,
    /// Its end.
    pub until: u64,
}

/// The reason for which a function reads the files.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reading {
    /// The process has no value yet.
    First,
    /// The process keeps its value if the function fails.
    Renewal,
}

/// A PEM file, and the setting that names it.
#[derive(Debug, Clone)]
pub struct PemFile {
    /// The name of the setting.
    pub setting: &'static str,
    /// Its value.
    pub path: String,
}

/// A PEM file cannot be used. The text names its setting.
#[derive(Debug)]
pub struct PemError(String);

/// The newest value that a function could make of some files.
#[derive(Debug, Clone)]
pub struct Reloading<T>(Arc<Mutex<T>>);

/// Reports the expiry of all certificates.
#[derive(Debug)]
pub(crate) struct ExpiryMetric;

/// Returns the certificates that this process uses, by their settings.
pub fn certificates_in_use() -> BTreeMap<&'static str, Validity> {
    lock(&IN_USE).clone()
}

impl Validity {
    /// Returns the time after which a renewal is late. A certificate manager usually renews after two
    /// thirds of the lifetime.
    #[must_use]
    pub fn renewal_time(self) -> u64 {
        self.until - WARNING_SECONDS.min(self.until.saturating_sub(self.from) / 5)
    }
}

impl PemFile {
    /// Returns at least one certificate.
    ///
    /// # Errors
    /// The file cannot be read, or has no certificate.
    pub fn certificates(&self) -> Result<Vec<CertificateDer<'static>>, PemError> {
        let all: Result<Vec<_>, _> =
            CertificateDer::pem_slice_iter(self.text()?.as_bytes()).collect();
        let all = all.map_err(|error| self.error(error))?;
        if all.is_empty() { Err(self.error("it has no certificate")) } else { Ok(all) }
    }

    /// Returns the private key.
    ///
    /// # Errors
    /// The file cannot be read, or has no key.
    pub fn key(&self) -> Result<PrivateKeyDer<'static>, PemError> {
        PrivateKeyDer::from_pem_slice(self.text()?.as_bytes()).map_err(|error| self.error(error))
    }

    /// Returns the content.
    ///
    /// # Errors
    /// The file cannot be read.
    pub fn text(&self) -> Result<String, PemError> {
        onebox_input::text::read(&self.path).map_err(|error| self.error(error))
    }

    /// Returns an error about this file.
    pub fn error(&self, reason: impl fmt::Display) -> PemError {
        PemError(format!("{}: cannot use {}: {reason}", self.setting, self.path))
    }

    /// Of a chain, the first expiry counts, except that of its root. Of several authorities, the last.
    fn validity(&self) -> Option<Validity> {
        let is_chain = !self.setting.ends_with("authority");
        let all = self.certificates().ok()?.into_iter().enumerate().filter_map(|(place, der)| {
            let certificate = x509_cert::Certificate::from_der(&der).ok()?;
            let it = certificate.tbs_certificate();
            let times = [it.validity().not_before, it.validity().not_after];
            let [from, until] = times.map(|time| time.to_unix_duration().as_secs());
            (!is_chain || place == 0 || it.issuer() != it.subject())
                .then_some(Validity { from, until })
        });
        if is_chain { all.min_by_key(|it| it.until) } else { all.max_by_key(|it| it.until) }
    }
}

impl<T: Clone + Send + 'static> Reloading<T> {
    /// Returns a value that never changes.
    pub fn fixed(value: T) -> Reloading<T> {
        Reloading(Arc::new(Mutex::new(value)))
    }

    /// Calls `load` now, and on another thread after each change of a file.
    ///
    /// # Errors
    /// The first call has failed.
    pub fn watch(
        files: Vec<PemFile>,
        load: impl Fn(Reading) -> Result<T, PemError> + Send + 'static,
    ) -> Result<Reloading<T>, PemError> {
        let known = contents(&files);
        let value = Reloading::fixed(load(Reading::First)?);
        record(&files);
        let weak = Arc::downgrade(&value.0);
        let thread = thread::Builder::new().name("certificates".to_owned());
        let spawned = thread.spawn(move || follow(&weak, (&files, known), &load));
        spawned.map(|_| value).map_err(|error| PemError(format!("cannot start a thread: {error}")))
    }

    /// Returns the newest value.
    #[must_use]
    pub fn current(&self) -> T {
        lock(&self.0).clone()
    }
}

type Contents = Vec<Option<Vec<u8>>>;

fn follow<T>(
    value: &Weak<Mutex<T>>,
    (files, mut known): (&[PemFile], Contents),
    load: &dyn Fn(Reading) -> Result<T, PemError>,
) {
    // A certificate can become valid without a change of its file.
    let mut has_failed = false;
    loop {
        thread::sleep(CHECK_INTERVAL);
        let (Some(value), found) = (value.upgrade(), contents(files)) else { return };
        let has_changed = std::mem::replace(&mut known, found) != known;
        if !has_changed && !has_failed {
            continue;
        }
        let loaded = load(Reading::Renewal);
        has_failed = loaded.is_err();
        match loaded {
            Ok(loaded) => {
                *lock(&value) = loaded;
                record(files);
                tracing::info!(setting = files[0].setting, "using the new certificate");
            }
            Err(problem) if has_changed => {
                tracing::warn!(%problem, "cannot use the new certificate; the old one remains in use")
            }
            Err(_) => {}
        }
    }
}

fn contents(files: &[PemFile]) -> Contents {
    files.iter().map(|file| fs::read(&file.path).ok()).collect()
}

fn record(files: &[PemFile]) {
    for file in files {
        match file.validity() {
            Some(validity) => lock(&IN_USE).insert(file.setting, validity),
            None => lock(&IN_USE).remove(file.setting),
        };
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Collector for ExpiryMetric {
    fn encode(&self, mut encoder: DescriptorEncoder) -> Result<(), fmt::Error> {
        let mut encode = |name, about, time: fn(Validity) -> u64| {
            let mut metric = encoder.encode_descriptor(name, about, None, MetricType::Gauge)?;
            certificates_in_use().into_iter().try_for_each(|(setting, validity)| {
                metric.encode_family(&[("setting", setting)])?.encode_gauge(&time(validity))
            })
        };
        let about = "Unix time at which the certificate in the label `setting` expires";
        encode("certificate_expiry_time_seconds", about, |it| it.until)?;
        let about = "Unix time after which the renewal of that certificate is late";
        encode("certificate_renewal_time_seconds", about, Validity::renewal_time)
    }
}

impl fmt::Display for PemError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl From<PemError> for String {
    fn from(error: PemError) -> String {
        error.0
    }
}
