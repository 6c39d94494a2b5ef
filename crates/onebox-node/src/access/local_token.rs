//! The token with which a verb proves that it can read the data directory of a node.
//!
//! Invariant: only the owner of the directory can read the file, and only this node accepts its
//! content. The token outlasts a restart, so that a running import continues.

use std::fs;
use std::io;
use std::path::Path;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;

use crate::directory::identity::entropy;
use crate::peers::admin_socket;

/// The beginning of every such token.
pub(super) const PREFIX: &str = "obd_";
const FILE: &str = "token";
const SECRET_BYTES: usize = 32;

/// Returns the token in a data directory, unless it is missing, damaged or not readable for this user.
pub fn read(data: &Path) -> Option<String> {
    let token = fs::read_to_string(admin_socket::folder(data).join(FILE)).ok()?;
    let secret = URL_SAFE_NO_PAD.decode(token.strip_prefix(PREFIX)?).ok()?;
    (secret.len() == SECRET_BYTES).then_some(token)
}

/// Returns the token in a data directory, and creates it if necessary.
pub(super) fn read_or_create(data: &Path) -> io::Result<String> {
    let folder = admin_socket::create_folder(data)?;
    if let Some(token) = read(data) {
        return Ok(token);
    }
    let secret = entropy::<SECRET_BYTES>().map_err(io::Error::other)?;
    let token = format!("{PREFIX}{}", URL_SAFE_NO_PAD.encode(secret));
    fs::write(folder.join(FILE), &token).map(|()| token)
}
