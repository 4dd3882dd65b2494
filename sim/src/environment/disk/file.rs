//! A simulated file: its durable content and its unsynced changes.

use bytes::Bytes;

use super::content::FileContent;
use crate::rng::SimRng;

/// The unit that the disk writes atomically, in bytes.
pub(super) const SECTOR: usize = 512;

/// A write that is not synced yet.
#[derive(Clone, Debug)]
pub(super) struct Write {
    pub(super) at: u64,
    pub(super) bytes: Bytes,
}

#[derive(Clone, Debug)]
enum PendingChange {
    Write(Write),
    Len(u64),
}

/// A file. The process sees the durable content plus all pending changes. The two are merged only
/// on a read, because files are written constantly and read only at startup.
#[derive(Debug, Default)]
pub(super) struct File {
    len: u64,
    durable: FileContent,
    pending: Vec<PendingChange>,
    /// Set by a failed sync: the content that the process still sees, although it never reaches the
    /// disk.
    page_cache: Option<FileContent>,
    /// Whether a fault has corrupted durable bytes.
    corrupt: bool,
    /// The checksum of the durable content before the first such fault.
    intact_checksum: Option<u32>,
}

impl File {
    pub(super) const fn len(&self) -> u64 {
        self.len
    }

    /// The content that the process reads.
    pub(super) fn content(&self) -> Vec<u8> {
        self.visible().into_bytes()
    }

    fn visible(&self) -> FileContent {
        let mut content = self.page_cache.as_ref().unwrap_or(&self.durable).clone();
        for change in &self.pending {
            apply(&mut content, change);
        }
        content
    }

    pub(super) fn durable(&self) -> Vec<u8> {
        self.durable.clone().into_bytes()
    }

    pub(super) fn durable_copy(&self) -> Self {
        let durable = self.durable.clone();
        Self { len: durable.len(), durable, corrupt: self.corrupt, ..Self::default() }
    }

    /// Changes durable bytes, which the process then sees too. Returns the result of `change`.
    pub(super) fn corrupt(&mut self, change: impl FnOnce(&mut [u8]) -> bool) -> bool {
        let before = self.durable();
        let mut after = before.clone();
        let changed = change(&mut after);
        let differing = before.iter().zip(&after).enumerate().filter(|(_, (old, new))| old != new);
        // Bytes that a pending write replaces cannot go bad.
        if differing.clone().all(|(at, _)| self.is_overwritten(at as u64)) {
            return false;
        }
        // A misplaced sector can equal the one that an earlier fault has destroyed. That is no damage.
        let intact = *self.intact_checksum.get_or_insert_with(|| crc32fast::hash(&before));
        if self.corrupt && crc32fast::hash(&after) == intact {
            return false;
        }
        for (at, (_, new)) in differing {
            self.durable.put(at as u64, &[*new]);
            if let Some(page_cache) = &mut self.page_cache {
                page_cache.put(at as u64, &[*new]);
            }
        }
        self.corrupt |= changed;
        changed
    }

    fn is_overwritten(&self, at: u64) -> bool {
        self.pending.iter().any(|change| {
            matches!(change, PendingChange::Write(it) if (it.at..it.at + it.bytes.len() as u64).contains(&at))
        })
    }

    pub(super) const fn set_corrupt(&mut self, is_corrupt: bool) {
        self.corrupt = is_corrupt;
    }

    pub(super) const fn is_corrupt(&self) -> bool {
        self.corrupt
    }

    pub(super) fn write(&mut self, write: Write) {
        self.len = self.len.max(write.at + write.bytes.len() as u64);
        self.pending.push(PendingChange::Write(write));
    }

    /// Truncates the file, or extends it with zeros.
    pub(super) fn resize(&mut self, len: u64) {
        self.len = len;
        self.pending.push(PendingChange::Len(len));
    }

    pub(super) fn sync(&mut self) {
        for change in std::mem::take(&mut self.pending) {
            apply(&mut self.durable, &change);
            if let Some(page_cache) = &mut self.page_cache {
                apply(page_cache, &change);
            }
        }
    }

    /// Simulates a failed sync: a random subset of the pending changes reaches the disk. The rest
    /// never does, although the process still reads it.
    pub(super) fn fail_sync(&mut self, rng: &mut SimRng) {
        self.page_cache = Some(self.visible());
        let surviving = Vec::from_iter((0..self.pending.len()).filter(|_| rng.coin()));
        self.write_back(&surviving, None, rng);
    }

    /// Persists some of the pending changes, and drops the others. Returns whether the change `torn` has
    /// lost any sector. A sector is written as a whole, with all that the cache has of it at that time.
    fn write_back(&mut self, surviving: &[usize], torn: Option<usize>, rng: &mut SimRng) -> bool {
        let mut cached =
            if surviving.is_empty() { FileContent::default() } else { self.durable.clone() };
        let mut is_torn = false;
        for (number, change) in std::mem::take(&mut self.pending).into_iter().enumerate() {
            apply(&mut cached, &change);
            match change {
                _ if !surviving.contains(&number) => {}
                PendingChange::Len(len) => self.durable.resize(len),
                PendingChange::Write(Write { at, bytes }) => {
                    let sectors =
                        at as usize / SECTOR..(at as usize + bytes.len()).div_ceil(SECTOR);
                    let first_lost = (torn == Some(number) && sectors.len() > 1)
                        .then(|| sectors.start + rng.index(sectors.len()));
                    is_torn |= first_lost.is_some();
                    for sector in sectors.filter(|it| {
                        first_lost.is_none_or(|lost| *it < lost || *it > lost && rng.coin())
                    }) {
                        self.durable.copy_from(&cached, sector * SECTOR..(sector + 1) * SECTOR);
                    }
                }
            }
        }
        is_torn
    }

    /// Cuts the power. Returns the numbers of lost and of torn writes.
    pub(super) fn crash(&mut self, rng: &mut SimRng) -> (u64, u64) {
        let total = self.pending.len();
        let surviving = survivors(total, rng);
        let torn = (!surviving.is_empty() && rng.below(4) > 0)
            .then(|| surviving[rng.index(surviving.len())]);
        let tears = u64::from(self.write_back(&surviving, torn, rng));
        self.page_cache = None;
        self.len = self.durable.len();
        ((total - surviving.len()) as u64, tears)
    }
}

fn apply(content: &mut FileContent, change: &PendingChange) {
    match change {
        PendingChange::Write(write) => content.put(write.at, &write.bytes),
        PendingChange::Len(len) => content.resize(*len),
    }
}

/// Which of `total` ordered changes survive a power loss: none, all, a prefix or any subset.
pub(super) fn survivors(total: usize, rng: &mut SimRng) -> Vec<usize> {
    match rng.below(4) {
        0 => Vec::new(),
        1 => (0..rng.index(total + 1)).collect(),
        2 => (0..total).filter(|_| rng.coin()).collect(),
        _ => (0..total).collect(),
    }
}
