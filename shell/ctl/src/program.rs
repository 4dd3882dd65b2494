//! The names under which the client runs. Its help, hints and version repeat the name.

use quorate_core::state::cluster::version::ETCD_RELEASE;

/// The name under which the client was called.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum ProgramName {
    /// `quorate`, whose client commands always use v3.
    Quorate,
    /// `quorate ctl`.
    #[default]
    QuorateCtl,
    /// `etcdctl`, a link to the binary. Like etcdctl, it uses v3 unless `ETCDCTL_API` is 2.
    Etcdctl,
    /// `etcdutl`, a link to the binary. It always uses v3.
    Etcdutl,
}

impl ProgramName {
    /// Returns the words before the command.
    pub(crate) const fn as_str(self) -> &'static str {
        match self {
            Self::Quorate => "quorate",
            Self::QuorateCtl => "quorate ctl",
            Self::Etcdctl => "etcdctl",
            Self::Etcdutl => "etcdutl",
        }
    }

    /// Whether it stands in for one of etcd's tools, in the release that the members report.
    pub(crate) const fn is_of_etcd(self) -> bool {
        matches!(self, Self::Etcdctl | Self::Etcdutl)
    }

    /// Returns the words that select v3, for a hint after a command of the v2 syntax.
    pub(crate) const fn with_v3(self) -> &'static str {
        if self.is_of_etcd() { "ETCDCTL_API=3 etcdctl" } else { "quorate" }
    }

    /// Returns the output of `version`. Scripts compare the number with those of etcd's releases.
    pub(crate) fn version(self, api: &str) -> String {
        let release = if self.is_of_etcd() {
            ETCD_RELEASE.to_string()
        } else {
            env!("CARGO_PKG_VERSION").to_owned()
        };
        format!("{} version: {release}\nAPI version: {api}\n", self.as_str())
    }
}
