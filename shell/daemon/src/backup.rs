//! `quorate backup`: saves a backup from a running member to a file, or into a directory.
//!
//! `quorate_core::tools::backup` builds the requests and verifies the response. This module writes
//! the file.

mod directory;
mod follow;
mod partial;

use std::fs::File;
use std::io::{self, Error, ErrorKind, Seek as _, Write as _};
use std::path::Path;
use std::time::Duration;

use quorate_core::Config;
use quorate_core::base::error::Refusal;
use quorate_core::base::http::{Call, CallResponse};
use quorate_core::base::units::format_bytes;
use quorate_core::config::host::DiskSpace;
use quorate_core::config::root_password::trim_login;
use quorate_core::tools::backup::continuous::{BackupFollower, check_reserve};
use quorate_core::tools::backup::fetch::BackupSources;
use quorate_core::tools::backup::{self, BackupError, BackupHeader, BackupReader, BackupWriter};
use quorate_shell::{FetchResult, fetch_with_head};
use rustix::fs::{Advice, fadvise};
use tempfile::NamedTempFile;

use crate::environment::read_variable;
use crate::flags::{CommandLine, DEFAULT_KEEP_FOR};
use crate::new_dir::progress_bar;
use crate::platform::{TokioPlatform, parent_dir, sync_dir};
use crate::restore::verify;
use crate::threads::runtime;
use directory::BackupDir;

use crate::syscall;

/// The default client URL of a member on this machine.
const DEFAULT_ENDPOINTS: &str = "http://127.0.0.1:2379";

/// Holds `USER:PASSWORD`. Unlike `--user`, it is not in the process list even for a moment.
pub(crate) const USER_VARIABLE: &str = "QUORATE_BACKUP_USER";

