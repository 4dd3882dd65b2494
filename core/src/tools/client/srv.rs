//! Finds the members of a cluster by the SRV records of their domain, as `etcdctl` does.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use crate::base::dns::SrvRecord;
use crate::base::url::Scheme;

/// The SRV names to look up, each with the URL scheme of its records. `name` selects one of several
/// clusters in the domain, and may be empty.
pub fn names(domain: &str, name: &str) -> [(Scheme, String); 2] {
    let suffix = if name.is_empty() { String::new() } else { format!("-{name}") };
    [
        (Scheme::Https, format!("_etcd-client-ssl{suffix}._tcp.{domain}")),
        (Scheme::Http, format!("_etcd-client{suffix}._tcp.{domain}")),
    ]
}

/// The client URLs in the records of one name, by priority.
pub fn urls(scheme: Scheme, mut services: Vec<SrvRecord>) -> Vec<String> {
    services.sort_by(|one, other| {
        (one.priority, other.weight, &one.target).cmp(&(other.priority, one.weight, &other.target))
    });
    // An empty target means that the service is not available.
    let available = services.iter().filter(|service| !service.target.is_empty());
    available
        .map(|SrvRecord { target, port, .. }| format!("{}://{target}:{port}", scheme.as_str()))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_become_urls_by_priority() {
        let [secure, plain] = names("example.com", "");
        assert_eq!(secure, (Scheme::Https, "_etcd-client-ssl._tcp.example.com".into()));
        assert_eq!(plain, (Scheme::Http, "_etcd-client._tcp.example.com".into()));
        assert_eq!(names("example.com", "blue")[0].1, "_etcd-client-ssl-blue._tcp.example.com");
        let service = |target: &str, priority, weight| SrvRecord {
            target: target.into(),
            port: 2379,
            priority,
            weight,
        };
        let services =
            [service("c", 2, 9), service("b", 1, 0), service("a", 1, 5), service("", 0, 0)];
        let urls = urls(Scheme::Https, services.into());
        assert_eq!(urls, ["https://a:2379", "https://b:2379", "https://c:2379"]);
    }
}
