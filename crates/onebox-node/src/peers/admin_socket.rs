//! The admin socket: a Unix socket in the data directory, for commands on the same machine. It
//! accepts the same requests as the port for other nodes, which a single node does not have.
//!
//! Only the owner of the data directory can connect, because the responses contain secrets: the
//! socket is in a folder that nobody else can open.

use std::fs::{self, DirBuilder, File, Permissions};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::task::{Context, Poll};

use http::Uri;
use hyper_util::rt::TokioIo;
use tokio::net::{UnixListener, UnixStream};
use tonic::codegen::tokio_stream::Stream;
use tonic::codegen::{BoxFuture, Service};

const FOLDER: &str = "admin";
const SOCKET: &str = "socket";
/// The longest path of a socket on Linux.
const PATH_BYTES_MAX: usize = 107;
const OWNER_ONLY: u32 = 0o700;

/// The scheme of the address of an admin socket.
pub(crate) const SCHEME: &str = "unix:";

/// Returns the address of the admin socket in a data directory.
pub(crate) fn address(data: &Path) -> String {
    format!("{SCHEME}{}", data.join(FOLDER).join(SOCKET).display())
}

/// Returns the data directory in the address of an admin socket.
pub(crate) fn directory(address: &str) -> Option<&str> {
    Path::new(address.strip_prefix(SCHEME)?).parent()?.parent()?.to_str()
}

/// Returns the folder of the socket in a data directory.
pub(crate) fn folder(data: &Path) -> PathBuf {
    data.join(FOLDER)
}

/// Creates that folder if necessary, and closes it to other users.
pub(crate) fn create_folder(data: &Path) -> io::Result<PathBuf> {
    let folder = folder(data);
    match DirBuilder::new().mode(OWNER_ONLY).create(&folder) {
        Err(error) if error.kind() != io::ErrorKind::AlreadyExists => return Err(error),
        Ok(()) | Err(_) => {}
    }
    fs::set_permissions(&folder, Permissions::from_mode(OWNER_ONLY)).map(|()| folder)
}

/// Listens on the admin socket. Replaces the socket of an earlier process. The caller has locked
/// the data directory, so that process has ended.
///
/// # Errors
/// The folder or the socket cannot be created. Except on Linux, its path has at most 103 bytes.
pub(crate) fn listen(data: &Path) -> io::Result<AdminListener> {
    let socket = create_folder(data)?.join(SOCKET);
    match fs::remove_file(&socket) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        Ok(()) | Err(_) => {}
    }
    let (path, _folder) = short_path(socket)?;
    UnixListener::bind(path).map(AdminListener)
}

/// Returns a path that fits into the address of a socket. It is valid while the file is open.
fn short_path(socket: PathBuf) -> io::Result<(PathBuf, Option<File>)> {
    let is_long = cfg!(target_os = "linux") && socket.as_os_str().len() > PATH_BYTES_MAX;
    let Some(folder) = socket.parent().filter(|_| is_long) else { return Ok((socket, None)) };
    let folder = File::open(folder)?;
    Ok((format!("/proc/self/fd/{}/{SOCKET}", folder.as_raw_fd()).into(), Some(folder)))
}

/// Connects to the admin socket at a path.
pub(super) struct Connector(pub(super) PathBuf);

impl Service<Uri> for Connector {
    type Response = TokioIo<UnixStream>;
    type Error = io::Error;
    type Future = BoxFuture<Self::Response, io::Error>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, _: Uri) -> Self::Future {
        let socket = self.0.clone();
        Box::pin(async move {
            let (path, _folder) = short_path(socket)?;
            UnixStream::connect(path).await.map(TokioIo::new)
        })
    }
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
