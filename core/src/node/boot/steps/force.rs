//! Turns the data of one member into a single-member cluster (`-force-new-cluster`), after the
//! other members are permanently lost.
//!
//! Every durable entry may have been acknowledged, so all entries become committed. The exception
//! is configuration changes that are not known to be committed: they are dropped. Then all other
//! members are removed. IDs do not change, so a returning member learns that it was removed.
//!
//! The removed members may have had later writes, and they know the peer secret. So the same write
//! marks a raise of the revisions as pending, and revokes the secret.

use alloc::boxed::Box;
use alloc::vec::Vec;

use bytes::Bytes;

use crate::base::disk::{DiskOps, OpResult, Ticket};
use crate::base::error::Refusal;
use crate::base::failure::Failure;
use crate::base::id::{LogId, MemberId};
use crate::base::member::Member;
use crate::base::peer_secret::{SecretHash, SecretRecord};
use crate::config::Config;
use crate::node::boot::directory::restore::LoadedMember;
use crate::node::boot::{BootOutcome, refusals};
use crate::raft::{Entry, EntryKind, HardState, Log};
use crate::state::cluster::Cluster;
use crate::state::cluster::identity::{Identity, Nonce};
use crate::state::cluster::json::ConfChangeContext;
use crate::state::cluster::mode::ClusterMode;
use crate::state::entry::conf_change::{ConfChange, ConfChangeKind};
use crate::state::entry::safeguard::SafeguardEntry;
use crate::state::machine::State;
use crate::state::v2::store::{Command, Store, StoreImage, Verb};
use crate::storage::roster::Roster;
use crate::storage::wal;

/// A forced start in progress.
#[derive(Debug)]
pub(crate) struct ForceNewCluster {
    pub(crate) loaded: LoadedMember,
    pub(crate) rewrite: ForcedLogRewrite,
    /// The nonce of the cluster, and all members that it may have.
    pub(crate) nonce: Option<Nonce>,
    pub(crate) peers: Vec<Member>,
}

#[derive(Debug)]
pub(crate) struct ForcedLogRewrite {
    /// The new entries, from the first one that differs.
    tail: Vec<Entry>,
    pub(crate) removed: Vec<MemberId>,
    /// Whether writes may be lost, but etcd could not apply a raise.
    pub(crate) skips_raise: bool,
    /// The membership before the removals.
    cluster: Cluster,
    /// The others may have committed another nonce in place of one that is only in the log.
    committed_nonce: Option<Nonce>,
    /// The term and the index of the next entry.
    next: LogId,
}

impl ForcedLogRewrite {
    fn push(&mut self, change: &ConfChange) {
        self.push_entry(EntryKind::ConfChange, change.encode());
    }

    fn push_safeguard(&mut self, entry: SafeguardEntry) {
        self.push_entry(EntryKind::Normal, entry.to_command().encode());
    }

    fn push_entry(&mut self, kind: EntryKind, data: Bytes) {
        let LogId { term, index } = self.next;
        self.tail.push(Entry { term, index, kind, data });
        self.next.index += 1;
    }

    /// Marks a raise as pending and revokes the peer secret, unless etcd may have to apply the log.
    fn safeguard(&mut self, state: &State, log: &Log) {
        plant!(ForceWithoutRaise, return);
        let entries = || (log.base().index + 1..=log.last().index).filter_map(|at| log.get(at));
        self.skips_raise = self.cluster.nonce.is_none() && begins_migration(state, entries());
        if self.skips_raise {
            return;
        }
        self.push_safeguard(SafeguardEntry::RaisePending);
        let logged = entries().rev().find_map(|entry| match SafeguardEntry::from_entry(entry)? {
            SafeguardEntry::PeerSecret(record) => Some(record),
            SafeguardEntry::RaisePending
            | SafeguardEntry::Raise(_)
            | SafeguardEntry::Successors => None,
        });
        if let Some(record) = logged.or_else(|| state.store.as_image().safeguards().peer_secret) {
            let revoked = SecretRecord { hash: SecretHash::REVOKED, ..record };
            self.push_safeguard(SafeguardEntry::PeerSecret(revoked));
        }
    }

    fn remove(&mut self, node: MemberId) {
        self.push(&ConfChange {
            id: 0,
            kind: ConfChangeKind::RemoveNode,
            node,
            context: Bytes::new(),
        });
        self.removed.push(node);
    }

