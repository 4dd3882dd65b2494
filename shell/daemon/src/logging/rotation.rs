//! Rotates a log file by size, and compresses and deletes its backups.
//!
//! Backups have the names that etcd gives them, so the limits also cover those that etcd left:
//! `member.log` becomes `member-2026-01-31T12-00-00.000.log`, or that with `.gz`.

use std::collections::BTreeMap;
use std::fs::{self, File, OpenOptions, Permissions};
use std::io::{self, Write as _};
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _, fchown};
use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, SyncSender};
use std::thread;
use std::time::{SystemTime, UNIX_EPOCH};

use flate2::Compression;
use flate2::write::GzEncoder;
use quorate_core::base::time::rfc3339::{self, Rfc3339};
use quorate_core::config::LogRotation;

const GZIP_SUFFIX: &str = ".gz";
const NANOS_PER_MILLI: i64 = 1_000_000;
const FILE_MODE: u32 = 0o640;

/// Opens a log file for appending, and creates it if it is missing.
pub(super) fn open_append(path: &Path) -> io::Result<File> {
    OpenOptions::new().append(true).create(true).mode(FILE_MODE).open(path)
}

/// Like [`open_append`], with the mode and the owner of `original`.
fn open_like(path: &Path, original: &File) -> io::Result<File> {
    let original = original.metadata()?;
    let file = OpenOptions::new().append(true).create(true).mode(0o600).open(path)?;
    // Only root can assign any group and owner, and some file systems have no modes. The log must
    // continue anyway, but another group must not get the permissions of the original one.
    let mask = if fchown(&file, None, Some(original.gid())).is_ok() { 0o777 } else { 0o707 };
    let _ = file.set_permissions(Permissions::from_mode(original.mode() & mask));
    let _ = fchown(&file, Some(original.uid()), None);
    Ok(file)
}

/// A log file that is renamed to a backup whenever it is full.
pub(super) struct RotatingFile {
    backups: Backups,
    file: File,
    /// The time in the name of the last backup, in Unix milliseconds.
    last_rotation: i64,
    /// Passes the result of a rotation to the thread that compresses and deletes backups, so that
    /// no log line waits for that. Only that thread can log a failure: the writer holds the log.
    cleaner: SyncSender<io::Result<()>>,
    /// Whether rotation fails, and the cleaner knows it.
    is_failure_reported: bool,
}

impl RotatingFile {
    /// Takes over `file`, which is the regular file at `path`.
    pub(super) fn new(file: File, path: &Path, rotation: LogRotation) -> io::Result<Self> {
        // A symbolic link must keep pointing to the current file.
        let backups = Backups { path: fs::canonicalize(path)?, rotation };
        let (cleaner, rotations) = mpsc::sync_channel(1);
        // An earlier process may have left backups.
        let _ = cleaner.try_send(io::Result::Ok(()));
        let cleaned = backups.clone();
        thread::Builder::new().name("log-rotation".to_owned()).spawn(move || {
            for rotated in rotations {
                if let Err(cause) = rotated.and_then(|()| cleaned.clean(now_millis())) {
                    let path = cleaned.path.display();
                    tracing::warn!(
                        event = "log_rotation_failed",
                        "cannot rotate {path}, or clean up its backups: {cause}"
                    );
                }
            }
        })?;
        Ok(Self { backups, file, last_rotation: 0, cleaner, is_failure_reported: false })
    }

    /// Appends a whole line. If the file cannot be rotated, it grows, so that no line is lost.
    pub(super) fn write_line(&mut self, line: &[u8]) -> io::Result<()> {
        let size = self.file.metadata()?.len();
        if size > 0 && size.saturating_add(line.len() as u64) > self.backups.rotation.max_bytes {
            let rotated = self.rotate();
            let has_failed = rotated.is_err();
            if !(has_failed && self.is_failure_reported) {
                self.is_failure_reported = self.cleaner.try_send(rotated).is_ok() && has_failed;
            }
        }
        self.file.write_all(line)
    }

    fn rotate(&mut self) -> io::Result<()> {
        // Two rotations in one millisecond must not share a name.
        self.last_rotation = now_millis().max(self.last_rotation + 1);
        match fs::rename(&self.backups.path, self.backups.path_at(self.last_rotation)) {
            // Another program has moved the file, or the last rotation could not open a new one.
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            renamed => renamed?,
        }
        self.file = open_like(&self.backups.path, &self.file)?;
        Ok(())
    }
}

/// The backups of the log file at `path`.
#[derive(Clone)]
struct Backups {
    path: PathBuf,
    rotation: LogRotation,
}

impl Backups {
    /// The parts of a backup's name before and after its time.
    fn affixes(&self) -> (String, String) {
        let stem = self.path.file_stem().unwrap_or_default().display();
        let extension = self.path.extension().map(|extension| format!(".{}", extension.display()));
        (format!("{stem}-"), extension.unwrap_or_default())
    }

    /// The path of the uncompressed backup that was made at this time, in Unix milliseconds.
    fn path_at(&self, millis: i64) -> PathBuf {
        let (prefix, suffix) = self.affixes();
        let second = Rfc3339((millis - millis % 1000) * NANOS_PER_MILLI).to_string();
        let second = second.trim_end_matches('Z').replace(':', "-");
        self.path.with_file_name(format!("{prefix}{second}.{:03}{suffix}", millis % 1000))
    }

