//! Amazon S3, Google Cloud Storage and Azure Blob Storage, through the crate `object_store`.
//!
//! Credentials and endpoints come from the usual environment variables of each provider.

use std::sync::{Arc, LazyLock, mpsc};
use std::time::Duration;

use futures_util::{StreamExt, TryStreamExt};
use object_store::aws::AmazonS3Builder;
use object_store::azure::MicrosoftAzureBuilder;
use object_store::gcp::GoogleCloudStorageBuilder;
use object_store::path::Path;
use object_store::{DynObjectStore, Error, ObjectStoreExt, PutMode, RetryConfig};
use onebox_service::Fault;
use onebox_store::objects::ObjectStore;
use tokio::runtime::{Builder, Runtime};

use crate::archive_store::store_fault;

/// The time after which a failed request is no longer repeated. The archiver then raises its alarm.
const RETRY_TIME_MAX: Duration = Duration::from_secs(10);

/// Runs the requests of all stores. Signatures and TLS of large objects would delay the clients on
/// the node's network threads.
static RUNTIME: LazyLock<Runtime> = LazyLock::new(|| {
    let mut builder = Builder::new_multi_thread();
    let runtime = builder.worker_threads(2).thread_name("object store").enable_all().build();
    runtime.expect("the system should start a thread")
});

pub(super) struct CloudStore {
    client: Arc<DynObjectStore>,
    prefix: String,
}

/// Omits the client, which contains credentials.
impl std::fmt::Debug for CloudStore {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("CloudStore").field("prefix", &self.prefix).finish_non_exhaustive()
    }
}

impl CloudStore {
    pub(super) fn open(url: &str) -> Result<CloudStore, Error> {
        // This fails only if the process has a provider already.
        let _ = tokio_rustls::rustls::crypto::ring::default_provider().install_default();
        let retry = RetryConfig { retry_timeout: RETRY_TIME_MAX, ..RetryConfig::default() };
        let client: Arc<DynObjectStore> = if url.starts_with("s3:") {
            Arc::new(AmazonS3Builder::from_env().with_url(url).with_retry(retry).build()?)
        } else if url.starts_with("gs:") {
            Arc::new(GoogleCloudStorageBuilder::from_env().with_url(url).with_retry(retry).build()?)
        } else {
            Arc::new(MicrosoftAzureBuilder::from_env().with_url(url).with_retry(retry).build()?)
        };
        Ok(CloudStore { client, prefix: url.splitn(4, '/').nth(3).unwrap_or_default().to_owned() })
    }

    fn path(&self, name: &str) -> Path {
        Path::from(format!("{}/{name}", self.prefix))
    }
}

impl ObjectStore for CloudStore {
    fn get(&self, name: &str) -> Result<Option<Vec<u8>>, Fault> {
        let (client, path) = (Arc::clone(&self.client), self.path(name));
        wait("download", name, async move {
            match client.get(&path).await {
                Err(Error::NotFound { .. }) => Ok(None),
                found => Ok(Some(found?.bytes().await?.into())),
            }
        })
    }

    fn create(&self, name: &str, bytes: Vec<u8>) -> Result<bool, Fault> {
        let (client, path) = (Arc::clone(&self.client), self.path(name));
        wait("upload", name, async move {
            match client.put_opts(&path, bytes.into(), PutMode::Create.into()).await {
                // S3 also reports a conflict with a concurrent upload, which may still fail.
                Err(Error::AlreadyExists { .. }) => client.head(&path).await.map(|_| false),
                created => created.map(|_| true),
            }
        })
    }

    fn list(&self, folder: &str, after: &str, count: usize) -> Result<Vec<String>, Fault> {
        let (path, offset) = (self.path(folder), self.path(&format!("{folder}/{after}")));
        let list = || {
            let objects = match after.is_empty() {
                true => self.client.list(Some(&path)),
                false => self.client.list_with_offset(Some(&path), &offset),
            };
            let names =
                objects.map_ok(|object| object.location.filename().unwrap_or("").to_owned());
            wait("list", folder, names.take(count).try_collect())
        };
        // The client does not repeat a listing whose response was cut off.
        list().or_else(|_| list())
    }

    fn delete(&self, name: &str) -> Result<(), Fault> {
        let (client, path) = (Arc::clone(&self.client), self.path(name));
        wait("delete", name, async move {
            match client.delete(&path).await {
                Err(Error::NotFound { .. }) => Ok(()),
                deleted => deleted,
            }
        })
    }
}

/// Blocks until a request ends. Unlike `block_on`, this also works within another runtime.
fn wait<T: Send + 'static>(
    operation: &'static str,
    name: &str,
    request: impl Future<Output = Result<T, Error>> + Send + 'static,
) -> Result<T, Fault> {
    let (sender, result) = mpsc::sync_channel(1);
    RUNTIME.spawn(async move { drop(sender.send(request.await)) });
    let result = result.recv().map_err(|_| store_fault(operation, name, "the client panicked"))?;
    result.map_err(|error| {
        let (text, mut cause) = (error.to_string(), &error as &dyn std::error::Error);
        while let Some(source) = cause.source() {
            cause = source;
        }
        let has_cause = text.contains(&cause.to_string());
        store_fault(operation, name, if has_cause { text } else { format!("{text}: {cause}") })
    })
}
