//! The flags of a member with `-auto-join`.

use quorate_core::config::Settings;
use serde::{Deserialize, Serialize};

use super::peer_url;
use crate::options::Options;

/// The flag in which a process differs from the member whose peer URL it advertises.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum WrongFlag {
    /// `-initial-cluster-token`
    Token,
    /// `-name`
    Name,
}

/// What an orchestrator puts on the command line of a pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PodFlags {
    /// The number of hosts in `-initial-cluster`.
    pub(crate) listed: usize,
    /// Whether `-initial-cluster-state` is `existing`.
    pub(crate) is_existing: bool,
    pub(crate) wrong: Option<WrongFlag>,
}

impl PodFlags {
    /// Changes the flags of a founder into those of this pod.
    pub(super) fn apply(self, founder: Settings, options: &Options) -> Settings {
        let mut settings = founder.flag("auto-join", "true");
        if options.srv == 0 {
            let list = (0..self.listed).map(|host| format!("m{host}={}", peer_url(options, host)));
            settings = settings.flag("initial-cluster", Vec::from_iter(list).join(","));
        }
        if self.is_existing {
            settings = settings.flag("initial-cluster-state", "existing");
        }
        match self.wrong {
            Some(WrongFlag::Token) => settings.flag("initial-cluster-token", "other"),
            Some(WrongFlag::Name) => settings.flag("name", "stranger"),
            None => settings,
        }
    }
}
