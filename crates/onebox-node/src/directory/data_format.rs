//! Checks that this build supports the format of a data directory, without writing to it.

use std::fs;
use std::path::{Path, PathBuf};

use onebox_service::Format;
use onebox_store::format_file::{self, FORMAT_FILE};

use crate::directory::folder::Folder;

/// The checkpoint in format 1. No later format has this file.
const FORMAT_1_FILE: &str = "base.redb";
/// The folder that exists while the result of a conversion replaces the files of format 1.
pub const CONVERTED: &str = "format-1.converted";

/// Checks the folders of all partitions. A directory that does not exist passes.
///
/// # Errors
/// Names the release that wrote the data, and the command to run.
pub(crate) fn check(data: &Path) -> Result<(), String> {
    let shown = data.display();
    if data.join(CONVERTED).exists() {
        return Err(format!("the conversion of {shown} is incomplete; run `serve --data {shown}`"));
    }
    for folder in partition_folders(data) {
        if folder.join(FORMAT_FILE).exists() {
            let disk = Folder::existing(&folder);
            format_file::check(&disk, Format::NEWEST)
                .map_err(|fault| format!("{}: {fault}", folder.join(FORMAT_FILE).display()))?;
        } else if folder.join(FORMAT_1_FILE).exists() {
            return Err(format!(
                "onebox 0.1.0 (commit 9932910) has written {shown} in format 1; run `serve --data \
                 {shown}` once, which converts it, or `cluster convert` for a node of a cluster \
                 (see docs/reference/old-data.md#convert-format-1)"
            ));
        }
    }
    Ok(())
}

/// Returns the directory and those of its folders that may belong to a partition.
pub fn partition_folders(data: &Path) -> impl Iterator<Item = PathBuf> {
    let is_partition = |entry: &fs::DirEntry| {
        entry.file_name().to_str().is_some_and(|name| name.starts_with("partition-"))
    };
    let entries = fs::read_dir(data).into_iter().flatten().flatten();
    entries.filter(is_partition).map(|entry| entry.path()).chain([data.to_owned()])
}
