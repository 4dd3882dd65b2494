//! The file in which a member records the incarnation, boot ID and acknowledgements of each peer.
//!
//! An incarnation is the random ID of a data directory, and a boot ID identifies one start from it.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use super::disk_state::PEERS;
use super::wal::cursor::Cursor;
use crate::base::disk::{AtomicWrite, DiskOps, SmallFile};
use crate::base::failure::Failure;
use crate::base::id::MemberId;
use crate::state::cluster::boots::{AckPosition, Boot, KnownPeer, PeerHistory};
use crate::state::cluster::identity::Incarnation;

const FILE: SmallFile = SmallFile { path: PEERS, magic: b"QUORPEER", version: 2 };

/// A version 1 record has the member ID and the incarnation.
const V1_RECORD_LEN: usize = 8 + 16;

/// Version 2 adds the number and ID of the last boot, and the acknowledged term and index.
const RECORD_LEN: usize = V1_RECORD_LEN + 4 * 8;

/// The history that a member has recorded for each peer.
pub(crate) type PeerRecords = BTreeMap<MemberId, KnownPeer>;

pub(crate) fn write(peers: &PeerRecords, ops: &mut DiskOps) -> AtomicWrite {
    FILE.write(&encode(peers), ops)
}

/// Records the incarnations of the peers that responded while a new cluster formed. This must be
/// durable before the log exists. Otherwise, this member could crash, and then accept a different
/// data directory as one of these peers.
pub(crate) fn write_initial(
    incarnations: BTreeMap<MemberId, Incarnation>,
    ops: &mut DiskOps,
) -> AtomicWrite {
    let known = |incarnation| KnownPeer { incarnation, past: PeerHistory::default() };
    let peers =
        incarnations.into_iter().map(|(peer, incarnation)| (peer, known(incarnation))).collect();
    write(&peers, ops)
}

fn encode(peers: &PeerRecords) -> Vec<u8> {
    let mut content = Vec::with_capacity(peers.len() * RECORD_LEN);
    for (peer, KnownPeer { incarnation, past: PeerHistory { boot, acked } }) in peers {
        content.extend_from_slice(&peer.0.to_le_bytes());
        content.extend_from_slice(&incarnation.bytes());
        for number in [boot.number, boot.id, acked.term, acked.index] {
            content.extend_from_slice(&number.to_le_bytes());
        }
    }
    content
}

/// Decodes the file.
///
/// # Errors
/// It is damaged, or a later release wrote it.
pub fn decode(file: &[u8]) -> Result<PeerRecords, Failure> {
    let content = FILE.decode(file)?;
    let size = if FILE.has_version(file, 1) { V1_RECORD_LEN } else { RECORD_LEN };
    content.chunks(size).map(decode_record).collect::<Option<_>>().ok_or_else(|| FILE.damage())
}

fn decode_record(record: &[u8]) -> Option<(MemberId, KnownPeer)> {
    let mut cursor = Cursor::new(record);
    let id = MemberId(cursor.u64()?);
    let incarnation = Incarnation::from_bytes(cursor.array()?);
    let mut past = PeerHistory::default();
    if !cursor.rest().is_empty() {
        past.boot = Boot { number: cursor.u64()?, id: cursor.u64()? };
        past.acked = AckPosition { term: cursor.u64()?, index: cursor.u64()? };
    }
    Some((id, KnownPeer { incarnation, past }))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn known(byte: u8) -> KnownPeer {
        let number = u64::from(byte);
        let past = PeerHistory {
            boot: Boot { number, id: number << 32 },
            acked: AckPosition { term: number + 1, index: number + 2 },
        };
        KnownPeer { incarnation: Incarnation::new(&[byte; 32]), past }
    }

    #[test]
    fn peers_file_round_trips() {
        let peers = PeerRecords::from([(MemberId(1), known(1)), (MemberId(u64::MAX), known(2))]);
        let content = encode(&peers);
        assert_eq!(decode(&FILE.encode(&content)), Ok(peers));
        assert!(decode(&FILE.encode(&content[1..])).is_err());
        assert!(decode(&FILE.encode(&content[..RECORD_LEN + V1_RECORD_LEN + 8])).is_err());
        assert!(decode(b"").is_err());
    }

    #[test]
    fn version_1_is_read() {
        let old = SmallFile { version: 1, ..FILE };
        let mut content = 7_u64.to_le_bytes().to_vec();
        content.extend_from_slice(&known(3).incarnation.bytes());
        let expected = KnownPeer { past: PeerHistory::default(), ..known(3) };
        assert_eq!(decode(&old.encode(&content)), Ok([(MemberId(7), expected)].into()));
    }
}
