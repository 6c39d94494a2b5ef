//! The admin socket: a Unix socket in the data directory, for commands on the same machine. It
//! accepts the same requests as the port for other nodes, which a single node does not have.
//!
//! Only the owner of the data directory can connect, because the responses contain secrets: the
//! socket is in a folder that nobody else can open.

use std::fs::{self, DirBuilder, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
use std::path::Path;
use std::pin::Pin;
use std::task::{Context, Poll};

use tokio::net::{UnixListener, UnixStream};
use tonic::codegen::tokio_stream::Stream;

const FOLDER: &str = "admin";
const OWNER_ONLY: u32 = 0o700;

/// The scheme of the address of an admin socket.
pub(crate) const SCHEME: &str = "unix:";

/// Returns the address of the admin socket in a data directory.
pub(crate) fn address(data: &Path) -> String {
    format!("{SCHEME}{}", data.join(FOLDER).join("socket").display())
}

/// Returns the data directory in the address of an admin socket.
pub(crate) fn directory(address: &str) -> Option<&str> {
    Path::new(address.strip_prefix(SCHEME)?).parent()?.parent()?.to_str()
}

/// Listens on the admin socket. Replaces the socket of an earlier process. The caller has locked
/// the data directory, so that process has ended.
///
/// # Errors
/// The folder or the socket cannot be created. The path of a socket has at most about 100 bytes.
pub(crate) fn listen(data: &Path) -> io::Result<AdminListener> {
    let folder = data.join(FOLDER);
    match DirBuilder::new().mode(OWNER_ONLY).create(&folder) {
        Err(error) if error.kind() != io::ErrorKind::AlreadyExists => return Err(error),
        Ok(()) | Err(_) => {}
    }
    fs::set_permissions(&folder, Permissions::from_mode(OWNER_ONLY))?;
    let socket = folder.join("socket");
    match fs::remove_file(&socket) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        Ok(()) | Err(_) => {}
    }
    UnixListener::bind(socket).map(AdminListener)
}

/// The connections to the admin socket.
#[derive(Debug)]
pub(crate) struct AdminListener(UnixListener);

impl Stream for AdminListener {
    type Item = io::Result<UnixStream>;

    fn poll_next(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.0.poll_accept(context).map(|accepted| Some(accepted.map(|(stream, _)| stream)))
    }
}
