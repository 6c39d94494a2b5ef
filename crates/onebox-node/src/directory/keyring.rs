//! The keyring file of a service: the keys of tenants and persons, encrypted under a master key.
//!
//! Invariant: each change reads the file again under a lock, and only removes keys. A rotation and an
//! erasure at the same time therefore keep each other's result.

mod clusters;
mod copies;

use std::fmt;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::{Arc, Mutex};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use onebox_service::person::{KeyAddress, PersonKeys};
use onebox_service::{Schema, TenantId};
use onebox_store::keys::{self, KeyTree, Keys, Secret};

use crate::directory::folder::Folder;
use crate::directory::identity::{entropy, write_secret_durably};
use crate::machine::mutex::lock;
use crate::settings::Settings;

/// The file begins with these bytes and its version.
const MAGIC: &[u8] = b"oneboxkr";

/// An open keyring. The default stands for a node without encryption.
#[derive(Clone, Default)]
pub struct Keyring(Option<Arc<OpenKeyring>>);

struct OpenKeyring {
    file: KeyringFile,
    tree: Mutex<KeyTree>,
    persons: PersonKeys,
    /// `None` in a process that is no node.
    claim: Mutex<Option<clusters::Claim>>,
}

struct KeyringFile {
    folder: PathBuf,
    name: String,
    /// The setting `master_key`.
    source: String,
    /// The master keys as of the start. With them, an erasure needs no request to a KMS.
    master_keys: Vec<Secret>,
}

impl Keyring {
    /// Opens the keyring that the settings name.
    ///
    /// # Errors
    /// The file is missing or damaged, or no master key fits.
    pub fn open(schema: &Schema, settings: &Settings) -> Result<Keyring, String> {
        if settings.keyring.is_empty() && settings.master_key.is_empty() {
            return Ok(Keyring::default());
        }
        let file = KeyringFile::locate(schema.name, settings)?;
        let (tree, _) = file.lock().and_then(|_lock| file.read())?;
        Ok(Keyring::of(file, tree))
    }

    /// Opens the keyrings of all services in the folder that the settings name. Skips those that cannot
    /// be opened.
    pub fn open_all(settings: &Settings) -> Vec<Keyring> {
        let open = |entry: fs::DirEntry| {
            let name = entry.file_name().into_string().ok()?;
            let file = KeyringFile::locate(name.strip_suffix(".keyring")?, settings).ok()?;
            let (tree, _) = file.lock().and_then(|_lock| file.read()).ok()?;
            Some(Keyring::of(file, tree))
        };
        fs::read_dir(&settings.keyring).into_iter().flatten().flatten().filter_map(open).collect()
    }

    fn of(file: KeyringFile, tree: KeyTree) -> Keyring {
        let persons = tree.person_keys();
        let (tree, claim) = (Mutex::new(tree), Mutex::default());
        Keyring(Some(Arc::new(OpenKeyring { file, tree, persons, claim })))
    }

    /// Creates the keyring of a new cluster. Returns its path.
    ///
    /// # Errors
    /// The file exists or cannot be written, or the master key cannot be read.
    pub fn create(schema: &Schema, settings: &Settings) -> Result<PathBuf, String> {
        Keyring::create_with(schema, settings, &KeyTree::new(entropy()?))
    }

    /// Creates a keyring for the personal fields of a cluster without encryption. Returns its path.
    ///
    /// # Errors
    /// As for [`Keyring::create`].
    pub fn create_for_persons(schema: &Schema, settings: &Settings) -> Result<PathBuf, String> {
        Keyring::create_with(schema, settings, &KeyTree::for_persons(entropy()?))
    }

    fn create_with(
        schema: &Schema,
        settings: &Settings,
        tree: &KeyTree,
    ) -> Result<PathBuf, String> {
        let file = KeyringFile::locate(schema.name, settings)?;
        Folder::open(&file.folder).map_err(|fault| fault.to_string())?;
        let _lock = file.lock()?;
        if file.path().try_exists().map_err(|error| file.failure("read", error))? {
            return Err(file.failure("create", "it exists, and its data may still need it"));
        }
        file.write(tree, &file.master_keys[0]).map(|()| file.path())
    }

    /// Encrypts the keyring under the first master key. A node may use the file meanwhile.
    ///
    /// # Errors
    /// The file cannot be read or written.
    pub fn rotate(schema: &Schema, settings: &Settings) -> Result<(), String> {
        let file = KeyringFile::locate(schema.name, settings)?;
        let _lock = file.lock()?;
        file.write(&file.read()?.0, &file.master_keys[0])
    }

