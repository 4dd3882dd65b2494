//! Collects the files of a stopped member, and verifies the checksums of each.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;
use core::fmt;

use bytes::Bytes;

use crate::base::disk::DirEntry;
use crate::base::error::Refusal;
use crate::base::failure::Failure;
use crate::base::id::{LogId, LogOwner};
use crate::node::boot::directory::dry_run::DirImage;
use crate::raft::Snapshot;
use crate::state::cluster::identity::Identity;
use crate::state::v3::keyspace::segment::SegmentId;
use crate::state::v3::keyspace::segment::salvage::CheckedSegment;
use crate::storage::checkpoint::SEGMENT_DIR;
use crate::storage::disk_state::{self, DiskState, IDENTITY, OUT_OF_SERVICE, PEERS, ROOT};
use crate::storage::origin::{self, ClusterOrigin};
use crate::storage::snap::{self, SnapError};
use crate::storage::wal::end_marker;
use crate::storage::wal::salvage::{LogFile, Retention, SalvagedLog};
use crate::storage::wal::{self, location, name};
use crate::storage::{peers, roster};

/// The directories that hold a member's files, relative to its data directory.
pub const DIRS: [&str; 4] = [ROOT, wal::DIR, snap::DIR, SEGMENT_DIR];

/// A higher format version in a file with a wrong checksum is damage, not a later release.
const MAX_FORMAT_VERSION: u32 = 255;

/// Checks that `dir` is a member's data directory, and returns the directory of its log if that is
/// separate: `wal_dir`, or else the recorded one. `list` must map the log to `wal_dir`, if given.
///
/// # Errors
/// `dir` holds no member, `wal_dir` holds no log or a second one, or `list` has failed.
pub fn find_wal_dir(
    dir: &str,
    wal_dir: Option<&str>,
    mut list: impl FnMut(&str) -> Result<Vec<DirEntry>, Refusal>,
    read: impl FnOnce(&str) -> Option<Bytes>,
) -> Result<Option<String>, Refusal> {
    let has_own_log = location::has_wal(&list(location::IN_DATA_DIR)?);
    if list(ROOT)?.is_empty() {
        let refusal = Refusal::new(format!("{dir} contains no Quorate data"))
            .hint("name the member's -data-dir, not a directory above or below it");
        return Err(match disk_state::classify(&list("")?, &[]) {
            DiskState::Etcd(_) => refusal.hint("if it belongs to etcd, use 'quorate import'"),
            DiskState::Proxy => refusal.hint("it belongs to a proxy, which stores no keys"),
            _ => refusal,
        });
    }
    match wal_dir {
        Some(wal_dir) if !location::has_wal(&list(wal::DIR)?) => {
            Err(Refusal::new(format!("there is no log in -wal-dir {wal_dir}"))
                .hint("correct -wal-dir, or mount its disk; if the log is lost, omit the flag"))
        }
        Some(wal_dir) if has_own_log => Err(location::duplicate_wal(dir, wal_dir)),
        Some(wal_dir) => Ok(Some(wal_dir.into())),
        None if has_own_log => Ok(None),
        None => Ok(read(location::LOCATION_FILE).and_then(|file| location::decode(&file).ok())),
    }
}

/// The files of a stopped member.
#[derive(Default)]
pub struct MemberFiles {
    /// Oldest first.
    pub(super) log: Vec<LogFile>,
    pub(super) image: DirImage,
    /// By the index and term of their last entry.
    snapshots: BTreeMap<(u64, u64), FoundSnapshot>,
    pub(super) segments: BTreeMap<SegmentId, CheckedSegment>,

    pub(super) is_out_of_service: bool,
    /// The path and a description of each damage that shows in a single file, except in the log.
    pub(super) damage: Vec<(String, String)>,
}

pub(super) struct FoundSnapshot {
    pub(super) id: LogId,
    /// `None` if not even the header fits the file.
    pub(super) content: Option<(LogOwner, Snapshot)>,
    pub(super) is_intact: bool,
}

enum FileKind {
    Log(u64, u64),
    Marker,
    Snapshot(LogId),
    Segment(SegmentId),
    OutOfService,
    /// A small file that every start reads, with its decoder.
    Metadata(fn(&[u8]) -> Option<Failure>),
}

impl FileKind {
    fn of(path: &str) -> Option<Self> {
        let (dir, file) = path.rsplit_once('/')?;
        let numbers = |extension| name::parse(file, extension);
        match (dir, path) {
            (_, IDENTITY) => Some(Self::Metadata(|it| Identity::next(Some(it), &[1; 32]).err())),
            (_, PEERS) => Some(Self::Metadata(|it| peers::decode(it).err())),
            (_, origin::PATH) => Some(Self::Metadata(|it| ClusterOrigin::decode(it).err())),
            (_, roster::PATH) => Some(Self::Metadata(|it| roster::FILE.decode(it).err())),
            (_, OUT_OF_SERVICE) => Some(Self::OutOfService),
            (ROOT, _) => file.ends_with(end_marker::EXTENSION).then_some(Self::Marker),
            (wal::DIR, _) => numbers("wal").map(|(sequence, first)| Self::Log(sequence, first)),
            (snap::DIR, _) => {
                numbers("snap").map(|(term, index)| Self::Snapshot(LogId { term, index }))
            }
            (SEGMENT_DIR, _) => SegmentId::parse(file).map(Self::Segment),
            _ => None,
        }
    }
}

