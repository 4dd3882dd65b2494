//! The recently applied entries of a member, which it serves to continuous backups.
//!
//! Every member keeps some, so that a backup can continue at another one. They are copied, because
//! the data of an entry may pin a much larger buffer.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use bytes::Bytes;
use prost::Message as _;

use super::batch::{BatchHeader, ChangeBatch, Fingerprint, take_entry};
use crate::base::applied::{AppliedEntry, Position};
use crate::base::http::{Method, RequestHead};
use crate::base::time::{Duration, Instant, Now, WallTime};
use crate::interface::View;
use crate::tools::backup::lineage::Lineage;

pub(super) const CHANGES_PATH: &str = "/quorate/backup/changes";

pub(super) const BATCH_BYTES: usize = 4 << 20;
const CHUNK_BYTES: usize = 60 << 10;

/// The feed's size is the clients' memory budget divided by this, and at most `MAX_BYTES`.
const BUDGET_DIVISOR: usize = 8;
const MAX_BYTES: usize = 64 << 20;
/// A feed that was not read for `IDLE_TIME` is smaller by this factor.
const IDLE_DIVISOR: usize = 8;
const IDLE_TIME: Duration = Duration::from_secs(3600);

/// The sizes in a [`ChangeFeed`].
#[derive(Clone, Copy, Debug)]
pub struct FeedLimits {
    /// The size of a feed that a backup reads.
    pub max_bytes: usize,
    /// A batch takes no further chunk once it has this size.
    pub batch_bytes: usize,
    /// The unit in which entries are sent and dropped.
    pub chunk_bytes: usize,
}

impl FeedLimits {
    /// The limits of a member whose clients may use `budget` bytes of memory.
    pub fn for_budget(budget: usize) -> Self {
        let max_bytes = MAX_BYTES.min(budget / BUDGET_DIVISOR);
        Self { max_bytes, batch_bytes: BATCH_BYTES, chunk_bytes: CHUNK_BYTES }
    }
}

impl Default for FeedLimits {
    fn default() -> Self {
        Self::for_budget(0)
    }
}

/// A request for the entries after an index.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct ChangesRequest {
    after: Option<u64>,
    /// An entry that the client has stored.
    fingerprint: Option<Fingerprint>,
    /// The Unix time in seconds up to which the client's directory can be restored.
    pub stored: Option<i64>,
}

impl ChangesRequest {
    /// Returns `None` for a request of another kind.
    pub fn parse(head: &RequestHead) -> Option<Self> {
        let number = |wanted: &str| {
            let mut pairs = form_urlencoded::parse(head.query.as_bytes());
            pairs.find(|(name, _)| name == wanted)?.1.parse().ok()
        };
        (head.method == Method::Get && head.path == CHANGES_PATH).then(|| Self {
            after: number("after"),
            fingerprint: number("entry")
                .zip(number("hash"))
                .map(|(index, hash)| Fingerprint { index, hash }),
            stored: number("stored").map(u64::cast_signed),
        })
    }
}

#[derive(Debug)]
struct FeedChunk {
    after: Position,
    last: Position,
    time: i64,
    encoded: Bytes,
}

/// A bounded queue of the last entries that a member has applied.
#[derive(Debug, Default)]
pub struct ChangeFeed {
    chunks: VecDeque<FeedChunk>,
    bytes: usize,
    limits: FeedLimits,
    /// The entries after `sealed`, up to `last`.
    open: Vec<u8>,
    sealed: Position,
    last: Position,
    last_time: i64,
    last_read: Option<Instant>,
}

impl ChangeFeed {
    /// Creates the feed of a member whose clients may use `budget` bytes of memory.
    pub fn new(budget: usize) -> Self {
        Self::with_limits(FeedLimits::for_budget(budget))
    }

    /// Creates a feed with other sizes, for the simulator.
    pub fn with_limits(limits: FeedLimits) -> Self {
        Self { limits, ..Self::default() }
    }