    /// Logs an error if an erasure could not destroy its key. The node serves all the same.
    pub(crate) fn report_if_unwritable(&self) {
        if let Some(Err(error)) = self.0.as_deref().map(|open| open.file.check_replaceable()) {
            tracing::error!(error, "no erasure of a tenant can complete");
        }
    }

    /// Returns all keys, or `None` without a keyring.
    pub fn tree(&self) -> Option<KeyTree> {
        self.0.as_deref().map(|open| lock(&open.tree).clone())
    }

    pub fn keys(&self, partition: u32) -> Keys {
        let Some(open) = self.0.as_deref() else { return Keys::default() };
        Keys::new(&lock(&open.tree), partition).with_persons(open.persons.clone())
    }

    pub(crate) fn persons(&self) -> Option<&PersonKeys> {
        self.0.as_deref().map(|open| &open.persons)
    }

    /// Returns the id of the keyring, and the ascending tenant ids of a partition without a key.
    pub(crate) fn destroyed(&self, partition: u32) -> (u64, Vec<u64>) {
        let Some(open) = self.of_tenants() else { return (0, Vec::new()) };
        let tree = lock(&open.tree);
        let own = tree.destroyed().filter(|(of, _)| *of == partition);
        let mut ids = Vec::from_iter(own.map(|(_, tenant)| tenant.0));
        ids.sort_unstable();
        (tree.id(), ids)
    }

    /// Destroys the keys of tenants.
    pub(crate) fn destroy(&self, partition: u32, tenants: &[TenantId]) -> Result<(), String> {
        let Some(open) = self.of_tenants() else { return Ok(()) };
        open.change(|tree| tenants.iter().for_each(|tenant| tree.destroy(partition, *tenant)))?;
        tracing::info!(?tenants, "destroyed the keys of erased tenants");
        Ok(())
    }

    /// Destroys the keys of persons.
    pub(crate) fn destroy_persons(&self, addresses: &[KeyAddress]) -> Result<(), String> {
        let Some(open) = self.0.as_deref() else { return Ok(()) };
        open.change(|tree| tree.destroy_persons(addresses))?;
        tracing::info!(count = addresses.len(), "destroyed the keys of erased persons");
        Ok(())
    }

    fn of_tenants(&self) -> Option<&OpenKeyring> {
        self.0.as_deref().filter(|open| open.persons.encrypts_all())
    }
}

impl OpenKeyring {
    /// Destroys keys in the file, durably, and then in memory.
    fn change(&self, destroy: impl Fn(&mut KeyTree)) -> Result<(), String> {
        let _lock = self.file.lock()?;
        let (mut stored, master_key) = self.file.read()?;
        if stored.id() != self.persons.id() {
            return Err(self
                .file
                .failure("change", "another keyring has replaced it; put it back"));
        }
        self.check_sole_cluster(false).map_err(|error| self.file.failure("change", error))?;
        destroy(&mut stored);
        self.file.write(&stored, &master_key)?;
        // Another process may have removed keys from the file that this process still needs.
        let mut own = lock(&self.tree).clone();
        destroy(&mut own);
        self.persons.replace(own.persons());
        *lock(&self.tree) = own;
        Ok(())
    }
}

impl KeyringFile {
    fn locate(service: &str, settings: &Settings) -> Result<KeyringFile, String> {
        if settings.keyring.is_empty() || settings.master_key.is_empty() {
            return Err("encryption needs both settings keyring and master_key (see \
                        docs/operate/encryption.md)"
                .to_owned());
        }
        let absolute = |path: &Path| std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
        let folder = absolute(Path::new(&settings.keyring));
        if folder.starts_with(absolute(&settings.data)) {
            return Err(format!(
                "the keyring {} is inside the data directory, whose copies would keep the keys of \
                 erased tenants; choose another directory",
                folder.display()
            ));
        }
        let (name, source) = (format!("{service}.keyring"), settings.master_key.clone());
        Ok(KeyringFile { folder, name, master_keys: read_master_keys(&source)?, source })
    }

    fn path(&self) -> PathBuf {
        self.folder.join(&self.name)
    }

    fn lock(&self) -> Result<File, String> {
        let locked = File::open(&self.folder).and_then(|folder| folder.lock().map(|()| folder));
        locked.map_err(|error| self.missing(&error))
    }