impl MemberFiles {
    /// Whether a file in one of [`DIRS`] must be [added](Self::add).
    pub fn wants(path: &str) -> bool {
        FileKind::of(path).is_some()
    }

    /// Adds a file. In `content`, zeros stand for the `unreadable` bytes that had I/O errors.
    ///
    /// # Errors
    /// A later release has written the file.
    pub fn add(&mut self, path: &str, content: Bytes, unreadable: u64) -> Result<(), Refusal> {
        let later_release = || {
            Refusal::new(format!("{path} has a format that this release cannot read"))
                .hint("it was written by a later release of quorate: use that release")
        };
        self.image.files.insert(path.into(), content.clone());
        let mut report = |cause: String| self.damage.push((path.into(), cause));
        if unreadable > 0 {
            report(format!("the disk cannot read {unreadable} bytes"));
        }
        match FileKind::of(path) {
            Some(FileKind::Log(..)) if wal::has_later_format(&content) => {
                return Err(later_release());
            }
            Some(FileKind::Log(sequence, first)) => {
                let at = self.log.partition_point(|it| (it.sequence, it.first) < (sequence, first));
                let has_read_errors = unreadable > 0;
                self.log.insert(at, LogFile { sequence, first, content, has_read_errors });
            }
            Some(FileKind::Snapshot(id)) => {
                let (content, has_crc) = match snap::decode(&content) {
                    Ok(decoded) => (Some(decoded), true),
                    Err(SnapError::Version(..=MAX_FORMAT_VERSION)) => return Err(later_release()),
                    Err(_) => (snap::decode_unverified(&content), false),
                };
                let content = content.filter(|(_, snapshot)| snapshot.last == id);
                let is_intact = has_crc && content.is_some();
                if !is_intact {
                    report(SnapError::Damaged.to_string());
                }
                self.snapshots
                    .insert((id.index, id.term), FoundSnapshot { id, content, is_intact });
            }
            Some(FileKind::Segment(id)) => {
                let segment = CheckedSegment::new(id, content);
                match segment.damaged.len() {
                    _ if segment.is_intact => {}
                    _ if !segment.is_verified => report("checksum mismatch".into()),
                    0 => report("it is damaged outside its keys and values".into()),
                    count => report(format!("it is damaged in {count} of its values")),
                }
                self.segments.insert(id, segment);
            }
            Some(FileKind::OutOfService) => self.is_out_of_service = true,
            Some(FileKind::Metadata(decode)) => match decode(&content) {
                Some(failure) if failure.is_damage() => report("its content is invalid".into()),
                Some(_) => return Err(later_release()),
                None => {}
            },
            Some(FileKind::Marker) | None => {}
        }
        Ok(())
    }

    /// Newest first.
    pub(super) fn snapshots(&self) -> impl Iterator<Item = &FoundSnapshot> {
        self.snapshots.values().rev()
    }

    /// Whether the member has recorded a loss that its files no longer show.
    pub(super) fn has_lost_data(&self) -> bool {
        let file = self.image.files.get(IDENTITY).map(|file| &file[..]);
        Identity::next(file, &[1; 32]).is_ok_and(|identity| identity.behind)
    }

    pub(super) fn read_log(&self, from: u64) -> SalvagedLog {
        SalvagedLog::read(&self.log, &self.image.list(ROOT), Retention::EntriesFrom(from))
    }

    /// Returns the member that the files belong to, if an intact file names it.
    pub(super) fn owner(&self, log: &SalvagedLog) -> Result<Option<LogOwner>, Refusal> {
        let intact = self.snapshots().filter(|file| file.is_intact);
        let owners: Vec<_> = intact.filter_map(|file| Some(file.content.as_ref()?.0)).collect();
        match (log.owner, owners.first().copied()) {
            (Some(own), Some(other)) if !owners.contains(&own) => Err(Refusal::new(format!(
                "the log belongs to member {} of cluster {}, but the snapshots to member {} of \
                 cluster {}",
                own.member, own.cluster, other.member, other.cluster
            ))
            .hint("set -wal-dir to the log of this data directory")),
            // The entries of a log outlive its header, which alone names their owner.
            (None, None) if log.last.index > 0 => Ok(self.image.roster_owner()),
            (own, other) => Ok(own.or(other)),
        }
    }
}

impl FoundSnapshot {
    /// Returns the snapshot, if it is intact and belongs to `owner`.
    pub(super) fn verified(&self, owner: Option<LogOwner>) -> Option<&Snapshot> {
        let (found, snapshot) = self.content.as_ref()?;
        (self.is_intact && owner == Some(*found)).then_some(snapshot)
    }
}

impl fmt::Debug for MemberFiles {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MemberFiles").field("damage", &self.damage).finish_non_exhaustive()
    }
}
