//! Boot IDs, by which members detect that a data directory was replaced with an older copy.
//!
//! A copy has the same incarnation (the directory's random ID) as the original. So each start
//! generates a random boot ID, and the directory keeps the latest ones. Peers record the last boot
//! ID they saw, and how far the member had acknowledged. A directory that lacks that boot or those
//! entries has lost data.

use alloc::format;
use alloc::string::String;
use core::fmt;

use serde::{Deserialize, Serialize};
use sha1::{Digest as _, Sha1};

use super::random_id::Incarnation;
use crate::base::id::LogId;

/// How many boots a directory keeps and reports. Older ones cannot be verified.
const HISTORY_LEN: usize = 8;

/// One start of a data directory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Boot {
    /// The sequence number of the start, from 1.
    pub number: u64,
    /// The random boot ID.
    pub id: u64,
}

/// The latest boots of a data directory, newest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BootHistory {
    number: u64,
    /// Unused slots are 0.
    ids: [u64; HISTORY_LEN],
}

/// How far a member has acknowledged a leader's entries, or voted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct AckPosition {
    /// The term of the leader that it acknowledged, or of the candidate that it voted for.
    pub term: u64,
    /// The highest acknowledged index of an entry from that term. It implies that the member holds
    /// all earlier entries of that leader's log.
    pub index: u64,
}

impl AckPosition {
    /// The position of a member in `term` whose log ends with `last`. A tail from an earlier term
    /// does not count, because this term's leader may not have it, and would overwrite it.
    pub(crate) fn from_log(term: u64, last: LogId) -> Self {
        plant!(CountOldTail, return Self { term, index: last.index });
        let index = if last.term == term { last.index } else { 0 };
        Self { term, index }
    }
}

/// The part of a peer's history that a member has witnessed, and reports back to that peer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeerHistory {
    /// The peer's last known boot.
    pub boot: Boot,
    /// How far the peer had acknowledged.
    pub acked: AckPosition,
}

/// A member's record of a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KnownPeer {
    /// The incarnation of the peer's data directory.
    pub incarnation: Incarnation,
    /// The peer's history, as far as this member has witnessed it.
    pub past: PeerHistory,
}

impl BootHistory {
    /// The length of [`BootHistory::bytes`].
    pub(crate) const LEN: usize = 8 + 8 * HISTORY_LEN;

    /// Creates the history of a directory's first boot, from the platform's entropy.
    pub fn first(entropy: &[u8; 32]) -> Self {
        Self { number: 0, ids: [0; HISTORY_LEN] }.next(entropy)
    }

    /// Appends a new boot, with an ID derived from `entropy`.
    #[must_use]
    pub fn next(self, entropy: &[u8; 32]) -> Self {
        let digest = Sha1::new().chain_update(entropy).chain_update(b"boot").finalize();
        let id = digest.first_chunk().map_or(1, |bytes| u64::from_le_bytes(*bytes));
        let mut ids = [id.max(1); HISTORY_LEN];
        ids[1..].copy_from_slice(&self.ids[..HISTORY_LEN - 1]);
        Self { number: self.number.saturating_add(1), ids }
    }

    /// The current boot.
    pub const fn last(&self) -> Boot {
        Boot { number: self.number, id: self.ids[0] }
    }

    /// Whether this history includes `boot`. Also true if `boot` is empty, or too old to verify.
    pub fn holds(&self, boot: Boot) -> bool {
        boot.id == 0
            || self.ids.contains(&boot.id)
            || boot.number.saturating_add(HISTORY_LEN as u64) <= self.number
    }

    /// Merges a boot that a peer has on record into the history, before the current boot.
    #[must_use]
    pub fn with_boot(self, boot: Boot) -> Self {
        let mut ids = self.ids;
        ids.copy_within(1..HISTORY_LEN - 1, 2);
        ids[1] = boot.id;
        Self { number: self.number.max(boot.number).saturating_add(1), ids }
    }

