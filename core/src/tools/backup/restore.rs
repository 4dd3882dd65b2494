//! Builds the content of a data directory from a backup.
//!
//! The store keeps its keys with their indexes and expiry times, and its users. The old
//! cluster's members, removed members and nonce (its random identity) are dropped. The new members
//! are added by the bootstrap entries of any new cluster. All members restored from one backup with
//! the same `-initial-cluster` and token get the same result, so they need not coordinate.
//!
//! The backup of a migrating cluster gives a migrating cluster, so that etcd can still return.

use alloc::format;
use alloc::string::ToString as _;
use alloc::vec::Vec;

use bytes::Bytes;

use super::{BackupHeader, RevisionBump, refusals};
use crate::base::error::Refusal;
use crate::base::failure::Failure;
use crate::base::id::LogOwner;
use crate::config::{Config, MemberSource};
use crate::raft::{ConfState, HardState, Snapshot};
use crate::state::cluster::Cluster;
use crate::state::cluster::list::{InitialCluster, ResolvedHosts};
use crate::state::cluster::record::{MEMBERS_DIR, REMOVED_DIR};
use crate::state::entry::conf_change::ConfChange;
use crate::state::v2::store::{LeaderClock, Store, StoreImage};
use crate::storage::directory::DataDirContent;
use crate::storage::dump::StateSnapshot;

/// The result of a restore.
#[derive(Clone, Debug)]
pub struct RestoredMember {
    /// The content of the directory.
    pub content: DataDirContent,
    /// The index of the restored v2 store.
    pub store_index: u64,
}

/// Decodes the state in a backup. Long values borrow from `dump`.
///
/// # Errors
/// The encoded state is invalid.
pub fn decode(header: &BackupHeader, dump: &Bytes) -> Result<StateSnapshot, Refusal> {
    StateSnapshot::decode_shared(dump)
        .map_err(|cause| refusals::invalid_state(header, &cause.to_string()))
}

/// Builds the data directory of the member that `config` describes: the one named by `-name` in
/// `-initial-cluster`, with `-initial-cluster-token`. If `-initial-advertise-peer-urls` is given,
/// it must match this member's URLs in `-initial-cluster`.
///
/// The returned snapshot has no data. Its state is returned separately, for
/// [`DataDirWriter::with_state`](crate::storage::directory::DataDirWriter::with_state).
///
/// # Errors
/// `-initial-cluster` is invalid or does not match this member, the state is invalid, or the
/// revision would be too high.
pub fn restore(
    header: &BackupHeader,
    state: StateSnapshot,
    config: &Config,
    bump: RevisionBump,
) -> Result<(RestoredMember, StateSnapshot), Refusal> {
    let bootstrap = config.bootstrap()?;
    let MemberSource::New(list) = bootstrap.members else {
        return Err(refusals::no_initial_cluster());
    };
    let list = InitialCluster::parse(&list)?;
    let is_migrating = state.store.is_migrating();
    if config.role.migrates_from_etcd && !is_migrating {
        return Err(Refusal::new(
            "-migrate-from-etcd: the backup is neither of etcd 3.5 to 3.7, nor of a migrating cluster",
        )
        .hint("omit that flag; the restored cluster then refuses etcd members"));
    }
    // Members with different revisions, or that apply entries by different rules, must get different
    // cluster IDs.
    let bump = bump.for_store(&state.store);
    let raise = match bump {
        RevisionBump::ByClock => "\nraised by the clock".into(),
        RevisionBump::Exact(by) => format!("\nraised by {by}"),
    };
    let rules = if is_migrating { "\nmigrating" } else { "" };
    // All IDs are derived from the token. The backup's ID makes it unique.
    let token = format!("{}\nrestored from {}{raise}{rules}", bootstrap.token, header.name());
    list.check(&config.name, &token).map_err(Failure::into_refusal)?;
    if config.given_peer_urls().is_some() {
        let urls = &bootstrap.advertise_peer_urls;
        list.advertised_matches(&config.name, urls, &ResolvedHosts::new())?;
    }
    let cluster = list.cluster_id(&token);
    if cluster == header.cluster {
        return Err(refusals::same_cluster(cluster));
    }
    if state.store.index() != header.store_index {
        return Err(refusals::invalid_state(header, "its store index does not match its header"));
    }
    let StateSnapshot { store: image, mut v3 } = bump.apply(state)?;
    if let Some(v3) = v3.as_mut().filter(|_| !is_migrating) {
        v3.users = v3.users.with_normalized_roles();
    }
    let image = replace_members(image, &list, &token);
    let members = list.members(&token);
    if !Cluster::from_image(&image).members.keys().eq(members.iter().map(|member| &member.id)) {
        return Err(refusals::invalid_state(header, "its members cannot be replaced"));
    }
    let member_id = list.member_id(&config.name, &token).unwrap_or_default();
    let hard_state = HardState { term: header.last.term, vote: None, commit: header.last.index };
    let voters = members.iter().map(|member| member.id).collect();
    let conf = ConfState { voters, learners: Vec::new() };
    let snapshot = Snapshot { last: header.last, conf, data: Bytes::new() };
    let content = DataDirContent {
        owner: LogOwner { member: member_id, cluster },
        hard_state,
        snapshot: Some(snapshot),
        entries: Vec::new(),
    };
    Ok((RestoredMember { content, store_index: image.index() }, StateSnapshot { store: image, v3 }))
}

fn replace_members(image: StoreImage, list: &InitialCluster, token: &str) -> StoreImage {
    let mut store = Store::from_image(image);
    if store.as_image().is_migrating() {
        // This drops a downgrade, which only a member of etcd could end.
        store.begin_migration();
    } else {
        store.set_identity(Bytes::new());
    }
    store.set_leader_clock(LeaderClock::default());
    for records in [MEMBERS_DIR, REMOVED_DIR] {
        // A store without such records needs no deletion.
        let _ = store.delete(records, true, true);
    }
    let mut cluster = Cluster::default();
    for entry in list.bootstrap_entries(token) {
        if let Ok(change) = ConfChange::decode(entry.data) {
            // A change that contradicts the store is skipped. The caller checks the result.
            let _ = cluster.apply_change(&change, &mut store);
        }
    }
    store.image()
}
