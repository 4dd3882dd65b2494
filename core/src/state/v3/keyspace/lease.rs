//! The leases of the v3 API: TTLs that several keys can share.
//!
//! Only grants, attached keys and checkpoints of the remaining TTL are replicated. The leader keeps
//! the time, and proposes to revoke expired leases.

use core::ops::Bound;

use bytes::Bytes;

use super::record::KeyRecord;
use super::write::WriteTxn;
use super::{Keyspace, KeyspaceError, KeyspaceImage, KeyspaceState, WriteResult, WriteSummary};
use crate::base::time::Duration;
use crate::proto::lease::{
    LeaseGrantRequest, LeaseGrantResponse, LeaseRevokeRequest, LeaseRevokeResponse,
};
use crate::proto::log::LeaseCheckpointRequest;
use crate::state::span::KeySpan;
use crate::state::tree::{Tree, TreeEntry};

/// The maximum TTL, in seconds.
pub const MAX_TTL: i64 = 9_000_000_000;

/// Returns the minimum TTL in seconds: a lease must outlast an election.
pub(crate) fn min_ttl(election_timeout: Duration) -> i64 {
    let ttl = election_timeout.saturating_mul(3) / 2;
    i64::try_from(ttl.as_secs() + u64::from(ttl.subsec_nanos() > 0)).unwrap_or(i64::MAX)
}

/// The TTL of a placeholder for a lease that keys refer to, but that etcd's database lacks. No lease
/// can be granted with it. Snapshots store the placeholder, and requests do not see it.
pub(super) const MISSING_TTL: i64 = MAX_TTL + 1;

/// A lease.
#[derive(Clone)]
pub struct Lease {
    /// The ID, encoded so that bytewise order matches numeric order.
    sort_key: [u8; 8],
    granted_ttl: i64,
    remaining_ttl: i64,
    /// The lease clock at the last checkpoint.
    checkpointed_at: i64,
    /// The latest records of the attached keys.
    keys: Tree<KeyRecord>,
}

impl Lease {
    pub(super) fn new(
        id: i64,
        granted_ttl: i64,
        remaining_ttl: i64,
        keys: Tree<KeyRecord>,
    ) -> Self {
        Self { sort_key: sort_key(id), granted_ttl, remaining_ttl, checkpointed_at: 0, keys }
    }

    /// Returns the lease ID.
    pub fn id(&self) -> i64 {
        i64::from_be_bytes(self.sort_key) ^ i64::MIN
    }

    /// Returns the granted TTL, in seconds.
    pub fn granted_ttl(&self) -> i64 {
        self.granted_ttl
    }

    /// Returns the remaining TTL at the last checkpoint in seconds, or 0 if there was none since
    /// the last renewal. [`KeyspaceImage::remaining_ttl`] also subtracts the time since the
    /// checkpoint.
    pub fn remaining_ttl(&self) -> i64 {
        self.remaining_ttl
    }

    const fn exists(&self) -> bool {
        self.granted_ttl != MISSING_TTL
    }

    /// Returns the attached keys in order. The first call allocates copies that live as long as the
    /// keys, so use [`raw_keys`](Self::raw_keys) to scan many.
    pub fn keys(&self) -> impl Iterator<Item = &Bytes> {
        self.keys.iter().map(KeyRecord::shared_key)
    }

    /// Returns the attached keys in order, without allocating.
    pub fn raw_keys(&self) -> impl Iterator<Item = &[u8]> {
        self.keys.iter().map(KeyRecord::key)
    }
}

impl TreeEntry for Lease {
    fn key(&self) -> &[u8] {
        &self.sort_key
    }
}

fn sort_key(id: i64) -> [u8; 8] {
    (id ^ i64::MIN).to_be_bytes()
}

impl KeyspaceImage {
    /// Looks up a lease by its ID.
    pub fn lease(&self, id: i64) -> Option<&Lease> {
        self.state().lease(id)
    }

    pub(crate) fn lease_key_count(&self, id: i64) -> usize {
        self.lease(id).map_or(0, |lease| lease.keys.live_count())
    }

    /// Returns the first key of a lease that is not before `from`.
    pub(crate) fn lease_key_from(&self, id: i64, from: &[u8]) -> Option<&[u8]> {
        let keys = &self.lease(id)?.keys;
        let before = keys.count(KeySpan { from: b"", to: Bound::Excluded(from) });
        keys.nth_live(before).map(KeyRecord::key)
    }

    pub(crate) fn lease_count(&self) -> usize {
        self.state().leases.live_count()
    }

    /// Returns an upper bound on the remaining TTL of `lease` in seconds, at least 1. Returns 0 if
    /// the lease has no checkpoint, because the leader may then have renewed it at any time.
    pub fn remaining_ttl(&self, lease: &Lease) -> i64 {
        let elapsed = self.state().lease_clock - lease.checkpointed_at;
        match lease.remaining_ttl {
            remaining @ 1.. => (remaining - elapsed).max(1),
            none => none,
        }
    }

