//! The keyring that `keyring setup` creates beside a data directory, with its master key. A process
//! uses it if its settings name no keyring.

use std::path::{Path, PathBuf};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use onebox_input::DEVELOPMENT_MARK;
use onebox_replica::capabilities::persons::required_keyring::{advice, needs_keyring};
use onebox_service::{Schema, Service};

use super::folder::Folder;
use super::identity::{entropy, write_secret_durably};
use super::keyring::Keyring;
use crate::settings::{Settings, SettingsError};

pub(super) const MASTER_KEY: &str = "master.key";

impl Settings {
    /// Adds the keyring beside the data directory, if it exists and the settings name none.
    #[must_use]
    pub fn with_own_keyring(self, schema: &Schema) -> Settings {
        let data = self.data.clone();
        self.with_keyring_beside(&data, schema)
    }

    /// Like [`Settings::with_own_keyring`], for another data directory.
    #[must_use]
    pub fn with_keyring_beside(self, data: &Path, schema: &Schema) -> Settings {
        let folder = folder_of(data);
        let files = [MASTER_KEY, &format!("{}.keyring", schema.name)].map(|it| folder.join(it));
        // An erasure of invented data must not destroy the keys of the cluster that got a copy.
        let is_invented = self.interpret_functions && data.join(DEVELOPMENT_MARK).exists();
        let is_used =
            self.has_no_keyring() && !is_invented && files.iter().all(|file| file.exists());
        if is_used { self.with_keyring_in(&folder) } else { self }
    }

    /// Selects the folder beside the data directory for a spare copy, if the settings name no other.
    #[must_use]
    pub fn with_own_keyring_folder(self) -> Settings {
        let folder = folder_of(&self.data);
        if self.has_no_keyring() { self.with_keyring_in(&folder) } else { self }
    }

    /// Returns false on a node for development. `dev` and `demo` set the last two settings.
    pub(crate) fn requires_keyring(&self) -> bool {
        !(self.without_keyring || self.interpret_functions || self.chaos)
    }

    /// Refuses the first start of a node that would store personal values with public keys.
    pub(crate) fn check_keyring(&self, service: &dyn Service) -> Result<(), SettingsError> {
        let files = std::fs::read_dir(&self.data).into_iter().flatten().flatten();
        let is_new = files.filter(|file| file.file_name() != "lost+found").count() == 0;
        if !(is_new && self.requires_keyring() && self.has_no_keyring() && needs_keyring(service)) {
            return Ok(());
        }
        Err(SettingsError(format!(
            "{} --data {}`, but only for the first node of a new cluster. Each other node, also of a \
             restored cluster, needs a copy of the existing keyring in {} (see \
             docs/operate/persons.md)",
            advice(service).trim_end_matches('`'),
            self.data.display(),
            folder_of(&self.data).display()
        )))
    }

    fn has_no_keyring(&self) -> bool {
        self.keyring.is_empty() && self.master_key.is_empty()
    }

    fn with_keyring_in(self, folder: &Path) -> Settings {
        let master_key = format!("file:{}", folder.join(MASTER_KEY).display());
        Settings { keyring: folder.display().to_string(), master_key, ..self }
    }
}

/// Creates the master key and the keyring for persons that the settings still lack. Returns the
/// settings that select them.
///
/// # Errors
/// A file cannot be written, or an existing keyring cannot be opened.
pub fn set_up(schema: &Schema, mut settings: Settings) -> Result<Settings, SettingsError> {
    if settings.has_no_keyring() {
        let folder = folder_of(&settings.data);
        Folder::open(&folder).map_err(|fault| SettingsError(fault.to_string()))?;
        let has_keyring = folder.join(format!("{}.keyring", schema.name)).exists();
        if !has_keyring && !folder.join(MASTER_KEY).exists() {
            let key = STANDARD.encode(entropy::<32>().map_err(SettingsError)?) + "\n";
            write_secret_durably(&folder, MASTER_KEY, key.as_bytes()).map_err(|error| {
                SettingsError(format!(
                    "cannot write {}: {error}",
                    folder.join(MASTER_KEY).display()
                ))
            })?;
        }
        settings = settings.with_keyring_in(&folder);
    }
    let opened =
        match Path::new(&settings.keyring).join(format!("{}.keyring", schema.name)).exists() {
            true => Keyring::open(schema, &settings).map(drop),
            false => Keyring::create_for_persons(schema, &settings).map(drop),
        };
    opened.map(|()| settings).map_err(SettingsError)
}

/// Gives the nodes of one machine the same keyring, if the service needs one that the settings of the
/// first node lack.
///
/// # Errors
/// As for [`set_up`].
pub fn set_up_for_all(
    service: &dyn Service,
    first: &Settings,
    others: &[&Path],
) -> Result<(), SettingsError> {
    if !(needs_keyring(service) && first.requires_keyring() && first.has_no_keyring()) {
        return Ok(());
    }
    let schema = service.schema();
    set_up(schema, first.clone())?;
    for folder in others.iter().map(|data| folder_of(data)) {
        Folder::open(&folder).map_err(|fault| SettingsError(fault.to_string()))?;
        let names = [MASTER_KEY, &format!("{}.keyring", schema.name)];
        for name in names.into_iter().filter(|name| !folder.join(name).exists()) {
            std::fs::read(folder_of(&first.data).join(name))
                .and_then(|content| write_secret_durably(&folder, name, content.as_slice()))
                .map_err(|error| {
                    SettingsError(format!("cannot write {}: {error}", folder.join(name).display()))
                })?;
        }
    }
    Ok(())
}

/// A copy of the data directory must not contain the keys, so they are beside it.
fn folder_of(data: &Path) -> PathBuf {
    let data = std::path::absolute(data).unwrap_or_else(|_| data.to_owned());
    let mut name = data.file_name().unwrap_or_default().to_owned();
    name.push("-keys");
    data.with_file_name(name)
}
