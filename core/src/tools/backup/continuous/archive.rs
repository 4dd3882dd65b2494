//! The files of a continuous backup: what they can restore, what is wrong, and what has expired.
//!
//! Files of changes may overlap, because a copy of the directory may keep the parts of merged files.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;
use core::fmt;

use super::batch::BatchHeader;
use crate::base::error::Refusal;
use crate::base::escape::escape;
use crate::base::time::WallTime;
use crate::base::time::rfc3339::{self, Rfc3339};
use crate::tools::backup::lineage::Lineage;
use crate::tools::backup::{BackupError, BackupHeader, BackupReader};

/// An empty batch at the end of the backup. It is the only file that is ever replaced. It shows up
/// to when an idle cluster was followed, and reveals the loss of the newest files.
pub const POSITION_FILE: &str = "position";

/// Begins the name of the subdirectory of a later lineage.
pub(super) const LINEAGE_STEM: &str = "lineage-";

/// What can be learnt from the start of a file.
#[derive(Clone, Debug)]
pub enum FileStart {
    /// The header is in clear text, or in a [label](super::FileLabel).
    Readable {
        /// The clear text, as far as it has the header.
        bytes: Vec<u8>,
        /// The length of the whole clear text.
        len: u64,
        /// Whether the file is not encrypted as a new one would be.
        has_other_keys: bool,
    },
    /// The file is encrypted, and has no label.
    Opaque,
}

impl FileStart {
    /// The start of a file with this content, in a backup without encryption.
    pub fn of(content: &[u8]) -> Self {
        let bytes = content.iter().copied().take(Archive::HEADER_BYTES).collect();
        Self::Readable { bytes, len: content.len() as u64, has_other_keys: false }
    }
}

/// The state to restore.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum RestorePoint {
    /// The end of the backup.
    Latest,
    /// The last state with this v3 revision.
    Revision(i64),
    /// The state at this time, in Unix nanoseconds.
    Time(i64),
}

impl RestorePoint {
    /// Parses the values of `--rev` and `--time`.
    ///
    /// # Errors
    /// One is malformed, or both are given.
    pub fn parse(revision: Option<&str>, time: Option<&str>) -> Result<Self, Refusal> {
        let clean = |text: &str| text.trim().trim_matches(['"', '\'']).to_uppercase();
        let parsed = match (revision.map(clean), time.map(clean)) {
            (None, None) => Ok(Self::Latest),
            (Some(text), None) => match text.parse() {
                Ok(revision @ 1..) => Ok(Self::Revision(revision)),
                _ => Err(Refusal::new(format!("invalid value {text:?} for --rev"))
                    .hint("specify a revision of 1 or more; 'quorate history' lists them")),
            },
            (None, Some(text)) => {
                // `date` and systemd print a blank before the zone.
                let joined = text.replace(" UTC", "Z").replace(" +", "+").replace(" -", "-");
                rfc3339::parse(&joined).map(Self::Time).ok_or_else(|| {
                    Refusal::new(format!("invalid value {text:?} for --time")).hint(
                        "specify a time with its zone, such as 2026-01-31T12:00:00Z or '2026-01-31 \
                         13:00:00+01:00'",
                    )
                })
            }
            (Some(_), Some(_)) => Err(Refusal::new("set only one of --rev and --time")),
        };
        parsed.map_err(Refusal::into_syntax_error)
    }

    /// Whether a state with this revision and time is not later than the point.
    pub(super) const fn includes(self, revision: i64, time: i64) -> bool {
        match self {
            Self::Latest => true,
            Self::Revision(wanted) => revision <= wanted,
            Self::Time(wanted) => time <= wanted,
        }
    }
}

impl fmt::Display for RestorePoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::Latest => f.write_str("its latest state"),
            Self::Revision(revision) => write!(f, "revision {revision}"),
            Self::Time(time) => Rfc3339(time).fmt(f),
        }
    }
}

#[derive(Debug)]
pub(super) struct Base {
    pub(super) name: String,
    pub(super) header: BackupHeader,
    pub(super) revision: i64,
}

#[derive(Debug)]
struct ChangesFile {
    header: BatchHeader,
    bytes: u64,
}

/// A base, and the end of the unbroken changes after it.
#[derive(Clone, Copy)]
pub(super) struct RestorableSpan<'a> {
    pub(super) base: &'a Base,
    pub(super) index: u64,
    pub(super) revision: i64,
    until: i64,
}

