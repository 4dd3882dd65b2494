//! `-auto-join`: a member without data asks the cluster for a place.

use alloc::format;
use alloc::string::String;

use super::refusals::flag_error;
use super::{Config, Settings};
use crate::base::error::Refusal;

impl Config {
    /// The cluster token, if `-auto-join` is set.
    pub(crate) fn auto_join_token(&self) -> Option<String> {
        self.stated_token().filter(|_| self.bootstrap_flags.auto_joins)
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