    /// Removes the members whose additions the log has lost. Only a member can be removed, so each is added first.
    fn remove_unknown(&mut self, members: &[Member]) {
        for member in members {
            if !self.cluster.members.contains_key(&member.id)
                && !self.cluster.removed.contains(&member.id)
            {
                let context =
                    ConfChangeContext { member: member.clone(), promote: false }.encode().into();
                self.push(&ConfChange { context, ..promotion(member) });
                self.remove(member.id);
            }
        }
    }
}

impl ForceNewCluster {
    /// Prepares the new log. It is written only if the peers show no quorum. The `roster` has
    /// the peers that a damaged log has lost. `has_lost_data` says that a repair has cut the log.
    ///
    /// # Errors
    /// According to its own log, this member is not in the cluster.
    pub(crate) fn prepare(
        config: &Config,
        loaded: LoadedMember,
        roster: Option<&Roster>,
        has_lost_data: bool,
    ) -> Result<Self, Failure> {
        let local = loaded.owner.member;
        let image = loaded.restored.state.store.as_image();
        let listed = roster.map(Roster::members).unwrap_or_default();
        let mut rewrite = rewrite_log(local, image, loaded.hard, &loaded.log)
            .map_err(|cluster| refusals::not_a_member(local, &cluster, &config.data_dir))?;
        rewrite.remove_unknown(&listed);
        if has_lost_data || !rewrite.removed.is_empty() {
            rewrite.safeguard(&loaded.restored.state, &loaded.log);
        }
        // The commit index on disk lags, so an addition after it may have been committed.
        let hard = HardState { commit: loaded.log.last().index, ..loaded.hard };
        let latest = rewrite_log(local, image, hard, &loaded.log)
            .map_or_else(|cluster| *cluster, |it| it.cluster);
        let nonce = rewrite.committed_nonce.or_else(|| roster.map(|it| it.nonce));
        let peers = rewrite.cluster.iter().chain(latest.iter()).chain(&listed).cloned().collect();
        Ok(Self { loaded, rewrite, nonce, peers })
    }

    pub(crate) fn write_log(&mut self, ops: &mut DiskOps) -> Ticket {
        let Self { loaded, rewrite: ForcedLogRewrite { tail, .. }, .. } = self;
        let base = loaded.log.base();
        let first = tail.first().map(|entry| entry.index);
        let retained = (base.index + 1..=loaded.log.last().index)
            .take_while(|index| first.is_none_or(|first| *index < first));
        let entries: Vec<Entry> = retained
            .filter_map(|index| loaded.log.get(index).cloned())
            .chain(tail.clone())
            .collect();
        loaded.log = Log::new(base, entries);
        loaded.hard.term = loaded.hard.term.max(loaded.log.last().term);
        loaded.hard.commit = loaded.log.last().index;
        let batch = wal::WalBatch { hard_state: Some(loaded.hard), entries: tail, mark: None };
        let ticket = loaded.wal.append(&batch, ops);
        plant!(ForceWithoutCommit, loaded.hard.commit -= tail.len() as u64);
        ticket
    }

    /// Handles the result of a disk operation. Returns true once the `write` is durable.
    ///
    /// # Errors
    /// The disk failed, or is full.
    pub(crate) fn handle_disk(
        &mut self,
        config: &Config,
        write: Option<Ticket>,
        done: &OpResult,
        ops: &mut DiskOps,
    ) -> Result<bool, Refusal> {
        let fault = match self.loaded.wal.handle(done, ops) {
            wal::WalEvent::Durable(ticket) if write.is_some_and(|it| ticket >= it) => {
                return Ok(true);
            }
            wal::WalEvent::Fault(error) => Some(error),
            _ => self.loaded.wal.space_error().cloned(),
        };
        fault.map_or(Ok(false), |error| Err(refusals::disk(&config.data_dir, &error)))
    }

    pub(crate) fn into_booted(self, identity: Identity) -> BootOutcome {
        BootOutcome {
            campaign: true,
            join_members: Vec::new(),
            ..self.loaded.into_booted(identity)
        }
    }
}

