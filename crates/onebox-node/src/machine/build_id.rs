//! Identifies the running build by a hash of its executable file.

use std::sync::LazyLock;
use std::time::UNIX_EPOCH;
use std::{fs, io};

/// Returns the id of this build. The first call reads the executable file.
///
/// # Errors
/// The executable file is unreadable.
pub(crate) fn build_id() -> Result<u64, String> {
    static ID: LazyLock<io::Result<u64>> = LazyLock::new(hash_executable);
    ID.as_ref().copied().map_err(|error| {
        format!(
            "cannot read the executable file of this process: {error}; make the file readable, \
             or use another ack_policy than \"executed\""
        )
    })
}

/// Tells the builds on one machine apart by the size and the time of the file, without reading it.
pub(crate) fn file_stamp() -> u64 {
    let file = fs::metadata("/proc/self/exe").or_else(|_| fs::metadata(std::env::current_exe()?));
    file.map_or(0, |file| {
        let age = file.modified().ok().and_then(|time| time.duration_since(UNIX_EPOCH).ok());
        file.len().rotate_left(32) ^ age.unwrap_or_default().as_secs()
    })
}

fn hash_executable() -> io::Result<u64> {
    // On Linux, this path opens the running build even after an upgrade has replaced the file.
    let file = fs::read("/proc/self/exe").or_else(|_| fs::read(std::env::current_exe()?))?;
    let mut bytes = [0; 8];
    blake3::Hasher::new().update(&file).finalize_xof().fill(&mut bytes);
    let id = u64::from_le_bytes(bytes);
    tracing::info!(build = format!("{id:016x}"), "this node confirms results of the same build");
    Ok(id)
}
