//! Parses `/etc/resolv.conf` as the system resolver does (resolv.conf(5), glibc's `res_init`).
//!
//! The system resolver has no API for SRV records, so Quorate sends those queries itself, with the
//! machine's name servers and search domains. Like glibc, the parser ignores invalid lines.
//! Like Go, and so like etcd, it also accepts indented lines and CRLF.

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;
use core::net::{IpAddr, Ipv4Addr};
use core::str::SplitAsciiWhitespace;

use crate::base::time::Duration;

// glibc's limits. It ignores further name servers, and clamps larger values.
const MAX_SERVERS: usize = 3;
const MAX_NDOTS: usize = 15;
const MAX_TIMEOUT_SECS: u64 = 30;
const MAX_ATTEMPTS: usize = 5;
/// The longest name in DNS, in characters.
const MAX_NAME_LEN: usize = 253;

/// The resolver configuration of this machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResolvConf {
    /// The name servers, in the order in which they are queried; at least one.
    pub servers: Vec<NameServer>,
    /// The search domains for relative names, without trailing dots.
    pub search: Vec<String>,
    /// `ndots`: a name with at least this many dots is first tried without a search domain.
    pub dots: usize,
    /// The timeout for each server, if the file sets one.
    pub timeout: Option<Duration>,
    /// The number of attempts, if the file sets one.
    pub attempts: Option<usize>,
    /// `options use-vc`
    pub is_tcp_only: bool,
    /// Whether a directive is indented or ends in CRLF. Go reads such a line and glibc does not, so
    /// etcd may find an address that the system's resolver misses.
    pub is_misread_by_glibc: bool,
}

/// A name server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NameServer {
    /// The IP address.
    pub address: IpAddr,
    /// The name or number of the interface through which a link-local address is reached.
    pub zone: Option<String>,
}

impl ResolvConf {
    /// Parses the content of the file; pass an empty text if there is no file. The domain of
    /// `host_name`, the machine's name, is the default search domain.
    pub fn read(text: &str, host_name: &str) -> Self {
        let domain = host_name.split_once('.').and_then(|(_, domain)| parse_domain(domain));
        let is_untidy = |line: &&str| line.starts_with([' ', '\t']) || line.ends_with('\r');
        let mut conf = Self {
            servers: Vec::new(),
            search: Vec::from_iter(domain),
            dots: 1,
            timeout: None,
            attempts: None,
            is_tcp_only: false,
            is_misread_by_glibc: text.split('\n').filter(is_untidy).flat_map(directives).count()
                > 0,
        };
        for (keyword, mut values) in directives(text) {
            match keyword {
                "nameserver" if conf.servers.len() < MAX_SERVERS => {
                    conf.servers.extend(values.next().and_then(parse_server));
                }
                // If there are several lines, the last one wins.
                "domain" => conf.search = values.take(1).filter_map(parse_domain).collect(),
                "search" => conf.search = values.filter_map(parse_domain).collect(),
                "options" => conf.apply_options(values),
                _ => {}
            }
        }
        if conf.servers.is_empty() {
            conf.servers.push(NameServer { address: Ipv4Addr::LOCALHOST.into(), zone: None });
        }
        conf
    }

    fn apply_options(&mut self, options: SplitAsciiWhitespace<'_>) {
        for option in options {
            let (name, value) = option.split_once(':').unwrap_or((option, ""));
            match (name, value.parse::<usize>()) {
                ("ndots", Ok(dots)) => self.dots = dots.min(MAX_NDOTS),
                ("timeout", Ok(seconds)) => {
                    let seconds = (seconds as u64).clamp(1, MAX_TIMEOUT_SECS);
                    self.timeout = Some(Duration::from_secs(seconds));
                }
                ("use-vc", _) => self.is_tcp_only = true,
                ("attempts", Ok(count)) => self.attempts = Some(count.clamp(1, MAX_ATTEMPTS)),
                _ => {}
            }
        }
    }

    /// Returns the fully qualified names to query for `name`, in order. A name with a trailing dot
    /// is already fully qualified.
    pub fn names(&self, name: &str) -> Vec<String> {
        if name.ends_with('.') {
            return Vec::from([name.to_string()]);
        }
        let mut names: Vec<String> =
            self.search.iter().map(|domain| format!("{name}.{domain}.")).collect();
        let at = if name.matches('.').count() >= self.dots { 0 } else { names.len() };
        names.insert(at, format!("{name}."));
        names.retain(|name| name.len() <= MAX_NAME_LEN + 1);
        names
    }
}