/// Computes the changes to the log after the state `image`. If this member is not in the cluster,
/// returns the cluster as the error.
fn rewrite_log(
    local: MemberId,
    image: &StoreImage,
    hard: HardState,
    log: &Log,
) -> Result<ForcedLogRewrite, Box<Cluster>> {
    let mut store = Store::from_image(image.clone());
    let mut cluster = Cluster::from_image(store.as_image());
    let mut tail: Vec<Entry> = Vec::new();
    let mut committed_nonce = cluster.nonce;
    for index in log.base().index + 1..=log.last().index {
        let Some(entry) = log.get(index) else { continue };
        // The commit index on disk lags, but the only voter commits an entry by writing it.
        let is_committed = || index <= hard.commit || is_sole_voter(local, &cluster);
        if entry.kind != EntryKind::Normal && !is_committed() {
            tail.push(Entry { kind: EntryKind::Normal, data: Bytes::new(), ..entry.clone() });
            continue;
        }
        apply_membership(entry, &mut cluster, &mut store);
        if index <= hard.commit {
            committed_nonce = cluster.nonce;
        }
        if !tail.is_empty() {
            tail.push(entry.clone());
        }
    }
    let Some(member) = cluster.members.get(&local) else { return Err(Box::new(cluster)) };
    let removed: Vec<MemberId> =
        cluster.members.keys().copied().filter(|id| *id != local).collect();
    let promotion = member.learner.then(|| promotion(member));
    plant!(ForceWithoutPromotion, let promotion = None);
    let next = LogId { term: hard.term.max(log.last().term).max(1), index: log.last().index + 1 };
    let mut rewrite = ForcedLogRewrite {
        tail,
        removed: Vec::new(),
        skips_raise: false,
        cluster,
        committed_nonce,
        next,
    };
    if let Some(promotion) = promotion {
        rewrite.push(&promotion);
    }
    for member in removed {
        rewrite.remove(member);
    }
    Ok(rewrite)
}

fn is_sole_voter(local: MemberId, cluster: &Cluster) -> bool {
    cluster.iter().filter(|it| !it.learner).map(|it| it.id).eq([local])
}

/// Whether a cluster without a nonce is migrating from etcd after these entries.
fn begins_migration<'a>(state: &State, entries: impl Iterator<Item = &'a Entry>) -> bool {
    let mut state = state.clone();
    for entry in entries {
        // A malformed entry stops the member when it replays the log.
        if state.mode() != ClusterMode::Mixed
            || state.apply(entry.clone(), |_, _, _| false).is_err()
        {
            break;
        }
    }
    state.is_migrating()
}

fn apply_membership(entry: &Entry, cluster: &mut Cluster, store: &mut Store) {
    match entry.kind {
        EntryKind::Normal => {
            if let Ok(request) = Command::decode(&entry.data)
                && request.verb == Verb::Quorate
            {
                cluster.adopt_nonce(&request, store);
            }
        }
        EntryKind::ConfChange => {
            if let Ok(change) = ConfChange::decode(entry.data.clone()) {
                // A rejected change has no effect, as in a running member.
                let _ = cluster.apply_change(&change, store);
            }
        }
    }
}

/// The change that promotes a learner. A cluster needs at least one voter.
fn promotion(member: &Member) -> ConfChange {
    let context = ConfChangeContext { member: member.clone(), promote: true }.encode().into();
    ConfChange { id: 0, kind: ConfChangeKind::AddNode, node: member.id, context }
}

#[cfg(test)]
mod tests {
    use alloc::string::ToString as _;
    use alloc::vec;

    use super::*;
    use crate::state::cluster::identity::Nonce;
    use crate::state::cluster::list::InitialCluster;
    use crate::state::cluster::record::NONCE_PATH;

    /// The bootstrap entries of a cluster of three, and the IDs of its members.
    fn three_members() -> (Vec<Entry>, Vec<MemberId>) {
        let list = InitialCluster::parse("a=http://a:1,b=http://b:1,c=http://c:1").unwrap();
        let members = list.members("t").into_iter().map(|member| member.id).collect();
        (list.bootstrap_entries("t"), members)
    }

    fn removal(index: u64, node: MemberId) -> Entry {
        let kind = ConfChangeKind::RemoveNode;
        let context = Bytes::new();
        let data = ConfChange { id: 7, kind, node, context }.encode();
        Entry { term: 2, index, kind: EntryKind::ConfChange, data }
    }

    /// The entry that ends mixed mode: all members run Quorate.
    fn nonce_entry(index: u64) -> Entry {
        let value = Nonce::new(&[1; 32]).to_string().into();
        let request = Command { value, ..Command::new(Verb::Quorate, NONCE_PATH) };
        Entry { data: request.encode(), ..write(index) }
    }

    fn write(index: u64) -> Entry {
        Entry { term: 2, index, kind: EntryKind::Normal, data: Bytes::from_static(b"write") }
    }

    fn hard(commit: u64) -> HardState {
        HardState { term: 3, vote: None, commit }
    }

