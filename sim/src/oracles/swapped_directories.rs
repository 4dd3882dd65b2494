//! The `swapped_directories` oracle: no member runs on another member's data directory.
//!
//! If the store there has the published attributes of both members, the process refuses to start
//! before it publishes a view. Otherwise it may detect the swap later, at the latest when it
//! publishes its attributes. This oracle does not check that case.

use quorate_core::base::id::MemberId;
use quorate_core::interface::View;

use super::Violation;

const NAME: &str = "swapped_directories";

/// The assignment of members to hosts.
#[derive(Debug)]
pub(super) struct SwappedDirectories {
    hosts: Vec<HostRecord>,
    /// The hosts that have each other's directory.
    pair: Option<(usize, usize)>,
}

#[derive(Clone, Debug, Default)]
struct HostRecord {
    /// The member assigned to the host.
    assigned: Option<MemberId>,
    /// Whether the process has published a view in which it takes part.
    is_active: bool,
}

impl SwappedDirectories {
    pub(super) fn new(members: usize) -> Self {
        Self { hosts: vec![HostRecord::default(); members], pair: None }
    }

    /// Records a swap of two directories, or the swap back.
    pub(super) const fn on_swap(&mut self, a: usize, b: usize) {
        self.pair = if self.pair.is_none() { Some((a, b)) } else { None };
    }

    pub(super) fn on_start(&mut self, node: usize) {
        self.hosts[node].is_active = false;
    }

    pub(super) fn on_host_reset(&mut self, node: usize) {
        self.hosts[node] = HostRecord::default();
    }

    pub(super) fn on_boot(&mut self, node: usize, member: MemberId) {
        if !self.pair.is_some_and(|(a, b)| a == node || b == node) {
            self.hosts[node].assigned = Some(member);
        }
    }

    /// Checks a view that a member publishes.
    ///
    /// # Errors
    /// If it takes part although it can tell that the directory is another member's.
    pub(super) fn on_publish(&mut self, node: usize, view: &View) -> Result<(), Violation> {
        let host = &mut self.hosts[node];
        if !view.formed || std::mem::replace(&mut host.is_active, true) {
            return Ok(());
        }
        let (Some(assigned), Some(own_id)) = (host.assigned, view.member) else { return Ok(()) };
        let member = |id| view.cluster.members.get(&id);
        let is_published = |id| member(id).is_some_and(|member| !member.client_urls.is_empty());
        if assigned == own_id || !is_published(assigned) || !is_published(own_id) {
            return Ok(());
        }
        let detail = format!("member {assigned} keeps running as {own_id}");
        Err(Violation::safety(NAME, node, detail))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use quorate_core::base::member::Member;

    use super::*;

    const IDS: [MemberId; 2] = [MemberId(1), MemberId(2)];

    /// The first view of node 0 on the other's directory. `published` says which of the two members
    /// have published themselves there.
    fn after_swap(published: [bool; 2]) -> (SwappedDirectories, View) {
        let mut swapped = SwappedDirectories::new(2);
        for (node, id) in IDS.into_iter().enumerate() {
            swapped.on_boot(node, id);
        }
        swapped.on_swap(0, 1);
        swapped.on_start(0);
        swapped.on_boot(0, IDS[1]);
        let members = published.iter().zip(IDS).map(|(published, id)| {
            let client_urls = published.then(|| format!("http://{id}:2379")).into_iter().collect();
            let (name, peer_urls) = Default::default();
            Member { id, name, peer_urls, client_urls, learner: false }
        });
        let cluster = Arc::new(members.collect());
        (swapped, View { member: Some(IDS[1]), formed: true, cluster, ..View::new([]) })
    }

    #[test]
    fn running_on_another_members_directory_is_detected() {
        let verdict = |published| {
            let (mut swapped, view) = after_swap(published);
            swapped.on_publish(0, &view)
        };
        assert!(verdict([true, true]).is_err());
        assert_eq!(verdict([true, false]), Ok(()), "the directory's member is unpublished");
        assert_eq!(verdict([false, true]), Ok(()), "the host's member is unpublished");
    }

    #[test]
    fn member_may_run_after_swapping_back() {
        let (mut swapped, view) = after_swap([true, true]);
        swapped.on_swap(0, 1);
        swapped.on_start(0);
        swapped.on_boot(0, IDS[0]);
        assert_eq!(swapped.on_publish(0, &View { member: Some(IDS[0]), ..view }), Ok(()));
    }
}
