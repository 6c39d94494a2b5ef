//! Amazon S3, Google Cloud Storage and Azure Blob Storage, through the crate `object_store`.
//!
//! Credentials and endpoints come from the usual environment variables of each provider.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock, mpsc};
use std::time::Duration;

use futures_util::{Stream, StreamExt, TryStreamExt};
use object_store::aws::{AmazonS3Builder, Checksum};
use object_store::azure::MicrosoftAzureBuilder;
use object_store::gcp::GoogleCloudStorageBuilder;
use object_store::path::Path;
use object_store::{DynObjectStore, Error, ObjectStoreExt, PutMode, PutPayload, RetryConfig};
use onebox_service::Fault;
use onebox_store::objects::ObjectStore;
use tokio::runtime::{Builder, Runtime};

use crate::archive_store::store_fault;

/// The time after which a failed request is no longer repeated. The archiver then raises its alarm.
const RETRY_TIME_MAX: Duration = Duration::from_secs(10);
/// The names in the first response to a listing. Their order shows whether the store sorts.
const PAGE_NAMES: usize = 1_000;

/// Runs the requests of all stores. Signatures and TLS of large objects would delay the clients on
/// the node's network threads.
static RUNTIME: LazyLock<Runtime> = LazyLock::new(|| {
    let mut builder = Builder::new_multi_thread();
    let runtime = builder.worker_threads(2).thread_name("object store").enable_all().build();
    runtime.expect("the system should start a thread")
});

pub(super) struct CloudStore {
    client: Arc<DynObjectStore>,
    /// The client of S3 that sends checksums, which a bucket with Object Lock requires.
    with_checksums: Option<Arc<DynObjectStore>>,
    /// Some stores with the API of S3 reject the header of the checksum.
    rejects_checksums: AtomicBool,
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
        let _ = onebox_gateway::crypto_provider().install_default();
        let retry = RetryConfig { retry_timeout: RETRY_TIME_MAX, ..RetryConfig::default() };
        let mut with_checksums: Option<Arc<DynObjectStore>> = None;
        let client: Arc<DynObjectStore> = if url.starts_with("s3:") {
            let builder = AmazonS3Builder::from_env().with_url(url).with_retry(retry);
            let checked = builder.clone().with_checksum_algorithm(Checksum::SHA256);
            with_checksums = Some(Arc::new(checked.build()?));
            Arc::new(builder.build()?)
        } else if url.starts_with("gs:") {
            Arc::new(GoogleCloudStorageBuilder::from_env().with_url(url).with_retry(retry).build()?)
        } else {
            Arc::new(MicrosoftAzureBuilder::from_env().with_url(url).with_retry(retry).build()?)
        };
        let prefix = url.splitn(4, '/').nth(3).unwrap_or_default().to_owned();
        Ok(CloudStore { client, with_checksums, rejects_checksums: AtomicBool::new(false), prefix })
    }

    fn upload(
        &self,
        client: &Arc<DynObjectStore>,
        name: &str,
        bytes: PutPayload,
    ) -> Result<bool, Fault> {
        let (client, path) = (Arc::clone(client), self.path(name));
        wait("upload", name, async move {
            match client.put_opts(&path, bytes, PutMode::Create.into()).await {
                // S3 also reports a conflict with a concurrent upload, which may still fail.
                Err(Error::AlreadyExists { .. }) => client.head(&path).await.map(|_| false),
                created => created.map(|_| true),
            }
        })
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
        let bytes = PutPayload::from(bytes);
        let rejects = self.rejects_checksums.load(Ordering::Relaxed);
        let Some(client) = self.with_checksums.as_ref().filter(|_| !rejects) else {
            return self.upload(&self.client, name, bytes);
        };
        match self.upload(client, name, bytes.clone()) {
            Err(fault)
                if fault.detail.contains("x-amz-checksum")
                    || fault.detail.contains("NotImplemented") =>
            {
                let created = self.upload(&self.client, name, bytes)?;
                self.rejects_checksums.store(true, Ordering::Relaxed);
                Ok(created)
            }
            created => created,
        }
    }

    fn list(&self, folder: &str, after: &str, count: usize) -> Result<Vec<String>, Fault> {
        let (path, offset) = (self.path(folder), self.path(&format!("{folder}/{after}")));
        let list = || {
            let objects = match after.is_empty() {
                true => self.client.list(Some(&path)),
                false => self.client.list_with_offset(Some(&path), &offset),
            };
            // The name of an object in a subfolder begins with that subfolder.
            let prefix = format!("{path}/").trim_start_matches('/').to_owned();
            let names = objects.map_ok(move |object| {
                let location: &str = object.location.as_ref();
                location.strip_prefix(&prefix).unwrap_or("").to_owned()
            });
            wait("list", folder, first_names(names, after.to_owned(), count))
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

/// Returns the smallest names after `after`. Reads the whole listing only if the store does not sort
/// it, like the directory buckets of S3, or ignores its start.
async fn first_names(
    listing: impl Stream<Item = Result<String, Error>> + Unpin,
    after: String,
    count: usize,
) -> Result<Vec<String>, Error> {
    // The console of S3 creates an object with the name of the folder.
    let mut listing = listing.try_filter(|name| std::future::ready(!name.is_empty())).fuse();
    let mut names: Vec<String> = listing.by_ref().take(count.max(PAGE_NAMES)).try_collect().await?;
    let is_in_order = names.is_sorted() && names.first() > Some(&after);
    if names.len() >= PAGE_NAMES && !is_in_order {
        names.extend(listing.try_collect::<Vec<_>>().await?);
    }
    names.retain(|name| *name > after);
    names.sort();
    names.truncate(count);
    Ok(names)
}

/// Describes an error of the client with its cause.
pub(super) fn describe(error: &Error) -> String {
    let causes = std::iter::successors(Some(error as &dyn std::error::Error), |it| it.source());
    let (text, cause) = (error.to_string(), causes.last().unwrap_or(error).to_string());
    let advice = match cause.contains("No CA certificates") {
        true => "; install the package ca-certificates, or set SSL_CERT_FILE",
        false => "",
    };
    if text.contains(&cause) { text + advice } else { format!("{text}: {cause}{advice}") }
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
    result.map_err(|error| store_fault(operation, name, describe(&error)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_names_of_any_listing_are_the_smallest() {
        let first = |numbers: Vec<usize>, after: &str| {
            let names = numbers.into_iter().map(|number| Ok(format!("{number:04}")));
            RUNTIME.block_on(first_names(futures_util::stream::iter(names), after.to_owned(), 2))
        };
        assert_eq!(first(vec![3, 1, 2], "").unwrap(), ["0001", "0002"]);
        assert_eq!(first((0..3_000).rev().collect(), "").unwrap(), ["0000", "0001"]);
        assert_eq!(first((0..3_000).collect(), "2500").unwrap(), ["2501", "2502"]);
    }
}
