//! Sends a query to name servers, one after another, as glibc and Go do.
//!
//! This uses hickory's transports, but not its `Resolver`, which differs from those two. It never
//! asks about `.localhost` or `.invalid`, takes a referral for proof of absence, drops the zone of a
//! link-local server, and can spend its whole timeout on a silent first server.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs as _};
use std::time::Duration;

use hickory_resolver::net::runtime::TokioRuntimeProvider;
use hickory_resolver::net::tcp::TcpClientStream;
use hickory_resolver::net::udp::UdpClientStream;
use hickory_resolver::net::xfer::FirstAnswer as _;
use hickory_resolver::net::{DnsHandle as _, NetError};
use hickory_resolver::proto::op::{DnsRequestOptions, Message, Query, ResponseCode};
use hickory_resolver::proto::rr::{Name, RData, RecordType};
use quorate_core::base::dns::DnsError;
use quorate_core::base::dns::resolv_conf::{NameServer, ResolvConf};

use super::udp::{ConnectedUdpRuntime, TRUNCATED};

/// The defaults, unless resolv.conf sets them. The first attempt is short, because a server that is
/// down delays every lookup. Later attempts wait as long as the system does, for a slow server.
const FIRST_TIMEOUT: Duration = Duration::from_secs(2);
const RETRY_TIMEOUT: Duration = Duration::from_secs(5);
const ATTEMPTS: usize = 2;

/// A longer chain of CNAME records is taken for a loop.
const MAX_ALIASES: usize = 8;
const DNS_PORT: u16 = 53;

/// The name servers, and how to query them.
pub(super) struct NameServers {
    addresses: Vec<SocketAddr>,
    timeout: Option<Duration>,
    attempts: usize,
    is_tcp_only: bool,
}

impl NameServers {
    pub(super) fn only(server: SocketAddr) -> Self {
        Self { addresses: vec![server], timeout: None, attempts: ATTEMPTS, is_tcp_only: false }
    }

    pub(super) fn of(conf: &ResolvConf) -> Self {
        Self {
            addresses: conf.servers.iter().filter_map(address).collect(),
            timeout: conf.timeout,
            attempts: conf.attempts.unwrap_or(ATTEMPTS),
            is_tcp_only: conf.is_tcp_only,
        }
    }

    /// Returns the records of a fully qualified name; at least one.
    pub(super) async fn lookup(
        &self,
        name: &str,
        kind: RecordType,
    ) -> Result<Vec<RData>, DnsError> {
        // hickory's other parsers apply IDNA's rules, which reject underscores. A text that is no
        // name at all, such as one with a malformed search domain, has no records.
        let mut name = Name::from_ascii(name).map_err(|_| DnsError::Absent)?;
        for _ in 0..MAX_ALIASES {
            let answers = self.ask_in_turn(&Query::query(name, kind)).await?;
            let (records, mut others): (Vec<_>, Vec<_>) =
                answers.into_iter().partition(|data| data.record_type() == kind);
            if !records.is_empty() {
                return Ok(records);
            }
            // A server that does not recurse leaves it to the client to follow an alias.
            let Some(RData::CNAME(alias)) = others.pop() else { return Err(DnsError::Absent) };
            name = alias.0;
        }
        Err(DnsError::Failed("the CNAME records form a loop".to_owned()))
    }

    /// The next server is asked only if this one fails: they may serve different zones.
    async fn ask_in_turn(&self, query: &Query) -> Result<Vec<RData>, DnsError> {
        let mut cause = "no name server has a usable address".to_owned();
        for attempt in 0..self.attempts {
            let default = if attempt == 0 { FIRST_TIMEOUT } else { RETRY_TIMEOUT };
            for server in &self.addresses {
                let response = self.ask(*server, query, self.timeout.unwrap_or(default)).await;
                match response.map_err(|error| error.to_string()).and_then(answers) {
                    Ok(answers) => return Ok(answers),
                    Err(failure) => cause = format!("name server {server}: {failure}"),
                }
            }
        }
        Err(DnsError::Failed(cause))
    }

    async fn ask(
        &self,
        server: SocketAddr,
        query: &Query,
        timeout: Duration,
    ) -> Result<Message, NetError> {
        // It owns the tasks of the connections, which end when it is dropped.
        let runtime = TokioRuntimeProvider::default();
        let options = DnsRequestOptions::default();
        if !self.is_tcp_only {
            let udp = UdpClientStream::builder(server, ConnectedUdpRuntime(runtime.clone()));
            let udp = udp.with_timeout(Some(timeout)).exchange();
            match udp.lookup(query.clone(), options).first_answer().await {
                Err(NetError::Io(error)) if error.kind() == TRUNCATED => {}
                result => return Ok(result?.into_message()),
            }
        }
        let tcp = TcpClientStream::exchange(server, None, timeout, None, runtime.clone()).await?;
        let response = tcp.lookup(query.clone(), options).first_answer().await?;
        Ok(response.into_message())
    }
}

/// Returns the answers of a response, or why it proves nothing. No answers mean that none exist.
fn answers(response: Message) -> Result<Vec<RData>, String> {
    let header = response.metadata;
    let has_soa = response.authorities.iter().any(|it| it.record_type() == RecordType::SOA);
    let knows_zone = header.authoritative || header.recursion_available || has_soa;
    match header.response_code {
        ResponseCode::NXDomain => Ok(Vec::new()),
        ResponseCode::NoError if header.truncation => Err("the response is truncated".to_owned()),
        ResponseCode::NoError if response.answers.is_empty() && !knows_zone => {
            Err("it neither serves this zone nor forwards queries".to_owned())
        }
        ResponseCode::NoError => Ok(response.answers.into_iter().map(|it| it.data).collect()),
        code => Err(code.to_string()),
    }
}

/// Returns `None` if the server's network interface does not exist.
fn address(server: &NameServer) -> Option<SocketAddr> {
    // The unspecified address means this machine. Its response comes from the loopback address, and
    // hickory accepts only a response from the address that it has asked.
    let ip = match server.address {
        IpAddr::V4(Ipv4Addr::UNSPECIFIED) => Ipv4Addr::LOCALHOST.into(),
        IpAddr::V6(Ipv6Addr::UNSPECIFIED) => Ipv6Addr::LOCALHOST.into(),
        ip => ip,
    };
    match &server.zone {
        None => Some(SocketAddr::new(ip, DNS_PORT)),
        // This only parses: the host is an address, not a name.
        Some(zone) => (format!("{ip}%{zone}"), DNS_PORT).to_socket_addrs().ok()?.next(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn query_to_a_closed_port_is_refused() {
        // The socket keeps its port from other tests, and accepts datagrams only from itself.
        let socket = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
        let closed = socket.local_addr().unwrap();
        socket.connect(closed).unwrap();
        let error = NameServers::only(closed).lookup("a.test.", RecordType::SRV).await.unwrap_err();
        assert!(matches!(&error, DnsError::Failed(it) if it.contains("refused")), "{error:?}");
    }

    #[test]
    fn server_address_gets_its_configured_zone() {
        let text = "nameserver fe80::1%1\nnameserver fe80::1%none\nnameserver 0.0.0.0";
        let servers = NameServers::of(&ResolvConf::read(text, ""));
        let expected = ["[fe80::1%1]:53", "127.0.0.1:53"];
        assert_eq!(servers.addresses, expected.map(|it| it.parse::<SocketAddr>().unwrap()));
    }
}
