//! Words the cause of a refusal: both sides of the comparison, and the remedy for this member.

use alloc::format;
use alloc::vec::Vec;

use super::founder::Founder;
use super::joiner::{Joiner, Locator};
use super::lone::LoneMember;
use super::observations::BootQuery;
use super::{BootSurvey, Role};
use crate::base::decision::RefusalCause;
use crate::base::error::Refusal;
use crate::base::http::call_error::CallErrorKind;
use crate::base::id::LogOwner;
use crate::base::url::Url;
use crate::node::boot::refusals;
use crate::peer::members::report::ClusterInfo;
use crate::state::cluster::list::{describe_members, spelling_mismatch};

impl BootSurvey {
    /// Describes a `cause` that follows from the current facts.
    pub(crate) fn describe_refusal(&self, cause: RefusalCause) -> Refusal {
        self.try_describe_refusal(cause).expect("the observations have the evidence for a refusal")
    }

    fn try_describe_refusal(&self, cause: RefusalCause) -> Option<Refusal> {
        let (seen, dir) = (&self.seen, &self.settings.data_dir);
        Some(match (&self.role, cause) {
            (Role::Restarter(it), RefusalCause::AlreadyRunning) => {
                refusals::already_running(it.recorded.id, it.original(seen)?, dir)
            }
            (Role::Alone(it), RefusalCause::OtherCluster(peer)) => {
                let (url, _) = seen.rows(BootQuery::Members).nth(peer)?;
                separate_cluster(it, url, seen.evidence(BootQuery::Members, peer), dir)
            }
            (Role::Forcer(it), RefusalCause::PeerForced) => {
                refusals::peer_is_forced(it.owner, it.rival?)
            }
            (Role::Forcer(it), RefusalCause::PeersHaveQuorum(peer)) => {
                let members = &it.survivors.values().nth(peer)?.members;
                let running = members.iter().filter(|member| it.survivors.contains_key(&member.id));
                refusals::peers_have_quorum(it.owner, &Vec::from_iter(running.cloned()), members)
            }
            (Role::Founder(it), RefusalCause::DataLost(peer)) => {
                let info = seen.evidence(BootQuery::Members, peer);
                let owner = LogOwner { member: it.find_in(info)?.0.id, cluster: info.cluster };
                refusals::already_bootstrapped(owner, &it.local.name, dir)
            }
            (Role::Founder(it), RefusalCause::OtherCluster(peer)) => {
                other_cluster(it, seen.evidence(BootQuery::Members, peer))
            }
            (Role::Founder(it), RefusalCause::NotListed(peer)) => {
                let info = seen.evidence(BootQuery::Members, peer);
                refusals::no_longer_member(it.owner(), &info.members).hint(
                    remedy_for_own_urls(it, info).unwrap_or(
                        "member IDs are never reused: add a new member, and start it with the new \
                         list and -initial-cluster-state existing",
                    ),
                )
            }
            (Role::Joiner(it), RefusalCause::DataLost(peer)) => {
                refusals::already_bootstrapped(it.evidence(seen, peer).ok()?.owner, &it.name, dir)
            }
            (Role::Joiner(it), RefusalCause::NotListed(peer)) => it.evidence(seen, peer).err()?,
            (Role::Joiner(it), RefusalCause::NoCluster) => self.no_cluster(it),
            (Role::Applicant(it, _), RefusalCause::StillMember) => {
                refusals::still_member(it.old_id?)
            }
            _ => return None,
        })
    }