    #[test]
    fn force_drops_only_uncommitted_conf_changes() {
        let (mut entries, ids) = three_members();
        entries.extend([removal(4, ids[2]), write(5), removal(6, ids[0]), write(7)]);
        let log = Log::new(LogId::default(), entries);
        let rewrite =
            rewrite_log(ids[0], &Store::new().image(), hard(5), &log).map_err(drop).unwrap();
        assert_eq!(rewrite.removed, [ids[1]], "the third member was removed earlier");
        let noop = Entry { data: Bytes::new(), ..write(6) };
        let last = Entry { term: 3, ..removal(8, ids[1]) };
        let last = Entry { data: ConfChange { id: 0, ..decoded(&last) }.encode(), ..last };
        assert_eq!(rewrite.tail, vec![noop, write(7), last]);
    }

    #[test]
    fn only_a_committed_nonce_names_the_cluster() {
        let (mut entries, ids) = three_members();
        entries.push(nonce_entry(4));
        let log = Log::new(LogId::default(), entries);
        let nonce = |commit| {
            rewrite_log(ids[0], &Store::new().image(), hard(commit), &log).ok()?.committed_nonce
        };
        assert!(nonce(3).is_none() && nonce(4).is_some());
    }

    fn decoded(entry: &Entry) -> ConfChange {
        ConfChange::decode(entry.data.clone()).unwrap()
    }

    #[test]
    fn force_removes_the_members_that_only_the_roster_has() {
        let (entries, ids) = three_members();
        let log = |len| Log::new(LogId::default(), entries[..len].to_vec());
        let whole =
            rewrite_log(ids[0], &Store::new().image(), hard(3), &log(3)).map_err(drop).unwrap();
        let mut cut =
            rewrite_log(ids[0], &Store::new().image(), hard(1), &log(1)).map_err(drop).unwrap();
        cut.remove_unknown(&Vec::from_iter(whole.cluster.iter().cloned()));
        let forced = Log::new(LogId::default(), [&entries[..1], &cut.tail].concat());
        let after =
            rewrite_log(ids[0], &Store::new().image(), hard(5), &forced).map_err(drop).unwrap();
        assert!(after.cluster.removed.iter().eq(&whole.removed));
    }

    #[test]
    fn force_promotes_local_learner() {
        let (mut entries, ids) = three_members();
        let local = entries[2].clone();
        entries[2] = nonce_entry(3);
        entries.push(Entry { index: 4, ..local });
        let log = Log::new(LogId::default(), entries);
        let rewrite =
            rewrite_log(ids[2], &Store::new().image(), hard(4), &log).map_err(drop).unwrap();
        let context = |entry| ConfChangeContext::decode(&decoded(entry).context).unwrap();
        assert!(context(&rewrite.tail[0]).promote && decoded(&rewrite.tail[0]).node == ids[2]);
        assert_eq!(rewrite.removed.len(), 2);
    }

    #[test]
    fn force_leaves_log_of_sole_member_unchanged() {
        let (mut entries, ids) = three_members();
        entries.extend([removal(4, ids[2]), removal(5, ids[1])]);
        let log = Log::new(LogId::default(), entries);
        let rewrite =
            rewrite_log(ids[0], &Store::new().image(), hard(5), &log).map_err(drop).unwrap();
        assert!(rewrite.tail.is_empty() && rewrite.removed.is_empty());
    }

    #[test]
    fn force_keeps_conf_change_that_sole_voter_has_written() {
        let (mut entries, ids) = three_members();
        entries.extend([removal(4, ids[2]), removal(5, ids[1]), removal(6, ids[1]), write(7)]);
        let log = Log::new(LogId::default(), entries);
        let first_rewritten = |commit| {
            let rewrite = rewrite_log(ids[0], &Store::new().image(), hard(commit), &log);
            rewrite.map_err(drop).unwrap().tail.first().map(|entry| entry.index)
        };
        assert_eq!(first_rewritten(5), None);
        assert_eq!(first_rewritten(4), Some(5), "the second voter may lack its removal");
    }

    #[test]
    fn force_fails_if_own_removal_is_committed() {
        let (mut entries, ids) = three_members();
        entries.push(removal(4, ids[0]));
        let log = Log::new(LogId::default(), entries);
        let cluster =
            rewrite_log(ids[0], &Store::new().image(), hard(4), &log).map(drop).unwrap_err();
        assert!(cluster.removed.contains(&ids[0]));
        assert!(
            rewrite_log(ids[0], &Store::new().image(), hard(3), &log).is_ok(),
            "the removal is not known to be committed"
        );
    }
}
