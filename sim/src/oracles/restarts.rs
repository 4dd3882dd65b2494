//! A restarted member responds to no client before it has loaded its members and users.
//!
//! `MemberList` and `Status` need no quorum, so they are the first requests that a member serves.

use std::collections::BTreeSet;

use quorate_core::api::readiness::CallNeeds;
use quorate_core::api::v3::RpcMethod;
use quorate_core::base::note::Note;
use quorate_core::interface::View;

use super::Violation;

const NAME: &str = "restarts";

#[derive(Debug, Default)]
pub(super) struct Restarts {
    /// The hosts whose current process has served a view without members. That is correct while a
    /// new member waits for a discovery service.
    served_empty: BTreeSet<usize>,
}

impl Restarts {
    pub(super) fn on_start(&mut self, node: usize) {
        self.served_empty.remove(&node);
    }

    pub(super) fn on_publish(&mut self, node: usize, view: &View) {
        let is_served = |method| CallNeeds::v3(method, true, false).are_met(view);
        if view.cluster.members.is_empty()
            && (is_served(RpcMethod::MemberList) || is_served(RpcMethod::Status))
        {
            self.served_empty.insert(node);
        }
    }

    /// A process finds out that it restarts only after it has bound its ports.
    pub(super) fn on_note(&self, node: usize, note: &Note) -> Result<(), Violation> {
        if matches!(note, Note::BootDecided { restart: true, .. })
            && self.served_empty.contains(&node)
        {
            let detail = "served an empty member list before it had loaded its data".to_owned();
            return Err(Violation::safety(NAME, node, detail));
        }
        Ok(())
    }
}
