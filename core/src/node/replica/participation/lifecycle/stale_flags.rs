//! Warns about bootstrap flags that contradict the data directory.
//!
//! A member with data ignores these flags. But they show what the operator expects, for example
//! that the machine has a new address, or that three single members form one cluster.

use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::base::member::Member;
use crate::base::note::{Note, PeerUrlMismatch};
use crate::base::url::Url;
use crate::config::Config;
use crate::interface::{Effects, Output};
use crate::node::replica::context::Context;
use crate::state::cluster::Cluster;
use crate::state::cluster::list::{InitialCluster, ResolvedHosts};

/// Whether the flags were compared with the data.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum FlagCheck {
    Pending,
    /// The comparison ran without a quorum, so it may have missed the latest membership changes.
    WithoutQuorum,
    Done,
}

impl FlagCheck {
    pub(super) fn run_without_quorum(&mut self, cx: &Context, fx: &mut Effects<'_>) {
        if *self == Self::Pending {
            self.run(Self::WithoutQuorum, cx, fx);
        }
    }

    pub(super) fn run_with_quorum(&mut self, cx: &Context, fx: &mut Effects<'_>) {
        if *self != Self::Done {
            self.run(Self::Done, cx, fx);
        }
    }

    fn run(&mut self, next: Self, cx: &Context, fx: &mut Effects<'_>) {
        *self = next;
        let Some(local) = cx.state.cluster.members.get(&cx.owner.member) else { return };
        let mut notes = differences(&cx.config, local, &cx.state.cluster, next == Self::Done);
        // A flag that has changed was reported at the start.
        notes.retain(|it| {
            !matches!(it, Note::PeerUrlsDiffer(_)) || cx.unlisted_peer_urls().is_none()
        });
        fx.out.extend(notes.into_iter().map(Output::Note));
    }
}

/// Returns a log event for each way in which a member's flags contradict its cluster.
fn differences(config: &Config, local: &Member, cluster: &Cluster, has_quorum: bool) -> Vec<Note> {
    // A restart ignores malformed bootstrap flags too.
    let Ok(bootstrap) = config.bootstrap() else { return Vec::new() };
    let list = config.given_initial_cluster().and_then(|list| InitialCluster::parse(list).ok());
    let list = list.unwrap_or_default();
    let mut notes = Vec::new();

    let pairs = |(name, urls): (&str, &[Url])| -> Vec<String> {
        urls.iter().map(|url| format!("{name}={url}")).collect()
    };
    let is_removed = |name| {
        list.member_id(name, &bootstrap.token).is_some_and(|id| cluster.removed.contains(&id))
    };
    let others = list.iter().filter(|(name, _)| *name != config.name && !is_removed(name));
    // URL by URL, because the list from `member add` has all unstarted members under the empty name.
    let others = others.flat_map(|(name, urls)| urls.chunks(1).map(move |url| (name, url)));
    let is_absent = |(_, url): &(&str, &[Url])| {
        !cluster.iter().flat_map(|it| it.peer_urls.chunks(1)).any(|known| may_be_same(url, known))
    };
    let listed: Vec<String> = others.filter(is_absent).flat_map(pairs).collect();
    if !listed.is_empty() {
        // If other members were removed, it is clear why this one is alone.
        notes.push(if cluster.has_had_one_member() {
            Note::AloneDespiteList { listed, data_dir: config.data_dir.clone() }
        } else {
            let known = cluster.iter().flat_map(|member| pairs((&member.name, &member.peer_urls)));
            Note::ListDiffers {
                listed,
                known: known.collect::<Vec<_>>().join(","),
                quorum: has_quorum,
            }
        });
    }

    if let Some(flags) = config.flagged_peer_urls()
        && !may_be_same(&flags, &local.peer_urls)
    {
        let mismatch = PeerUrlMismatch { member: local.clone(), flags, is_automatic: false };
        notes.push(Note::PeerUrlsDiffer(Box::new(mismatch)));
    }
    notes
}

/// Whether both lists may name the same addresses. Without a DNS lookup, any host name may match.
fn may_be_same(flags: &[Url], known: &[Url]) -> bool {
    let known = InitialCluster::alone("", known);
    known.advertised_matches("", flags, &ResolvedHosts::new()).is_ok()
        || !known.hosts_to_resolve("", flags).is_empty()
}

