//! The starts of a data directory, and what others remember of them.
//!
//! An incarnation tells one directory from another, but not a directory from an older copy of
//! itself. So each start draws a random boot ID, and the directory keeps the last ones. Peers
//! remember the last boot ID that they met, and how far the member had acknowledged. A directory
//! that lacks that start, or holds less than it acknowledged, has lost some of its past, and
//! promises with it.

use alloc::format;
use alloc::string::String;
use core::fmt;

use serde::{Deserialize, Serialize};
use sha1::{Digest as _, Sha1};

use super::identity::Incarnation;
use crate::base::id::LogId;

/// How many starts a directory keeps and reports. Nothing can be told about older ones.
const HISTORY_LEN: usize = 8;

/// One start of a data directory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Boot {
    /// Counts the starts from 1.
    pub number: u64,
    /// A random number, drawn at that start.
    pub id: u64,
}

/// The last starts of a data directory, the present one first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BootHistory {
    number: u64,
    /// 0 where there was none.
    ids: [u64; HISTORY_LEN],
}

/// How far a member has acknowledged a leader, or voted for a candidate.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct AckPosition {
    /// The term of the leader that it acknowledged, or of the candidate that it voted for.
    pub term: u64,
    /// The highest index of an entry of that term that it acknowledged. With the first such entry,
    /// it has everything that comes before in that leader's log.
    pub index: u64,
}

impl AckPosition {
    /// How far a member in `term` has acknowledged, by its log, which ends with `last`. Entries of
    /// an earlier term at its end do not count: the leader of this term may not have them, and
    /// would have overwritten them.
    pub(crate) const fn from_log(term: u64, last: LogId) -> Self {
        let index = if last.term == term { last.index } else { 0 };
        Self { term, index }
    }
}

/// What a member remembers of the past of a peer, and tells it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeerHistory {
    /// The last start of the peer.
    pub boot: Boot,
    /// How far the peer had acknowledged.
    pub acked: AckPosition,
}

/// What a member knows a peer by.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KnownPeer {
    /// The incarnation of its data directory.
    pub incarnation: Incarnation,
    /// Its past, as far as this member took part in it.
    pub past: PeerHistory,
}

impl BootHistory {
    /// The length of [`BootHistory::bytes`].
    pub(crate) const LEN: usize = 8 + 8 * HISTORY_LEN;

    /// The first start of a directory, drawn from the platform's entropy.
    pub fn first(entropy: &[u8; 32]) -> Self {
        Self { number: 0, ids: [0; HISTORY_LEN] }.next(entropy)
    }

    /// The next start after these.
    #[must_use]
    pub fn next(self, entropy: &[u8; 32]) -> Self {
        let mut hash = Sha1::new();
        hash.update(entropy);
        hash.update(b"boot");
        let digest = hash.finalize();
        let id = digest.first_chunk().map_or(1, |bytes| u64::from_le_bytes(*bytes));
        let mut ids = [id.max(1); HISTORY_LEN];
        ids[1..].copy_from_slice(&self.ids[..HISTORY_LEN - 1]);
        Self { number: self.number.saturating_add(1), ids }
    }

    /// The present start.
    pub const fn last(&self) -> Boot {
        Boot { number: self.number, id: self.ids[0] }
    }

    /// Whether this past includes `boot`. Also true if `boot` is too old to tell, or empty.
    pub fn holds(&self, boot: Boot) -> bool {
        boot.id == 0
            || self.ids.contains(&boot.id)
            || boot.number.saturating_add(HISTORY_LEN as u64) <= self.number
    }

    /// Adds a start that others remember to the past, and counts on beyond it.
    #[must_use]
    pub fn with(self, boot: Boot) -> Self {
        let mut ids = self.ids;
        ids.copy_within(1..HISTORY_LEN - 1, 2);
        ids[1] = boot.id;
        Self { number: self.number.max(boot.number).saturating_add(1), ids }
    }

    /// Lets all starts so far count as too old to tell, except the last few, which are known. Used
    /// once the member keeps its promises again: what others remember of those starts no longer
    /// matters.
    #[must_use]
    pub const fn settled(self) -> Self {
        Self { number: self.number.saturating_add(HISTORY_LEN as u64), ids: self.ids }
    }

    pub(crate) fn bytes(self) -> [u8; Self::LEN] {
        let mut bytes = [0; Self::LEN];
        let numbers = core::iter::once(self.number).chain(self.ids);
        for (slot, number) in bytes.chunks_exact_mut(8).zip(numbers) {
            slot.copy_from_slice(&number.to_le_bytes());
        }
        bytes
    }

    pub(crate) fn from_bytes(bytes: &[u8; Self::LEN]) -> Self {
        let (numbers, _) = bytes.as_chunks::<8>();
        let mut ids = [0; HISTORY_LEN];
        for (id, number) in ids.iter_mut().zip(&numbers[1..]) {
            *id = u64::from_le_bytes(*number);
        }
        Self { number: u64::from_le_bytes(numbers[0]), ids }
    }