    fn no_cluster(&self, joiner: &Joiner) -> Refusal {
        let refusal = Refusal::new(
            "cannot fetch cluster info from peer urls: could not retrieve cluster information from \
             the given urls",
        );
        if let (Locator::Listed(list), []) = (&joiner.locator, &*joiner.peers()) {
            return refusal
                .hint(format!("-initial-cluster lists only {}: {list}", joiner.name))
                .hint("list all members of the cluster to join");
        }
        let rows = self.seen.rows(BootQuery::Confirmed);
        let causes =
            rows.filter_map(|(url, it)| Some(format!("{url}/members: {}", it?.describe())));
        let refusal = causes.fold(refusal, Refusal::hint);
        if self.has_call_failed(CallErrorKind::TimedOut) {
            // The cluster may well be running, so forming another one is no remedy.
            return refusal.hint(
                "check that these machines are up, that -initial-cluster has their addresses, and \
                 that no firewall drops the traffic to their peer ports",
            );
        }
        refusal.hint(
            "start at least one of these members; to form a new cluster, use -initial-cluster-state new",
        )
    }
}

fn separate_cluster(lone: &LoneMember, url: &Url, info: &ClusterInfo, dir: &str) -> Refusal {
    let (remote, local) = (info.cluster, lone.cluster);
    let ids = match remote == local {
        true => format!("two clusters have the ID {local}"),
        false => format!("{remote} != {local}"),
    };
    let keys = if lone.start.has_keys { "has keys" } else { "has no keys" };
    Refusal::new(format!("conflicting cluster ID to the target cluster ({ids}). Exiting."))
        .hint(format!(
            "-initial-cluster lists {}, where another cluster runs: {}",
            url.without_userinfo(),
            describe_members(&info.members)
        ))
        .hint(format!(
            "{dir} holds a single-member cluster that {keys}. It was first started or restored \
             without this list"
        ))
        .hint("if this member's data is in another directory, start it with that -data-dir")
        .hint(format!(
            "to continue with the other cluster, move {dir} aside, and start this member with \
             'quorate join -endpoints URL' and its usual flags"
        ))
        .hint(
            "to continue with this member's keys instead, stop the other cluster, start this member \
             again, and add the other machines in the same way",
        )
}

fn other_cluster(founder: &Founder, info: &ClusterInfo) -> Refusal {
    let (remote, local) = (info.cluster, founder.cluster);
    let refusal = Refusal::new(format!(
        "conflicting cluster ID to the target cluster ({remote} != {local}). Exiting."
    ));
    let refusal = spelling_mismatch(&founder.listed_urls(), &info.members)
        .into_iter()
        .fold(refusal, Refusal::hint)
        .hint(format!("the target cluster consists of {}", describe_members(&info.members)))
        .hint(format!("the flags of this member give the cluster ID {local}"));
    if founder.earlier_list(info).is_some() {
        return refusal.hint(format!(
            "the cluster was formed before DNS had a record for {}: add this member to the \
             cluster, then start it with -initial-cluster-state existing",
            founder.local.name
        ));
    }
    let was_added = founder.entry_at_own_urls(info).is_some_and(|entry| entry.name.is_empty());
    let listed = founder.listed_urls();
    let has_grown = founder.entry_at_own_urls(info).is_none()
        && info.members.iter().all(|member| member.has_any_peer_url(&listed));
    refusal.hint(if was_added {
        START_AS_ADDED
    } else if has_grown {
        "the list names all members of that cluster, and more. A longer list adds no member: set \
         -auto-join on all members, or start this one with 'quorate join -endpoints URL' before its \
         other flags"
    } else {
        "compare -initial-cluster and -initial-cluster-token with those of the running members; with \
         correct flags, this member can still start on its data directory"
    })
}

const START_AS_ADDED: &str = "this member's peer URLs were added to that cluster: start it with the \
    list that 'member add' has printed, and -initial-cluster-state existing";

/// The remedy for a removed founder whose URLs the cluster has under a later ID.
fn remedy_for_own_urls(founder: &Founder, info: &ClusterInfo) -> Option<&'static str> {
    Some(match founder.entry_at_own_urls(info)?.has_started() {
        false => START_AS_ADDED,
        true => {
            "a later member has run at these peer URLs: start it with its -data-dir, or with \
             'quorate join -replace' if that is lost"
        }
    })
}
