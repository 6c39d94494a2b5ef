//! The copies of a keyring: for a new node, for an encrypted restore, and the spare one.
//!
//! Invariant: a copy never overwrites the file of another keyring.

use std::path::{Path, PathBuf};
use std::time::SystemTime;
use std::{fmt, fs};

use onebox_replica::capabilities::erasure::spare_keyring::KeyringSummary;
use onebox_service::Schema;
use onebox_store::keys::{KeyTree, Secret};

use super::{Keyring, KeyringFile, read_master_keys};
use crate::directory::folder::Folder;
use crate::directory::own_keyring;
use crate::settings::Settings;

/// A keyring cannot be copied. The text names the file and the remedy.
#[derive(Debug)]
pub struct CopyError(String);

impl Keyring {
    /// Checks the place of the keyring, and reads the master keys.
    pub(crate) fn check_settings(schema: &Schema, settings: &Settings) -> Result<(), CopyError> {
        Ok(KeyringFile::locate(schema.name, settings).map(drop)?)
    }

    pub(crate) fn exists(schema: &Schema, settings: &Settings) -> bool {
        KeyringFile::locate(schema.name, settings).is_ok_and(|file| file.path().exists())
    }

    /// Makes sure that the first node of a new cluster has the keyring that its settings name.
    pub(crate) fn install_first(schema: &Schema, settings: &Settings) -> Result<(), CopyError> {
        let first = &settings.keyring_first;
        if !first.is_empty() && !Keyring::exists(schema, settings) {
            let file = fs::read(first)
                .map_err(|it| format!("keyring_first: cannot read {first}: {it}"))?;
            Keyring::adopt(schema, settings, &file)?;
        }
        Ok(Keyring::open(schema, settings).map(drop)?)
    }

    /// Puts a spare copy into the directory of the settings. Returns the new file.
    ///
    /// # Errors
    /// No master key fits, or the file exists or cannot be written.
    pub fn load(schema: &Schema, settings: &Settings, bytes: &[u8]) -> Result<PathBuf, CopyError> {
        let spare = KeyringFile::locate(schema.name, settings)?.decode(bytes);
        let (tree, _) =
            spare.map_err(|_| "no key from master_key opens the spare copy".to_owned())?;
        Ok(Keyring::create_with(schema, settings, &tree)?)
    }

    /// Stores the file of another node. A file that no master key opens gets another name.
    pub(crate) fn adopt(
        schema: &Schema,
        settings: &Settings,
        bytes: &[u8],
    ) -> Result<Keyring, CopyError> {
        let file = KeyringFile::locate(schema.name, settings)?;
        let (tree, master_key) = file.decode(bytes)?;
        let lock = file.create_folder().and_then(|()| file.lock())?;
        if file.read().is_err() {
            if fs::read(file.path()).is_ok() {
                let aside = file.path().with_extension("replaced");
                fs::rename(file.path(), &aside).map_err(|error| file.failure("replace", error))?;
                tracing::warn!(file = %aside.display(), "no master key opens the previous keyring");
            }
            if !file.path().exists() {
                file.write(&tree, &master_key)?;
            }
        }
        drop(lock);
        Ok(Keyring::open(schema, settings)?)
    }

    /// Returns the encrypted file, as it is on the disk.
    pub(crate) fn file(&self) -> Result<Vec<u8>, CopyError> {
        let file = &self.0.as_deref().ok_or("this node has no keyring".to_owned())?.file;
        let _lock = file.lock()?;
        Ok(fs::read(file.path()).map_err(|error| file.missing(&error))?)
    }

    /// Returns the time of the last change of the file.
    pub(crate) fn changed_at(&self) -> Option<SystemTime> {
        fs::metadata(self.0.as_deref()?.file.path()).ok()?.modified().ok()
    }

    /// Reads the file again, because another process may have rotated its master key.
    pub(crate) fn summary(&self) -> Option<KeyringSummary> {
        Some(summary_of(&self.0.as_deref()?.file.decode(&self.file().ok()?).ok()?))
    }

    /// Creates a keyring that encrypts all data, with the keys of the one in another directory.
    ///
    /// # Errors
    /// That keyring cannot be read, or the new file exists or cannot be written.
    pub fn create_from(
        schema: &Schema,
        settings: &Settings,
        from: &Path,
    ) -> Result<PathBuf, CopyError> {
        let mut old = KeyringFile::in_folder(schema, settings, from)?;
        // `keyring setup` puts a master key beside the keyring.
        let beside = from.join(own_keyring::MASTER_KEY);
        if beside.exists() {
            old.master_keys.extend(read_master_keys(&format!("file:{}", beside.display()))?);
        }
        let (tree, _) = old.read()?;
        Ok(Keyring::create_with(schema, settings, &tree.encrypting_all())?)
    }

    /// Checks the file of a node with the master key, and writes it into a folder if there is one.
    ///
    /// # Errors
    /// The folder is that of a node, has another or a newer keyring, or cannot be written.
    pub fn save(
        schema: &Schema,
        settings: &Settings,
        bytes: &[u8],
        to: Option<&Path>,
    ) -> Result<KeyringSummary, CopyError> {
        let file = KeyringFile::in_folder(schema, settings, to.unwrap_or(Path::new("")))?;
        let received = file.decode(bytes).map_err(|_| {
            "no key from master_key opens the keyring of the node; use its setting master_key"
                .to_owned()
        })?;
        let summary = summary_of(&received);
        if to.is_none() {
            return Ok(summary);
        }
        if fs::canonicalize(&file.folder)
            .is_ok_and(|it| fs::canonicalize(&settings.keyring).is_ok_and(|own| own == it))
        {
            return Err(file.failure("save", "it is the one in use; choose another --to").into());
        }
        let _lock = file.create_folder().and_then(|()| file.lock())?;
        if file.path().exists() {
            let advice =
                |error| format!("{error}; add its key to master_key, or choose another --to");
            let present = file.read().map_err(advice)?;
            let is_weaker = present.0.encrypts_all() && !received.0.encrypts_all();
            let present = summary_of(&present);
            if present.id != summary.id || is_weaker {
                return Err(file
                    .failure("replace", "it is another keyring; choose another --to")
                    .into());
            }
            if present.destroyed > summary.destroyed {
                let reason = "it lacks keys that the node still has; repeat the command later";
                return Err(file.failure("replace", reason).into());
            }
        }
        file.write(&received.0, &received.1)?;
        Ok(summary)
    }
}

impl KeyringFile {
    fn in_folder(
        schema: &Schema,
        settings: &Settings,
        folder: &Path,
    ) -> Result<KeyringFile, CopyError> {
        let (name, source) = (format!("{}.keyring", schema.name), settings.master_key.clone());
        Ok(KeyringFile {
            folder: folder.to_owned(),
            name,
            master_keys: read_master_keys(&source)?,
            source,
        })
    }

    fn create_folder(&self) -> Result<(), String> {
        Folder::open(&self.folder).map(drop).map_err(|fault| fault.to_string())
    }
}

fn summary_of((tree, master_key): &(KeyTree, Secret)) -> KeyringSummary {
    let hash = blake3::derive_key("onebox: the name of a master key", master_key);
    KeyringSummary {
        id: tree.id(),
        destroyed: tree.destroyed().count() as u64 + tree.persons().count_destroyed(),
        master_key: u64::from_le_bytes(hash.as_chunks().0[0]),
    }
}

impl fmt::Display for CopyError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl From<String> for CopyError {
    fn from(text: String) -> CopyError {
        CopyError(text)
    }
}

impl From<CopyError> for String {
    fn from(error: CopyError) -> String {
        error.0
    }
}
