//! Recognizes a directory in format 3 that also has files of format 1.
//!
//! The release e124071 continued a directory of 9932910 that had no requests yet. A start of 9932910
//! on data of e124071 leaves the same files.

use std::fs::{self, File};
use std::path::Path;
use std::sync::Arc;

use onebox_copies::legacy::{BASE_FILE, OldReplica};
use onebox_node::directory::data_format::partition_folders;
use onebox_node::directory::directory_lock::DirectoryLock;
use onebox_node::directory::folder::Folder;
use onebox_node::directory::identity;
use onebox_store::names::NodeId;
use onebox_store::state::CHECKPOINT_FILE;

/// Renames the files of format 1 if the data has format 3. Returns true in that case.
pub(super) fn set_aside(data: &Path) -> Result<bool, String> {
    let mut folders =
        partition_folders(data).filter(|it| it.join(CHECKPOINT_FILE).exists()).peekable();
    if folders.peek().is_none() {
        return Ok(false);
    }
    let _lock = DirectoryLock::acquire_in_any_format(data, "converting")?;
    let node = identity::node_id(data)?;
    if !folders.any(|folder| has_format_3(&folder, node)) {
        return Ok(false);
    }
    let files = partition_folders(data).map(|it| it.join(BASE_FILE)).chain([data.join("begun")]);
    for file in files.filter(|file| file.exists()) {
        fs::rename(&file, file.with_added_extension("unused"))
            .and_then(|()| File::open(file.parent().unwrap_or(data))?.sync_all())
            .map_err(|error| format!("cannot rename {}: {error}", file.display()))?;
    }
    Ok(true)
}

/// A log that cannot be read counts as format 1, whose conversion then reports the fault.
fn has_format_3(folder: &Path, node: NodeId) -> bool {
    let mut history = fs::read_dir(folder.join("history")).into_iter().flatten().flatten();
    history.any(|file| file.path().extension().is_some_and(|it| it == "entries"))
        || OldReplica::open(Arc::new(Folder::existing(folder)), node, &mut |_, _| {})
            .and_then(|replica| replica.has_later_format())
            .unwrap_or(false)
}
