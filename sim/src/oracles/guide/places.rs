//! What no member may ever see while a scaling group replaces machines, and nobody types a command.

use std::collections::{BTreeMap, BTreeSet};

use quorate_core::interface::View;

/// The places in the cluster, at the beginning of one change.
#[derive(Debug)]
pub(crate) struct Places {
    /// The members that have not been removed yet.
    members: BTreeSet<u64>,
    /// The most voters that the cluster may have.
    pub(crate) voters: usize,
    /// From when a member has been silent for long enough, and has a successor that can catch up.
    pub(crate) vacant_from: BTreeMap<u64, u64>,
    /// Peer URLs that the cluster must not list.
    pub(crate) unpublished: Vec<String>,
}

impl Places {
    pub(crate) fn new(members: BTreeSet<u64>) -> Self {
        Self {
            voters: members.len(),
            members,
            vacant_from: BTreeMap::new(),
            unpublished: Vec::new(),
        }
    }

    /// Checks a view at the true time `now`.
    pub(super) fn check(&mut self, view: &View, now: u64) -> Result<(), String> {
        // A member that catches up shows earlier clusters.
        if !view.ready {
            return Ok(());
        }
        let cluster = &view.cluster;
        if cluster.iter().filter(|member| !member.learner).count() > self.voters {
            return Err("has one more voter than the group has machines".to_owned());
        }
        let mut urls = cluster.iter().flat_map(|member| &member.peer_urls);
        if let Some(url) = urls.find(|url| self.unpublished.iter().any(|it| it == url.as_str())) {
            return Err(format!("lists {url}, which must not be published"));
        }
        let Some(gone) = cluster.removed.iter().find(|id| self.members.contains(&id.0)) else {
            return Ok(());
        };
        if self.vacant_from.get(&gone.0).is_none_or(|from| now < *from) {
            return Err("has removed a member whose place was not vacant".to_owned());
        }
        if !cluster.iter().any(|it| !self.members.contains(&it.id.0) && !it.client_urls.is_empty())
        {
            return Err("has removed a member before its successor has started".to_owned());
        }
        self.members.remove(&gone.0);
        Ok(())
    }
}