    /// Makes all earlier boots count as too old to verify. Used once the member's data is restored,
    /// when the peers' records of those boots no longer matter.
    #[must_use]
    pub(crate) const fn with_earlier_boots_expired(self) -> Self {
        Self { number: self.number.saturating_add(HISTORY_LEN as u64), ids: self.ids }
    }

    pub(crate) fn bytes(self) -> [u8; Self::LEN] {
        let mut bytes = [0; Self::LEN];
        let numbers = core::iter::once(self.number).chain(self.ids);
        for (slot, number) in bytes.as_chunks_mut().0.iter_mut().zip(numbers) {
            *slot = number.to_le_bytes();
        }
        bytes
    }

    pub(crate) fn from_bytes(bytes: &[u8; Self::LEN]) -> Self {
        let (numbers, _) = bytes.as_chunks::<8>();
        let ids = core::array::from_fn(|at| u64::from_le_bytes(numbers[at + 1]));
        Self { number: u64::from_le_bytes(numbers[0]), ids }
    }

    /// Parses the text form: the last boot's number, a colon, and the comma-separated IDs.
    pub fn parse(text: &str) -> Option<Self> {
        let (number, rest) = text.split_once(':')?;
        let mut ids = [0; HISTORY_LEN];
        let mut slots = ids.iter_mut();
        for id in rest.split(',') {
            *slots.next()? = parse_boot_id(id)?;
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
    /// Parses the text form, `NUMBER:BOOT_ID:TERM:INDEX`.
    pub fn parse(text: &str) -> Option<Self> {
        let mut parts = text.split(':');
        let mut part = || parts.next();
        let boot = Boot { number: part()?.parse().ok()?, id: parse_boot_id(part()?)? };
        let acked = AckPosition { term: part()?.parse().ok()?, index: part()?.parse().ok()? };
        parts.next().is_none().then_some(Self { boot, acked })
    }

    /// Formats the text form.
    pub fn text(self) -> String {
        let Self { boot: Boot { number, id }, acked: AckPosition { term, index } } = self;
        format!("{number}:{id:016x}:{term}:{index}")
    }
}

impl KnownPeer {
    /// Parses the text form: the incarnation, a colon, and the [`PeerHistory`].
    pub fn parse(text: &str) -> Option<Self> {
        let (incarnation, past) = text.split_once(':')?;
        let incarnation = Incarnation::parse(incarnation)?;
        Some(Self { incarnation, past: PeerHistory::parse(past)? })
    }

    /// Formats the text form.
    pub fn text(self) -> String {
        format!("{}:{}", self.incarnation, self.past.text())
    }
}

fn parse_boot_id(text: &str) -> Option<u64> {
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
        assert!(copy.holds(Boot::default()), "an empty boot is no evidence");
    }

    #[test]
    fn boot_reported_by_a_peer_is_merged_into_the_history() {
        let histories = histories(6);
        let copy = histories[1].next(&[99; 32]);
        let lost = histories[5].last();
        let merged = copy.with_boot(lost);
        assert!(
            merged.holds(lost) && merged.holds(copy.last()) && merged.holds(histories[1].last())
        );
        assert_eq!(merged.last().id, copy.last().id, "the current boot keeps its ID");
        assert!(merged.last().number > lost.number);
    }

    #[test]
    fn history_accepts_expired_boots_but_not_later_unknown_ones() {
        let histories = histories(6);
        let copy = histories[1].next(&[99; 32]).with_boot(histories[5].last());
        assert!(!copy.holds(histories[3].last()), "no peer has reported that boot yet");
        let expired = copy.with_earlier_boots_expired();
        assert!(histories.iter().all(|start| expired.holds(start.last())));
        assert_eq!(expired.last().id, copy.last().id, "the current boot keeps its ID");
        let lost = expired.next(&[98; 32]);
        let later = expired.next(&[97; 32]);
        assert!(!expired.holds(lost.last()) && !later.holds(lost.last()));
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
