//! The DNS records of a deployment.

use std::collections::BTreeMap;
use std::net::IpAddr;

use quorate_core::base::dns::{DnsQuery, DnsRecords, SrvRecord};

use super::{Deployment, Spare};
use crate::environment::dns::Dns;

impl Deployment {
    /// The zone at the beginning, with a domain for each error case.
    pub(crate) fn zone(&self) -> Dns {
        let mut dns = Dns::default();
        let mut names: BTreeMap<String, Vec<IpAddr>> = BTreeMap::new();
        for machine in &self.machines {
            for name in &machine.dns_names {
                names.entry(name.to_ascii_lowercase()).or_default().extend(&machine.addresses);
            }
        }
        for (name, addresses) in names {
            dns.set(DnsQuery::Addresses(name.into()), DnsRecords::Addresses(addresses));
        }
        self.list_members(&mut dns, self.founders());
        let (tls, stranger) = (self.options.tls > 0, self.host(Spare::Stranger));
        let own = self.record(stranger);
        let at = |target: &str| SrvRecord { target: target.to_owned(), ..own.clone() };
        if self.has_decoys {
            // Records for TLS hide the others. A record without a target says that there is no service.
            let decoys = if tls {
                self.founders().map(|host| self.record(host)).collect()
            } else {
                vec![at("")]
            };
            self.set(&mut dns, !tls, "example.com", decoys);
        }
        let alias = &self.machines[stranger].dns_names[1];
        self.set(&mut dns, tls, "others.test", vec![self.record(0)]);
        self.set(&mut dns, tls, "unresolved.test", vec![own.clone(), at("gone.example.com")]);
        self.set(&mut dns, tls, "twice.test", vec![own.clone(), at(alias)]);
        self.set(&mut dns, !tls, "scheme.test", vec![own]);
        dns
    }

    /// Gives exactly these hosts an SRV record.
    pub(crate) fn list_members(&self, dns: &mut Dns, hosts: impl IntoIterator<Item = usize>) {
        let records = hosts.into_iter().map(|host| self.record(host)).collect();
        self.set(dns, self.options.tls > 0, "example.com", records);
    }

    /// Priorities and weights differ, and must have no effect.
    fn record(&self, host: usize) -> SrvRecord {
        let machine = &self.machines[host];
        let (target, port) = (machine.dns_names[0].clone(), machine.peer_ports[0]);
        SrvRecord { target, port, priority: host as u16 % 2, weight: host as u16 }
    }

    fn set(&self, dns: &mut Dns, tls: bool, domain: &str, records: Vec<SrvRecord>) {
        let parts = [Some("_etcd-server"), tls.then_some("ssl"), self.srv_name];
        let service = Vec::from_iter(parts.into_iter().flatten()).join("-");
        dns.set(
            DnsQuery::Services(format!("{service}._tcp.{domain}").into()),
            DnsRecords::Services(records),
        );
    }
}
