//! Finds out whether a port could be bound and a directory locked, without doing it.
//!
//! `quorate explain` must leave no trace, and must not get in the way of a member that starts at the same
//! moment. So the answers come from what the system says about all sockets and locks.

use std::fs;
use std::io;
use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use procfs::net::TcpState;
use procfs::process::Process;
use procfs::{Current as _, LockType, Locks};
use quorate_core::base::disk::{DiskError, DiskErrorKind};
use rustix::fs::{Access, access};
use rustix::io::Errno;

use super::files::disk_error;

/// Ports below this one are for the system's services, unless it says otherwise.
const PRIVILEGED_PORTS: u16 = 1024;
const UNPRIVILEGED_PORT_FILE: &str = "/proc/sys/net/ipv4/ip_unprivileged_port_start";
/// The capability to bind any port.
const CAP_NET_BIND_SERVICE: u64 = 1 << 10;

/// Whether this process could listen on `at`.
///
/// # Errors
/// The error that bind(2) would return.
pub(super) fn check_port(at: SocketAddr) -> io::Result<()> {
    // Any other port tells whether the address belongs to this machine.
    drop(UdpSocket::bind((at.ip(), 0))?);
    let first_free =
        fs::read_to_string(UNPRIVILEGED_PORT_FILE).ok().and_then(|text| text.trim().parse().ok());
    let is_privileged = (1..first_free.unwrap_or(PRIVILEGED_PORTS)).contains(&at.port());
    if is_privileged && !can_bind_privileged() {
        return Err(Errno::ACCESS.into());
    }
    let sockets = [procfs::net::tcp(), procfs::net::tcp6()].into_iter().flatten().flatten();
    let mut listening = sockets.filter(|socket| socket.state == TcpState::Listen);
    if at.port() != 0 && listening.any(|socket| conflicts(at, socket.local_address)) {
        return Err(Errno::ADDRINUSE.into());
    }
    Ok(())
}

fn can_bind_privileged() -> bool {
    let status = Process::myself().and_then(|process| process.status());
    status.is_ok_and(|status| status.capeff & CAP_NET_BIND_SERVICE != 0)
}

/// Whether two sockets cannot listen at the same time. A wildcard address of IPv6 also takes IPv4.
fn conflicts(one: SocketAddr, other: SocketAddr) -> bool {
    let covers = |all: IpAddr, ip: IpAddr| all.is_unspecified() && (all.is_ipv6() || ip.is_ipv4());
    let (here, there) = (one.ip().to_canonical(), other.ip().to_canonical());
    one.port() == other.port() && (here == there || covers(here, there) || covers(there, here))
}

/// Whether this process could create `dir` and lock the file `name` in it.
///
/// # Errors
/// The error that taking the lock would return.
pub(super) fn check_lock(dir: &Path, name: &str) -> Result<(), DiskError> {
    if !dir.is_dir() {
        return check_create(dir);
    }
    let path = dir.join(name);
    let Ok(file) = fs::metadata(&path) else { return check_writable(dir, "open", &path) };
    check_writable(&path, "open", &path)?;
    let locks = Locks::current().map(|locks| locks.0).unwrap_or_default();
    let held = |lock: &procfs::Lock| lock.lock_type == LockType::FLock && lock.inode == file.ino();
    if locks.iter().any(held) {
        return Err(DiskError {
            kind: DiskErrorKind::Locked,
            message: format!("lock {}: held by another process", path.display()),
        });
    }
    Ok(())
}

/// Whether `dir` could be created. Its nearest parent that exists must be writable.
fn check_create(dir: &Path) -> Result<(), DiskError> {
    let parent = match dir.parent() {
        Some(parent) if !parent.as_os_str().is_empty() => parent,
        _ => Path::new("."),
    };
    if parent.is_dir() { check_writable(parent, "mkdir", dir) } else { check_create(parent) }
}

/// Whether `target` may be written to, for an `operation` on `path`.
fn check_writable(target: &Path, operation: &str, path: &Path) -> Result<(), DiskError> {
    access(target, Access::WRITE_OK).map_err(|error| disk_error(operation, path, &error.into()))
}

#[cfg(test)]
mod tests {
    use std::fs::File;
    use std::net::TcpListener;

    use super::*;

    #[test]
    fn port_probe_detects_conflict_without_binding() {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port is free");
        let at = listener.local_addr().expect("it has an address");
        for taken in [
            at,
            (IpAddr::from([0; 4]), at.port()).into(),
            (IpAddr::from([0; 16]), at.port()).into(),
        ] {
            let error = check_port(taken).expect_err("it is taken");
            assert_eq!(error.kind(), io::ErrorKind::AddrInUse, "{taken}");
        }
        drop(listener);
        assert!(check_port(at).is_ok() && check_port(at).is_ok());
        let foreign = check_port("192.0.2.1:1".parse().expect("an address"))
            .expect_err("not of this machine");
        assert_eq!(foreign.kind(), io::ErrorKind::AddrNotAvailable);
    }

    #[test]
    fn lock_probe_detects_holder_without_locking() {
        let dir = tempfile::tempdir().expect("a directory for the test");
        let lock = |path: &Path| super::check_lock(path, "lock");
        assert_eq!(lock(&dir.path().join("a/b")), Ok(()));
        assert_eq!(lock(dir.path()), Ok(()));
        assert_eq!(fs::read_dir(dir.path()).expect("it is there").count(), 0, "nothing is made");
        let file = File::create(dir.path().join("lock")).expect("it can be made");
        assert_eq!(lock(dir.path()), Ok(()));
        file.try_lock().expect("nobody else has it");
        assert_eq!(lock(dir.path()).expect_err("it is locked").kind, DiskErrorKind::Locked);
    }
}
