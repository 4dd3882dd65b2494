//! Leases: times to live that keys can share.
//!
//! Only the grants, the keys and what was left at times are replicated. The leader counts the time,
//! and proposes to revoke what has ended.

use alloc::vec::Vec;

use bytes::Bytes;

use super::image::{KeyspaceImage, KeyspaceState};
use super::record::KeyRecord;
use super::write::WriteTxn;
use super::{Keyspace, KeyspaceError, WriteResult};
use crate::proto::lease::{
    LeaseGrantRequest, LeaseGrantResponse, LeaseRevokeRequest, LeaseRevokeResponse,
};
use crate::proto::log::LeaseCheckpointRequest;
use crate::state::tree::{Tree, TreeEntry};

/// The longest time to live, in seconds.
pub const MAX_TTL: i64 = 9_000_000_000;

/// A lease.
#[derive(Clone)]
pub struct Lease {
    /// The ID in a form whose bytes have the same order.
    sort_key: [u8; 8],
    granted_ttl: i64,
    remaining_ttl: i64,
    /// The lease clock at the last checkpoint.
    checkpointed_at: i64,
    /// The last records of its keys.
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

    /// The ID.
    pub fn id(&self) -> i64 {
        i64::from_be_bytes(self.sort_key) ^ i64::MIN
    }

    /// The time to live that was granted, in seconds.
    pub fn granted_ttl(&self) -> i64 {
        self.granted_ttl
    }

    /// What was left at the last checkpoint, in seconds; 0 if there was none since the lease was
    /// last renewed. [`KeyspaceImage::remaining_ttl`] also counts the time since.
    pub fn remaining_ttl(&self) -> i64 {
        self.remaining_ttl
    }

    /// The keys, in order. The first call takes memory that stays as long as the keys do. Use
    /// [`raw_keys`](Self::raw_keys) to look at many.
    pub fn keys(&self) -> impl Iterator<Item = &Bytes> {
        self.keys.iter().map(KeyRecord::shared_key)
    }

    /// The keys as they are in memory, in order.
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
    /// A lease.
    pub fn lease(&self, id: i64) -> Option<&Lease> {
        self.state().lease(id)
    }

    /// The most seconds that the log leaves one of this image's leases, but at least 1. It is 0 if the
    /// lease has no checkpoint, so that the leader may have renewed it at any time.
    pub fn remaining_ttl(&self, lease: &Lease) -> i64 {
        let elapsed = self.state().lease_clock - lease.checkpointed_at;
        match lease.remaining_ttl {
            remaining @ 1.. => (remaining - elapsed).max(1),
            none => none,
        }
    }

    /// All leases, by ID.
    pub fn leases(&self) -> impl Iterator<Item = &Lease> {
        self.state().leases.iter()
    }
}

impl Keyspace {
    /// Grants a lease. The caller draws the ID and raises the time to live to the least one.
    ///
    /// # Errors
    /// If the ID is taken or 0, or if the time to live is too long.
    pub fn grant(
        &mut self,
        request: &LeaseGrantRequest,
    ) -> Result<LeaseGrantResponse, KeyspaceError> {
        let (id, ttl) = (request.id, request.ttl);
        if id == 0 {
            return Err(KeyspaceError::LeaseNotFound);
        }
        if ttl > MAX_TTL {
            return Err(KeyspaceError::LeaseTtlTooLarge);
        }
        if self.image.lease(id).is_some() {
            return Err(KeyspaceError::LeaseExists);
        }
        self.image.state_mut().leases.insert(Lease::new(id, ttl, 0, Tree::new()));
        Ok(LeaseGrantResponse { id, ttl, ..LeaseGrantResponse::default() })
    }

    /// Ends a lease, and deletes its keys in their order.
    ///
    /// # Errors
    /// If there is no such lease.
    pub fn revoke(
        &mut self,
        request: &LeaseRevokeRequest,
    ) -> Result<WriteResult<LeaseRevokeResponse>, KeyspaceError> {
        let lease = self.image.lease(request.id).ok_or(KeyspaceError::LeaseNotFound)?;
        let mut records: Vec<_> = lease.keys.iter().cloned().collect();
        if planted!(RevokeLeavesKey) {
            records.pop();
        }
        let state = self.image.state_mut();
        // Without it, the keys need not be detached one by one.
        state.leases.remove(&sort_key(request.id));
        let mut writer = WriteTxn::new(state, 0);
        writer.delete(records);
        Ok(WriteResult { response: LeaseRevokeResponse::default(), changes: writer.into_changes() })
    }

    /// Notes what is left of leases. Those that do not exist are skipped. For the ID 0, the number is
    /// the seconds that have passed for all leases.
    pub fn checkpoint(&mut self, request: &LeaseCheckpointRequest) {
        for checkpoint in &request.checkpoints {
            let (remaining_ttl, clock) = (checkpoint.remaining_ttl, self.image.state().lease_clock);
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
        self.leases.get(&sort_key(id))
    }

    /// Moves a key to the lease that its new record names, from the lease `before`; 0 is none.
    pub(super) fn attach(&mut self, record: &KeyRecord, before: i64) {
        let lease_id = record.lease();
        if before != 0
            && before != lease_id
            && let Some(mut lease) = self.lease(before).cloned()
        {
            lease.keys.remove(record.key());
            self.leases.insert(lease);
        }
        if lease_id != 0
            && let Some(mut lease) = self.lease(lease_id).cloned()
        {
            lease.keys.insert(record.clone());
            self.leases.insert(lease);
        }
    }
}
