//! DNS resolution of host names and SRV records.
//!
//! Addresses come from the system resolver, which knows the hosts file and other sources. It
//! cannot look up SRV records, so those queries go directly to the system's name servers. If
//! `-discovery-srv-resolver` is set, that server gets all queries. Nothing is cached here.

mod search;
mod servers;
#[cfg(target_env = "gnu")]
mod static_libc;
mod system;
mod udp;

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::{env, fs};

use hickory_resolver::Hosts;
use hickory_resolver::proto::op::Query;
use hickory_resolver::proto::rr::{Name, RecordType};
use quorate_core::base::dns::resolv_conf::ResolvConf;
use quorate_core::base::dns::{DnsError, DnsQuery, DnsRecords, DnsResult};

use search::DomainSearch;
use system::SystemResolver;

const RESOLV_CONF: &str = "/etc/resolv.conf";
const HOSTNAME_FILE: &str = "/proc/sys/kernel/hostname";

/// The resolver of a member.
#[derive(Clone, Debug)]
pub(super) struct DnsResolver {
    /// The value of `-discovery-srv-resolver`.
    configured: Option<SocketAddr>,
    system: SystemResolver,
}

impl DnsResolver {
    pub(super) fn new(configured: Option<SocketAddr>) -> Self {
        Self { configured, system: SystemResolver::default() }
    }

    pub(super) async fn resolve(&self, query: DnsQuery) -> DnsResult {
        match query {
            DnsQuery::Addresses(host) => {
                let addresses = self.lookup_host(&host, 0).await?;
                Ok(DnsRecords::Addresses(addresses.iter().map(SocketAddr::ip).collect()))
            }
            DnsQuery::Services(name) => {
                let search = match self.configured {
                    Some(server) => DomainSearch::at(server),
                    None => DomainSearch::of(system_settings()),
                };
                search.services(&name).await.map(DnsRecords::Services)
            }
        }
    }

    /// Returns the socket addresses of a host, in order of preference and without duplicates.
    /// `host` may be an IP literal, and an IPv6 literal may have a zone.
    pub(super) async fn lookup_host(
        &self,
        host: &str,
        port: u16,
    ) -> Result<Vec<SocketAddr>, DnsError> {
        if let Ok(address) = host.parse() {
            return Ok(vec![SocketAddr::new(address, port)]);
        }
        let host = to_punycode(host);
        let with_port = |found: Vec<IpAddr>| found.into_iter().map(|ip| (ip, port).into());
        let found: Vec<SocketAddr> = match self.configured {
            // Only the system resolver understands IPv6 zones.
            Some(server) if !host.contains('%') => {
                let mut found = static_addresses(&host);
                if found.is_empty() {
                    found = DomainSearch::at(server).addresses(&host).await?;
                }
                with_port(found).collect()
            }
            _ => match self.system.lookup(&host).await {
                // The default URLs must work without a hosts file too (RFC 6761, section 6.3).
                Err(_) if host.eq_ignore_ascii_case("localhost") => {
                    vec![(Ipv4Addr::LOCALHOST, port).into()]
                }
                Err(cause) => {
                    let settings = system_settings();
                    if !settings.is_misread_by_glibc {
                        return Err(DnsError::Failed(cause));
                    }
                    with_port(DomainSearch::of(settings).addresses(&host).await?).collect()
                }
                Ok(found) => found,
            },
        };
        let mut addresses: Vec<SocketAddr> = Vec::new();
        for mut address in found {
            address.set_port(port);
            if !addresses.contains(&address) {
                addresses.push(address);
            }
        }
        if addresses.is_empty() { Err(DnsError::Absent) } else { Ok(addresses) }
    }
}

/// Reads resolv.conf and the environment's overrides. A missing file counts as empty.
fn system_settings() -> ResolvConf {
    let mut text = String::from_utf8_lossy(&fs::read(RESOLV_CONF).unwrap_or_default()).into_owned();
    for (variable, keyword) in [("LOCALDOMAIN", "search"), ("RES_OPTIONS", "options")] {
        if let Ok(value) = env::var(variable) {
            text.push_str(&format!("\n{keyword} {}", value.replace('\n', " ")));
        }
    }
    ResolvConf::read(&text, fs::read_to_string(HOSTNAME_FILE).unwrap_or_default().trim())
}

/// Returns the addresses that need no name server: those in the hosts file, or those of localhost.
fn static_addresses(host: &str) -> Vec<IpAddr> {
    let Ok(name) = Name::from_ascii(host) else { return Vec::new() };
    let hosts = Hosts::from_system().unwrap_or_default();
    let mut addresses = Vec::new();
    for kind in [RecordType::A, RecordType::AAAA] {
        if let Some(found) = hosts.lookup_static_host(&Query::query(name.clone(), kind)) {
            addresses.extend(found.answers().iter().filter_map(|record| record.data.ip_addr()));
        }
    }
    if addresses.is_empty() && name.is_localhost() {
        return vec![Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()];
    }
    addresses
}

/// Encodes a non-ASCII name for DNS (RFC 5891). ASCII names are returned unchanged.
fn to_punycode(host: &str) -> String {
    let encoded = (!host.is_ascii()).then(|| Name::from_utf8(host).ok()).flatten();
    encoded.map_or_else(|| host.to_owned(), |name| name.to_ascii())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn non_ascii_name_is_encoded_as_punycode() {
        assert_eq!(to_punycode("Node_1.example"), "Node_1.example");
        assert_eq!(to_punycode("bücher.example"), "xn--bcher-kva.example");
    }

    #[tokio::test]
    async fn ip_literal_resolves_to_itself_with_its_zone() {
        let resolver = DnsResolver::new(None);
        let lookup = async |host: &str| {
            resolver.lookup_host(host, 7).await.map(|found| found[0].to_string())
        };
        assert_eq!(lookup("10.0.0.1").await.as_deref(), Ok("10.0.0.1:7"));
        assert_eq!(lookup("fe80::1%1").await.as_deref(), Ok("[fe80::1%1]:7"));
        assert!(lookup("fe80::1%none").await.is_err());
    }
}
