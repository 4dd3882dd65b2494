//! `-auto-join`: a member without data asks the cluster for a place.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::refusals::flag_error;
use super::{Config, Settings};
use crate::base::error::Refusal;
use crate::base::member::Member;
use crate::base::time::Duration;
use crate::base::url::Url;
use crate::state::cluster::list::InitialCluster;

/// The silence after which a member may be succeeded, by the name of its successor.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct SuccessionWaits {
    pub(crate) same_name: Duration,
    pub(crate) new_name: Duration,
}

impl SuccessionWaits {
    /// The wait of a successor with this `name`.
    pub(crate) fn before_succeeding(self, old: &Member, name: &str) -> Duration {
        plant!(SucceedAtOnce, return Duration::ZERO);
        if old.name == name { self.same_name } else { self.new_name }
    }
}

impl Config {
    /// The cluster token, if `-auto-join` is set.
    pub(crate) fn auto_join_token(&self) -> Option<String> {
        self.stated_token().filter(|_| self.bootstrap_flags.auto_joins)
    }

    /// How long a member must be silent before another process succeeds it.
    pub(crate) fn succession_waits(&self) -> SuccessionWaits {
        let new_name = self.role.auto_replace_after.max(self.election_timeout);
        SuccessionWaits { new_name, same_name: (new_name / 10).max(self.election_timeout) }
    }

    /// The peer URLs that the flags give this member, itself or in its list. A restart needs none, and
    /// ignores malformed ones.
    pub(crate) fn flagged_peer_urls(&self) -> Option<Vec<Url>> {
        let bootstrap = self.bootstrap().ok()?;
        let is_given = |flag| self.bootstrap_flags.given.non_empty(flag).is_some();
        if is_given("initial-advertise-peer-urls") || is_given("peer-addr") {
            return Some(bootstrap.advertise_peer_urls);
        }
        let list = InitialCluster::parse(self.given_initial_cluster()?).ok()?;
        list.urls(&self.name).map(Vec::from)
    }

    /// The cluster token, unless the flags leave it open. Without `-auto-join`, a member that has joined
    /// or restarted needs none, so the default says nothing about its cluster.
    pub(crate) fn stated_token(&self) -> Option<String> {
        self.bootstrap_flags.stated_token.clone()
    }
}

/// Refuses the bootstrap flags with which an empty member would not ask its peers first.
pub(super) fn check(settings: &Settings) -> Result<(), Refusal> {
    let is_majority = settings.value("initial-cluster-form") == "majority";
    let mut services = ["discovery", "discovery-endpoints"].into_iter();
    let conflict = services.find(|flag| settings.given(flag).is_some());
    match conflict.or_else(|| is_majority.then_some("initial-cluster-form majority")) {
        Some(flag) if settings.is_on("auto-join") => {
            Err(flag_error(&format!("-auto-join cannot be combined with -{flag}"))
                .hint(
                    "a member without data must ask all initial members whether the cluster exists",
                )
                .hint(format!(
                    "remove -{flag}, and list them in -initial-cluster or -discovery-srv"
                )))
        }
        _ => Ok(()),
    }
}
