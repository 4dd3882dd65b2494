//! Detects a member that was started on the data directory of another.
//!
//! The data directory decides which member a process is. With the wrong directory, the process
//! would take part as the other member, at the wrong address and under the wrong name, while its
//! own directory lies idle or is used elsewhere. A member may be renamed, but not to the name of
//! another member.

use alloc::format;
use alloc::string::String;

use super::Replica;
use crate::base::error::Refusal;
use crate::base::id::MemberId;
use crate::interface::Exit;
use crate::state::cluster::Cluster;

impl Replica {
    /// Ends the process if the list of members shows that the directory belongs to another member.
    pub(super) fn refuse_swapped_directory(&mut self) {
        if planted!(AcceptSwapped) {
            return;
        }
        let (local, name) = (self.owner.member, self.config.name.as_str());
        if let Some((owner, other)) = find_name_conflict(&self.state.cluster, local, name) {
            self.exit = Some(Exit::Refused(swap_refusal(
                &self.config.data_dir,
                (&owner, local),
                (name, other),
            )));
        }
    }
}

/// The name by which the cluster knows `local`, and the other member that has the name `name`. `None`
/// if there is no such conflict.
fn find_name_conflict(
    cluster: &Cluster,
    local: MemberId,
    name: &str,
) -> Option<(String, MemberId)> {
    let known = &cluster.members.get(&local)?.name;
    if known.is_empty() || known == name {
        return None;
    }
    let other = cluster.iter().find(|member| member.id != local && member.name == name)?;
    Some((known.clone(), other.id))
}

fn swap_refusal(
    dir: &str,
    (owner, local): (&str, MemberId),
    (name, other): (&str, MemberId),
) -> Refusal {
    Refusal::new(format!(
        "the data directory {dir} belongs to member {owner} ({local}), but -name {name} belongs to \
         member {other}"
    ))
    .hint("if the two data directories were swapped, start each member on its own directory")
    .hint(format!("if this is member {owner}, start it with -name {owner}"))
    .hint(format!(
        "if the directory of member {name} is lost, remove {other} from the cluster and add it \
         again, then start it with an empty directory and -initial-cluster-state existing"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::member::Member;

    #[test]
    fn swap_is_detected_only_by_name_of_another_member() {
        let (one, two) = (MemberId(1), MemberId(2));
        let named = |id, name: &str| {
            let (peer_urls, client_urls) = Default::default();
            Member { id, name: name.into(), peer_urls, client_urls, learner: false }
        };
        let cluster = |names: [&str; 2]| -> Cluster {
            [named(one, names[0]), named(two, names[1])].into_iter().collect()
        };
        let both = cluster(["a", "b"]);
        assert_eq!(find_name_conflict(&both, one, "a"), None);
        assert_eq!(find_name_conflict(&both, one, "c"), None, "it was renamed");
        assert_eq!(find_name_conflict(&both, one, "b"), Some(("a".into(), two)));
        assert_eq!(find_name_conflict(&both, MemberId(3), "b"), None, "it is no member");
        assert_eq!(
            find_name_conflict(&cluster(["x", "x"]), one, "x"),
            None,
            "names need not differ"
        );
        assert_eq!(
            find_name_conflict(&cluster(["", "b"]), one, "b"),
            None,
            "it was never published"
        );
    }
}
