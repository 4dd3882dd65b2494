//! Fuzzes the reader of write-ahead log segments.

use bytes::Bytes;
use quorate_core::base::disk::DirEntry;
use quorate_core::storage::wal::WalReader;

use crate::assert_explained;
use crate::checksums::fix_checksums;
use crate::memory::with_alloc_limit;

/// The first 16 bytes make the name of the file, and the rest is its content. It is read as it is,
/// and again with correct checksums.
pub fn run(input: &[u8]) {
    let Some((name, rest)) = input.split_at_checked(16) else { return };
    let number = |bytes: &[u8]| bytes.iter().fold(0_u64, |n, byte| n << 8 | u64::from(*byte));
    let name = format!("{:016x}-{:016x}.wal", number(&name[..8]), number(&name[8..]));
    check_segment(name.clone(), &Bytes::copy_from_slice(rest));
    let mut fixed = rest.to_vec();
    fix_checksums(&mut fixed);
    check_segment(name, &fixed.into());
}

fn check_segment(name: String, bytes: &Bytes) {
    let listing = [DirEntry { name, is_dir: false, len: bytes.len() as u64 }];
    let read = with_alloc_limit(bytes.len(), || {
        let mut replay = WalReader::open(&listing, false)?;
        while replay.next_file().is_some() {
            replay.feed(bytes)?;
        }
        replay.finish()
    });
    match read {
        Err(failure) => assert_explained(&failure.into_refusal()),
        Ok(None) => {}
        Ok(Some(log)) => {
            let indexes: Vec<u64> = log.entries.iter().map(|entry| entry.index).collect();
            let expected = (1..).map(|n| log.base.index + n).take(indexes.len());
            assert!(
                expected.eq(indexes.iter().copied()),
                "indexes must be contiguous: {indexes:?}"
            );
            assert!(log.entries.is_sorted_by_key(|entry| entry.term), "terms must not decrease");
        }
    }
}
