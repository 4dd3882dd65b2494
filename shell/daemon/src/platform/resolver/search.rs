//! Looks up a name under each domain of the search list.

use std::net::{IpAddr, SocketAddr};

use hickory_resolver::proto::rr::{RData, RecordType};
use quorate_core::base::dns::resolv_conf::ResolvConf;
use quorate_core::base::dns::{DnsError, SrvRecord};

use super::servers::NameServers;

/// A search list, and the name servers to ask.
pub(super) struct DomainSearch {
    conf: ResolvConf,
    servers: NameServers,
}

impl DomainSearch {
    /// Asks only `server`, and appends no domain.
    pub(super) fn at(server: SocketAddr) -> Self {
        Self { conf: ResolvConf::read("", ""), servers: NameServers::only(server) }
    }

    pub(super) fn of(conf: ResolvConf) -> Self {
        Self { servers: NameServers::of(&conf), conf }
    }

    /// Returns the addresses of the first name that has any.
    pub(super) async fn addresses(&self, host: &str) -> Result<Vec<IpAddr>, DnsError> {
        let mut outcome = DnsError::Absent;
        for name in self.conf.names(host) {
            let lookup = |kind| self.servers.lookup(&name, kind);
            let (v4, v6) = tokio::join!(lookup(RecordType::A), lookup(RecordType::AAAA));
            let mut addresses = Vec::new();
            for result in [v4, v6] {
                match result {
                    Ok(records) => addresses.extend(records.iter().filter_map(RData::ip_addr)),
                    Err(DnsError::Absent) => {}
                    Err(failure) => outcome = failure,
                }
            }
            if !addresses.is_empty() {
                return Ok(addresses);
            }
        }
        Err(outcome)
    }

    /// Returns the SRV records of the first name that has any. A failed query may hide records, so
    /// the result is then a failure, unless the cluster is known to be in another domain.
    pub(super) async fn services(&self, service: &str) -> Result<Vec<SrvRecord>, DnsError> {
        let mut failure = None;
        let mut absent = Vec::new();
        for name in self.conf.names(service) {
            match self.servers.lookup(&name, RecordType::SRV).await {
                Ok(records) => return Ok(records.iter().filter_map(srv_record).collect()),
                Err(DnsError::Absent) => absent.push(name),
                // The caller does not know which search domain was appended to its name.
                Err(cause) => failure = Some(format!("{cause}, in the query for {name}")),
            }
        }
        match failure {
            Some(cause) if !self.has_only_plaintext(service, &absent).await => {
                Err(DnsError::Failed(cause))
            }
            _ => Err(DnsError::Absent),
        }
    }

    /// Whether `service` names the TLS records of members, and those are `absent` from the domain
    /// that has the plaintext records.
    ///
    /// A member uses plaintext records only once the TLS records are known to be absent. Many
    /// machines have a search domain for which every query fails, and it must not block that for
    /// ever. A failure in the cluster's own domain still does, so it cannot switch TLS off.
    async fn has_only_plaintext(&self, service: &str, absent: &[String]) -> bool {
        if absent.is_empty() || !service.starts_with("_etcd-server-ssl") {
            return false;
        }
        for name in self.conf.names(service) {
            if self.servers.lookup(&name.replacen("-ssl", "", 1), RecordType::SRV).await.is_ok() {
                return absent.contains(&name);
            }
        }
        false
    }
}

fn srv_record(data: &RData) -> Option<SrvRecord> {
    let RData::SRV(srv) = data else { return None };
    // Keep the spelling of the record, punycode included, because IDs are hashes of this text.
    let target = srv.target.to_ascii();
    let target = target.strip_suffix('.').unwrap_or(&target).to_owned();
    Some(SrvRecord { target, port: srv.port, priority: srv.priority, weight: srv.weight })
}

#[cfg(test)]
mod tests {
    use hickory_resolver::proto::op::{Message, ResponseCode};
    use hickory_resolver::proto::rr::rdata::{CNAME, SRV};
    use hickory_resolver::proto::rr::{Name, Record};
    use tokio::net::UdpSocket;

    use super::*;

    /// Responds as the domain says. The clusters have only plaintext records.
    fn respond(request: &Message) -> Message {
        let mut response = Message::response(request.metadata.id, request.metadata.op_code);
        let query = &request.queries[0];
        response.add_query(query.clone());
        let name = |text| Name::from_ascii(text).unwrap();
        let record = |data| Record::from_rdata(query.name().clone(), 0, data);
        match query.name().to_ascii().split_once("._tcp.").unwrap() {
            ("_etcd-server", "db.my_site." | "db.localhost." | "db.invalid." | "db.flaky.") => {
                response.add_answer(record(RData::SRV(SRV::new(0, 0, 1, name("Node_1.test.")))));
            }
            (_, "db.alias.") => {
                let alias = CNAME(name("_etcd-server._tcp.db.my_site."));
                response.add_answer(record(RData::CNAME(alias)));
            }
            (_, "db.loop.") => {
                response.add_answer(record(RData::CNAME(CNAME(query.name().clone()))));
            }
            (_, "db.broken." | "db.flaky.") => {
                response.metadata.response_code = ResponseCode::ServFail;
            }
            (_, "db.referral.") => {}
            (_, "db.empty.") => response.metadata.authoritative = true,
            _ => response.metadata.response_code = ResponseCode::NXDomain,
        }
        response
    }

    async fn search(domains: &str, service: &str) -> Result<String, DnsError> {
        let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        let servers = NameServers::only(socket.local_addr().unwrap());
        tokio::spawn(async move {
            let mut bytes = [0; 512];
            while let Ok((len, client)) = socket.recv_from(&mut bytes).await {
                let response = respond(&Message::from_vec(&bytes[..len]).unwrap());
                socket.send_to(&response.to_vec().unwrap(), client).await.unwrap();
            }
        });
        let conf = ResolvConf::read(&format!("search {domains}"), "");
        let name = format!("{service}._tcp.db");
        let records = DomainSearch { conf, servers }.services(&name).await?;
        Ok(records[0].target.clone())
    }

    #[tokio::test]
    async fn records_are_found_under_any_domain() {
        for domains in ["my_site", "localhost", "invalid", "alias", "a..b ~c broken my_site"] {
            let found = search(domains, "_etcd-server").await;
            assert_eq!(found.as_deref(), Ok("Node_1.test"), "{domains}");
        }
    }

    #[tokio::test]
    async fn unrelated_search_domain_does_not_block_plaintext_records() {
        for domains in ["empty", "a..b ~c", "broken my_site", "my_site flaky"] {
            let found = search(domains, "_etcd-server-ssl").await;
            assert_eq!(found, Err(DnsError::Absent), "{domains}");
        }
    }

    #[tokio::test]
    async fn failure_that_may_hide_tls_records_is_no_absence() {
        for domains in ["broken", "referral", "loop", "flaky", "flaky my_site"] {
            let found = search(domains, "_etcd-server-ssl").await;
            assert!(matches!(found, Err(DnsError::Failed(_))), "{domains}: {found:?}");
        }
    }
}