/// Returns the keyword and the values of each line, without comments.
fn directives(text: &str) -> impl Iterator<Item = (&str, SplitAsciiWhitespace<'_>)> {
    text.lines().filter_map(|line| {
        let (keyword, values) =
            line.split(['#', ';']).next()?.trim_start().split_once([' ', '\t'])?;
        Some((keyword, values.split_ascii_whitespace()))
    })
}

fn parse_server(text: &str) -> Option<NameServer> {
    let (address, zone) = match text.split_once('%') {
        Some((address, zone)) => (address, Some(zone.to_string())),
        None => (text, None),
    };
    Some(NameServer { address: address.parse().ok()?, zone })
}

/// Strips trailing dots. Returns `None` for the root domain, which systemd-resolved writes.
fn parse_domain(text: &str) -> Option<String> {
    let text = text.trim_end_matches('.');
    (!text.is_empty()).then(|| text.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn servers(text: &str) -> Vec<String> {
        let to_text = |server: &NameServer| match &server.zone {
            Some(zone) => format!("{}%{zone}", server.address),
            None => server.address.to_string(),
        };
        ResolvConf::read(text, "").servers.iter().map(to_text).collect()
    }

    #[test]
    fn name_server_defaults_to_localhost() {
        for text in
            ["", "\n", "search corp.example\n", "nameserver\nnameserver x\n# nameserver 9.9.9.9"]
        {
            assert_eq!(servers(text), ["127.0.0.1"], "{text:?}");
        }
    }

    #[test]
    fn only_first_three_name_servers_are_used() {
        let text = "; by hand\nnameserver 10.0.0.1 # old\nnameserver\tfe80::1%eth0\n nameserver \
                    10.0.0.2;new\nnameserver 10.0.0.3\r\n";
        assert_eq!(servers(text), ["10.0.0.1", "fe80::1%eth0", "10.0.0.2"]);
    }

    #[test]
    fn last_search_list_wins() {
        let search = |text: &str, host: &str| ResolvConf::read(text, host).search;
        assert_eq!(
            search("domain a.example\nsearch b.example. c.example\n", "n1.d"),
            ["b.example", "c.example"]
        );
        assert_eq!(search("search b.example\ndomain a.example x\n", ""), ["a.example"]);
        assert_eq!(search("search .\n", "n1.corp.example"), [""; 0]);
        assert_eq!(search("", "n1.corp.example"), ["corp.example"]);
        assert_eq!(search("search my_site # from DHCP\r\n", ""), ["my_site"]);
        assert_eq!(search("", "n1"), [""; 0]);
    }

    #[test]
    fn unknown_options_are_ignored_and_values_are_clamped() {
        let text = "options edns0 trust-ad no-aaaa ndots:x timeout:100 attempts:0 rotate\n";
        let conf = ResolvConf::read(text, "");
        assert_eq!(conf.dots, 1);
        assert_eq!((conf.timeout, conf.attempts), (Some(Duration::from_secs(30)), Some(1)));
        assert_eq!(ResolvConf::read("options ndots:5\noptions ndots:99", "").dots, 15);
    }

    #[test]
    fn relative_names_are_expanded_with_search_domains() {
        let names = |text: &str, name: &str| ResolvConf::read(text, "").names(name);
        let search = "search a.example b.example\n";
        let service = "_etcd-server._tcp.db";
        let expected = ["", ".a.example", ".b.example"].map(|tail| format!("{service}{tail}."));
        assert_eq!(names(search, service), expected);
        let many_dots = format!("{search}options ndots:5\n");
        let [whole, a, b] = expected;
        assert_eq!(names(&many_dots, service), [a, b, whole]);
        assert_eq!(names(search, "db.example."), ["db.example."]);
        let long = "a.".repeat(125) + "b";
        assert_eq!(names(search, &long).len(), 1, "names that are too long for DNS are skipped");
    }

    #[test]
    fn tcp_and_untidy_lines_are_recognized_outside_comments() {
        for (text, expected) in [
            ("options edns0 use-vc\n", (true, false)),
            ("options edns0 # use-vc\n  # indented\r\n \nsearch use-vc", (false, false)),
            ("options use-vc\r\n", (true, true)),
            ("\tnameserver 10.0.0.1\n", (false, true)),
        ] {
            let conf = ResolvConf::read(text, "");
            assert_eq!((conf.is_tcp_only, conf.is_misread_by_glibc), expected, "{text:?}");
        }
    }
}
