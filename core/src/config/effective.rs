//! Computes the effective value of each flag, for validation and for `-print-config`.
//!
//! A value is given, translated from a flag of etcd 0.4, derived from another flag, or the default.

use alloc::borrow::ToOwned as _;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::settings::check_name;
use super::{Settings, ValueSource, flags, grammar};
use crate::base::time::Duration;
use crate::base::url::Url;

/// Where a value comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    /// The command line.
    Flag,
    /// The environment.
    Environment,
    /// This line of the configuration file.
    File {
        /// Counted from 1.
        line: usize,
    },
    /// The default.
    Default,
    /// The value is derived from that of this flag.
    Derived(&'static str),
}

/// The flags of etcd 2.0, each with its equivalent in 0.4. The optional second 0.4 flag supplies
/// only the port: as in 2.0, a member listens on its advertised port unless a flag says otherwise.
pub(super) const LEGACY_FLAGS: [(&str, &str, Option<&str>); 4] = [
    ("initial-advertise-peer-urls", "peer-addr", None),
    ("advertise-client-urls", "addr", None),
    ("listen-peer-urls", "peer-bind-addr", Some("peer-addr")),
    ("listen-client-urls", "bind-addr", Some("addr")),
];

impl Settings {
    /// The effective value, and where it comes from.
    pub fn effective(&self, flag: &str) -> (String, Origin) {
        match self.given_as(flag).filter(|_| self.former_name_in_use(flag).is_none()) {
            Some(given) => {
                let origin = match given.source {
                    ValueSource::Flag => Origin::Flag,
                    ValueSource::Environment => Origin::Environment,
                    ValueSource::File { line } => Origin::File { line },
                };
                (given.text.clone(), origin)
            }
            None => self.implicit_value(flag),
        }
    }

    pub(super) fn value(&self, flag: &str) -> String {
        check_name(flag);
        self.effective(flag).0
    }

    /// The effective value of a boolean flag.
    pub(super) fn is_on(&self, flag: &str) -> bool {
        grammar::boolean(&self.value(flag)).unwrap_or_default()
    }

    /// The effective value of a numeric flag; 0 if it is empty or invalid.
    pub(super) fn number(&self, flag: &str) -> u64 {
        grammar::number(&self.value(flag)).unwrap_or_default()
    }

    pub(super) fn count(&self, flag: &str) -> usize {
        usize::try_from(self.number(flag)).unwrap_or(usize::MAX)
    }

    pub(super) fn millis(&self, flag: &str) -> Duration {
        Duration::from_millis(self.number(flag))
    }

    /// The effective value as URLs, with their passwords; none if it is invalid.
    pub(super) fn urls(&self, flag: &str) -> Vec<Url> {
        grammar::urls(&self.expose(flag)).unwrap_or_default()
    }

    /// The effective value of a Go duration; zero if it is empty or invalid.
    pub(super) fn duration(&self, flag: &str) -> Duration {
        grammar::duration(&self.value(flag)).unwrap_or_default()
    }

    /// The value of a flag that was not given.
    fn implicit_value(&self, flag: &str) -> (String, Origin) {
        if let Some(former) = self.former_name_in_use(flag) {
            return (self.value(former), Origin::Derived(former));
        }
        if let Some(from_legacy) = self.legacy(flag) {
            return from_legacy;
        }
        let is_given = |flag| self.given(flag).is_some();
        match flag {
            "data-dir" => (self.default_data_dir(), Origin::Derived("name")),
            "log-format" if self.text("logger") == Some("zap") => {
                ("json".to_owned(), Origin::Derived("logger"))
            }
            "log-outputs" if is_given("log-output") => {
                (self.value("log-output"), Origin::Derived("log-output"))
            }
            // In etcd, `-max-request-bytes` limits only v3 requests. So it may raise this limit,
            // but not lower it: requests that etcd accepts by default must be accepted here.
            "max-body-bytes"
                if self.number("max-request-bytes")
                    > grammar::number(flags::get(flag).default).unwrap_or_default() =>
            {
                (self.value("max-request-bytes"), Origin::Derived("max-request-bytes"))
            }
            // The releases of etcd with v3 discovery have no proxy.
            "discovery-fallback" if is_given("discovery-endpoints") => {
                ("exit".to_owned(), Origin::Derived("discovery-endpoints"))
            }
            "initial-cluster"
                if ["discovery", "discovery-endpoints", "discovery-srv"]
                    .into_iter()
                    .any(is_given) =>
            {
                (String::new(), Origin::Default)
            }
            "initial-cluster" => {
                (self.single_member_list(), Origin::Derived("initial-advertise-peer-urls"))
            }
            _ => (flags::find(flag).map_or("", |it| it.default).to_owned(), Origin::Default),
        }
    }

    /// The value that a given flag of etcd 0.4 implies for `flag`.
    fn legacy(&self, flag: &str) -> Option<(String, Origin)> {
        let (_, whole, port) = LEGACY_FLAGS.into_iter().find(|(new, ..)| *new == flag)?;
        // An address of 0.4 has no scheme. It uses TLS if its port has a certificate.
        let certificate = if flag.contains("peer") { "peer-cert-file" } else { "cert-file" };
        let scheme = if self.non_empty(certificate).is_some() { "https" } else { "http" };
        if let Some(address) = self.text(whole) {
            return Some((format!("{scheme}://{address}"), Origin::Derived(whole)));
        }
        let advertised = port?;
        let url = grammar::address(self.text(advertised)?).ok()?;
        Some((format!("{scheme}://:{}", url.port()), Origin::Derived(advertised)))
    }

    /// The member list of a single-member cluster.
    fn single_member_list(&self) -> String {
        let name = self.value("name");
        let urls = self.value("initial-advertise-peer-urls");
        let mut urls: Vec<&str> = urls.split(',').map(str::trim).collect();
        urls.sort_unstable();
        let pairs: Vec<String> = urls.iter().map(|url| format!("{name}={url}")).collect();
        pairs.join(",")
    }
}