/// The catalog of a directory that `quorate backup -follow` writes.
#[derive(Debug, Default)]
pub struct Archive {
    /// By the index of their last entry.
    bases: BTreeMap<u64, Base>,
    /// By the indexes before their first entry, and of their last.
    changes: BTreeMap<(u64, u64), ChangesFile>,
    position: Option<BatchHeader>,
    damaged: BTreeMap<String, String>,
    ignored: Vec<String>,
    /// The files that are not encrypted as new ones are.
    with_other_keys: BTreeSet<String>,
    /// Whether a file is encrypted, and has no readable header.
    pub(super) has_opaque_file: bool,
}

/// The revisions and the times that a base and its changes can restore.
#[derive(Clone, Copy, Debug)]
pub struct SpanBounds {
    /// The first and the last revision.
    pub revisions: [i64; 2],
    /// The first and the last moment.
    pub times: [Rfc3339; 2],
    /// The log index of the last change. Unlike a revision, it also counts changes of v2 keys, users and leases.
    pub last_index: u64,
}

impl Archive {
    /// How many bytes of each file [`add`](Self::add) needs.
    pub const HEADER_BYTES: usize = 128;

    /// Returns whether a name is that of a file to [`add`](Self::add). Otherwise records it.
    pub(super) fn accepts(&mut self, name: &str) -> bool {
        if name.starts_with('.') || name == "lost+found" || name.starts_with(LINEAGE_STEM) {
            return false;
        }
        let is_own =
            parse_base_name(name).is_some() || name == POSITION_FILE || name.ends_with(".changes");
        self.ignored.extend((!is_own).then(|| escape(name.as_bytes())));
        is_own
    }

    /// Adds a base, a file of changes, or the position.
    pub fn add(&mut self, name: &str, start: Result<FileStart, String>) {
        let added = start.and_then(|start| {
            let FileStart::Readable { bytes, len, has_other_keys } = start else {
                self.has_opaque_file = true;
                return Err("it is encrypted, and its header needs the private key".into());
            };
            self.with_other_keys.extend(has_other_keys.then(|| name.into()));
            let added = match parse_base_name(name) {
                Some(base) => self.add_base(name, base, &bytes),
                None => self.add_changes(name, &bytes, len),
            };
            let is_added = added.map_err(|error| error.to_string())?;
            is_added.then_some(()).ok_or_else(|| "its name does not match its content".into())
        });
        if let Err(cause) = added {
            self.damaged.insert(escape(name.as_bytes()), cause);
        }
    }

    fn add_base(
        &mut self,
        name: &str,
        BaseName { index, revision, taken }: BaseName,
        start: &[u8],
    ) -> Result<bool, BackupError> {
        let mut reader = BackupReader::checking();
        reader.push(start)?;
        let header = reader.header().copied();
        let header = header.map_or_else(|| reader.finish().map(|(header, _)| header), Ok)?;
        if header.last.index != index || self.bases.contains_key(&index) {
            return Ok(false);
        }
        let header = BackupHeader { taken: taken.unwrap_or(header.taken), ..header };
        self.bases.insert(index, Base { name: name.into(), header, revision });
        Ok(true)
    }

    fn add_changes(&mut self, name: &str, start: &[u8], bytes: u64) -> Result<bool, BackupError> {
        let (header, _) = BatchHeader::decode(start, bytes)?;
        if name == POSITION_FILE && header.is_empty() {
            self.position = Some(header);
        } else if name == header.file_name() {
            let indexes = (header.after.index, header.last.index);
            self.changes.insert(indexes, ChangesFile { header, bytes });
        } else {
            return Ok(false);
        }
        Ok(true)
    }

    /// Lets the oldest file of changes also stand for the entries after `after`, up to `last`, if it
    /// continues them. Returns whether it does. A file without entries marks a gap, and stays apart.
    pub(super) fn extend_oldest_changes(&mut self, after: u64, last: u64) -> bool {
        let Some(oldest) = self.changes.first_entry() else { return false };
        if after == last || oldest.get().header.is_empty() || oldest.key().0 != last {
            return false;
        }
        let mut file = oldest.remove();
        file.header.after.index = after;
        self.changes.insert((after, file.header.last.index), file);
        true
    }

