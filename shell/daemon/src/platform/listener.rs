//! Listeners for the client and peer URLs: one for each local address of a URL's host, or for its
//! Unix socket.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::os::fd::AsFd;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;

use quorate_core::base::listen::{Availability, ListenAddr, missing_zone};
use quorate_core::base::tls::TlsRole;
use quorate_core::base::url::Url;
use quorate_core::interface::ListenError;
use quorate_shell::Listener;
use rustix::io::Errno;
use rustix::net::{Shutdown, shutdown, sockopt};
use tokio::net::{TcpListener, TcpSocket, TcpStream};

use super::probe;
use super::socket::Socket;
use super::socket_file::{self, SocketFile};
use super::tls::{IncomingConnection, PortTls};

/// A listening socket.
#[derive(Debug)]
pub(crate) struct BoundListener {
    socket: ListeningSocket,
    tls: Option<PortTls>,
    /// Marks the address as taken while this listener exists.
    _claim: Option<Arc<ListenAddr>>,
}

#[derive(Debug)]
enum ListeningSocket {
    Tcp(TcpListener),
    Unix(SocketFile),
}

impl Drop for ListeningSocket {
    /// A program that embeds members may be spawning a child, which shares all descriptors until its
    /// `exec`. Closing alone would leave the port open, and a restart of the member would fail.
    fn drop(&mut self) {
        if let Self::Tcp(listener) = self {
            let _ = shutdown(listener.as_fd(), Shutdown::Read);
        }
    }
}

impl BoundListener {
    /// `tls` is set if the port uses TLS.
    pub(super) const fn new(listener: TcpListener, tls: Option<PortTls>) -> Self {
        Self { socket: ListeningSocket::Tcp(listener), tls, _claim: None }
    }

    /// Accepted connections inherit the timeout.
    pub(super) fn set_send_timeout(&self, timeout: Duration) {
        if let ListeningSocket::Tcp(listener) = &self.socket {
            set_send_timeout(listener, timeout);
        }
    }
}

/// The TCP keepalive idle time, and the interval between probes.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(30);

/// The accept backlog: the system maximum (`net.core.somaxconn`), as in Go. With a shorter queue,
/// most of a thousand clients that connect at once wait for seconds.
const BACKLOG: u32 = i32::MAX as u32;

impl Listener for BoundListener {
    type Pending = IncomingConnection;

    fn address(&self) -> Option<IpAddr> {
        let ListeningSocket::Tcp(listener) = &self.socket else { return None };
        listener.local_addr().ok().map(|address| address.ip())
    }

    async fn accept(&mut self) -> io::Result<IncomingConnection> {
        let (stream, origin) = match &self.socket {
            ListeningSocket::Tcp(listener) => accept_tcp(listener).await?,
            ListeningSocket::Unix(file) => {
                (Socket::Unix(file.listener.accept().await?.0), format!("unix:{}", file.path))
            }
        };
        Ok(IncomingConnection { stream, origin, tls: self.tls.clone() })
    }

    /// Asks the system itself, because tokio learns of a connection only at its next poll.
    fn accept_queued(&mut self) -> Option<IncomingConnection> {
        let (stream, origin) = match &self.socket {
            ListeningSocket::Tcp(listener) => {
                let socket = listener.as_fd().try_clone_to_owned().ok()?;
                let (stream, from) = std::net::TcpListener::from(socket).accept().ok()?;
                stream.set_nonblocking(true).ok()?;
                (configure(stream.try_into().ok()?).ok()?, canonical(from).to_string())
            }
            ListeningSocket::Unix(file) => {
                let socket = file.listener.as_fd().try_clone_to_owned().ok()?;
                let (stream, _) = std::os::unix::net::UnixListener::from(socket).accept().ok()?;
                stream.set_nonblocking(true).ok()?;
                (Socket::Unix(stream.try_into().ok()?), format!("unix:{}", file.path))
            }
        };
        Some(IncomingConnection { stream, origin, tls: self.tls.clone() })
    }
}

/// Returns the next connection and its remote address.
async fn accept_tcp(listener: &TcpListener) -> io::Result<(Socket, String)> {
    loop {
        let (stream, from) = match listener.accept().await {
            Err(error) if is_connection_error(&error) => continue,
            accepted => accepted?,
        };
        // Setting options fails only if the client has already disconnected.
        if let Ok(stream) = configure(stream) {
            return Ok((stream, canonical(from).to_string()));
        }
    }
}

/// The addresses on which one member currently listens.
#[derive(Clone, Debug, Default)]
pub(super) struct ListenerSet {
    claims: Arc<Mutex<Vec<Weak<ListenAddr>>>>,
    /// In a dry run, keeps the claims alive, since there are no listeners to own them.
    probed: Option<Arc<Mutex<Vec<Arc<ListenAddr>>>>>,
    /// Whether a dry run expects that the process on these addresses will have stopped.
    ignores_busy: bool,
}

