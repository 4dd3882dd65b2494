//! Fuzzes the reader of backup files, and the restore from them.

use quorate_core::Config;
use quorate_core::config::Settings;
use quorate_core::tools::backup::{
    BackupReader, BackupWriter, CHUNK_BYTES, RevisionBump, decode, restore,
};

use crate::assert_explained;
use crate::memory::with_alloc_limit;

/// The length of the header without its checksum.
const HEADER_LEN: usize = 88;
const CRC_LEN: usize = 4;

/// Reads the input as it is, and again with correct checksums.
pub fn run(input: &[u8]) {
    check_file(input);
    let mut fixed = input.to_vec();
    fix_checksums(&mut fixed);
    check_file(&fixed);
}

fn check_file(file: &[u8]) {
    let read = with_alloc_limit(file.len(), || {
        let mut reader = BackupReader::keeping();
        reader.push(file)?;
        reader.finish()
    });
    let (head, snapshot) = match read {
        Ok(read) => read,
        Err(corruption) => return assert_explained(&corruption.to_refusal("backup")),
    };
    let rewritten: Vec<u8> = BackupWriter::new(head, snapshot.clone()).flatten().collect();
    assert_eq!(rewritten.len(), file.len(), "rewriting must give the same length");
    let settings = Settings::new().flag("initial-cluster", "default=http://a:1,b=http://b:1");
    let config = Config::validate(settings, [1; 32]).expect("valid flags");
    match decode(&head, &snapshot)
        .and_then(|state| restore(&head, state, &config, RevisionBump::ByClock))
    {
        Err(refusal) => assert_explained(&refusal),
        Ok((restored, _)) => {
            assert_ne!(restored.content.owner.cluster, head.cluster, "a restore is a new cluster");
            assert!(restored.store_index >= head.store_index, "the store index must not decrease");
        }
    }
}

/// Corrects the checksums after the header and each chunk. Each covers all preceding bytes.
fn fix_checksums(file: &mut [u8]) {
    let mut start = 0;
    let mut len = HEADER_LEN;
    while start + CRC_LEN < file.len() {
        let end = (start + len).min(file.len() - CRC_LEN);
        let crc = crc32fast::hash(&file[..end]);
        file[end..end + CRC_LEN].copy_from_slice(&crc.to_le_bytes());
        start = end + CRC_LEN;
        len = CHUNK_BYTES;
    }
}
