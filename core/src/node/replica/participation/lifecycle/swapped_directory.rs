//! Detects a member that was started on the data directory of another.
//!
//! The data directory determines the member ID. On the wrong directory, a process would act as the
//! other member, at the wrong address. So a peer's name is refused if the peer URL differs too. The
//! name alone proves nothing: some playbooks derive it from the order of an inventory.
//!
//! The log lacks the names that are not published yet. Until it has all, the flags of the
//! directory's first start decide: another name together with other peer URLs means another member.

use alloc::format;
use alloc::string::String;

use crate::base::command_line::quote;
use crate::base::error::Refusal;
use crate::base::failure::FailureKind;
use crate::base::id::MemberId;
use crate::config::Config;
use crate::interface::Exit;
use crate::node::boot::{changed_peer_urls, member_flags};
use crate::node::replica::context::Context;
use crate::state::cluster::Cluster;
use crate::storage::origin::MemberFlags;

const SWAP_BACK_HINT: &str =
    "if the two data directories were swapped, start each member on its own directory";

/// Exits the process if the membership shows that the directory belongs to another member.
pub(crate) fn refuse_swapped_directory(cx: &mut Context) {
    plant!(AcceptSwapped, return);
    let Config { name, data_dir: dir, .. } = &*cx.config;
    let local = cx.owner.member;
    let flags = member_flags(&cx.config);
    let first = cx.origin.first_flags.as_ref();
    // The log may have a name that another process published from this directory.
    if first == Some(&flags) {
        return;
    }
    let Some((owner, other)) = find_name_conflict(&cx.state.cluster, local, name) else {
        if let Some(first) =
            first.filter(|first| may_be_unnamed_peer(cx.members(), local, first, &flags))
        {
            let owner = &first.name;
            let refusal = Refusal::new(format!(
                "the data directory {dir} belongs to member {owner} ({local}), but -name is {name}, \
                 and the peer URLs differ too"
            ))
            .hint(SWAP_BACK_HINT)
            .hint(format!("if this is member {owner}, start it with -name {}", quote(owner)))
            .hint("a member that has moved can be renamed once all members have started");
            cx.exit = Some(Exit::refused_as(refusal, FailureKind::SwappedDirectory));
        }
        return;
    };
    if is_at_own_address(&cx.config, first, cx.members(), local) {
        return;
    }
    let refusal = Refusal::new(format!(
        "the data directory {dir} belongs to member {owner} ({local}), but -name {name} belongs to \
         member {other}"
    ))
    .hint(SWAP_BACK_HINT)
    .hint(format!("if this is member {owner}, start it with -name {}", quote(&owner)))
    .hint(format!(
        "if the directory of member {name} is lost, remove {other} from the cluster and add it \
         again, then start it with an empty directory and -initial-cluster-state existing"
    ));
    cx.exit = Some(Exit::refused_as(refusal, FailureKind::SwappedDirectory));
}

/// Whether the flags place this process where the cluster has the directory's member.
fn is_at_own_address(
    config: &Config,
    first: Option<&MemberFlags>,
    cluster: &Cluster,
    local: MemberId,
) -> bool {
    if config.given_peer_urls().is_none() {
        // A restart needs no peer URL in its flags. A client URL that no peer shares then tells
        // the machines apart.
        let is_own = |url: &str| {
            let owners =
                cluster.iter().filter(|member| member.client_urls.iter().any(|it| it == url));
            owners.map(|member| member.id).eq([local])
        };
        return config.advertise_client_urls.iter().any(|url| is_own(url.as_str()));
    }
    let own = cluster.members.get(&local);
    changed_peer_urls(config, first)
        .is_none_or(|urls| own.is_some_and(|it| it.has_any_peer_url(&urls)))
}

/// Whether `flags` may be those of a peer, although the names in `cluster` show no conflict.
fn may_be_unnamed_peer(
    cluster: &Cluster,
    local: MemberId,
    first: &MemberFlags,
    flags: &MemberFlags,
) -> bool {
    let member = cluster.members.get(&local);
    let lacks_names = member.is_none()
        || cluster.members.len() > 1 && cluster.iter().any(|it| it.client_urls.is_empty());
    let is_renamed = flags.name != first.name && member.is_none_or(|it| it.name != flags.name);
    lacks_names && is_renamed && flags.peer_urls != first.peer_urls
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