impl ListenerSet {
    /// Creates a set that only checks whether it could bind.
    pub(super) fn dry_run(ignores_busy: bool) -> Self {
        Self { probed: Some(Arc::default()), ignores_busy, ..Self::default() }
    }

    /// Binds the Unix socket at `path`.
    pub(super) async fn bind_socket(
        &self,
        path: &str,
        tls: Option<PortTls>,
    ) -> Result<Vec<BoundListener>, ListenError> {
        if self.probed.is_some() {
            return socket_file::check(path, self.ignores_busy).await.map(|()| Vec::new());
        }
        let socket = ListeningSocket::Unix(SocketFile::bind(path).await?);
        Ok(vec![BoundListener { socket, tls, _claim: None }])
    }

    /// Binds each of the resolved `addresses` of `url` that is local and not bound yet. Fails if
    /// none is local.
    pub(super) fn bind(
        &self,
        url: &Url,
        role: TlsRole,
        addresses: &[SocketAddr],
        tls: Option<&PortTls>,
        reuse_port: bool,
    ) -> Result<Vec<BoundListener>, ListenError> {
        let mut bound = Vec::new();
        let mut is_local = false;
        let mut claims = self.claims.lock().unwrap_or_else(PoisonError::into_inner);
        for at in addresses {
            let claim = ListenAddr { url: url.clone(), role, at: *at };
            let existing: Vec<Arc<ListenAddr>> = claims.iter().filter_map(Weak::upgrade).collect();
            match claim.availability(existing.iter().map(Arc::as_ref)) {
                Availability::Free => {}
                // Another listener of this member already accepts connections to this address.
                Availability::Covered => {
                    is_local = true;
                    continue;
                }
                Availability::Taken(message) => return Err(ListenError::Overlap(message)),
            }
            let opened = match self.probed {
                Some(_) => match probe::check_port(*at) {
                    // The socket table does not show whether the other listener shares its port.
                    Err(error)
                        if (reuse_port || self.ignores_busy)
                            && error.kind() == io::ErrorKind::AddrInUse =>
                    {
                        Ok(None)
                    }
                    checked => checked.map(|()| None),
                },
                None => open(*at, reuse_port).map(Some),
            };
            match opened {
                Ok(listener) => {
                    let claim = Arc::new(claim);
                    claims.push(Arc::downgrade(&claim));
                    is_local = true;
                    if let Some(listener) = listener {
                        let listening = BoundListener::new(listener, tls.cloned());
                        bound.push(BoundListener { _claim: Some(claim), ..listening });
                    } else if let Some(probed) = &self.probed {
                        probed.lock().unwrap_or_else(PoisonError::into_inner).push(claim);
                    }
                }
                Err(error) if is_unavailable(&error) => {}
                Err(error) => return Err(bind_error(*at, &error)),
            }
        }
        if is_local {
            return Ok(bound);
        }
        let ips: Vec<String> = addresses.iter().map(|at| at.ip().to_string()).collect();
        let (host, ips) = (url.host().to_string(), ips.join(", "));
        let resolved =
            if host.contains(&ips) { String::new() } else { format!(": {host} resolves to {ips}") };
        Err(ListenError::Address(format!("listen {url}: not an address of this machine{resolved}")))
    }
}

fn bind_error(at: SocketAddr, error: &io::Error) -> ListenError {
    let cause = match error.kind() {
        io::ErrorKind::AddrInUse => "address already in use".to_owned(),
        io::ErrorKind::PermissionDenied => "permission denied".to_owned(),
        _ => missing_zone(at).unwrap_or_else(|| error.to_string()),
    };
    ListenError::Address(format!("listen tcp {at}: bind: {cause}"))
}

/// The wildcard address for `url`, in the family that it names.
pub(super) fn wildcard_address(url: &Url) -> SocketAddr {
    SocketAddr::new(url.ip().unwrap_or_else(|| Ipv4Addr::UNSPECIFIED.into()), url.port())
}

/// Listens on `at`. As in Go, either wildcard address means both IPv4 and IPv6, regardless of
/// `net.ipv6.bindv6only`.
fn open(at: SocketAddr, reuse_port: bool) -> io::Result<TcpListener> {
    let listen = |at| listen(at, reuse_port);
    if !at.ip().to_canonical().is_unspecified() {
        return listen(at);
    }
    match listen((Ipv6Addr::UNSPECIFIED, at.port()).into()) {
        // This machine has no IPv6.
        Err(error) if is_unavailable(&error) => listen((Ipv4Addr::UNSPECIFIED, at.port()).into()),
        listening => listening,
    }
}

