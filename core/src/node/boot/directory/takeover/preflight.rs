//! Checks that a takeover is safe, while etcd can still be started again.
//!
//! These are the errors of `quorate migrate check`, as far as etcd's files and the peer ports show
//! them. Peers that are down block a takeover only if the others have a quorum: otherwise the
//! cluster is waiting for this member.

use alloc::boxed::Box;
use alloc::format;
use alloc::vec::Vec;

use super::source::TakeoverPlan;
use crate::base::error::Refusal;
use crate::base::failure::{Failure, FailureKind};
use crate::base::http::call_error::{CallError, CallErrorKind};
use crate::base::http::{Call, CallResponse};
use crate::base::id::{CallId, ClusterId, MemberId};
use crate::base::member::Member;
use crate::base::migration::{ALARM_REMEDIES, has_room, sufficient_quota};
use crate::base::time::Duration;
use crate::base::tls::TlsRole;
use crate::base::units::format_bytes;
use crate::config::{Bootstrap, ClusterState, Config, MemberSource};
use crate::interface::Effects;
use crate::node::boot::{name_or_id, refusals};
use crate::node::join_versions::server_version;
use crate::peer::hash::HashRequest;
use crate::peer::members::report::{EmptyPeer, MembersReport};
use crate::peer::poll::PeerPoll;
use crate::proto::maintenance::AlarmType;
use crate::state::cluster::Cluster;
use crate::state::cluster::version::Version;
use crate::storage::dump::V3State;

const TIMEOUT: Duration = Duration::from_secs(3);

/// The largest store whose hash is compared. A peer pauses its writes while it hashes, and the
/// quorum needs it as long as this member is down. A larger store is compared after the start.
const MAX_HASHED_BYTES: u64 = 128 << 20;

/// The copies of the data that a migration needs space for: the snapshot that it writes, and the
/// segments of the first checkpoint.
const DATA_COPIES: u64 = 2;

/// The WAL segments that a member needs space for: the current one, and the spare.
const WAL_SEGMENTS: u64 = 2;

/// Refuses a first start with `-migrate-from-etcd`, unless it can only join a cluster.
pub(crate) fn refuse_to_form(config: &Config, bootstrap: &Bootstrap) -> Result<(), Failure> {
    let only_joins = match &bootstrap.members {
        MemberSource::Srv(options) => options.state == ClusterState::Existing,
        other => matches!(other, MemberSource::Existing(_)),
    };
    if only_joins || !config.role.migrates_from_etcd {
        return Ok(());
    }
    let Config { data_dir, name, .. } = config;
    Err(Refusal::new(format!("-migrate-from-etcd: there is no data of etcd in {data_dir}"))
        .hint(format!(
            "nothing was changed; mount etcd's data directory, and name it with -data-dir. etcd's \
             default is {name}.etcd in its working directory"
        ))
        .hint("to start without that data, omit -migrate-from-etcd")
        .with_kind(FailureKind::NoEtcdData))
}

#[derive(Clone, Copy, Debug)]
enum PreflightQuery {
    Members,
    Version,
    Hash(HashRequest),
}

/// Another member, and what it has responded.
#[derive(Debug)]
struct PreflightPeer {
    member: Member,
    /// Its cluster ID, or why it gave none.
    cluster: Result<ClusterId, CallError>,
    is_quorate: bool,
    version: Option<Version>,
    hash: Option<u32>,
}

/// A takeover that waits for the responses of the peers.
#[derive(Debug)]
pub(crate) struct Preflight {
    plan: Box<TakeoverPlan>,
    poll: PeerPoll<MemberId, PreflightPeer, PreflightQuery>,
}

impl Preflight {
    pub(crate) fn begin(config: &Config, plan: Box<TakeoverPlan>, fx: &mut Effects<'_>) -> Self {
        let owner = plan.content.owner;
        let is_checked = config.role.strict_reconfig_check && !plan.source.has_begun;
        let cluster = match &plan.state {
            Some(state) if is_checked => Cluster::from_image(&state.store),
            _ => Cluster::default(),
        };
        let keys = plan.v3().map(|v3| &v3.keys).filter(|keys| {
            plan.is_migration
                && keys.bytes() <= MAX_HASHED_BYTES
                && keys.has_reliable_hash(keys.revision())
        });
        let hash = keys.map(|keys| {
            PreflightQuery::Hash(HashRequest {
                cluster: owner.cluster,
                revision: keys.revision(),
                compacted: keys.compacted(),
                accepts_unconfirmed: false,
            })
        });
        let others = cluster.members.into_iter().filter(|(id, _)| *id != owner.member);
        let mut poll = PeerPoll::once(others.map(|(id, member)| {
            let cluster = Err("it does not list its members".into());
            (id, PreflightPeer { member, cluster, is_quorate: false, version: None, hash: None })
        }));
        poll.ask_all(|_, peer| {
            let mut calls = Vec::new();
            for url in &peer.member.peer_urls {
                for query in
                    [PreflightQuery::Members, PreflightQuery::Version].into_iter().chain(hash)
                {
                    let call = match query {
                        PreflightQuery::Members => {
                            Call::get(url.join("/members"), TlsRole::Peer, TIMEOUT)
                        }
                        PreflightQuery::Version => {
                            Call::get(url.join("/version"), TlsRole::Peer, TIMEOUT)
                        }
                        PreflightQuery::Hash(request) => request.call(url, TIMEOUT),
                    };
                    calls.push((fx.http(call), query));
                }
            }
            calls
        });
        Self { plan, poll }
    }