    /// The inverse of [`Backups::path_at`], also for compressed backups. `None` for other files.
    fn time_of(&self, path: &Path) -> Option<i64> {
        let (prefix, suffix) = self.affixes();
        let rest = path.file_name()?.to_str()?.strip_prefix(&prefix)?;
        let time = [format!("{suffix}{GZIP_SUFFIX}"), suffix]
            .iter()
            .find_map(|suffix| rest.strip_suffix(suffix.as_str()))?;
        let (date, time) = time.split_once('T').filter(|(_, time)| time.len() == 12)?;
        Some(rfc3339::parse(&format!("{date}T{}Z", time.replace('-', ":")))? / NANOS_PER_MILLI)
    }

    /// Deletes the backups that exceed the limits at the time `now`, and compresses the others.
    fn clean(&self, now: i64) -> io::Result<()> {
        let LogRotation { max_age, max_backups, compress, .. } = self.rotation;
        // After an interrupted compression, a backup has two files.
        let mut backups: BTreeMap<i64, Vec<PathBuf>> = BTreeMap::new();
        for entry in fs::read_dir(self.path.parent().unwrap_or(&self.path))? {
            let path = entry?.path();
            if let Some(time) = self.time_of(&path) {
                backups.entry(time).or_default().push(path);
            }
        }
        // Deletions go first, because compression fails on a full disk.
        let mut kept = Vec::new();
        for (time, paths) in backups.into_iter().rev() {
            let age = u128::try_from(now - time).unwrap_or_default();
            let is_expired = max_age.is_some_and(|max_age| age > max_age.as_millis());
            if is_expired || max_backups == Some(kept.len()) {
                paths.iter().try_for_each(fs::remove_file)?;
            } else {
                kept.push(self.path_at(time));
            }
        }
        kept.iter().filter(|path| compress && path.exists()).try_for_each(|path| gzip(path))
    }
}

/// Replaces a file with its compressed copy, once that is on disk.
fn gzip(path: &Path) -> io::Result<()> {
    let mut target = path.as_os_str().to_owned();
    target.push(GZIP_SUFFIX);
    let mut source = File::open(path)?;
    let target = open_like(Path::new(&target), &source)?;
    target.set_len(0)?;
    let mut encoder = GzEncoder::new(target, Compression::fast());
    io::copy(&mut source, &mut encoder)?;
    encoder.finish()?.sync_all()?;
    fs::remove_file(path)
}

fn now_millis() -> i64 {
    let elapsed = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(elapsed.as_nanos()).unwrap_or(i64::MAX) / NANOS_PER_MILLI
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use flate2::read::GzDecoder;

    use super::*;

    const DAY_MILLIS: i64 = 86_400_000;

    fn names(dir: &Path) -> Vec<String> {
        let entries = fs::read_dir(dir).unwrap();
        let mut names: Vec<String> =
            entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
        names.sort();
        names
    }

    #[test]
    fn rotation_keeps_every_line_whole_and_in_order() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("member.log");
        fs::write(&path, "before\n").unwrap();
        let mut rotation = LogRotation::default();
        rotation.max_bytes = 12;
        let mut file = RotatingFile::new(open_append(&path).unwrap(), &path, rotation).unwrap();
        for line in ["one\n", "two\n", "longer than the limit\n", "three\n", "four\n"] {
            file.write_line(line.as_bytes()).unwrap();
        }
        let read = |name| fs::read_to_string(dir.path().join(name)).unwrap();
        let files: Vec<String> = names(dir.path()).into_iter().map(read).collect();
        assert_eq!(files, ["before\none\n", "two\n", "longer than the limit\n", "three\nfour\n"]);
    }

    #[test]
    fn cleaning_applies_the_limits_to_backups_only() {
        let dir = tempfile::tempdir().unwrap();
        let mut backups =
            Backups { path: dir.path().join("m.log"), rotation: LogRotation::default() };
        let others = ["m-1970-01-01T00-00-00.log", "m-notes.log", "m.log"];
        let interrupted = "m-1970-01-05T00-00-00.007.log.gz";
        for name in others.iter().chain([&interrupted]) {
            fs::write(dir.path().join(name), "other").unwrap();
        }
        for day in 1..=4 {
            fs::write(backups.path_at(day * DAY_MILLIS + 7), format!("day {day}")).unwrap();
        }
        let count_after_cleaning = |backups: &Backups| {
            backups.clean(5 * DAY_MILLIS).unwrap();
            names(dir.path()).len() - others.len()
        };
        assert_eq!(count_after_cleaning(&backups), 5);
        backups.rotation.max_backups = Some(3);
        assert_eq!(count_after_cleaning(&backups), 4);
        backups.rotation.max_age = Some(Duration::from_secs(86_400));
        backups.rotation.compress = true;
        assert_eq!(count_after_cleaning(&backups), 1);
        assert!(others.iter().all(|name| dir.path().join(name).exists()));
        let compressed = File::open(dir.path().join(interrupted)).unwrap();
        assert_eq!(io::read_to_string(GzDecoder::new(compressed)).unwrap(), "day 4");
    }
}