    /// Returns all leases, ordered by ID.
    pub fn leases(&self) -> impl Iterator<Item = &Lease> {
        self.state().leases.iter().filter(|lease| lease.exists())
    }
}

impl Keyspace {
    /// Grants a lease. The caller generates the ID and enforces the minimum TTL.
    ///
    /// # Errors
    /// The ID is 0 or already in use, or the TTL exceeds [`MAX_TTL`].
    pub fn grant(
        &mut self,
        request: &LeaseGrantRequest,
    ) -> Result<LeaseGrantResponse, KeyspaceError> {
        let LeaseGrantRequest { id, ttl } = *request;
        if id == 0 {
            return Err(KeyspaceError::LeaseNotFound);
        }
        if ttl > MAX_TTL {
            return Err(KeyspaceError::LeaseTtlTooLarge);
        }
        if self.image.lease(id).is_some() {
            return Err(KeyspaceError::LeaseExists);
        }
        let leases = &mut self.image.state_mut().leases;
        // etcd attaches the keys that already refer to this ID when it next loads its database.
        let keys = leases.get(&sort_key(id)).map_or_else(Tree::new, |missing| missing.keys.clone());
        leases.insert(Lease::new(id, ttl, 0, keys));
        Ok(LeaseGrantResponse { id, ttl, ..LeaseGrantResponse::default() })
    }

    /// Raises the granted TTL of a lease to at least `ttl` seconds.
    pub(crate) fn raise_ttl(&mut self, id: i64, ttl: i64) {
        if let Some(lease) = self.image.lease(id).filter(|lease| lease.granted_ttl < ttl) {
            let lease = Lease { granted_ttl: ttl, ..lease.clone() };
            self.image.state_mut().leases.insert(lease);
        }
    }

    /// Revokes a lease, and deletes its keys in order.
    ///
    /// # Errors
    /// There is no such lease.
    pub fn revoke(
        &mut self,
        request: &LeaseRevokeRequest,
    ) -> Result<WriteResult<LeaseRevokeResponse>, KeyspaceError> {
        self.apply_revoke(request).map(|summary| self.list_changes(summary))
    }

    pub(crate) fn apply_revoke(
        &mut self,
        request: &LeaseRevokeRequest,
    ) -> Result<WriteSummary<LeaseRevokeResponse>, KeyspaceError> {
        let lease = self.image.lease(request.id).ok_or(KeyspaceError::LeaseNotFound)?;
        let keys = lease.keys.clone();
        let records = &keys.locate_live(KeySpan::ALL)[..];
        plant!(RevokeLeavesKey, let records = &records[..records.len().saturating_sub(1)]);
        let state = self.image.state_mut();
        // Remove the lease first, so that its keys need not be detached one by one.
        state.leases.remove(&sort_key(request.id));
        let mut writer = WriteTxn::new(state, 0);
        writer.delete(records, None);
        Ok(writer.finish(LeaseRevokeResponse::default()))
    }

    /// Records the remaining TTLs of leases, and skips unknown leases. For the ID 0,
    /// `remaining_ttl` instead holds the seconds that have elapsed for all leases.
    pub fn checkpoint(&mut self, request: &LeaseCheckpointRequest) {
        for checkpoint in &request.checkpoints {
            let remaining_ttl = checkpoint.remaining_ttl;
            let clock = self.image.state().lease_clock;
            if checkpoint.id == 0 {
                self.image.state_mut().lease_clock = clock.saturating_add(remaining_ttl.max(0));
            } else if let Some(lease) = self.image.lease(checkpoint.id) {
                let lease = Lease { remaining_ttl, checkpointed_at: clock, ..lease.clone() };
                self.image.state_mut().leases.insert(lease);
            }
        }
    }
}

impl KeyspaceState {
    pub(super) fn lease(&self, id: i64) -> Option<&Lease> {
        self.leases.get(&sort_key(id)).filter(|lease| lease.exists())
    }

    /// Detaches all keys of a lease if they are all within `span`. Returns whether it has none left.
    pub(super) fn detach_all(&mut self, id: i64, span: Option<KeySpan<'_>>) -> bool {
        let Some(Lease { keys, .. }) = self.leases.get_mut(&sort_key(id)) else { return true };
        let is_within = span.is_some_and(|span| keys.count(span) == keys.live_count());
        if is_within {
            *keys = Tree::new();
        }
        is_within
    }

    /// Removes a key from a lease. 0 means no lease.
    pub(super) fn detach(&mut self, key: &[u8], id: i64) {
        if id != 0
            && let Some(lease) = self.leases.get_mut(&sort_key(id))
        {
            lease.keys.remove(key);
        }
    }

    /// Moves a key from the lease `before` to the lease of its new record. 0 means no lease.
    pub(super) fn attach(&mut self, record: &KeyRecord, before: i64) {
        let lease_id = record.lease();
        if before != lease_id {
            self.detach(record.key(), before);
        }
        if lease_id != 0
            && let Some(lease) = self.leases.get_mut(&sort_key(lease_id))
        {
            lease.keys.insert(record.clone());
        }
    }
}
