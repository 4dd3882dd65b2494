//! A bounds-checked reader for the little-endian fields of the files in the data directory.

use crate::base::id::{ClusterId, LogId, LogOwner, MemberId};
use crate::raft::HardState;

/// The bytes that are left to read. Each method returns `None` if too few are left.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Cursor<'a>(&'a [u8]);

impl<'a> Cursor<'a> {
    pub(crate) const fn new(bytes: &'a [u8]) -> Self {
        Self(bytes)
    }

    pub(crate) fn array<const N: usize>(&mut self) -> Option<[u8; N]> {
        self.take(N)?.try_into().ok()
    }

    pub(crate) fn u32(&mut self) -> Option<u32> {
        self.array().map(u32::from_le_bytes)
    }

    pub(crate) fn u64(&mut self) -> Option<u64> {
        self.array().map(u64::from_le_bytes)
    }

    pub(crate) fn log_id(&mut self) -> Option<LogId> {
        Some(LogId { term: self.u64()?, index: self.u64()? })
    }

    pub(crate) fn owner(&mut self) -> Option<LogOwner> {
        Some(LogOwner { member: MemberId(self.u64()?), cluster: ClusterId(self.u64()?) })
    }

    pub(crate) fn hard_state(&mut self) -> Option<HardState> {
        let term = self.u64()?;
        let vote = Some(MemberId(self.u64()?)).filter(|vote| vote.0 != 0);
        Some(HardState { term, vote, commit: self.u64()? })
    }

    pub(crate) fn take(&mut self, len: usize) -> Option<&'a [u8]> {
        self.0.split_off(..len)
    }

    pub(crate) const fn rest(self) -> &'a [u8] {
        self.0
    }
}