    fn peers(&self) -> impl Iterator<Item = &PreflightPeer> {
        self.poll.peers().values()
    }

    pub(crate) fn is_waiting(&self) -> bool {
        self.poll.is_waiting()
    }

    pub(crate) fn handle_response(
        &mut self,
        call: CallId,
        result: Result<CallResponse, CallError>,
    ) {
        let Some((id, query)) = self.poll.finish(call) else { return };
        let Some(peer) = self.poll.peer_mut(&id) else { return };
        match (query, result) {
            (PreflightQuery::Members, Ok(response)) => match MembersReport::parse(&response) {
                MembersReport::Running(info) => {
                    (peer.cluster, peer.is_quorate) = (Ok(info.cluster), info.runs_quorate);
                }
                MembersReport::Empty(EmptyPeer { cluster, .. })
                | MembersReport::NoMembers(cluster) => {
                    (peer.cluster, peer.is_quorate) = (Ok(cluster), true);
                }
                _ => {}
            },
            (PreflightQuery::Members, Err(cause)) if peer.cluster.is_err() => {
                peer.cluster = Err(cause);
            }
            (PreflightQuery::Version, Ok(response)) => {
                peer.version = server_version(&response).ok().flatten();
            }
            (PreflightQuery::Hash(request), Ok(response)) => {
                peer.hash = request.parse(&Ok(response)).ok();
            }
            _ => {}
        }
    }

    /// Returns the plan, unless something speaks against it. An interrupted takeover always
    /// continues, because etcd can no longer start.
    pub(crate) fn finish(self, config: &Config) -> Result<Box<TakeoverPlan>, Failure> {
        if self.plan.source.has_begun {
            return Ok(self.plan);
        }
        let checked = match self.plan.is_migration {
            true => {
                self.plan.check_disk(config)?;
                self.plan.check_quota(config)?;
                self.check_data().and_then(|()| self.check_peers())
            }
            false => self.check_new_cluster(config),
        };
        match checked {
            Err(refusal) if config.role.strict_reconfig_check => {
                Err(refusal.hint("to take over anyway, add: -strict-reconfig-check=false"))
            }
            _ => Ok(self.plan),
        }
    }

    /// Refuses a restore that would get another cluster ID than its etcd peers have.
    fn check_new_cluster(&self, config: &Config) -> Result<(), Failure> {
        let Some(peer) = self.etcd_peers().next() else { return Ok(()) };
        let name = name_or_id(&peer.member);
        let remedy = match config.role.migrates_from_etcd {
            true => "first start etcd on this directory, and stop it once it is healthy",
            false => "start with the same settings and: -migrate-from-etcd",
        };
        Err(Refusal::new(format!("member {name} of the restored cluster runs etcd"))
            .hint(format!("nothing was changed; if that member was restored too, {remedy}"))
            .hint("otherwise, stop that etcd first")
            .into())
    }

    fn check_data(&self) -> Result<(), Failure> {
        let Some(V3State { keys, alarms, .. }) = self.plan.v3() else { return Ok(()) };
        let mut kinds = [AlarmType::Nospace, AlarmType::Corrupt].into_iter().zip(ALARM_REMEDIES);
        if let Some((_, (name, remedy))) = kinds.find(|(kind, _)| alarms.has(*kind)) {
            return Err(obstacle(&format!("the alarm {name} is raised"), remedy)
                .with_kind(FailureKind::EtcdAlarm));
        }
        let mut hashes = self.peers().filter_map(|peer| Some((peer, peer.hash?))).peekable();
        let Some(Ok(own)) = hashes.peek().map(|_| keys.hash_kv(0)) else { return Ok(()) };
        let Some((peer, hash)) = hashes.find(|(_, hash)| *hash != own.hash) else { return Ok(()) };
        let cause = format!(
            "the members have different data at revision {}: this one has the hash {}, {} has {hash}",
            own.revision,
            own.hash,
            name_or_id(&peer.member)
        );
        Err(obstacle(&cause, "replace the members whose hash differs from that of the majority"))
    }

