//! Listens on a Unix socket, and removes its file afterwards.

use std::fs;
use std::io::{self, ErrorKind};
use std::os::unix::fs::{FileTypeExt as _, MetadataExt as _};
use std::path::Path;

use quorate_core::interface::ListenError;
use rustix::fs::{Access, access};
use tokio::net::{UnixListener, UnixStream};

use super::parent_dir;
use crate::syscall;

/// The longest path that fits into `sockaddr_un`.
const MAX_PATH_BYTES: usize = 107;

/// A listening Unix socket. Dropping it removes its file.
#[derive(Debug)]
pub(super) struct SocketFile {
    pub(super) listener: UnixListener,
    pub(super) path: String,
    inode: u64,
}

impl SocketFile {
    /// Listens at `path`, replacing a socket that a killed process left.
    pub(super) async fn bind(path: &str) -> Result<Self, ListenError> {
        check(path, false).await?;
        let bind = || {
            match fs::remove_file(path) {
                Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
                _ => {}
            }
            let listener = UnixListener::bind(path)?;
            Ok(Self { listener, path: path.to_owned(), inode: fs::symlink_metadata(path)?.ino() })
        };
        bind().map_err(|error: io::Error| bind_error(path, &error.to_string()))
    }
}

impl Drop for SocketFile {
    fn drop(&mut self) {
        // An operator may have replaced the file.
        if fs::symlink_metadata(&self.path).is_ok_and(|file| file.ino() == self.inode) {
            // The next start replaces a file that stays.
            syscall::check("unlink", fs::remove_file(&self.path));
        }
    }
}

/// Checks that this process could listen at `path`. Unlike etcd, it never takes the path from a
/// running process, and deletes no other kind of file.
pub(super) async fn check(path: &str, ignores_busy: bool) -> Result<(), ListenError> {
    let refuse = |cause: &str| Err(bind_error(path, cause));
    if path.len() > MAX_PATH_BYTES {
        return refuse(&format!(
            "the path has {} bytes, but that of a socket can have at most {MAX_PATH_BYTES}",
            path.len()
        ));
    }
    let dir = parent_dir(Path::new(path));
    if let Err(error) = access(dir, Access::WRITE_OK | Access::EXEC_OK) {
        return refuse(&format!("cannot create a file in {}: {error}", dir.display()));
    }
    match fs::symlink_metadata(path) {
        Err(_) => Ok(()),
        Ok(file) if !file.file_type().is_socket() => refuse("the file exists, and is not a socket"),
        Ok(_) => match UnixStream::connect(path).await.map_err(|error| error.kind()) {
            Err(ErrorKind::ConnectionRefused | ErrorKind::NotFound) => Ok(()),
            Err(ErrorKind::PermissionDenied) => refuse("the socket belongs to another user"),
            _ if ignores_busy => Ok(()),
            _ => refuse("address already in use"),
        },
    }
}

fn bind_error(path: &str, cause: &str) -> ListenError {
    ListenError::Address(format!("listen unix {path}: bind: {cause}"))
}

#[cfg(test)]
mod tests {
    use rustix::net::{self, AddressFamily, SocketAddrUnix, SocketType};

    use super::*;

    async fn error_of(path: &str) -> String {
        format!("{:?}", SocketFile::bind(path).await.unwrap_err())
    }

    #[tokio::test]
    async fn only_a_stale_socket_is_replaced() {
        let dir = tempfile::tempdir().unwrap();
        let path = format!("{}/socket", dir.path().display());
        // It never listens, because a child process that another test is starting may keep it open.
        let stale = net::socket(AddressFamily::UNIX, SocketType::STREAM, None).unwrap();
        net::bind(stale, &SocketAddrUnix::new(&path).unwrap()).unwrap();
        let listening = SocketFile::bind(&path).await.unwrap();
        assert!(error_of(&path).await.contains("address already in use"));
        drop(listening);
        assert!(!Path::new(&path).exists());

        fs::write(&path, "data").unwrap();
        assert!(error_of(&path).await.contains("is not a socket"));
        assert_eq!(fs::read(&path).unwrap(), b"data");
        assert!(error_of(&format!("{path}-dir/socket")).await.contains("cannot create a file in"));
        assert!(error_of(&(path + &"x".repeat(100))).await.contains("at most 107"));
    }
}