fn listen(at: SocketAddr, reuse_port: bool) -> io::Result<TcpListener> {
    let socket = if at.is_ipv4() { TcpSocket::new_v4()? } else { TcpSocket::new_v6()? };
    if at.is_ipv6() {
        sockopt::set_ipv6_v6only(&socket, !at.ip().is_unspecified())?;
    }
    socket.set_reuseaddr(true)?;
    socket.set_reuseport(reuse_port)?;
    socket.bind(at)?;
    socket.listen(BACKLOG)
}

/// Connects to `at`, from the address `source` if that is of the same family.
pub(super) async fn connect(
    at: SocketAddr,
    source: Option<IpAddr>,
    send_timeout: Option<Duration>,
) -> io::Result<Socket> {
    if let Some(remedy) = missing_zone(at) {
        return Err(io::Error::new(io::ErrorKind::InvalidInput, remedy));
    }
    let socket = if at.is_ipv4() { TcpSocket::new_v4()? } else { TcpSocket::new_v6()? };
    if let Some(source) = source.filter(|source| source.is_ipv4() == at.is_ipv4()) {
        socket.bind((source, 0).into()).map_err(|error| {
            let cause = format!("cannot connect from {source} (SetMemberLocalAddr): {error}");
            io::Error::new(error.kind(), cause)
        })?;
    }
    if let Some(timeout) = send_timeout {
        set_send_timeout(&socket, timeout);
    }
    configure(socket.connect(at).await?)
}

/// Lets the system close a connection whose data stays unacknowledged. Some sandboxes lack the option, and
/// their connections then keep the system's timeout.
fn set_send_timeout(socket: impl AsFd, timeout: Duration) {
    let millis = timeout.as_millis().min(i32::MAX as u128) as u32;
    let _ = sockopt::set_tcp_user_timeout(socket, millis);
}

/// Disables Nagle's algorithm, and enables keepalive to detect a peer that lost power.
fn configure(stream: TcpStream) -> io::Result<Socket> {
    stream.set_nodelay(true)?;
    sockopt::set_socket_keepalive(&stream, true)?;
    sockopt::set_tcp_keepidle(&stream, KEEPALIVE_INTERVAL)?;
    sockopt::set_tcp_keepintvl(&stream, KEEPALIVE_INTERVAL)?;
    Ok(Socket::Tcp(stream))
}

/// Restores IPv4 addresses, which a socket for both families reports in IPv6 form.
fn canonical(from: SocketAddr) -> SocketAddr {
    match from.ip().to_canonical() {
        ip @ IpAddr::V4(_) => SocketAddr::new(ip, from.port()),
        IpAddr::V6(_) => from,
    }
}

/// Whether the address does not belong to this machine, or the machine lacks its family.
fn is_unavailable(error: &io::Error) -> bool {
    matches!(Errno::from_io_error(error), Some(Errno::ADDRNOTAVAIL | Errno::AFNOSUPPORT))
}

/// Whether the error concerns one pending connection and not the listener, so that `accept` should
/// be retried at once (accept(2), "Error handling").
fn is_connection_error(error: &io::Error) -> bool {
    matches!(
        Errno::from_io_error(error),
        Some(
            Errno::CONNABORTED
                | Errno::PROTO
                | Errno::NETDOWN
                | Errno::NOPROTOOPT
                | Errno::HOSTDOWN
                | Errno::NONET
                | Errno::HOSTUNREACH
                | Errno::OPNOTSUPP
                | Errno::NETUNREACH
        )
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn both_ends_of_a_connection_have_the_send_timeout() {
        let listener = listen((Ipv4Addr::LOCALHOST, 0).into(), false).unwrap();
        let timeout = Duration::from_secs(20);
        set_send_timeout(&listener, timeout);
        let dialed = connect(listener.local_addr().unwrap(), None, Some(timeout)).await.unwrap();
        let Socket::Tcp(dialed) = dialed else { panic!("the connection uses TCP") };
        let (accepted, _) = listener.accept().await.unwrap();
        assert_eq!([dialed, accepted].map(sockopt::tcp_user_timeout), [Ok(20_000); 2]);
    }

    #[tokio::test]
    async fn dropped_listener_stops_listening_although_its_descriptor_is_shared() {
        let listener = listen((Ipv4Addr::LOCALHOST, 0).into(), false).unwrap();
        let inherited = listener.as_fd().try_clone_to_owned().unwrap();
        drop(BoundListener::new(listener, None));
        assert_eq!(sockopt::socket_acceptconn(&inherited), Ok(false));
    }
}
