//! `-strict-reconfig-check`: refuses to propose a membership change that would lose the quorum.
//!
//! As in etcd, the member that receives the request first counts the started members in its applied
//! state. If they are enough, it asks them whether they still work.

use super::Cluster;
use crate::base::member::Member;
use crate::state::entry::conf_change::{ConfChange, ConfChangeKind};

impl Cluster {
    /// Whether the members that have started are a majority of the voters after the change. Growing
    /// from one member to two is allowed, because no cluster could grow otherwise.
    pub(crate) fn keeps_quorum(&self, change: &ConfChange) -> bool {
        let voters = || self.iter().filter(|member| !member.learner);
        let started = |member: &&Member| !member.name.is_empty();
        match change.kind {
            ConfChangeKind::AddNode => {
                let started = voters().filter(started).count();
                let after = voters().count() + 1;
                (started, after) == (1, 2) || started > after / 2
            }
            ConfChangeKind::RemoveNode => {
                let others = || voters().filter(|member| member.id != change.node);
                // A learner can always be removed, but the last voter cannot.
                voters().count() == others().count()
                    || others().filter(started).count() > others().count() / 2
            }
            ConfChangeKind::UpdateNode | ConfChangeKind::AddLearner => true,
        }
    }
}

#[cfg(test)]
mod tests {
    use alloc::string::ToString as _;
    use alloc::vec;

    use bytes::Bytes;

    use super::*;
    use crate::base::id::MemberId;

    /// A member for each letter: `s` has started, `n` has not, `l` is a learner.
    fn cluster(members: &str) -> Cluster {
        let member = |(id, letter)| Member {
            id: MemberId(id),
            name: if letter == 's' { "x".to_string() } else { "".to_string() },
            peer_urls: vec![],
            client_urls: vec![],
            learner: letter == 'l',
        };
        let members = (1..).zip(members.chars()).map(member).map(|member| (member.id, member));
        Cluster { members: members.collect(), ..Cluster::default() }
    }

    fn is_allowed(members: &str, kind: ConfChangeKind, node: u64) -> bool {
        let change = ConfChange { id: 1, kind, node: MemberId(node), context: Bytes::new() };
        cluster(members).keeps_quorum(&change)
    }

    #[test]
    fn addition_needs_a_quorum_of_started_members() {
        let table = [
            ("s", true),
            ("ss", true),
            ("sn", false),
            ("sss", true),
            ("ssn", false),
            ("sssn", true),
            ("ssnl", false),
            ("sl", true),
        ];
        for (members, expected) in table {
            assert_eq!(is_allowed(members, ConfChangeKind::AddNode, 9), expected, "{members}");
            assert!(is_allowed(members, ConfChangeKind::AddLearner, 9));
            assert!(is_allowed(members, ConfChangeKind::UpdateNode, 1));
        }
    }

    #[test]
    fn removal_needs_a_quorum_of_started_members() {
        let table = [
            ("s", 1, false),
            ("ss", 1, true),
            ("sn", 2, true),
            ("sn", 1, false),
            ("ssn", 1, false),
            ("ssn", 3, true),
            ("sl", 1, false),
            ("sl", 2, true),
            ("snl", 3, true),
        ];
        for (members, node, expected) in table {
            let got = is_allowed(members, ConfChangeKind::RemoveNode, node);
            assert_eq!(got, expected, "{node} of {members}");
        }
    }
}
