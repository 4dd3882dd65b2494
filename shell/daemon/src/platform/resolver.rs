//! Looks up names.
//!
//! Addresses come from the system's resolver, which knows the hosts file and all other sources. It
//! cannot look up SRV records, so those queries go directly to the system's name servers. If a flag
//! names a resolver, it gets all queries. Nothing is cached: that is the resolver's job.

mod servers;
mod system;
mod zoned;

use std::net::SocketAddr;

use hickory_resolver::Resolver;
use hickory_resolver::net::{NetError, NoRecords};
use hickory_resolver::proto::op::ResponseCode;
use hickory_resolver::proto::rr::{Name, RData, Record};
use quorate_core::base::dns::{DnsError, DnsQuery, DnsRecords, DnsResult, SrvRecord};

use system::SystemResolver;
use zoned::ZoneAwareProvider;

/// The resolver of a member.
#[derive(Clone, Debug)]
pub(super) struct DnsResolver {
    /// The resolver that a flag names.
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

    /// The addresses of a host with a port, in order of preference and without duplicates. `host`
    /// may be an address itself, and an IPv6 address may have a zone.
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
            // Only the system knows the zones.
            Some(server) if !host.contains('%') => {
                let found = servers::for_server(server)?.lookup_ip(host).await;
                let found = found.map_err(|error| failure(&error))?;
                found.iter().map(|ip| SocketAddr::new(ip, port)).collect()
            }
            _ => self.system.lookup(&host).await.map_err(DnsError::Failed)?,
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

    /// The SRV records of the first candidate name that has any. If a server refused or failed to
    /// answer for one of the names, missing records for the others prove nothing, and that failure
    /// is returned.
    async fn lookup_srv(&self, name: &str) -> Result<Vec<SrvRecord>, DnsError> {
        let (resolver, names) = match self.configured {
            Some(server) => (servers::for_server(server)?, vec![to_fqdn(name)]),
            None => servers::from_resolv_conf(name)?,
        };
        let mut outcome = DnsError::Absent;
        for name in names {
            match srv_records(&resolver, name).await {
                Ok(services) => return Ok(services),
                Err((DnsError::Absent, _)) => {}
                Err((failure, Reachability::Responded)) => outcome = failure,
                Err((failure, Reachability::NoResponse)) => return Err(failure),
            }
        }
        Err(outcome)
    }
}

/// Whether a name server has answered at all.
#[derive(Clone, Copy, Debug)]
enum Reachability {
    Responded,
    NoResponse,
}

/// The SRV records of a fully qualified name.
async fn srv_records(
    resolver: &Resolver<ZoneAwareProvider>,
    name: String,
) -> Result<Vec<SrvRecord>, (DnsError, Reachability)> {
    let found = resolver.srv_lookup(name).await.map_err(|error| {
        let reach = if matches!(error, NetError::Dns(_)) {
            Reachability::Responded
        } else {
            Reachability::NoResponse
        };
        (failure(&error), reach)
    })?;
    let services: Vec<SrvRecord> = found.answers().iter().filter_map(service).collect();
    if services.is_empty() {
        Err((DnsError::Absent, Reachability::Responded))
    } else {
        Ok(services)
    }
}

fn to_fqdn(name: &str) -> String {
    if name.ends_with('.') { name.to_owned() } else { format!("{name}.") }
}

/// Encodes a name that is not ASCII for DNS (RFC 5891). Others stay as they are.
fn to_punycode(host: &str) -> String {
    let encoded = (!host.is_ascii()).then(|| Name::from_utf8(host).ok()).flatten();
    encoded.map_or_else(|| host.to_owned(), |name| name.to_ascii())
}

fn service(record: &Record) -> Option<SrvRecord> {
    let RData::SRV(srv) = &record.data else { return None };
    // Keep the spelling of the record, punycode included, because IDs are hashes of this text.
    let target = srv.target.to_ascii();
    let target = target.strip_suffix('.').unwrap_or(&target).to_owned();
    let (port, priority, weight) = (srv.port, srv.priority, srv.weight);
    Some(SrvRecord { target, port, priority, weight })
}

/// Only an answer proves that there are no records. A server that refuses or fails proves nothing.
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
