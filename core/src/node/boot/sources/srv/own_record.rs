//! Finds this member among the SRV records, and explains any mismatch.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;
use core::net::IpAddr;

use super::round::ResolvedRecords;
use crate::base::error::Refusal;
use crate::base::failure::{Failure, FailureKind};
use crate::base::url::{Scheme, Url};
use crate::state::cluster::list::InitialCluster;

/// The result of matching this member against the records.
#[derive(Debug)]
pub(super) enum RecordMatch {
    /// A complete list, and the name of this member on it.
    Complete(InitialCluster, String),
    /// A record or an address is missing, but may still appear. Holds a table of what was found.
    Incomplete(Vec<String>),
    /// This member and the records contradict each other.
    Conflict(Failure),
}

/// An SRV record with its resolved addresses.
struct RecordRow<'a> {
    host: &'a str,
    port: u16,
    addresses: &'a Result<BTreeSet<IpAddr>, String>,
    /// The URLs of this member that match the record, whatever their scheme.
    local_urls: Vec<&'a Url>,
}

impl ResolvedRecords {
    /// Looks for the member `name` that advertises `urls`.
    pub(super) fn find(&self, name: &str, urls: &[Url]) -> RecordMatch {
        let rows: Vec<RecordRow<'_>> =
            self.targets.iter().map(|(host, port)| self.row(host, *port, urls)).collect();
        let table = || {
            let lines = rows.iter().map(|row| self.line(row, urls));
            lines.chain(self.unresolved(urls)).collect::<Vec<_>>()
        };
        let resolved = rows.iter().all(|row| row.addresses.is_ok());
        plant!(SkipUnresolvable, let resolved = true);
        if !resolved {
            return RecordMatch::Incomplete(table());
        }
        if urls.is_empty() {
            return self.complete(&rows, String::new());
        }
        let matches: Vec<&RecordRow<'_>> =
            rows.iter().filter(|row| !row.local_urls.is_empty()).collect();
        let row = match matches[..] {
            [] => return RecordMatch::Incomplete(table()),
            [row] => row,
            _ => return RecordMatch::Conflict(duplicate_records(name, &table()).into()),
        };
        if let Some(url) = row.local_urls.iter().find(|url| url.scheme() != self.scheme) {
            return RecordMatch::Conflict(scheme_mismatch(name, url, self.scheme, &table()));
        }
        if urls.iter().any(|url| !row.local_urls.contains(&url)) {
            return RecordMatch::Incomplete(table());
        }
        self.complete(&rows, row.to_string())
    }

    /// The URLs of the member that advertises `urls`, and those of all records. `None` while a name
    /// that does not resolve may hide this member's record.
    pub(super) fn partial_list(&self, urls: &[Url]) -> Option<(Vec<Url>, Vec<Url>)> {
        let rows = || self.targets.iter().map(|(host, port)| self.row(host, *port, urls));
        let url = |row: RecordRow<'_>| self.url(&row);
        let own = match rows().find(|row| !row.local_urls.is_empty()) {
            Some(row) => Vec::from([url(row)?]),
            None if self.hosts.values().all(Result::is_ok) => urls.to_vec(),
            None => return None,
        };
        Some((own, rows().filter_map(url).collect()))
    }

    /// The URLs of all records, and whether the member that advertises `urls` has one.
    pub(super) fn urls_and_own(&self, urls: &[Url]) -> (Vec<Url>, bool) {
        let rows = || self.targets.iter().map(|(host, port)| self.row(host, *port, urls));
        let is_listed = rows().any(|row| !row.local_urls.is_empty());
        (rows().filter_map(|row| self.url(&row)).collect(), is_listed)
    }

    fn url(&self, row: &RecordRow<'_>) -> Option<Url> {
        Url::parse(&format!("{}://{row}", self.scheme.as_str())).ok()
    }

