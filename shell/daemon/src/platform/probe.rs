//! Checks whether a port could be bound, without binding it.
//!
//! `quorate explain` must have no side effects, and must not disturb a member that starts at the
//! same moment. So this module reads the kernel's socket table instead.

use std::fs;
use std::io;
use std::net::{IpAddr, SocketAddr, UdpSocket};

use procfs::net::TcpState;
use procfs::process::Process;
use rustix::io::Errno;

/// Ports below this one are privileged, unless the sysctl in [`UNPRIVILEGED_PORT_FILE`] differs.
const PRIVILEGED_PORTS: u16 = 1024;
const UNPRIVILEGED_PORT_FILE: &str = "/proc/sys/net/ipv4/ip_unprivileged_port_start";
/// The capability to bind any port.
const CAP_NET_BIND_SERVICE: u64 = 1 << 10;

/// Checks that this process could listen on `at`.
///
/// # Errors
/// The error that bind(2) would return.
pub(super) fn check_port(at: SocketAddr) -> io::Result<()> {
    // Binding an ephemeral port shows whether the address belongs to this machine.
    drop(UdpSocket::bind((at.ip(), 0))?);
    let first_unprivileged =
        fs::read_to_string(UNPRIVILEGED_PORT_FILE).ok().and_then(|text| text.trim().parse().ok());
    let is_privileged = (1..first_unprivileged.unwrap_or(PRIVILEGED_PORTS)).contains(&at.port());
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

/// Whether two listeners conflict. The IPv6 wildcard address also covers IPv4.
fn conflicts(one: SocketAddr, other: SocketAddr) -> bool {
    let covers = |all: IpAddr, ip: IpAddr| all.is_unspecified() && (all.is_ipv6() || ip.is_ipv4());
    let [a, b] = [one, other].map(|address| address.ip().to_canonical());
    one.port() == other.port() && (a == b || covers(a, b) || covers(b, a))
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;

    #[test]
    fn port_probe_detects_conflict_without_binding() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let at = listener.local_addr().unwrap();
        for taken in [
            at,
            (IpAddr::from([0; 4]), at.port()).into(),
            (IpAddr::from([0; 16]), at.port()).into(),
        ] {
            let error = check_port(taken).expect_err("the port is in use");
            assert_eq!(error.kind(), io::ErrorKind::AddrInUse, "{taken}");
        }
        // A closed socket would keep listening in any child process that another test is starting.
        rustix::net::shutdown(&listener, rustix::net::Shutdown::Read).unwrap();
        assert!(check_port(at).is_ok() && check_port(at).is_ok());
        let foreign = check_port("192.0.2.1:1".parse().expect("an address"))
            .expect_err("the address does not belong to this machine");
        assert_eq!(foreign.kind(), io::ErrorKind::AddrNotAvailable);
    }
}
