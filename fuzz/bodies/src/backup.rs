//! The file of a backup, valid or not.

use quorate_core::Config;
use quorate_core::config::Settings;
use quorate_core::tools::backup::{BackupReader, BackupWriter, CHUNK_BYTES, restore};

use crate::assert_explained;
use crate::memory::with_alloc_limit;

/// The head without its checksum.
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
        Err(damage) => return assert_explained(&damage.of("backup")),
    };
    let rewritten: Vec<u8> = BackupWriter::new(head, snapshot.clone()).flatten().collect();
    assert_eq!(rewritten.len(), file.len(), "what is read can be written again");
    let settings = Settings::new().flag("initial-cluster", "default=http://a:1,b=http://b:1");
    let config = Config::validate(settings, [1; 32]).expect("the flags are in order");
    match restore(&head, &snapshot, &config) {
        Err(refusal) => assert_explained(&refusal),
        Ok(restored) => {
            assert_ne!(restored.content.owner.cluster, head.cluster, "it is another one");
            assert!(restored.store_index >= head.store_index, "indexes go on");
        }
    }
}

/// Corrects each checksum. One follows the head and each piece, and covers all that comes before
/// it.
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