    fn complete(&self, rows: &[RecordRow<'_>], local_name: String) -> RecordMatch {
        let pairs: Vec<String> = rows
            .iter()
            .filter(|row| row.addresses.is_ok())
            .map(|row| format!("{row}={}://{row}", self.scheme.as_str()))
            .collect();
        match InitialCluster::parse(&pairs.join(",")) {
            Ok(list) => RecordMatch::Complete(list, local_name),
            Err(refusal) => RecordMatch::Conflict(refusal.into()),
        }
    }

    fn row<'a>(&'a self, host: &'a str, port: u16, urls: &'a [Url]) -> RecordRow<'a> {
        let addresses = &self.hosts[&host.to_ascii_lowercase()];
        let same = |url: &&Url| url.port() == port && self.resolves_to_any(url, addresses);
        RecordRow { host, port, addresses, local_urls: urls.iter().filter(same).collect() }
    }

    fn resolves_to_any(&self, url: &Url, addresses: &Result<BTreeSet<IpAddr>, String>) -> bool {
        addresses.as_ref().is_ok_and(|remote| !remote.is_disjoint(&self.addresses_of(url)))
    }

    /// The addresses of one of this member's URLs.
    fn addresses_of(&self, url: &Url) -> BTreeSet<IpAddr> {
        match url.ip() {
            Some(ip) => BTreeSet::from([ip.to_canonical()]),
            None => match self.hosts.get(&url.canonical_host()) {
                Some(Ok(addresses)) => addresses.clone(),
                _ => BTreeSet::new(),
            },
        }
    }

    /// A diagnostic line: the record, its addresses, and whether it is this member or why not.
    fn line(&self, row: &RecordRow<'_>, urls: &[Url]) -> String {
        let addresses = match row.addresses {
            Ok(addresses) => join(addresses.iter()),
            Err(cause) => return format!("{row} → not resolved: {cause}"),
        };
        let verdict = match row.local_urls[..] {
            [] => self.mismatch_reason(row, urls),
            _ if row.local_urls.iter().any(|url| url.scheme() != self.scheme) => {
                format!("this member, but the record is for {}", self.scheme.as_str())
            }
            _ if row.local_urls.len() < urls.len() => {
                let rest = urls.iter().filter(|url| !row.local_urls.contains(url));
                format!("this member, but there is no record for {}", join(rest))
            }
            _ => "this member".into(),
        };
        format!("{row} → {addresses}: {verdict}")
    }

    fn mismatch_reason(&self, row: &RecordRow<'_>, urls: &[Url]) -> String {
        match urls.iter().find(|url| self.resolves_to_any(url, row.addresses)) {
            Some(url) => format!("not this member: the host of {url}, but another port"),
            None if urls.is_empty() => "found".into(),
            None => {
                let local = urls.iter().map(|url| match url.ip() {
                    Some(_) => url.to_string(),
                    None => format!("{url} ({})", join(self.addresses_of(url).iter())),
                });
                format!("not this member, which is at {}", join(local))
            }
        }
    }

    /// The URLs of this member whose host names do not resolve, with the causes.
    fn unresolved(&self, urls: &[Url]) -> impl Iterator<Item = String> {
        urls.iter().filter_map(|url| {
            let cause = self.hosts.get(&url.canonical_host())?.as_ref().err()?;
            Some(format!("{url} in -initial-advertise-peer-urls → not resolved: {cause}"))
        })
    }
}

impl core::fmt::Display for RecordRow<'_> {
    /// The provisional name, which is also the host and port in the URL.
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "{}:{}", self.host, self.port)
    }
}

fn join<T: core::fmt::Display>(parts: impl Iterator<Item = T>) -> String {
    parts.map(|part| part.to_string()).collect::<Vec<_>>().join(", ")
}

fn with_table(refusal: Refusal, table: &[String]) -> Refusal {
    table.iter().fold(refusal, Refusal::hint)
}

fn duplicate_records(name: &str, table: &[String]) -> Refusal {
    let refusal = Refusal::new(format!(
        "error setting up initial cluster: several SRV records point to {name}, but each record \
         stands for one member"
    ));
    with_table(refusal, table).hint("keep one record for each member")
}

fn scheme_mismatch(name: &str, url: &Url, scheme: Scheme, table: &[String]) -> Failure {
    let refusal = Refusal::new(format!(
        "error setting up initial cluster: {name} has different advertised URLs in the cluster and \
         advertised peer URLs list"
    ));
    let refusal = with_table(refusal, table);
    let records = match scheme {
        Scheme::Https => {
            "only the records under _etcd-server-ssl._tcp are used, and they are for https"
        }
        Scheme::Http => "there are records only under _etcd-server._tcp, and they are for http",
    };
    refusal
        .hint(format!("-initial-advertise-peer-urls has {url}; {records}"))
        .hint(format!("advertise and listen on {}://, or change the records", scheme.as_str()))
        .with_kind(FailureKind::InvalidList)
}
