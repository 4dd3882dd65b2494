//! DNS resolution of host names and SRV records.
//!
//! Addresses come from the system resolver, which knows the hosts file and other sources. It
//! cannot look up SRV records, so those queries go directly to the system's name servers. If
//! `-discovery-srv-resolver` is set, that server gets all queries. Nothing is cached here.

mod servers;
#[cfg(target_env = "gnu")]
mod static_libc;
mod system;
mod zoned;

use std::net::{Ipv4Addr, SocketAddr};

use hickory_resolver::net::{NetError, NoRecords};
use hickory_resolver::proto::op::ResponseCode;
use hickory_resolver::proto::rr::{Name, RData, Record};
use quorate_core::base::dns::{DnsError, DnsQuery, DnsRecords, DnsResult, SrvRecord};

use system::SystemResolver;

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
            DnsQuery::Services(name) => self.lookup_srv(&name).await.map(DnsRecords::Services),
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
        let found = match self.configured {
            // Only the system resolver understands IPv6 zones.
            Some(server) if !host.contains('%') => {
                let found = servers::for_server(server)?.lookup_ip(host).await;
                let found = found.map_err(|error| failure(&error))?;
                found.iter().map(|ip| SocketAddr::new(ip, port)).collect()
            }
            _ => match self.system.lookup(&host).await {
                // The default URLs must work without a hosts file too (RFC 6761, section 6.3).
                Err(_) if host.eq_ignore_ascii_case("localhost") => {
                    vec![(Ipv4Addr::LOCALHOST, port).into()]
                }
                found => found.map_err(DnsError::Failed)?,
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

    /// Returns the SRV records of the first name in the search list that has any. If a query
    /// failed, the absence of records for the other names proves nothing, so the failure is
    /// returned.
    async fn lookup_srv(&self, name: &str) -> Result<Vec<SrvRecord>, DnsError> {
        let (resolvers, names) = match self.configured {
            Some(server) => (vec![servers::for_server(server)?], vec![to_fqdn(name)]),
            None => servers::from_resolv_conf(name)?,
        };
        let mut outcome = DnsError::Absent;
        for name in names {
            let mut result = Err(NetError::NoConnections);
            // The next server is asked only if this one fails: they may serve different zones.
            for resolver in &resolvers {
                result = resolver.srv_lookup(name.as_str()).await;
                if matches!(result.as_ref().map_err(failure), Ok(_) | Err(DnsError::Absent)) {
                    break;
                }
            }
            match result {
                Ok(found) => {
                    let records: Vec<_> = found.answers().iter().filter_map(srv_record).collect();
                    if !records.is_empty() {
                        return Ok(records);
                    }
                }
                Err(error) => {
                    let DnsError::Failed(cause) = failure(&error) else { continue };
                    // The caller does not know which search domain was appended to its name.
                    outcome = DnsError::Failed(format!("{cause}, in the query for {name}"));
                    // Only if the server has responded, the next name may still work.
                    if !matches!(error, NetError::Dns(_)) {
                        break;
                    }
                }
            }
        }
        Err(outcome)
    }
}

fn to_fqdn(name: &str) -> String {
    if name.ends_with('.') { name.to_owned() } else { format!("{name}.") }
}

/// Encodes a non-ASCII name for DNS (RFC 5891). ASCII names are returned unchanged.
fn to_punycode(host: &str) -> String {
    let encoded = (!host.is_ascii()).then(|| Name::from_utf8(host).ok()).flatten();
    encoded.map_or_else(|| host.to_owned(), |name| name.to_ascii())
}

fn srv_record(record: &Record) -> Option<SrvRecord> {
    let RData::SRV(srv) = &record.data else { return None };
    // Keep the spelling of the record, punycode included, because IDs are hashes of this text.
    let target = srv.target.to_ascii();
    let target = target.strip_suffix('.').unwrap_or(&target).to_owned();
    Some(SrvRecord { target, port: srv.port, priority: srv.priority, weight: srv.weight })
}

/// Classifies an error. Only NXDOMAIN or an empty response proves that there are no records.
fn failure(error: &NetError) -> DnsError {
    let NetError::Dns(hickory_resolver::net::DnsError::NoRecordsFound(NoRecords {
        response_code,
        ..
    })) = error
    else {
        return DnsError::Failed(error.to_string());
    };
    match response_code {
        ResponseCode::NXDomain | ResponseCode::NoError => DnsError::Absent,
        other => DnsError::Failed(other.to_string()),
    }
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
