//! Lists the changes of v3 keys in a backup, for `quorate history`.

use alloc::format;
use alloc::vec::Vec;
use core::ops::{ControlFlow, RangeInclusive};

use super::archive::RestorePoint;
use super::directory::{ArchiveFiles, discard, path_of, scan};
use super::replay::ChangeReplay;
use super::restore::{LoadedBase, apply_next_file};
use crate::base::applied::AppliedEntry;
use crate::base::command_line::quote;
use crate::base::error::Refusal;
use crate::proto::kv::KeyValue;
use crate::state::v3::keyspace::{KeyChange, KeyspaceImage};

/// The revision of the first write.
const FIRST_REVISION: i64 = 2;

/// When a change took effect, in Unix nanoseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ChangeTime {
    /// If set, the change may be as early as this.
    pub earliest: Option<i64>,
    /// When the followed member applied it.
    pub applied: i64,
}

/// One step of a history. Together they account for each revision, in order.
pub enum HistoryEvent<'a> {
    /// A change. It has no time if it precedes its base.
    Change(&'a KeyChange, Option<ChangeTime>),
    /// The backup has no changes before this revision.
    Begins(i64),
    /// The backup lacks these later revisions.
    Gap(RangeInclusive<i64>),
}

/// Receives a history, and may stop it.
pub type HistorySink<'a> = &'a mut dyn FnMut(HistoryEvent<'_>) -> ControlFlow<()>;

/// Passes each revision of a backup to a sink once.
pub struct HistoryReader<'a> {
    sink: HistorySink<'a>,
    /// The first revision that is not accounted for.
    next: i64,
    has_begun: bool,
    is_stopped: bool,
}

impl<'a> HistoryReader<'a> {
    /// Begins at the revision `first`.
    pub fn new(first: i64, sink: HistorySink<'a>) -> Self {
        Self { sink, next: first.max(FIRST_REVISION), has_begun: false, is_stopped: false }
    }

    /// Reads the history in the keys of one backup.
    ///
    /// # Errors
    /// It ends before the first revision.
    pub fn read_keys(mut self, path: &str, keys: &KeyspaceImage) -> Result<(), Refusal> {
        self.check_end(path, keys.revision())?;
        self.advance(keys, None);
        Ok(())
    }

    /// Reads all spans of a continuous backup.
    ///
    /// # Errors
    /// It ends before the first revision, two spans contradict each other, or files are damaged or
    /// missing. In the last case, the sink has got what the other files have.
    pub fn read_dir(
        mut self,
        dir: &impl ArchiveFiles,
        mut load_base: impl FnMut(&str) -> LoadedBase,
    ) -> Result<(), Refusal> {
        let (path, mut archive) = (dir.path(), scan(dir)?);
        archive.check_lineage(path)?;
        if archive.spans().is_empty() {
            return Err(archive.refusal(format!("{path} has no history")));
        }
        let end = archive.last_revision();
        self.check_end(path, end)?;
        let mut last_changes = None;
        while self.next <= end && !self.is_stopped {
            // An earlier base is preferred, because only the changes after a base have times.
            let (next, earlier) =
                (self.next, archive.span_for(RestorePoint::Revision(self.next - 1)));
            self.has_begun |= archive.span_after(0).is_some_and(|it| it.base.revision < next);
            let earlier = earlier.filter(|span| span.revision >= next);
            let Some(span) = earlier.or_else(|| archive.span_after(next - 1)) else { break };
            let (name, last) = (span.base.name.clone(), span.index);
            let begin = |state| ChangeReplay::new(&archive, &name, state, RestorePoint::Latest);
            let mut replay = match load_base(&name)?.and_then(begin) {
                Ok(replay) => replay,
                Err(cause) => {
                    discard(dir, &mut archive, &name, cause)?;
                    continue;
                }
            };
            // A member compares the backup's last entry only while it has that entry. So a cluster
            // that has returned to older files can continue after a gap, in the same lineage.
            if let (Some(listed), Some(found)) =
                (&last_changes, changes_at(replay.keys(), next - 1))
                && *listed != found
            {
                return Err(refuse_fork(path, &name, next));
            }
            replay.end = last;
            self.advance(replay.keys(), None);
            while !replay.is_done() && !self.is_stopped {
                let observe = &mut |entry: &AppliedEntry, keys: &KeyspaceImage| {
                    self.advance(
                        keys,
                        Some(ChangeTime { earliest: entry.earliest, applied: entry.time }),
                    );
                };
                if !apply_next_file(dir, &mut archive, &mut replay, observe)? {
                    break;
                }
            }
            last_changes = changes_at(replay.keys(), self.next - 1);
            // A header that promises more revisions than its entries have must not cause a loop.
            if replay.is_done() && self.next == next {
                break;
            }
        }
        if self.next <= end {
            self.emit(HistoryEvent::Gap(self.next..=end));
        }
        match archive.problems().is_empty() {
            true => Ok(()),
            false => Err(archive.refusal(format!("the history in {path} may be incomplete"))),
        }
    }

    fn check_end(&self, path: &str, end: i64) -> Result<(), Refusal> {
        if self.next <= end.max(FIRST_REVISION) {
            return Ok(());
        }
        Err(Refusal::new(format!("--rev is {}, but {path} ends at revision {end}", self.next)))
    }

    /// Accounts for all revisions up to that of `keys`.
    fn advance(&mut self, keys: &KeyspaceImage, time: Option<ChangeTime>) {
        // A compaction by etcd drops the deletions of its own revision too.
        let first = keys.compacted() + 1;
        // An entry skips revisions only if it is a raise, and those have never existed.
        let is_entry = time.is_some();
        if first > self.next && !is_entry {
            self.emit(match self.has_begun {
                true => HistoryEvent::Gap(self.next..=first - 1),
                false => HistoryEvent::Begins(first),
            });
        }
        for change in keys.changes(self.next.max(first)) {
            self.emit(HistoryEvent::Change(change, time));
        }
        (self.next, self.has_begun) = (self.next.max(keys.revision() + 1), true);
    }

    fn emit(&mut self, event: HistoryEvent<'_>) {
        self.is_stopped = self.is_stopped || (self.sink)(event).is_break();
    }
}

/// The changes of one revision, if `keys` have them.
fn changes_at(keys: &KeyspaceImage, revision: i64) -> Option<Vec<KeyValue>> {
    (keys.compacted() < revision && revision <= keys.revision()).then(|| {
        let changes = keys.changes(revision).take_while(|it| it.revision() == revision);
        changes.filter_map(|it| it.event(false).kv).collect()
    })
}

fn refuse_fork(dir: &str, base: &str, next: i64) -> Refusal {
    Refusal::new(format!("{dir} has two histories, which differ at revision {}", next - 1))
        .hint("the cluster has returned to an older state, and has lost the last listed changes")
        .hint(format!(
            "--from {} lists the beginning of the later history, and --rev {next} the rest",
            quote(&path_of(dir, base))
        ))
}
