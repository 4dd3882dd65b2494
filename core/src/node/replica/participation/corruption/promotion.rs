//! Promotes this member in a migrating cluster, once its hash has matched.
//!
//! etcd promotes no learner by itself. So a member that `quorate join` has added proposes its own
//! promotion. That needs no credentials, and so also works after a restart.

use serde::{Deserialize, Serialize};

use crate::base::corruption::CheckEvent;
use crate::base::note::Note;
use crate::base::retry::Retry;
use crate::base::time::Instant;
use crate::config::Config;
use crate::interface::Effects;
use crate::node::replica::context::Context;
use crate::node::replica::membership::promote::promotion_request;
use crate::raft::EntryKind;
use crate::state::entry::conf_change::ConfChange;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct SelfPromotion {
    /// Whether `quorate join` has started this process. Otherwise the operator promotes the member.
    is_automatic: bool,
    is_logged: bool,
    retry: Retry,
}

impl SelfPromotion {
    pub(super) fn new(config: &Config) -> Self {
        let retry = Retry::fixed(config.election_timeout * 2);
        Self { is_automatic: !config.endpoints.is_empty(), is_logged: false, retry }
    }

    pub(super) const fn deadline(&self) -> Option<Instant> {
        self.retry.deadline()
    }

    pub(super) fn advance(&mut self, cx: &mut Context, has_matched: bool, fx: &mut Effects<'_>) {
        let member = cx.owner.member;
        if !has_matched || !cx.state.cluster.members.get(&member).is_some_and(|it| it.learner) {
            return self.retry.cancel();
        }
        if !core::mem::replace(&mut self.is_logged, true) {
            let is_automatic = self.is_automatic;
            fx.log(Note::CorruptionCheck(CheckEvent::Promotable { member, is_automatic }));
        }
        if self.is_automatic && !self.retry.is_pausing(cx.now) {
            // All members reject a second promotion alike, so a retry is harmless.
            let change =
                ConfChange { node: member, ..promotion_request(cx.next_request_id(), member) };
            cx.propose_entry(EntryKind::ConfChange, change.encode());
            self.retry.schedule(cx.now);
        }
    }
}
