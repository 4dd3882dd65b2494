//! Detects a member that was started on the data directory of another.
//!
//! The data directory determines the member ID. On the wrong directory, a process would act as the
//! other member, at the wrong address. So a member may be renamed, but not to a peer's name.

use alloc::format;
use alloc::string::String;

use crate::base::error::Refusal;
use crate::base::id::MemberId;
use crate::config::Config;
use crate::interface::Exit;
use crate::node::replica::context::Context;
use crate::state::cluster::Cluster;

/// Exits the process if the membership shows that the directory belongs to another member.
pub(crate) fn refuse_swapped_directory(cx: &mut Context) {
    if planted!(AcceptSwapped) {
        return;
    }
    let Config { name, data_dir: dir, .. } = &*cx.config;
    let local = cx.owner.member;
    let Some((owner, other)) = find_name_conflict(&cx.state.cluster, local, name) else { return };
    let refusal = Refusal::new(format!(
        "the data directory {dir} belongs to member {owner} ({local}), but -name {name} belongs to \
         member {other}"
    ))
    .hint("if the two data directories were swapped, start each member on its own directory")
    .hint(format!("if this is member {owner}, start it with -name {owner}"))
    .hint(format!(
        "if the directory of member {name} is lost, remove {other} from the cluster and add it \
         again, then start it with an empty directory and -initial-cluster-state existing"
    ));
    cx.exit = Some(Exit::Refused(refusal));
}

/// If `name` belongs to another member, returns the recorded name of `local` and that member's ID.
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
        assert_eq!(find_name_conflict(&both, one, "c"), None, "the member was renamed");
        assert_eq!(find_name_conflict(&both, one, "b"), Some(("a".into(), two)));
        assert_eq!(find_name_conflict(&both, MemberId(3), "b"), None, "ID 3 is not a member");
        assert_eq!(
            find_name_conflict(&cluster(["x", "x"]), one, "x"),
            None,
            "names need not differ"
        );
        assert_eq!(
            find_name_conflict(&cluster(["", "b"]), one, "b"),
            None,
            "the local member has never published its name"
        );
    }
}
