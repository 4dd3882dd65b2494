//! Fuzzes the loading of a snapshot's data: its sections, and a checkpoint's catalog and segments.

use bytes::Bytes;
use quorate_core::storage::dump::StateSnapshot;
use quorate_core::storage::fuzzing::{load_checkpoint, reencode_segment};

use crate::memory::with_alloc_limit;

const SEGMENT_MAGIC: &[u8] = b"QUORSEG\n";

/// The input is the data of a snapshot file, followed by the segments that it lists. They get
/// correct checksums, because a member loads only verified segments.
pub fn run(input: &[u8]) {
    let mut data = Bytes::copy_from_slice(input);
    let mut segments = Vec::new();
    while let Some(start) = data.windows(SEGMENT_MAGIC.len()).rposition(|it| it == SEGMENT_MAGIC) {
        segments.extend(reencode_segment(&data.split_off(start)).map(|(segment, _)| segment));
    }
    segments.reverse();
    // The v2 store needs the higher limit of the target `image`.
    let Some(state) = with_alloc_limit(8 * input.len(), || load_checkpoint(&data, &segments))
    else {
        return;
    };
    let encoded = state.encode();
    // Checksums vouch for a segment, so its loader accepts histories that the decoder of a backup
    // refuses, such as one with a gap in its sub-revisions. Only a forged checksum leads there.
    if let Ok(reparsed) = StateSnapshot::decode(&encoded) {
        assert_eq!(reparsed.encode(), encoded, "must round-trip");
    }
}
