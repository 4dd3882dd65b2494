//! `snapshot status` and `hashkv`, which read a snapshot or a copy of an etcd member's database.

use std::collections::BTreeSet;
use std::error::Error;
use std::fmt::Display;
use std::fs::File;
use std::path::Path;

use bytes::Bytes;
use prost::Message as _;
use quorate_core::proto::bbolt::read::Database;
use quorate_core::proto::kv::KeyValue;
use quorate_core::tools::backup::{SnapshotStatus, decode_etcd_unverified};
use quorate_shell::Platform as _;

use super::CommandLine;
use super::error::{FAILED, error};
use super::report::{Printer, Report};
use super::snapshot::file_argument;
use crate::Host;
use crate::failure::CliError;

/// The key of a row is a revision of this length. A deletion has a `t` after it.
const REVISION_LEN: usize = 17;

pub(super) fn status(
    line: &CommandLine,
    host: &impl Host,
    printer: Printer,
) -> Result<(), CliError> {
    let path = file_argument(line, "snapshot status requires exactly one argument")?;
    let (file, status) = open(path, host)?;
    let (keys, version) = if line.program.is_of_etcd() {
        let (keys, version) = keys_and_version(&file).map_err(|cause| unreadable(path, cause))?;
        (keys, Some(version))
    } else {
        (status.rows, None)
    };
    printer.print(&Report::Snapshot { status: &status, keys, version })
}

pub(super) fn hash<H: Host>(
    line: &CommandLine,
    host: &H,
    printer: Printer,
) -> Result<(), CliError> {
    let [_] = line.arguments.as_slice() else {
        let cause = format!("accepts 1 arg(s), received {}", line.arguments.len());
        return Err(line.usage_error(&cause));
    };
    let path = file_argument(line, "")?;
    let (file, _) = open(path, host)?;
    let (_, state) = decode_etcd_unverified(&path.to_string_lossy(), &file, H::Platform::sha256())
        .map_err(|it| it.hints.iter().fold(error(FAILED, &it.message), CliError::hint))?;
    let keys = state.v3.ok_or_else(|| unreadable(path, "it has no v3 keys"))?.keys;
    let hash = keys.hash_kv(line.flags.number("rev")).map_err(|cause| {
        error(FAILED, cause).hint("without --rev, the hash ends at the file's last revision")
    })?;
    printer.print(&Report::FileHash(hash))
}

/// Maps a file, and verifies its structure and its checksum, if it has one.
fn open<H: Host>(path: &Path, host: &H) -> Result<(Bytes, SnapshotStatus), CliError> {
    let file = File::open(path).and_then(|file| host.map(&file));
    let file = file.map_err(|cause| unreadable(path, cause))?;
    let status = SnapshotStatus::of(&file, H::Platform::sha256()).map_err(|cause| {
        unreadable(path, cause).hint("'quorate restore -check' verifies a file of 'quorate backup'")
    })?;
    Ok((file, status))
}

fn unreadable(path: &Path, cause: impl Display) -> CliError {
    error(FAILED, format!("cannot read {}: {cause}", path.display()))
}

/// Returns the number of keys at the last revision, and the storage version, which is empty before
/// etcd 3.6.
fn keys_and_version(file: &Bytes) -> Result<(u64, String), Box<dyn Error>> {
    let database = Database::open(file)?;
    let mut keys = BTreeSet::new();
    for row in database.bucket(b"key")?.iter().flat_map(|bucket| bucket.pairs()) {
        let (revision, value) = row?;
        // A slice of the file is decoded without a copy of the value.
        let KeyValue { key, .. } = KeyValue::decode(file.slice_ref(value))?;
        if revision.get(REVISION_LEN) == Some(&b't') {
            keys.remove(&key);
        } else {
            keys.insert(key);
        }
    }
    let version = database.bucket(b"meta")?.map(|meta| meta.get(b"storageVersion")).transpose()?;
    Ok((keys.len() as u64, String::from_utf8_lossy(version.flatten().unwrap_or_default()).into()))
}
