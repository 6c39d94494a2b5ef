//! The identity of a node: a random number in the file `node` of its data directory.

mod log_search;
mod unreleased;

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::Path;

use onebox_input::error_tags::OTHER_SCHEMA;
use onebox_service::Schema;
use onebox_store::names::NodeId;

use crate::directory::small_files::{self, ALL_USERS, OWNER_ONLY};

/// The file that exists once the node has created its logs.
const INITIALIZED: &str = "initialized";
/// The file with the reason why the directory must not serve.
pub(crate) const OBSOLETE: &str = "obsolete";
/// The file with the name of the service and the draft of its schema.
const SCHEMA: &str = "schema";

/// Reads random bytes from the system.
///
/// # Errors
/// `/dev/urandom` cannot be read.
pub fn entropy<const N: usize>() -> Result<[u8; N], String> {
    let mut bytes = [0; N];
    let read = File::open("/dev/urandom").and_then(|mut source| source.read_exact(&mut bytes));
    read.map_err(|error| format!("cannot read /dev/urandom: {error}"))?;
    Ok(bytes)
}

/// Returns the identity in a data directory. Creates it at the first start.
///
/// # Errors
/// The file is unreadable or invalid, or it cannot be written.
pub fn node_id(data: &Path) -> Result<NodeId, String> {
    let path = data.join("node");
    match read_text(&path)? {
        Some(text) => {
            let id = u128::from_str_radix(text.trim(), 16).ok();
            id.map(NodeId).ok_or_else(|| {
                format!(
                    "{} does not contain a node identity; restore the file and \
                     delete small-files.*, or start with an \
                     empty --data",
                    path.display()
                )
            })
        }
        None => {
            if is_initialized(data)? {
                return Err(format!(
                    "{} is missing; restore the file and \
                     delete small-files.*, or start with an empty --data",
                    path.display()
                ));
            }
            let id = NodeId(u128::from_le_bytes(entropy()?));
            write_text(data, "node", &format!("{id}\n"))?;
            Ok(id)
        }
    }
}

/// Checks that the data belongs to this service and to this draft of its schema. The first start
/// records both. Also checks the parts of the schema that were not released when they were stored.
///
/// # Errors
/// The data cannot be read by this build, or the file cannot be read or written.
pub fn check_schema(data: &Path, schema: &Schema) -> Result<(), String> {
    let path = data.join(SCHEMA);
    let own = format!("{} draft {}", schema.service, schema.draft);
    match read_text(&path)? {
        Some(text) if text.trim() == own => Ok(()),
        Some(text) if !text.starts_with(&format!("{} ", schema.service)) => Err(format!(
            "the data in {} belongs to another service, {}; choose another --data",
            data.display(),
            text.trim()
        )),
        Some(text) => Err(format!(
            "the data in {} was written by {}, and this build is {own}, which cannot read it; delete \
             the directory to start afresh, or choose another --data {OTHER_SCHEMA}",
            data.display(),
            text.trim()
        )),
        None => write_text(data, SCHEMA, &format!("{own}\n")),
    }?;
    unreleased::check(data, schema)
}

/// Returns true if the node has created its logs. If the logs are missing now, the node has lost
/// them and must not start.
///
/// # Errors
/// The data directory cannot be read.
pub fn is_initialized(data: &Path) -> Result<bool, String> {
    let path = data.join(INITIALIZED);
    path.try_exists().map_err(|error| format!("cannot access {}: {error}", path.display()))
}

/// Records that the node has created its logs.
///
/// # Errors
/// The file cannot be written.
pub fn set_initialized(data: &Path) -> Result<(), String> {
    let text = "The logs of this node exist. The node does not start without them.\n";
    write_text(data, INITIALIZED, text)
}

/// Replaces a small file of a data directory. The new content is durable when the function returns.
/// After a power loss the file has either the old content or the new. List the name in
/// [`small_files`], and remove the file with [`small_files::remove`].
pub fn write_durably(data: &Path, name: &str, text: &str) -> io::Result<()> {
    small_files::write(data, name, text.as_bytes(), ALL_USERS)
}

/// Like [`write_durably`], with the path of the file in the error.
pub(crate) fn write_text(folder: &Path, name: &str, text: &str) -> Result<(), String> {
    write_durably(folder, name, text)
        .map_err(|error| format!("cannot write {}: {error}", folder.join(name).display()))
}

/// Reads a small file, if it exists.
pub(crate) fn read_text(path: &Path) -> Result<Option<String>, String> {
    match fs::read_to_string(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        read => read.map(Some).map_err(|error| format!("cannot read {}: {error}", path.display())),
    }
}

/// Like [`write_durably`], for a file that only the owner can read.
pub(crate) fn write_secret_durably(data: &Path, name: &str, secret: &[u8]) -> io::Result<()> {
    small_files::write(data, name, secret, OWNER_ONLY)
}

/// Returns the identity of the node that created the cluster of this name.
pub fn parse_cluster_name(name: &str) -> Option<NodeId> {
    u128::from_str_radix(name, 16).ok().map(NodeId)
}