    /// Removes a file whose content has turned out to be unusable.
    pub fn reject(&mut self, name: &str, cause: String) {
        self.bases.retain(|_, base| base.name != name);
        self.changes.retain(|_, file| file.header.file_name() != name);
        self.damaged.insert(name.into(), cause);
    }

    /// Keeps the files for whose name `keeps` returns true. The position is never kept, because its
    /// file is replaced.
    pub(super) fn retain(&mut self, mut keeps: impl FnMut(&str) -> bool) {
        self.bases.retain(|_, base| keeps(&base.name));
        self.changes.retain(|_, file| keeps(&file.header.file_name()));
        self.damaged.retain(|name, _| name != POSITION_FILE && keeps(name));
        self.ignored.retain(|name| keeps(name));
        self.position = None;
    }

    /// The names of the bases, oldest first.
    pub(crate) fn base_names(&self) -> Vec<String> {
        self.bases.values().map(|base| base.name.clone()).collect()
    }

    /// The names and sizes of the files of changes, oldest first.
    pub fn change_files(&self) -> Vec<(String, u64)> {
        self.changes.values().map(|file| (file.header.file_name(), file.bytes)).collect()
    }

    /// The name of a file with all entries after `after`, up to `last`.
    pub(super) fn find(&self, after: u64, last: u64) -> Option<String> {
        let mut earlier = self.changes.range(..=(after, u64::MAX)).rev();
        earlier.find(|((_, end), _)| *end >= last).map(|(_, file)| file.header.file_name())
    }

    /// The names of the files of changes that begin at `index` or later, oldest first.
    pub(super) fn files_from(&self, index: u64) -> impl Iterator<Item = String> {
        self.changes.range((index, 0)..).map(|(_, file)| file.header.file_name())
    }

    fn headers(&self) -> impl Iterator<Item = &BatchHeader> {
        self.changes.values().map(|file| &file.header)
    }

    pub(super) fn base(&self, name: &str) -> Option<&Base> {
        self.bases.values().find(|base| base.name == name)
    }

    pub(super) fn last_changes(&self) -> Option<BatchHeader> {
        self.headers().max_by_key(|header| header.last.index).copied()
    }

    /// Like [`last_changes`](Self::last_changes), with the last time at which it was current.
    pub(super) fn end(&self) -> Option<BatchHeader> {
        let last = self.last_changes()?;
        Some(self.position.filter(|position| position.last == last.last).unwrap_or(last))
    }

    /// The index before the first entry in the files of changes.
    pub(super) fn first_index(&self) -> Option<u64> {
        self.changes.keys().next().map(|(after, _)| *after)
    }

    /// The index of the last entry that any file of changes knows of.
    pub(crate) fn last_index(&self) -> u64 {
        self.headers().chain(&self.position).map(|it| it.last.index).max().unwrap_or(0)
    }

    /// The last revision that any file knows of.
    pub(super) fn last_revision(&self) -> i64 {
        let changes = self.headers().chain(&self.position).map(|it| it.last.revision);
        changes.chain(self.bases.values().map(|base| base.revision)).max().unwrap_or(0)
    }

    /// Whether the directory has any file of a continuous backup.
    pub(crate) fn has_files(&self) -> bool {
        self.lineages().next().is_some() || !self.damaged.is_empty()
    }

