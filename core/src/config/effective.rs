//! The effective value of each flag, and where it comes from.
//!
//! A value was given, stands for a given flag of 0.4, follows from another flag, or is the default.
//! The checks and `-print-config` find it in the same way.

use alloc::borrow::ToOwned as _;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::{Settings, ValueSource, flags, grammar};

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
    /// It follows from the value of this flag.
    Derived(&'static str),
}

/// The flags of 2.0, each with the flag of 0.4 that stands for it. The second flag of 0.4, if there
/// is one, gives only the port: as in 2.0, a member also listens on an address that is only
/// advertised, unless a flag says where to listen.
pub(super) const LEGACY_FLAGS: [(&str, &str, Option<&str>); 4] = [
    ("initial-advertise-peer-urls", "peer-addr", None),
    ("advertise-client-urls", "addr", None),
    ("listen-peer-urls", "peer-bind-addr", Some("peer-addr")),
    ("listen-client-urls", "bind-addr", Some("addr")),
];

impl Settings {
    /// The effective value, and where it comes from.
    pub fn effective(&self, flag: &str) -> (String, Origin) {
        match self.given(flag) {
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

    /// The effective value.
    pub(super) fn value(&self, flag: &str) -> String {
        self.effective(flag).0
    }

    /// Whether a boolean flag is on.
    pub(super) fn is_on(&self, flag: &str) -> bool {
        grammar::boolean(&self.value(flag)).unwrap_or_default()
    }

    /// The value of a flag that was not given.
    fn implicit_value(&self, flag: &str) -> (String, Origin) {
        if let Some(from_legacy) = self.legacy(flag) {
            return from_legacy;
        }
        match flag {
            "data-dir" => (format!("{}.quorate", self.value("name")), Origin::Derived("name")),
            "log-format" if self.text("logger") == Some("zap") => {
                ("json".to_owned(), Origin::Derived("logger"))
            }
            "log-outputs" if self.given("log-output").is_some() => {
                (self.value("log-output"), Origin::Derived("log-output"))
            }
            "max-body-bytes" => self.body_bytes(),
            "initial-cluster" if self.uses_discovery() => (String::new(), Origin::Default),
            "initial-cluster" => {
                (self.single_member_list(), Origin::Derived("initial-advertise-peer-urls"))
            }
            _ => {
                let default = flags::find(flag).map_or("", |flag| flag.default);
                (default.to_owned(), Origin::Default)
            }
        }
    }

    /// In etcd, `-max-request-bytes` limits only the v3 API. So it may raise the limit here, but
    /// not lower it: requests that etcd accepts by default must be accepted here.
    fn body_bytes(&self) -> (String, Origin) {
        let default = flags::find("max-body-bytes").map_or("", |flag| flag.default);
        let number = |text: &str| grammar::number(text).unwrap_or_default();
        match self.text("max-request-bytes") {
            Some(raised) if number(raised) > number(default) => {
                (raised.to_owned(), Origin::Derived("max-request-bytes"))
            }
            _ => (default.to_owned(), Origin::Default),
        }
    }

    fn legacy(&self, flag: &str) -> Option<(String, Origin)> {
        let (_, whole, port) = LEGACY_FLAGS.into_iter().find(|(new, ..)| *new == flag)?;
        let scheme = self.legacy_scheme(flag);
        if let Some(address) = self.text(whole) {
            return Some((format!("{scheme}://{address}"), Origin::Derived(whole)));
        }
        let advertised = port?;
        let url = grammar::address(self.text(advertised)?).ok()?;
        Some((format!("{scheme}://:{}", url.port()), Origin::Derived(advertised)))
    }

    /// The scheme for an address of 0.4, which has none: https if that side has a certificate.
    fn legacy_scheme(&self, flag: &str) -> &'static str {
        let certificate = if flag.contains("peer") { "peer-cert-file" } else { "cert-file" };
        let given = self.text(certificate).is_some_and(|file| !file.is_empty());
        if given { "https" } else { "http" }
    }

    /// Whether the list of members comes from somewhere else.
    fn uses_discovery(&self) -> bool {
        ["discovery", "discovery-srv"].iter().any(|flag| self.given(flag).is_some())
    }

    /// The list of a cluster that consists of this member alone.
    fn single_member_list(&self) -> String {
        let (name, urls) = (self.value("name"), self.value("initial-advertise-peer-urls"));
        let mut urls: Vec<&str> = urls.split(',').map(str::trim).collect();
        urls.sort_unstable();
        let pairs: Vec<String> = urls.iter().map(|url| format!("{name}={url}")).collect();
        pairs.join(",")
    }
}