#[cfg(test)]
mod tests {
    use alloc::string::ToString as _;
    use alloc::vec;

    use super::*;
    use crate::base::id::MemberId;
    use crate::config::Settings;

    const TOKEN: &str = "etcd-cluster";

    fn cluster(list: &str) -> Cluster {
        InitialCluster::parse(list).unwrap().members(TOKEN).into_iter().collect()
    }

    /// The notes about these flags on member `a` of the cluster.
    fn notes_for(flags: &[(&str, &str)], cluster: &Cluster) -> Vec<Note> {
        let settings = Settings::new().flag("name", "a").flag("data-dir", "dir");
        let settings = flags.iter().fold(settings, |all, (flag, value)| all.flag(flag, *value));
        let config = Config::validate(settings, [0; 32]).unwrap();
        let local = cluster.iter().find(|member| member.name == "a").unwrap();
        differences(&config, local, cluster, true)
    }

    const THREE_MEMBERS: &str = "a=http://10.0.0.1:1,b=http://10.0.0.2:1,c=http://10.0.0.3:1";

    #[test]
    fn matching_flags_are_not_reported() {
        let cluster = cluster(THREE_MEMBERS);
        let url = ("initial-advertise-peer-urls", "http://10.0.0.1:1");
        assert_eq!(notes_for(&[], &cluster), []);
        assert_eq!(notes_for(&[url, ("initial-cluster", THREE_MEMBERS)], &cluster), []);
        let by_name = ("initial-advertise-peer-urls", "http://a.example:1");
        assert_eq!(notes_for(&[by_name], &cluster), [], "only DNS could tell, and it is not asked");
        assert_eq!(notes_for(&[("initial-cluster", "nonsense")], &cluster), []);
        let unnamed = "a=http://10.0.0.1:1,=http://10.0.0.2:1,=http://10.0.0.3:1";
        assert_eq!(notes_for(&[("initial-cluster", unnamed)], &cluster), []);
    }

    #[test]
    fn changed_peer_url_is_reported() {
        let cluster = cluster(THREE_MEMBERS);
        for flags in [
            [
                ("initial-advertise-peer-urls", "http://10.9.0.1:1"),
                ("initial-cluster", THREE_MEMBERS),
            ],
            [("initial-cluster", "a=http://10.9.0.1:1"), ("initial-cluster-state", "new")],
        ] {
            let notes = notes_for(&flags, &cluster);
            let [Note::PeerUrlsDiffer(mismatch)] = &notes[..] else { panic!("{notes:?}") };
            assert_eq!(mismatch.member.peer_urls, [Url::parse("http://10.0.0.1:1").unwrap()]);
            assert_eq!(mismatch.flags, [Url::parse("http://10.9.0.1:1").unwrap()]);
        }
    }

    #[test]
    fn single_member_with_longer_list_is_reported() {
        let cluster = cluster("a=http://localhost:2380");
        let flags = [
            ("initial-advertise-peer-urls", "http://10.0.0.1:1"),
            ("initial-cluster", THREE_MEMBERS),
        ];
        let notes = notes_for(&flags, &cluster);
        let [Note::AloneDespiteList { listed, .. }, Note::PeerUrlsDiffer(_)] = &notes[..] else {
            panic!("{notes:?}");
        };
        assert_eq!(*listed, ["b=http://10.0.0.2:1", "c=http://10.0.0.3:1"]);
    }

    #[test]
    fn removed_members_on_list_are_not_reported() {
        let mut cluster = cluster(THREE_MEMBERS);
        let removed: Vec<MemberId> =
            cluster.iter().filter(|member| member.name != "a").map(|member| member.id).collect();
        cluster.members.retain(|id, _| !removed.contains(id));
        cluster.removed.extend(removed);
        assert_eq!(notes_for(&[("initial-cluster", THREE_MEMBERS)], &cluster), []);
        let other = vec![("initial-cluster", "a=http://10.0.0.1:1,d=http://10.0.0.4:1")];
        let notes = notes_for(&other, &cluster);
        let [Note::ListDiffers { listed, known, .. }] = &notes[..] else { panic!("{notes:?}") };
        assert_eq!(*listed, ["d=http://10.0.0.4:1".to_string()]);
        assert_eq!(known, "a=http://10.0.0.1:1");
    }
}