    /// Adds the entries of a view. The driver must pass each view before it publishes it.
    pub fn record(&mut self, view: &View, now: Now) {
        let is_followed = self.last_read.is_some_and(|at| now.mono.since(at) < IDLE_TIME);
        let limit = self.limits.max_bytes / if is_followed { 1 } else { IDLE_DIVISOR };
        let applied = &view.status.applied;
        if !applied.entries.is_empty() {
            self.skip_to(applied.after);
            self.last_time = now.wall.unix_nanos();
            for entry in &applied.entries {
                let entry = AppliedEntry { time: self.last_time, ..entry.clone() };
                // A vector has room for any message.
                let _ = entry.encode_length_delimited(&mut self.open);
                self.last = entry.position();
                if self.open.len() >= self.limits.chunk_bytes {
                    self.seal(limit);
                }
            }
        }
        let (term, revision) = (view.stamp.raft_term, view.keys.revision());
        self.skip_to(Position { index: view.applied, term, revision });
    }

    /// Starts over if the member has loaded a snapshot.
    fn skip_to(&mut self, position: Position) {
        if position != self.last {
            self.chunks.clear();
            self.open.clear();
            (self.bytes, self.sealed, self.last) = (0, position, position);
        }
    }

    fn seal(&mut self, limit: usize) {
        while self.bytes > limit
            && let Some(oldest) = self.chunks.pop_front()
        {
            self.bytes -= oldest.encoded.len() + size_of::<FeedChunk>();
        }
        if !self.open.is_empty() {
            let encoded = Bytes::copy_from_slice(&self.open);
            self.open.clear();
            self.bytes += encoded.len() + size_of::<FeedChunk>();
            let after = core::mem::replace(&mut self.sealed, self.last);
            self.chunks.push_back(FeedChunk {
                after,
                last: self.last,
                time: self.last_time,
                encoded,
            });
        }
    }

    fn fingerprint(&self, index: u64) -> Option<Fingerprint> {
        let chunk = self.chunks.get(self.chunks.partition_point(|it| it.last.index < index))?;
        let mut rest = chunk.encoded.clone();
        Fingerprint::of(
            &core::iter::from_fn(|| take_entry(&mut rest)).find(|it| it.index == index)?,
        )
    }

    /// Returns the requested entries. If the feed lacks them, the batch is empty and has the current
    /// position. `confirmed` is the start of a linearizable read that has completed.
    pub fn read(
        &mut self,
        request: ChangesRequest,
        view: &View,
        confirmed: Option<WallTime>,
        now: Instant,
    ) -> ChangeBatch {
        self.last_read = Some(now);
        self.seal(self.limits.max_bytes);
        let mut header = BatchHeader {
            lineage: Lineage::of(view.cluster_id.unwrap_or_default(), &view.cluster),
            after: self.last,
            last: self.last,
            until: confirmed.map_or(self.last_time, WallTime::unix_nanos),
            is_confirmed: confirmed.is_some(),
            has_more: false,
            has_diverged: request
                .fingerprint
                .is_some_and(|it| self.fingerprint(it.index).is_some_and(|own| own != it)),
        };
        let oldest = self.chunks.front().map_or(u64::MAX, |chunk| chunk.after.index);
        let after = request.after.filter(|after| *after >= oldest).unwrap_or(u64::MAX);
        let first = self.chunks.partition_point(|chunk| chunk.last.index <= after);
        let (mut chunks, mut bytes) = (Vec::new(), 0);
        for chunk in self.chunks.range(first..) {
            let mut encoded = chunk.encoded.clone();
            if chunks.is_empty() {
                header.after = chunk.after;
                while header.after.index < after
                    && let Some(skipped) = take_entry(&mut encoded)
                {
                    header.after = skipped.position();
                }
            }
            bytes += encoded.len();
            chunks.push(encoded);
            if bytes >= self.limits.batch_bytes && chunk.last != self.last {
                (header.last, header.until, header.has_more) = (chunk.last, chunk.time, true);
                break;
            }
        }
        ChangeBatch { header, chunks }
    }
}
