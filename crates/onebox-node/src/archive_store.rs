//! Opens the object store behind the URL of an archive, and configures its archiver.

#[cfg(feature = "cloud")]
mod cloud_store;
mod folder_store;

use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use onebox_replica::archive::{ArchiveConfig, Descriptor};
use onebox_service::{Fault, FaultKind};
use onebox_store::objects::ObjectStore;

use crate::settings::Settings;

/// The uncompressed size of an object. A read of one old event downloads one object.
pub const CHUNK_BYTES: usize = 4 << 20;

/// Opens a store without sending a request.
pub fn open_store(url: &str) -> Result<Arc<dyn ObjectStore>, String> {
    match url.split_once("://") {
        Some(("file", rest)) if let Some(path) = folder_of(rest) => {
            // Releases up to e124071 took the path literally.
            let literal = Path::new(rest.strip_prefix("localhost").unwrap_or(rest));
            if literal != path && onebox_input::path::holds_data(literal) {
                return Err(format!(
                    "the archive {url} means the folder {path:?}, but {literal:?} holds data; to \
                     use that data, write %25 for each %"
                ));
            }
            Ok(Arc::new(folder_store::FolderStore::new(&path)))
        }
        #[cfg(feature = "cloud")]
        Some(("s3" | "gs" | "az", _)) => match cloud_store::CloudStore::open(url) {
            Ok(store) => Ok(Arc::new(store)),
            Err(error) => {
                Err(format!("cannot open the archive {url}: {}", cloud_store::describe(&error)))
            }
        },
        #[cfg(not(feature = "cloud"))]
        Some(("s3" | "gs" | "az", _)) => Err(format!(
            "cannot open the archive {url}: this binary supports only file:// URLs; in Rust, add \
             the feature `cloud` of onebox to Cargo.toml; for TypeScript, see docs/start/install.md"
        )),
        _ => Err(format!(
            "the archive {url:?} is invalid; use s3://BUCKET/PREFIX, gs://BUCKET/PREFIX, \
             az://CONTAINER/PREFIX or file:///ABSOLUTE/PATH"
        )),
    }
}

/// Returns true if a store responds, and has the data of a cluster.
#[must_use]
pub fn is_in_use(url: &str) -> bool {
    let timelines = open_store(url).map(|store| onebox_replica::archive::timelines(&*store, 0));
    matches!(timelines, Ok(Ok(all)) if !all.is_empty())
}

/// Deletes the temporary files that killed processes have left in an archive, and returns their
/// number. Only an archive in a folder has such files.
///
/// # Errors
/// The folder cannot be read or changed.
pub fn remove_incomplete_files(url: &str) -> Result<u64, Fault> {
    let folder = url.strip_prefix("file://").and_then(folder_of);
    folder.map_or(Ok(0), |path| folder_store::FolderStore::new(&path).remove_incomplete())
}

/// Returns the folder of a `file` URL (RFC 8089). `rest` follows `file://`.
fn folder_of(rest: &str) -> Option<PathBuf> {
    let path =
        Some(rest.strip_prefix("localhost").unwrap_or(rest)).filter(|it| it.starts_with('/'))?;
    let decoded = OsString::from_vec(percent_encoding::percent_decode_str(path).collect());
    Some(decoded.into())
}

fn store_fault(operation: &'static str, name: &str, error: impl ToString) -> Fault {
    Fault::new(FaultKind::Archive, operation, name, error.to_string())
}

/// Returns the configuration of a partition's archiver.
pub fn config(
    settings: &Settings,
    store: &Arc<dyn ObjectStore>,
    descriptor: Descriptor,
) -> ArchiveConfig {
    ArchiveConfig {
        store: Arc::clone(store),
        descriptor,
        interval_ticks: (settings.archive_interval_ms / settings.heartbeat_ms).max(1),
        chunk_bytes: CHUNK_BYTES,
        checkpoint_bytes: settings.archive_checkpoint_bytes,
        history_bytes: settings.history_bytes,
        samples: settings.archive_samples,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_url_is_decoded_and_refused_if_its_literal_folder_holds_data() {
        assert_eq!(folder_of("localhost/srv/my%20archive"), Some("/srv/my archive".into()));
        assert_eq!(folder_of("/srv/100%"), Some("/srv/100%".into()));
        assert_eq!(folder_of("srv/archive"), None);
        let root = tempfile::tempdir().unwrap();
        let literal = root.path().join("my%20archive");
        std::fs::create_dir_all(literal.join("timelines")).unwrap();
        let url = format!("file://{}", literal.display());
        assert!(open_store(&url).err().unwrap().contains("write %25"));
        assert!(open_store(&url.replace('%', "%25")).is_ok());
    }
}
