//! The secret key of a cluster. Request ids carry a MAC with this key, so that each node recognizes
//! the ids that other nodes issued, and rejects guessed ones.
//!
//! The key is created with the cluster, or at the first start of a single node. A joining node
//! receives the key in the handshake. Each node stores it in its data directory, in a file that
//! only the owner can read.

use std::io::ErrorKind;
use std::path::Path;
use std::{fmt, fs};

use onebox_replica::request_ids::RequestIds;
use onebox_service::Signer;

use crate::directory::identity::{entropy, is_initialized, write_secret_durably};

pub(super) const FILE: &str = "cluster-key";

/// The secret key of a cluster. See the module's documentation.
#[derive(Clone, Copy)]
pub(crate) struct ClusterKey([u8; 32]);

impl ClusterKey {
    /// Reads the key of a node that belongs to a cluster.
    ///
    /// # Errors
    /// The file is missing, unreadable or invalid.
    pub(crate) fn read(data: &Path) -> Result<ClusterKey, String> {
        ClusterKey::find(data)?.ok_or_else(|| {
            format!(
                "the secret key of the cluster is missing: {}; copy the file from another node",
                data.join(FILE).display()
            )
        })
    }

    /// Reads the key of a data directory. Creates it if the node is new.
    ///
    /// # Errors
    /// The file is unreadable or invalid, or it cannot be written.
    pub(crate) fn read_or_create(data: &Path) -> Result<ClusterKey, String> {
        if let Some(key) = ClusterKey::find(data)? {
            return Ok(key);
        }
        if is_initialized(data)? {
            return Err(format!(
                "{} is missing; restore the file, or write 32 random bytes to it, which \
                 invalidates the request ids and tokens that this node has issued",
                data.join(FILE).display()
            ));
        }
        let key = ClusterKey(entropy()?);
        key.store(data)?;
        Ok(key)
    }

    fn find(data: &Path) -> Result<Option<ClusterKey>, String> {
        let path = data.join(FILE);
        match fs::read(&path) {
            Ok(bytes) => ClusterKey::from_bytes(&bytes).map(Some).ok_or_else(|| {
                format!(
                    "{} does not contain the secret key of a cluster, which has 32 bytes; restore \
                     the file, and delete small-files.*",
                    path.display()
                )
            }),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(format!("cannot read {}: {error}", path.display())),
        }
    }

    /// Stores the key in a data directory. The file is durable when the function returns.
    ///
    /// # Errors
    /// The file cannot be written.
    pub(crate) fn store(&self, data: &Path) -> Result<(), String> {
        write_secret_durably(data, FILE, &self.0)
            .map_err(|error| format!("cannot write {}: {error}", data.join(FILE).display()))
    }

    /// Returns `None` if the length is wrong.
    pub(crate) fn from_bytes(bytes: &[u8]) -> Option<ClusterKey> {
        bytes.try_into().ok().map(ClusterKey)
    }

    pub(crate) fn to_bytes(self) -> Vec<u8> {
        self.0.to_vec()
    }

    pub(crate) fn signer(self, tenant: &str) -> Signer {
        Signer::new(&self.0, tenant)
    }

    pub(crate) fn request_ids(self) -> RequestIds {
        RequestIds(self.0)
    }
}

/// Hides the key, so that no log contains it.
impl fmt::Debug for ClusterKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ClusterKey(..)")
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn the_key_stays_and_only_the_owner_can_read_it() {
        let data = std::env::temp_dir().join(format!("onebox-cluster-key-{}", std::process::id()));
        fs::create_dir_all(&data).expect("the folder should be created");
        let missing = ClusterKey::read(&data).expect_err("there is no key yet");
        assert!(missing.contains("copy the file from another node"), "{missing}");
        let key = ClusterKey::read_or_create(&data).expect("the key should be created");
        for read in [ClusterKey::read, ClusterKey::read_or_create] {
            assert_eq!(read(&data).expect("the key should be read").0, key.0);
        }
        let file = data.join(FILE);
        let mode = fs::metadata(&file).expect("the file exists").permissions().mode();
        assert_eq!(mode & 0o777, 0o600);
        fs::write(&file, [7; 31]).expect("the file should be written");
        assert!(ClusterKey::read_or_create(&data).is_err(), "a damaged key is not replaced");
        fs::remove_dir_all(&data).expect("the folder should be removed");
        assert!(!format!("{key:?}").contains(&key.0[0].to_string()), "{key:?}");
    }
}