    /// The span of the oldest base after `revision`. That base has it, unless it was compacted.
    pub(super) fn span_after(&self, revision: i64) -> Option<RestorableSpan<'_>> {
        self.bases.values().find(|base| base.revision > revision).map(|base| self.span(base))
    }

    fn lineages(&self) -> impl Iterator<Item = (String, Lineage)> {
        let of_base = |it: &Base| (it.name.clone(), Lineage::of_header(&it.header));
        let changes = self.headers().map(|header| (header.file_name(), header.lineage));
        let position = self.position.map(|header| (POSITION_FILE.into(), header.lineage));
        self.bases.values().map(of_base).chain(changes).chain(position)
    }

    /// The cluster that most files belong to.
    pub(crate) fn lineage(&self) -> Option<Lineage> {
        let mut counts = BTreeMap::<Lineage, usize>::new();
        self.lineages().for_each(|(_, lineage)| *counts.entry(lineage).or_default() += 1);
        counts.into_iter().max_by_key(|(it, count)| (it.nonce != 0, *count)).map(|(it, _)| it)
    }

    /// Checks that all files belong to one cluster.
    ///
    /// # Errors
    /// They do not, so it is unknown which one the operator means.
    pub(crate) fn check_lineage(&self, dir: &str) -> Result<(), Refusal> {
        self.check_lineage_is(self.lineage().unwrap_or_default(), dir)
    }

    pub(super) fn check_lineage_is(&self, own: Lineage, dir: &str) -> Result<(), Refusal> {
        let describe = |(name, it): (String, Lineage)| {
            Some(format!("{name} belongs to {}", it.mismatch(own)?))
        };
        let refusal = Refusal::new(format!("{dir} has files of more than one cluster"));
        let refusal = self.lineages().filter_map(describe).fold(refusal, Refusal::hint);
        if refusal.hints.is_empty() {
            return Ok(());
        }
        Err(refusal.hint("move those files to another directory"))
    }

    fn span<'a>(&self, base: &'a Base) -> RestorableSpan<'a> {
        let (index, until) = (base.header.last.index, base.header.taken.unix_nanos());
        let mut span = RestorableSpan { base, index, revision: base.revision, until };
        for BatchHeader { after, last, until, .. } in self.headers().chain(&self.position) {
            if (after.index..=last.index).contains(&span.index) {
                let until = span.until.max(*until);
                span = RestorableSpan { base, index: last.index, revision: last.revision, until };
            }
        }
        span
    }

    /// The span of the newest base, unless any file shows that the backup went further. Without the
    /// position, nothing would show the loss of the newest files.
    fn latest_span(&self) -> Option<RestorableSpan<'_>> {
        self.position?;
        let span = self.span(self.bases.values().next_back()?);
        let known = self.headers().chain(&self.position).map(|header| header.last.index);
        let damaged = self
            .damaged
            .keys()
            .filter_map(|name| name.strip_suffix(".changes")?.split_once('-')?.1.parse().ok());
        known.chain(damaged).all(|index| index <= span.index).then_some(span)
    }

    /// The spans that can be restored.
    pub fn span_bounds(&self) -> Vec<SpanBounds> {
        let mut spans: Vec<RestorableSpan<'_>> =
            self.bases.values().map(|base| self.span(base)).collect();
        spans.dedup_by_key(|span| span.index);
        let bounds =
            |RestorableSpan { base, revision, until, index, .. }: RestorableSpan<'_>| SpanBounds {
                revisions: [base.revision, revision],
                times: [base.header.taken.unix_nanos(), until].map(Rfc3339),
                last_index: index,
            };
        spans.into_iter().map(bounds).collect()
    }

    /// Describes each span that can be restored.
    pub fn spans(&self) -> Vec<String> {
        let describe = |SpanBounds { revisions: [first, last], times: [since, until], .. }| {
            format!("revisions {first} to {last} can be restored, from {since} to {until}")
        };
        self.span_bounds().into_iter().map(describe).collect()
    }

    /// Names the files that are no part of the backup.
    pub fn notices(&self) -> impl Iterator<Item = String> {
        self.ignored
            .iter()
            .map(|name| format!("{name} is ignored: it is not part of a continuous backup"))
    }

    /// Names the files that are damaged or missing.
    pub fn problems(&self) -> Vec<String> {
        let damaged =
            self.damaged.iter().map(|(name, cause)| format!("{name} is damaged: {cause}"));
        let mut problems: Vec<String> = damaged.collect();
        let firsts = self.bases.keys().copied().chain(self.changes.keys().map(|it| it.0));
        let Some(mut covered) = firsts.min() else { return problems };
        let mut start = covered;
        let files = self.headers().map(|header| (header, header.is_empty()));
        for (header, is_start) in files.chain(self.position.iter().map(|header| (header, false))) {
            let after = header.after.index;
            let name = format!("{covered:012}-{after:012}.changes");
            if after > covered && is_start {
                start = after;
            } else if after > covered && !self.damaged.contains_key(&name) {
                problems.push(format!("{name} is missing, or several files between these numbers"));
            }
            covered = covered.max(header.last.index);
        }
        if self.bases.range(start..).next().is_none() {
            problems.push(format!(
                "the base (NUMBER-revision-N.backup) for the changes from {start:012} on is missing, \
                 or is still being taken"
            ));
        }
        if self.position.is_none() && !self.damaged.contains_key(POSITION_FILE) {
            problems.push(format!("{POSITION_FILE} is missing, so newer files may be missing too"));
        }
        problems
    }

    /// The span with the newest base from which `point` can be reached.
    pub(super) fn span_for(&self, point: RestorePoint) -> Option<RestorableSpan<'_>> {
        let is_earlier = |it: &&Base| point.includes(it.revision, it.header.taken.unix_nanos());
        let span = self.span(self.bases.values().rfind(is_earlier)?);
        match point {
            RestorePoint::Latest => self.latest_span(),
            RestorePoint::Revision(revision) => (revision <= span.revision).then_some(span),
            RestorePoint::Time(time) => (time <= span.until).then_some(span),
        }
    }

    /// The name of the base from which to restore `point`.
    ///
    /// # Errors
    /// The directory cannot restore that point.
    pub(crate) fn base_for(&self, dir: &str, point: RestorePoint) -> Result<String, Refusal> {
        self.check_lineage(dir)?;
        let base = self.span_for(point).map(|span| span.base.name.clone());
        base.ok_or_else(|| self.refusal(format!("{dir} cannot be restored to {point}")))
    }

    /// Adds the problems, the spans and the remedy to `message`.
    pub fn refusal(&self, message: String) -> Refusal {
        let (problems, spans) = (self.problems(), self.spans());
        let remedy = match (problems.is_empty(), spans.is_empty()) {
            (true, true) => "name a backup file, or a directory of 'quorate backup -to-dir'",
            (true, false) => "choose one of those with --rev or --time",
            (false, true) => "get these files from another copy of the directory",
            (false, false) => {
                "get these files from another copy, or choose a point that can be restored with \
                 --rev or --time"
            }
        };
        problems.into_iter().chain(spans).fold(Refusal::new(message), Refusal::hint).hint(remedy)
    }

    /// The newest base, if the stored changes lead from it to their end.
    pub(super) fn current_base(&self) -> Option<&Base> {
        let base = self.bases.values().next_back()?;
        (self.span(base).index == self.last_changes()?.last.index).then_some(base)
    }

    /// Whether a restore from the current base would take too long or need another key, or that base
    /// keeps changes from expiring.
    pub(super) fn is_base_due(&self, expiry: i64, rebase_bytes: u64) -> bool {
        let Some(Base { header, name, .. }) = self.current_base() else { return true };
        let later = || self.changes.values().filter(|it| it.header.last.index > header.last.index);
        let bytes: u64 = later().map(|file| file.bytes).sum();
        let mut needed = later().map(|file| file.header.file_name()).chain([name.clone()]);
        bytes > header.len.max(rebase_bytes)
            || bytes > 0 && header.taken.unix_nanos() < expiry
            || needed.any(|name| self.with_other_keys.contains(&name))
    }

    /// The files that no state after `expiry` needs. Bases come first, so that an interrupted
    /// deletion leaves no hole.
    pub(super) fn expired(&self, expiry: i64) -> Vec<String> {
        let old = self.bases.iter().take_while(|(_, it)| it.header.taken.unix_nanos() <= expiry);
        let Some((&first, _)) = old.last() else { return Vec::new() };
        let bases = self.bases.range(..first).map(|(_, base)| base.name.clone());
        let changes = self.headers().filter(|header| {
            plant!(ExpireChangesAcrossBase, return header.after.index < first);
            header.last.index < first
        });
        bases.chain(changes.map(BatchHeader::file_name)).collect()
    }
}

/// What the name of a base says.
#[derive(Clone, Copy)]
pub(super) struct BaseName {
    pub(super) index: u64,
    revision: i64,
    /// Replaces the time in the header, if the member's clock was behind, or the plain name was taken.
    taken: Option<WallTime>,
}

/// Returns `INDEX-revision-N.backup`, or `INDEX-taken-UNIX_NANOS-revision-N.backup`.
pub(super) fn base_name(index: u64, revision: i64, taken: Option<WallTime>) -> String {
    let taken = taken.map(|it| format!("-taken-{}", it.unix_nanos())).unwrap_or_default();
    format!("{index:012}{taken}-revision-{revision}.backup")
}

pub(super) fn parse_base_name(name: &str) -> Option<BaseName> {
    let (start, revision) = name.strip_suffix(".backup")?.split_once("-revision-")?;
    let (index, taken) = match start.split_once("-taken-") {
        Some((index, nanos)) => (index, Some(WallTime::from_unix_nanos(nanos.parse().ok()?))),
        None => (start, None),
    };
    Some(BaseName { index: index.parse().ok()?, revision: revision.parse().ok()?, taken })
}
