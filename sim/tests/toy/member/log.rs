//! The format of the toy's entries, and of its file.

use bytes::Bytes;
use quorate_core::base::id::MemberId;
use quorate_core::raft::{Entry, EntryKind};
use quorate_core::state::v2::store::{Command, Expiry};

use quorate_core::base::digest::Digest;

fn read_u64(data: &mut &[u8]) -> Option<u64> {
    data.split_off(..8)?.try_into().ok().map(u64::from_le_bytes)
}

fn read_bytes<'a>(data: &mut &'a [u8]) -> Option<&'a [u8]> {
    let len = read_u64(data)?;
    data.split_off(..usize::try_from(len).ok()?)
}

/// The entry of a request. It leaves out directories and expiry, which the toy does not have.
pub(super) fn entry(origin: u64, request: u64, keys: &Command) -> Entry {
    let command = Command { expiry: Expiry::Never, refresh: None, dir: false, ..keys.clone() };
    let data = [&origin.to_le_bytes()[..], &request.to_le_bytes(), &command.encode()].concat();
    Entry { term: 0, index: 0, kind: EntryKind::Normal, data: data.into() }
}

pub(super) fn origin(mut data: &[u8]) -> (u64, u64) {
    let data = &mut data;
    (read_u64(data).expect("the toy wrote it"), read_u64(data).expect("the toy wrote it"))
}

pub(super) fn command(data: &Bytes) -> Command {
    Command::decode(&data.slice(16..)).expect("the toy wrote it")
}

/// Appends a record to the file: either an entry, or term and vote with index 0.
pub(super) fn write_record(file: &mut Vec<u8>, term: u64, index: u64, data: &[u8]) {
    let start = file.len();
    file.extend(term.to_le_bytes());
    file.extend(index.to_le_bytes());
    file.extend((data.len() as u64).to_le_bytes());
    file.extend(data);
    let mut digest = Digest::default();
    digest.add_bytes(&file[start..]);
    file.extend(digest.value().to_le_bytes());
}

/// The content of a file up to the first incomplete record: term, vote, entries and length.
pub(super) fn replay(file: &[u8]) -> (u64, MemberId, Vec<Entry>, u64) {
    let mut term = 0;
    let mut vote = MemberId(0);
    let mut entries = Vec::new();
    let mut rest = file;
    while let Some((at, index, data, len)) = read_record(rest) {
        rest = &rest[len..];
        if index == 0 {
            term = at;
            vote = MemberId(read_u64(&mut &*data).unwrap_or(0));
        } else {
            entries.truncate(index as usize - 1);
            let data = Bytes::copy_from_slice(data);
            entries.push(Entry { term: at, index, kind: EntryKind::Normal, data });
        }
    }
    (term, vote, entries, (file.len() - rest.len()) as u64)
}

fn read_record(file: &[u8]) -> Option<(u64, u64, &[u8], usize)> {
    let mut rest = file;
    let term = read_u64(&mut rest)?;
    let index = read_u64(&mut rest)?;
    let data = read_bytes(&mut rest)?;
    let len = file.len() - rest.len();
    let mut digest = Digest::default();
    digest.add_bytes(&file[..len]);
    (read_u64(&mut rest)? == digest.value()).then_some((term, index, data, len + 8))
}
