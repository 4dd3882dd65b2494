//! The file in which a member records what it knows about its peers.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use super::disk_state::PEERS;
use crate::base::disk::{AtomicWrite, DiskOps, SmallFile};
use crate::base::error::Refusal;
use crate::base::id::MemberId;
use crate::state::cluster::boots::{AckPosition, Boot, KnownPeer, PeerHistory};
use crate::state::cluster::identity::Incarnation;

const FILE: SmallFile = SmallFile { path: PEERS, magic: b"QUORPEER", version: 2 };

/// A record of the first format: the ID and the incarnation of a peer.
const V1_RECORD_LEN: usize = 8 + 16;

/// A record: the same, then the number and ID of the peer's last boot, then the term and index that
/// it had acknowledged.
const RECORD_LEN: usize = V1_RECORD_LEN + 4 * 8;

/// What is known of each peer.
pub(crate) type PeerRecords = BTreeMap<MemberId, KnownPeer>;

/// Writes the whole file.
pub(crate) fn write(peers: &PeerRecords, ops: &mut DiskOps) -> AtomicWrite {
    FILE.write(&encode(peers), ops)
}

/// Records the members of a new cluster, with the incarnations that answered under the listed URLs.
/// This must be durable before the log exists: otherwise, after a crash, another data directory
/// could take the place of a member.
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

/// Reads the file.
///
/// # Errors
/// It is damaged, or of a later format.
pub(crate) fn decode(file: &[u8]) -> Result<PeerRecords, Refusal> {
    let (content, is_v1) = (FILE.decode(file)?, FILE.is_of(file, 1));
    let size = if is_v1 { V1_RECORD_LEN } else { RECORD_LEN };
    let records = content.chunks(size);
    records.map(record).collect::<Option<_>>().ok_or_else(|| FILE.damaged())
}

fn record(record: &[u8]) -> Option<(MemberId, KnownPeer)> {
    let (id, rest) = record.split_first_chunk::<8>()?;
    let (incarnation, rest) = rest.split_first_chunk::<16>()?;
    let (numbers, trailing) = rest.as_chunks::<8>();
    let past = match numbers {
        [] => PeerHistory::default(),
        [number, id, term, index] => PeerHistory {
            boot: Boot { number: u64::from_le_bytes(*number), id: u64::from_le_bytes(*id) },
            acked: AckPosition {
                term: u64::from_le_bytes(*term),
                index: u64::from_le_bytes(*index),
            },
        },
        _ => return None,
    };
    let known = KnownPeer { incarnation: Incarnation::from_bytes(*incarnation), past };
    trailing.is_empty().then_some((MemberId(u64::from_le_bytes(*id)), known))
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
