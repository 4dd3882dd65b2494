//! `-auto-join`, and the second start of a member whose data has become useless.

use alloc::format;
use alloc::string::String;

use super::refusals::flag_error;
use super::{Config, Settings};
use crate::base::error::Refusal;

/// Holds the [`RejoinCause`] among the kept flags, so that a recording has it. No user can set it.
const REJOIN_KEY: &str = "rejoin-cause";

/// Why a member cannot continue with its data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RejoinCause {
    Removed,
    Damaged,
}

impl Config {
    /// The cluster token, if `-auto-join` is set.
    pub(crate) fn auto_join_token(&self) -> Option<String> {
        let settings = &self.first_start;
        settings.is_on("auto-join").then(|| settings.value("initial-cluster-token"))
    }

    pub(crate) fn rejoin_cause(&self) -> Option<RejoinCause> {
        let (_, given) = self.first_start.iter().find(|(key, _)| *key == REJOIN_KEY)?;
        Some(if given.text == "removed" { RejoinCause::Removed } else { RejoinCause::Damaged })
    }

    pub(crate) fn with_rejoin_cause(mut self, cause: RejoinCause) -> Self {
        let text = if cause == RejoinCause::Removed { "removed" } else { "damaged" };
        self.first_start = self.first_start.flag(REJOIN_KEY, text);
        self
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
