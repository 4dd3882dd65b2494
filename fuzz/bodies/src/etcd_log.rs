//! Fuzzes the reader of etcd's log, which imports and takeovers use.

use bytes::Bytes;
use quorate_core::base::disk::DirEntry;
use quorate_core::base::failure::Failure;
use quorate_core::tools::import::EtcdDirReader;

use crate::assert_explained;

const SEGMENT: &str = "0000000000000000-0000000000000000.wal";

/// The databases that belong to the logs in the corpus.
const DATABASES: [&[u8]; 3] = [
    include_bytes!("../../../core/tests/data/etcd-3.5.30/killed/db"),
    include_bytes!("../../../core/tests/data/etcd-3.5.30/restored/db"),
    include_bytes!("../../../core/tests/data/etcd-3.6.6/killed/db"),
];

/// The first byte selects the database. The rest is read as a segment, and again as records from
/// which to build one with correct checksums.
pub fn run(input: &[u8]) {
    let Some((database, rest)) = input.split_first() else { return };
    let database = DATABASES[usize::from(*database) % DATABASES.len()];
    check(rest.to_vec(), database);
    check(build_segment(rest), database);
}

fn check(segment: Vec<u8>, database: &'static [u8]) {
    let listing = |name: &str| [DirEntry { name: name.into(), is_dir: false, len: 0 }];
    let imported = EtcdDirReader::new(&listing(SEGMENT), &listing("db")).and_then(|mut reader| {
        reader.feed(&segment.into()).map_err(Failure::into_refusal)?;
        reader.feed(&Bytes::from_static(database)).map_err(Failure::into_refusal)?;
        reader.finish()
    });
    match imported {
        Err(refusal) => assert_explained(&refusal),
        Ok(member) => {
            let base = member.snapshot.as_ref().map_or(0, |snapshot| snapshot.last.index);
            let mut indexes = member.entries.iter().zip(1..);
            assert!(indexes.all(|(entry, n)| entry.index - n == base), "the log has a gap");
            assert!(member.hard_state.commit <= member.last_index());
        }
    }
}

/// A record is a type byte, a length byte and the data.
fn build_segment(mut records: &[u8]) -> Vec<u8> {
    let mut segment = Vec::new();
    let mut crc = 0;
    while let Some((&[kind, len], rest)) = records.split_first_chunk() {
        let Some((data, rest)) = rest.split_at_checked(len.into()) else { break };
        crc = update_crc32c(crc, data);
        let mut record = Vec::new();
        for (key, number) in [(0x08, kind.into()), (0x10, crc), (0x1a, len.into())] {
            record.push(key);
            push_varint(number, &mut record);
        }
        record.extend_from_slice(data);
        segment.extend((record.len() as u64).to_le_bytes().into_iter().chain(record));
        records = rest;
    }
    segment
}

fn push_varint(mut number: u32, out: &mut Vec<u8>) {
    while number >= 0x80 {
        out.push(number.to_le_bytes()[0] | 0x80);
        number >>= 7;
    }
    out.push(number.to_le_bytes()[0]);
}

fn update_crc32c(crc: u32, bytes: &[u8]) -> u32 {
    let shift = |crc: u32, _| (crc >> 1) ^ (0x82f6_3b78 * (crc & 1));
    !bytes.iter().fold(!crc, |crc, byte| (0..8).fold(crc ^ u32::from(*byte), shift))
}