    /// Reads the text form: the number of the last start, a colon, and the IDs with commas.
    pub fn parse(text: &str) -> Option<Self> {
        let (number, rest) = text.split_once(':')?;
        let mut ids = [0; HISTORY_LEN];
        let mut slots = ids.iter_mut();
        for id in rest.split(',') {
            *slots.next()? = hex(id)?;
        }
        (ids[0] != 0).then_some(Self { number: number.parse().ok()?, ids })
    }
}

impl fmt::Display for BootHistory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{:016x}", self.number, self.ids[0])?;
        self.ids[1..].iter().filter(|id| **id != 0).try_for_each(|id| write!(f, ",{id:016x}"))
    }
}

impl PeerHistory {
    /// Reads the text form: number and ID of the start, term and index, with colons.
    pub fn parse(text: &str) -> Option<Self> {
        let mut parts = text.split(':');
        let mut part = || parts.next();
        let boot = Boot { number: part()?.parse().ok()?, id: hex(part()?)? };
        let acked = AckPosition { term: part()?.parse().ok()?, index: part()?.parse().ok()? };
        parts.next().is_none().then_some(Self { boot, acked })
    }

    /// The text form.
    pub fn text(self) -> String {
        let Self { boot: Boot { number, id }, acked: AckPosition { term, index } } = self;
        format!("{number}:{id:016x}:{term}:{index}")
    }
}

impl KnownPeer {
    /// Reads the text form: the incarnation, a colon, and what is remembered of the past.
    pub fn parse(text: &str) -> Option<Self> {
        let (incarnation, past) = text.split_once(':')?;
        let incarnation = Incarnation::parse(incarnation)?;
        Some(Self { incarnation, past: PeerHistory::parse(past)? })
    }

    /// The text form.
    pub fn text(self) -> String {
        format!("{}:{}", self.incarnation, self.past.text())
    }
}

fn hex(text: &str) -> Option<u64> {
    let digits = text.len() == 16 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
    digits.then(|| u64::from_str_radix(text, 16).ok()).flatten()
}

#[cfg(test)]
mod tests {
    use alloc::string::ToString as _;
    use alloc::vec::Vec;

    use super::*;

    fn histories(count: u8) -> Vec<BootHistory> {
        let mut all = Vec::from([BootHistory::first(&[0; 32])]);
        all.extend((1..count).scan(all[0], |boots, byte| {
            *boots = boots.next(&[byte; 32]);
            Some(*boots)
        }));
        all
    }

    #[test]
    fn older_copy_lacks_later_boots() {
        let histories = histories(20);
        let last = histories[4].last();
        assert!(histories[4..].iter().all(|later| later.holds(last)));
        assert!(!histories[3].holds(last));
        // The copy was started again.
        let copy = histories[3].next(&[99; 32]);
        assert_eq!(copy.last().number, last.number);
        assert!(!copy.holds(last) && !histories[4].holds(copy.last()));
        assert!(copy.holds(Boot::default()), "of nothing there is no evidence");
    }

    #[test]
    fn boot_reported_by_a_peer_is_merged_into_the_history() {
        let histories = histories(6);
        let (copy, lost) = (histories[1].next(&[99; 32]), histories[5].last());
        let merged = copy.with(lost);
        assert!(
            merged.holds(lost) && merged.holds(copy.last()) && merged.holds(histories[1].last())
        );
        assert_eq!(merged.last().id, copy.last().id, "it is the same start");
        assert!(merged.last().number > lost.number);
    }

    #[test]
    fn settled_history_accepts_earlier_boots_but_not_later_ones() {
        let histories = histories(6);
        let copy = histories[1].next(&[99; 32]).with(histories[5].last());
        assert!(!copy.holds(histories[3].last()), "of that one nobody has told yet");
        let settled = copy.settled();
        assert!(histories.iter().all(|start| settled.holds(start.last())));
        assert_eq!(settled.last().id, copy.last().id, "it is the same start");
        let lost = settled.next(&[98; 32]);
        let later = settled.next(&[97; 32]);
        assert!(!settled.holds(lost.last()) && !later.holds(lost.last()));
        assert!(!copy.holds(lost.last()) && !copy.next(&[96; 32]).holds(lost.last()));
    }

    #[test]
    fn boot_history_and_peer_history_round_trip() {
        for boots in histories(12) {
            assert_eq!(BootHistory::from_bytes(&boots.bytes()), boots);
            assert_eq!(BootHistory::parse(&boots.to_string()), Some(boots));
            let evidence =
                PeerHistory { boot: boots.last(), acked: AckPosition { term: 3, index: 14 } };
            assert_eq!(PeerHistory::parse(&evidence.text()), Some(evidence));
        }
        for bad in ["", "1", "1:", "1:0000000000000000", "x:00000000000000aa", "1:00aa", "1:00,"] {
            assert_eq!(BootHistory::parse(bad), None, "{bad}");
            assert_eq!(PeerHistory::parse(bad), None, "{bad}");
        }
        let nine = alloc::format!("9:{}", ["00000000000000aa"; 9].join(","));
        assert_eq!(BootHistory::parse(&nine), None);
        assert_eq!(PeerHistory::parse("1:00000000000000aa:1:2:3"), None);
    }
}
