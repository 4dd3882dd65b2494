//! The cipher suites that `-cipher-suites` accepts, under Go's names as in etcd.
//!
//! As in etcd, only TLS 1.2 suites are configurable; TLS 1.3 suites are always enabled.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use SuiteSupport::{Always, Chosen, Never};

/// A cipher suite that has a name in etcd.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CipherSuite {
    /// The name in Go. It is also IANA's name, except for two older spellings.
    pub name: &'static str,
    /// The IANA code of the suite.
    pub id: u16,
    /// Whether Quorate supports the suite.
    pub standing: SuiteSupport,
}

/// Whether Quorate supports a cipher suite.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SuiteSupport {
    /// A TLS 1.3 suite, which is always enabled.
    Always,
    /// A TLS 1.2 suite, which is enabled by default or if `-cipher-suites` lists it.
    Chosen,
    /// Never enabled: the suite lacks forward secrecy, or uses a broken cipher or mode.
    Never,
}

const SUITES: [(&str, u16, SuiteSupport); 27] = [
    ("TLS_AES_128_GCM_SHA256", 0x1301, Always),
    ("TLS_AES_256_GCM_SHA384", 0x1302, Always),
    ("TLS_CHACHA20_POLY1305_SHA256", 0x1303, Always),
    ("TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256", 0xc02b, Chosen),
    ("TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384", 0xc02c, Chosen),
    ("TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256", 0xc02f, Chosen),
    ("TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384", 0xc030, Chosen),
    ("TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256", 0xcca8, Chosen),
    ("TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256", 0xcca9, Chosen),
    ("TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305", 0xcca8, Chosen),
    ("TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305", 0xcca9, Chosen),
    ("TLS_RSA_WITH_RC4_128_SHA", 0x0005, Never),
    ("TLS_RSA_WITH_3DES_EDE_CBC_SHA", 0x000a, Never),
    ("TLS_RSA_WITH_AES_128_CBC_SHA", 0x002f, Never),
    ("TLS_RSA_WITH_AES_256_CBC_SHA", 0x0035, Never),
    ("TLS_RSA_WITH_AES_128_CBC_SHA256", 0x003c, Never),
    ("TLS_RSA_WITH_AES_128_GCM_SHA256", 0x009c, Never),
    ("TLS_RSA_WITH_AES_256_GCM_SHA384", 0x009d, Never),
    ("TLS_ECDHE_ECDSA_WITH_RC4_128_SHA", 0xc007, Never),
    ("TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA", 0xc009, Never),
    ("TLS_ECDHE_ECDSA_WITH_AES_256_CBC_SHA", 0xc00a, Never),
    ("TLS_ECDHE_RSA_WITH_RC4_128_SHA", 0xc011, Never),
    ("TLS_ECDHE_RSA_WITH_3DES_EDE_CBC_SHA", 0xc012, Never),
    ("TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA", 0xc013, Never),
    ("TLS_ECDHE_RSA_WITH_AES_256_CBC_SHA", 0xc014, Never),
    ("TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA256", 0xc023, Never),
    ("TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA256", 0xc027, Never),
];

/// A version of TLS.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum TlsVersion {
    /// TLS 1.2
    Tls12,
    /// TLS 1.3
    Tls13,
}

/// The TLS versions and cipher suites that a handshake may negotiate.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CipherSuites {
    /// `-cipher-suites`, in the order of preference; empty for the defaults.
    listed: Vec<CipherSuite>,
    /// The only version that is allowed, if the flags exclude the other.
    version: Option<TlsVersion>,
}

impl CipherSuites {
    /// Parses suite names. An unknown name is rejected with etcd's message.
    pub(crate) fn parse<'a>(names: impl Iterator<Item = &'a str>) -> Result<Self, String> {
        let find = |name: &str| {
            let found = SUITES.iter().find(|(known, ..)| *known == name);
            found.map(|&(name, id, standing)| CipherSuite { name, id, standing })
        };
        names
            .map(|name| find(name).ok_or_else(|| format!("unexpected TLS cipher suite {name:?}")))
            .collect::<Result<_, _>>()
            .map(|listed| Self { listed, version: None })
    }

    pub(crate) fn with_only_version(self, version: TlsVersion) -> Self {
        Self { version: Some(version), ..self }
    }

    /// Whether a version of TLS may be used.
    pub fn allows(&self, version: TlsVersion) -> bool {
        self.version.is_none_or(|only| only == version)
    }

    /// Whether any TLS 1.2 suite is enabled.
    pub(crate) fn has_tls_1_2(&self) -> bool {
        self.is_empty() || self.listed.iter().any(|suite| suite.standing == Chosen)
    }

    /// Whether the default suites apply.
    pub const fn is_empty(&self) -> bool {
        self.listed.is_empty()
    }

    /// The rank of a suite, lowest first; `None` if it is disabled. TLS 1.3 suites come first.
    pub fn rank(&self, id: u16) -> Option<usize> {
        if id >> 8 == 0x13 {
            return Some(0);
        }
        let position =
            self.listed.iter().position(|suite| suite.id == id && suite.standing == Chosen);
        position.map(|position| position + 1)
    }

    /// The names of the suites that `-cipher-suites` lists, but that Quorate never enables.
    pub fn refused(&self) -> impl Iterator<Item = &'static str> {
        self.listed.iter().filter(|suite| suite.standing == Never).map(|suite| suite.name)
    }

    /// The names of the configurable suites.
    pub(crate) fn configurable_names() -> impl Iterator<Item = &'static str> {
        SUITES.iter().filter(|(.., standing)| *standing == Chosen).map(|(name, ..)| *name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(names: &str) -> Result<CipherSuites, String> {
        CipherSuites::parse(names.split(','))
    }

    #[test]
    fn suites_rank_in_listed_order_after_tls_1_3() {
        let suites = parse(
            "TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384,TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305,\
             TLS_RSA_WITH_AES_128_CBC_SHA",
        )
        .unwrap();
        let ranks = [0xc030, 0xcca8, 0xc02f, 0x002f, 0x1301].map(|id| suites.rank(id));
        assert_eq!(ranks, [Some(1), Some(2), None, None, Some(0)]);
        assert_eq!(suites.refused().collect::<Vec<_>>(), ["TLS_RSA_WITH_AES_128_CBC_SHA"]);
    }

    #[test]
    fn unknown_suite_is_rejected_with_etcd_message() {
        let error = parse("ECDHE-RSA-AES128-GCM-SHA256").unwrap_err();
        assert_eq!(error, "unexpected TLS cipher suite \"ECDHE-RSA-AES128-GCM-SHA256\"");
    }
}
