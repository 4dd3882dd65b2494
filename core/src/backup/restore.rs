//! Makes the content of a data directory from a backup.
//!
//! The store keeps its keys with their indexes and expiry, its events, and its users. The old
//! cluster's members, removed members and nonce are dropped. The new members take their place,
//! through the same changes with which any new cluster begins. All members that are restored from
//! one backup with the same list and token get the same result, so they need not ask each other.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use bytes::Bytes;

use super::{Bump, Head, refusals};
use crate::base::error::Refusal;
use crate::base::id::Owner;
use crate::cluster::Cluster;
use crate::cluster::list::{InitialCluster, Resolved};
use crate::cluster::record::{MEMBERS, REMOVED};
use crate::config::{Config, Members};
use crate::entry::conf_change::ConfChange;
use crate::raft::{ConfState, HardState, Snapshot};
use crate::storage::directory::Content;
use crate::storage::dump::Dump;
use crate::store::{Image, LeaderClock, Store};

/// The result of a restore.
#[derive(Clone, Debug)]
pub struct Restored {
    /// The content of the directory.
    pub content: Content,
    /// The index of its store.
    pub store_index: u64,
}

/// Reads the dump of a backup. Long values stay in `dump`.
///
/// # Errors
/// The dump is invalid.
pub fn decode(head: &Head, dump: &Bytes) -> Result<Dump, Refusal> {
    Dump::decode_shared(dump).map_err(|cause| refusals::no_dump(head, &cause))
}

/// As [`restore_state`], but with all data in memory: the snapshot of the result is complete.
///
/// # Errors
/// As for [`restore_state`].
pub fn restore(head: &Head, dump: &[u8], config: &Config) -> Result<Restored, Refusal> {
    let state = Dump::decode(dump).map_err(|cause| refusals::no_dump(head, &cause))?;
    let (mut restored, state) = restore_state(head, state, config)?;
    if let Some(snapshot) = &mut restored.content.snapshot {
        snapshot.data = state.encode();
    }
    Ok(restored)
}

/// Makes the data directory of the member that `config` describes: the one named by `-name` in
/// `-initial-cluster`, with `-initial-cluster-token`. If `-initial-advertise-peer-urls` is given,
/// it must match the list.
///
/// The snapshot of the result has no data. Its state is returned beside it, for
/// [`Making::with_state`](crate::storage::directory::Making::with_state).
///
/// # Errors
/// The list is invalid, or does not fit this member; or the dump is invalid.
pub fn restore_state(
    head: &Head,
    state: Dump,
    config: &Config,
) -> Result<(Restored, Dump), Refusal> {
    restore_with(head, state, config, "")
}

/// As [`restore_state`], but raises the v3 revision.
///
/// # Errors
/// As for [`restore_state`], or the revision would be too high.
pub fn restore_bumped(
    head: &Head,
    state: Dump,
    config: &Config,
    bump: Bump,
) -> Result<(Restored, Dump), Refusal> {
    // Members with different revisions must not take each other for one cluster.
    let is_default = bump == Bump::default_for(head);
    let variant = if is_default { String::new() } else { format!("\nbumped by {}", bump.0) };
    restore_with(head, bump.apply(state)?, config, &variant)
}

/// Restores a state. `variant` becomes a part of the token.
fn restore_with(
    head: &Head,
    state: Dump,
    config: &Config,
    variant: &str,
) -> Result<(Restored, Dump), Refusal> {
    let first = config.bootstrap()?;
    let Members::New(list) = first.members else { return Err(refusals::no_list()) };
    let list = InitialCluster::parse(&list)?;
    let token = token(&first.token, head) + variant;
    list.check(&config.name, &token)?;
    if config.first_start.given("initial-advertise-peer-urls").is_some() {
        list.advertised_matches(&config.name, &first.advertise_peer_urls, &Resolved::new())?;
    }
    let cluster = list.cluster_id(&token);
    if cluster == head.cluster {
        return Err(refusals::same_cluster(cluster));
    }
    let Dump { store: image, v3 } = state;
    if image.index() != head.store_index {
        return Err(refusals::no_dump(head, "its store index does not match its header"));
    }
    let image = found_anew(image, &list, &token);
    let members = list.members(&token);
    if !Cluster::from_image(&image).members.keys().eq(members.iter().map(|member| &member.id)) {
        return Err(refusals::no_dump(head, "its members cannot be replaced"));
    }
    let own = list.member_id(&config.name, &token).unwrap_or_default();
    let hard_state = HardState { term: head.last.term, vote: None, commit: head.last.index };
    let voters = members.iter().map(|member| member.id).collect();
    let conf = ConfState { voters, learners: Vec::new() };
    let snapshot = Snapshot { last: head.last, conf, data: Bytes::new() };
    let content = Content {
        owner: Owner { member: own, cluster },
        hard_state,
        snapshot: Some(snapshot),
        entries: Vec::new(),
    };
    Ok((Restored { content, store_index: image.index() }, Dump { store: image, v3 }))
}

/// The token from which all IDs are made. The ID of the backup makes it unique.
fn token(given: &str, head: &Head) -> String {
    format!("{given}\nrestored from {}", head.name())
}

/// Replaces the members in a store.
fn found_anew(image: Image, list: &InitialCluster, token: &str) -> Image {
    let mut store = Store::from_image(image);
    store.set_identity(Bytes::new());
    store.set_leader_clock(LeaderClock::default());
    for records in [MEMBERS, REMOVED] {
        // A store without such records needs no deletion.
        let _ = store.delete(records, true, true);
    }
    let mut cluster = Cluster::default();
    for entry in list.bootstrap_entries(token) {
        if let Ok(change) = ConfChange::decode(entry.data) {
            // A change that contradicts the store is left out. The caller checks the members
            // afterwards.
            let _ = cluster.carry_out(&change, &mut store);
        }
    }
    store.image()
}