    /// Returns the content, and the master key that fits.
    fn read(&self) -> Result<(KeyTree, Secret), String> {
        self.decode(&fs::read(self.path()).map_err(|error| self.missing(&error))?)
    }

    fn decode(&self, bytes: &[u8]) -> Result<(KeyTree, Secret), String> {
        let unknown = || self.failure("read", "unknown format");
        let Some([version @ (1 | 2), 0, 0, 0, rest @ ..]) = bytes.strip_prefix(MAGIC) else {
            return Err(unknown());
        };
        let (nonce, content) = rest.split_first_chunk().ok_or_else(unknown)?;
        let open = |key: &Secret| {
            let content = keys::decrypt(key, *nonce, content)?;
            Some((KeyTree::decode_file(u32::from(*version), &content)?, *key))
        };
        if let Some(opened) = self.master_keys.iter().find_map(open) {
            return Ok(opened);
        }
        // An operator may have rotated the master key since the start.
        read_master_keys(&self.source)?.iter().find_map(open).ok_or_else(|| {
            self.failure("decrypt", "no key from master_key fits, or the file is damaged")
        })
    }

    /// Replaces the file, and then overwrites the old file with zeros.
    fn write(&self, tree: &KeyTree, master_key: &Secret) -> Result<(), String> {
        let nonce = entropy()?;
        let (version, content) = tree.encode_file();
        let content = keys::encrypt(master_key, nonce, &content);
        let bytes = [MAGIC, &version.to_le_bytes(), &nonce, &content].concat();
        self.check_replaceable()?;
        let old = OpenOptions::new().write(true).open(self.path());
        let written = write_secret_durably(&self.folder, &self.name, &bytes).and_then(|()| {
            let Ok(mut old) = old else { return Ok(()) };
            old.write_all(&vec![0; old.metadata()?.len() as usize])?;
            old.sync_all()
        });
        written.map_err(|error| self.failure("write", error))
    }

    fn check_replaceable(&self) -> Result<(), String> {
        let found = fs::symlink_metadata(self.path()).ok();
        if found.as_ref().is_some_and(|file| file.is_symlink() || file.nlink() > 1) {
            return Err(self.failure("replace", "it is a link; use a copy instead"));
        }
        if found.is_some_and(|file| file.uid() != rustix::process::geteuid().as_raw()) {
            return Err(self.failure(
                "replace",
                "it must belong to the user that runs the node and this command",
            ));
        }
        rustix::fs::access(&self.folder, rustix::fs::Access::WRITE_OK).map_err(|error| {
            self.failure("replace", format!("its folder is not writable: {error}"))
        })
    }

    fn missing(&self, error: &io::Error) -> String {
        let advice =
            "run `keyring load` with the spare copy, or `keyring create` once for a new cluster";
        self.failure("read", format!("{error}; {advice}"))
    }

    fn failure(&self, operation: &str, reason: impl fmt::Display) -> String {
        format!("cannot {operation} the keyring {}: {reason}", self.path().display())
    }
}

/// Returns at least one key. No error contains the source, which may be a key by mistake.
fn read_master_keys(source: &str) -> Result<Vec<Secret>, String> {
    let text = match source.split_once(':') {
        Some(("file", path)) => {
            onebox_input::text::read(path).map_err(|error| format!("{path}: {error}"))
        }
        Some(("env", name)) => std::env::var(name).map_err(|_| format!("{name} is not set")),
        Some(("command", line)) => run(line),
        None if source.is_empty() => {
            Err("it is not set; after `keyring setup`, set data to the node's directory".to_owned())
        }
        Some(_) | None => Err("use file:PATH, env:VARIABLE or command:COMMAND".to_owned()),
    };
    let text = text.map_err(|reason| format!("cannot read master_key: {reason}"))?;
    let keys = text.split_whitespace().map(|key| STANDARD.decode(key).ok()?.try_into().ok());
    keys.collect::<Option<Vec<Secret>>>().filter(|keys| !keys.is_empty()).ok_or_else(|| {
        "master_key must yield keys of 32 bytes in Base64, as from `openssl rand -base64 32`".into()
    })
}

fn run(line: &str) -> Result<String, String> {
    let output = Command::new("sh").args(["-c", line]).stderr(Stdio::inherit()).output();
    match output.map_err(|error| format!("cannot start sh: {error}"))? {
        output if output.status.success() => Ok(String::from_utf8_lossy(&output.stdout).into()),
        output => Err(format!("the command failed with {}", output.status)),
    }
}

impl fmt::Debug for Keyring {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Keyring(..)")
    }
}