/// Where the backup goes.
enum Target<'a> {
    File(&'a str),
    /// A directory, and how many backups it keeps.
    Dir(&'a str, usize),
    /// The directory of a continuous backup, and how far back it can restore.
    Follow(&'a str, Duration),
}

impl<'a> Target<'a> {
    fn of(cli: &'a CommandLine) -> Result<Self, Refusal> {
        let flag = |name| cli.subcommand_flag(name).filter(|value| !value.is_empty());
        let [follows, is_local] = ["follow", "local"].map(|it| cli.is_subcommand_flag_set(it));
        let refusal = match (flag("to"), flag("to-dir"), flag("keep")) {
            (None, Some(dir), None) if follows && !is_local => {
                let keep_for = flag("keep-for").unwrap_or(DEFAULT_KEEP_FOR);
                return Ok(Self::Follow(dir, BackupFollower::parse_keep_for(keep_for)?));
            }
            _ if follows || flag("keep-for").is_some() => Refusal::new(
                "a continuous backup needs -follow and -to-dir, without -to, -keep and -local",
            )
            .hint("use -to-dir DIR -follow -keep-for 3d to keep the last three days"),
            (Some(file), None, None) => return Ok(Self::File(file)),
            (None, Some(dir), keep) => match keep.unwrap_or("0").parse() {
                Ok(keep) => return Ok(Self::Dir(dir, keep)),
                Err(_) => Refusal::new("-keep needs the number of backups to keep, or 0 for all"),
            },
            (Some(_), Some(_), _) => Refusal::new("set only one of -to and -to-dir"),
            (_, None, Some(_)) => Refusal::new("-keep needs -to-dir"),
            (None, None, None) => backup::missing_flag("backup", "to", "the file to write"),
        };
        let usage = "use 'quorate backup FILE' for one backup, or DIR -keep N for the last N";
        Err(refusal.hint(usage).into_syntax_error())
    }
}

/// Takes a backup. Returns the lines to print.
pub(crate) fn run(cli: &CommandLine) -> Result<Vec<String>, Refusal> {
    let target = Target::of(cli)?;
    let endpoints = cli.subcommand_flag("endpoints").unwrap_or(DEFAULT_ENDPOINTS);
    let mut sources = BackupSources::parse(endpoints, cli.is_subcommand_flag_set("local"))?;
    if let Some(user) = cli.subcommand_flag("user") {
        sources = sources.with_user("--user", user)?;
    }
    if let Some(user) = read_variable(USER_VARIABLE) {
        sources = sources.with_user(USER_VARIABLE, &trim_login(&user))?;
    }
    let config = Config::validate(cli.settings.clone(), TokioPlatform::random())?;
    match target {
        Target::File(to) => {
            let mut file = BackupFile::create(to)?;
            let header = file.download_from_any(sources, &config)?;
            file.persist(&header, Path::new(to))
        }
        Target::Follow(to, keep_for) => match follow::run(to, keep_for, &sources, &config)? {},
        Target::Dir(to, keep) => {
            partial::delete_on(&partial::STOP_SIGNALS)?;
            let dir = BackupDir::open(to, keep)?;
            let mut file = BackupFile::new(to, dir.create_partial())?;
            let header = file.download_from_any(sources, &config)?;
            let saved = file.persist(&header, &dir.path_for(&header))?;
            Ok([saved, dir.delete_expired(&header)?].concat())
        }
    }
}

/// Why a download from one member failed. The next member may still succeed.
enum DownloadError {
    Refused(CallResponse),
    Damaged(BackupError),
    Transport(String),
}

/// Why this process aborted a download.
enum AbortReason {
    Damaged(BackupError),
    Unwritable(Error),
}

/// The backup file. It has a temporary name until the backup is complete, and is deleted if the
/// command fails or is interrupted. Only its owner can read it.
pub(crate) struct BackupFile<'a> {
    /// The value of `-to` or `-to-dir`, for messages.
    target: &'a str,
    file: NamedTempFile,
    /// The member's description of the keys. Releases before 0.3.0 send none.
    keys: Option<String>,
    /// The space before the download, if the file must leave the reserve of a continuous backup.
    space: Option<DiskSpace>,
}

impl<'a> BackupFile<'a> {
    fn new(target: &'a str, created: io::Result<NamedTempFile>) -> Result<Self, Refusal> {
        let file = created.map_err(|error| backup::unwritable(target, &error.to_string()))?;
        Ok(Self { target, file, keys: None, space: None })
    }

    /// Begins the file `to`, which must not exist.
    pub(crate) fn create(to: &'a str) -> Result<Self, Refusal> {
        let path = Path::new(to);
        if path.symlink_metadata().is_ok() {
            return Err(backup::exists(to));
        }
        partial::delete_on(&partial::STOP_SIGNALS)?;
        Self::new(to, partial::create_unique(parent_dir(path)))
    }

    /// Writes a backup that this process encodes.
    pub(crate) fn write(
        &mut self,
        header: &BackupHeader,
        mut chunks: BackupWriter,
    ) -> Result<(), Refusal> {
        let bar = progress_bar("writing", header.len);
        let written = chunks.try_for_each(|chunk| {
            bar.inc(chunk.len() as u64);
            self.file.write_all(&chunk)
        });
        bar.finish_and_clear();
        written.map_err(|error| backup::unwritable(self.target, &error.to_string()))
    }

    /// Tries the endpoints in turn until one sends an intact backup.
    fn download_from_any(
        &mut self,
        mut sources: BackupSources,
        config: &Config,
    ) -> Result<BackupHeader, Refusal> {
        let runtime = runtime()?;
        let platform = TokioPlatform::new(runtime.handle().clone(), config, None);
        loop {
            let call = sources.next_call()?;
            match runtime.block_on(self.download(&platform, &call))? {
                Ok(header) => return Ok(header),
                Err(DownloadError::Refused(response)) => sources.refused(&response),
                Err(DownloadError::Damaged(damage)) => sources.damaged(&damage),
                Err(DownloadError::Transport(cause)) => sources.failed(&cause),
            }
        }
    }

    /// Replaces the file's contents with one member's backup. The outer error is a local write
    /// failure, which no other member can fix.
    async fn download(
        &mut self,
        platform: &TokioPlatform,
        call: &Call,
    ) -> Result<Result<BackupHeader, DownloadError>, Refusal> {
        let unwritable = |error: Error| backup::unwritable(self.target, &error.to_string());
        let file = self.file.as_file_mut();
        file.set_len(0).and_then(|()| file.rewind()).map_err(unwritable)?;
        let mut reader = BackupReader::checking();
        let bar = progress_bar("receiving", 0);
        let on_head = |head: CallResponse| {
            self.keys = head.header(backup::KEYS_HEADER).map(str::to_owned);
        };
        let fetched = fetch_with_head(platform, call, on_head, |bytes| {
            bar.inc_length(bytes.len() as u64);
            bar.inc(bytes.len() as u64);
            reader.push(bytes).map_err(AbortReason::Damaged)?;
            let has_room = check_reserve(self.space, reader.header().map_or(0, |it| it.len));
            has_room.map_err(|cause| AbortReason::Unwritable(Error::other(cause)))?;
            file.write_all(bytes).map_err(AbortReason::Unwritable)
        });
        let fetched = fetched.await;
        bar.finish_and_clear();
        Ok(match fetched {
            FetchResult::Whole => {
                reader.finish().map(|(header, _)| header).map_err(DownloadError::Damaged)
            }
            FetchResult::Refused(response) => Err(DownloadError::Refused(response)),
            FetchResult::Stopped(AbortReason::Damaged(damage)) => {
                Err(DownloadError::Damaged(damage))
            }
            FetchResult::Stopped(AbortReason::Unwritable(error)) => return Err(unwritable(error)),
            FetchResult::Broken(cause) => Err(DownloadError::Transport(cause)),
        })
    }

    /// Verifies the file on disk, and gives it its final name unless another file has taken that
    /// name meanwhile. Returns the lines to print.
    pub(crate) fn persist(
        self,
        header: &BackupHeader,
        path: &Path,
    ) -> Result<Vec<String>, Refusal> {
        let Self { target, file, keys, .. } = self;
        let unwritable = |error: &Error| backup::unwritable(target, &error.to_string());
        sync_and_verify(file.as_file()).map_err(|error| unwritable(&error))?;
        let size = file.as_file().metadata().map_err(|error| unwritable(&error))?.len();
        file.persist_noclobber(path).map_err(|failure| match failure.error.kind() {
            ErrorKind::AlreadyExists => backup::exists(&path.display().to_string()),
            _ => unwritable(&failure.error),
        })?;
        sync_dir(parent_dir(path)).map_err(|error| unwritable(&error))?;
        let keys = keys.map(|keys| format!("{keys}, ")).unwrap_or_default();
        let summary = format!("{header} ({keys}{})", format_bytes(size));
        Ok(vec![summary, format!("it was saved to {}", path.display())])
    }
}

/// Makes a backup durable, then reads it back and verifies its checksums.
fn sync_and_verify(mut file: &File) -> io::Result<()> {
    file.sync_all()?;
    // Otherwise the read would only verify the page cache. Not every file system supports this.
    syscall::check("fadvise64", fadvise(file, 0, None, Advice::DontNeed));
    file.rewind()?;
    let damaged = |damage| Error::other(format!("the file is damaged when read back: {damage}"));
    verify(file)?.map_err(damaged)
}
