//! What a member tells its leader about its wish and its ability to lead, in `GET /version`.
//!
//! The header `X-Quorate-Election-Timeout` must stay unused. A leader of 0.5 or 0.6 polls even a peer
//! that refuses it, and renews leases without a quorum if all its peers send that header.

use alloc::collections::BTreeSet;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::members::parse_links;
use crate::base::http::CallResponse;
use crate::base::id::MemberId;

/// The default of `-leader-priority`, and the priority of releases without that flag.
pub(crate) const DEFAULT_PRIORITY: u64 = 1;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Candidacy {
    /// `-leader-priority`; `None` for etcd and for releases without that flag.
    pub(crate) priority: Option<u64>,
    /// Whether the member is healthy.
    pub(crate) is_fit: bool,
    /// The peers with which it lacks a stream in one direction or both.
    pub(crate) unreached: BTreeSet<MemberId>,
}

impl Candidacy {
    pub(crate) fn priority(&self) -> u64 {
        self.priority.unwrap_or(DEFAULT_PRIORITY)
    }

    pub(crate) fn headers(self) -> [(&'static str, String); 3] {
        let unreached = Vec::from_iter(self.unreached.iter().map(MemberId::to_string));
        [
            ("X-Quorate-Priority", self.priority().to_string()),
            ("X-Quorate-Fit", self.is_fit.to_string()),
            ("X-Quorate-Unreached", unreached.join(",")),
        ]
    }

    pub(crate) fn read(response: &CallResponse) -> Self {
        Self {
            priority: response.header("x-quorate-priority").and_then(|text| text.parse().ok()),
            is_fit: response.header("x-quorate-fit") != Some("false"),
            unreached: response.header("x-quorate-unreached").map(parse_links).unwrap_or_default(),
        }
    }
}