    fn check_peers(&self) -> Result<(), Failure> {
        let versions = || self.etcd_peers().filter_map(|peer| Some(peer.version?.without_patch()));
        let own = match (&self.plan.state, self.plan.restored_as) {
            (Some(state), None) => Cluster::from_image(&state.store).version,
            // The version in a restore is that of the old cluster, so it says nothing about this one.
            _ => None,
        };
        let own = own.and_then(|version| Version::parse(&version));
        let all = || versions().chain(own);
        if let Some((oldest, newest)) = all().min().zip(all().max()).filter(|(a, b)| a != b) {
            let cause = format!("the members have different minor versions: {oldest} and {newest}");
            return Err(obstacle(&cause, "complete the upgrade of etcd first"));
        }
        let own = self.plan.content.owner.cluster;
        let voters = || self.peers().filter(|peer| !peer.member.learner);
        let running = voters().filter(|peer| peer.cluster == Ok(own)).count();
        // Restored members start one after the other.
        let can_wait = running * 2 > voters().count() + 1 && self.plan.restored_as.is_none();
        let is_first = can_wait && self.peers().all(|peer| !peer.is_quorate);
        for PreflightPeer { member, cluster, .. } in self.peers() {
            let (kind, problem, remedy) = match cluster {
                Ok(other) if *other != own => (
                    FailureKind::Other,
                    format!("belongs to cluster {other}, not {own}"),
                    "remove that member, or restore it again and give it -migrate-from-etcd".into(),
                ),
                Err(cause) if running == 0 && cause.kind == CallErrorKind::Certificate => (
                    FailureKind::Other,
                    format!("cannot be reached with these TLS settings: {cause}"),
                    "correct the peer certificates".into(),
                ),
                Err(cause) if can_wait => (
                    FailureKind::PeerNotReady,
                    format!("is unreachable: {cause}"),
                    "start that member, or remove it".into(),
                ),
                _ if member.learner && is_first => (
                    FailureKind::PeerNotReady,
                    "is a learner, and etcd allows only one at a time".into(),
                    format!("run: quorate member promote {}", member.id),
                ),
                _ => continue,
            };
            let cause = format!("member {} {problem}", name_or_id(member));
            return Err(obstacle(&cause, &remedy).with_kind(kind));
        }
        Ok(())
    }

    /// The peers that run etcd, in the cluster of etcd's files.
    fn etcd_peers(&self) -> impl Iterator<Item = &PreflightPeer> {
        let id = self.plan.restored_as.unwrap_or(self.plan.content.owner.cluster);
        self.peers().filter(move |peer| peer.cluster == Ok(id) && !peer.is_quorate)
    }
}

fn obstacle(cause: &str, remedy: &str) -> Failure {
    Failure::new(format!("-migrate-from-etcd: {cause}"))
        .hint(format!("nothing was changed; start etcd again, and {remedy}"))
}

impl TakeoverPlan {
    fn v3(&self) -> Option<&V3State> {
        self.state.as_ref()?.v3.as_ref()
    }

    fn entry_bytes(&self) -> u64 {
        self.content.entries.iter().map(|entry| entry.data.len() as u64).sum()
    }

    fn check_disk(&self, config: &Config) -> Result<(), Refusal> {
        let log = match config.storage.wal_dir {
            Some(_) => 0,
            None => self.entry_bytes() + WAL_SEGMENTS * config.storage.wal_segment_bytes,
        };
        let needed = self.v3().map_or(0, |v3| v3.keys.bytes()) * DATA_COPIES + log;
        match config.host.free_disk {
            Some(free) if free < needed => {
                Err(refusals::too_little_disk(&config.data_dir, needed, free))
            }
            _ => Ok(()),
        }
    }

    /// A voter above its quota raises `NOSPACE`, which stops the writes of all members.
    fn check_quota(&self, config: &Config) -> Result<(), Refusal> {
        let (Some(state), Some(v3), Some(quota)) = (&self.state, self.v3(), config.storage.quota)
        else {
            return Ok(());
        };
        let bytes = state.store.bytes() + v3.keys.quota_bytes() + self.entry_bytes();
        let quota = match config.extended_quota() {
            Some(extended) if bytes > quota => extended,
            _ => quota,
        };
        if has_room(bytes, quota) {
            return Ok(());
        }
        Err(Refusal::new(format!(
            "-migrate-from-etcd: Quorate counts {} for this store, which leaves no room in the quota of {}",
            format_bytes(bytes),
            format_bytes(quota)
        ))
        .hint(format!(
            "nothing was changed; Quorate counts its index too, so raise this member's quota: \
             -quota-backend-bytes={}",
            sufficient_quota(bytes)
        ))
        .hint("or start etcd again, and compact the history"))
    }
}
