//! `quorate backup`: saves a backup from a running member to a file.
//!
//! `quorate_core::tools::backup` builds the requests and verifies the response. This module writes
//! the file.

use std::io::{Error, ErrorKind, Seek as _, SeekFrom, Write as _};
use std::path::PathBuf;

use quorate_core::Config;
use quorate_core::base::error::Refusal;
use quorate_core::base::http::{Call, CallResponse};
use quorate_core::tools::backup::fetch::BackupSources;
use quorate_core::tools::backup::{self, BackupError, BackupHeader, BackupReader};
use quorate_shell::{FetchResult, fetch};
use tempfile::NamedTempFile;

use crate::flags::CommandLine;
use crate::new_dir::progress_bar;
use crate::platform::{TokioPlatform, parent_dir, sync_dir};
use crate::serve::runtime;

/// The default client URL of a member on this machine.
const DEFAULT_ENDPOINTS: &str = "http://127.0.0.1:2379";

/// Tries the endpoints in turn until one sends an intact backup. Returns the lines to print.
pub(crate) fn run(cli: &CommandLine) -> Result<Vec<String>, Refusal> {
    let to = cli.subcommand_flag("to").filter(|to| !to.is_empty());
    let to = to.ok_or_else(|| backup::missing_flag("backup", "to", "the file to write"))?;
    let endpoints = cli.subcommand_flag("endpoints").unwrap_or(DEFAULT_ENDPOINTS);
    let mut sources = BackupSources::parse(endpoints, cli.is_subcommand_flag_set("local"))?;
    let config = Config::validate(cli.settings.clone(), TokioPlatform::random())?;
    let runtime = runtime()?;
    let platform = TokioPlatform::new(runtime.handle().clone(), &config, None);
    let mut target = BackupFile::create(to)?;
    loop {
        let call = sources.next_call()?;
        match runtime.block_on(target.download(&platform, &call))? {
            Ok(header) => {
                target.persist()?;
                return Ok(vec![header.to_string(), format!("it was saved to {to}")]);
            }
            Err(DownloadError::Refused(response)) => sources.refused(&response),
            Err(DownloadError::Damaged(damage)) => sources.damaged(&damage),
            Err(DownloadError::Transport(cause)) => sources.failed(&cause),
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
/// command fails.
struct BackupFile {
    path: PathBuf,
    file: NamedTempFile,
}

impl BackupFile {
    fn create(to: &str) -> Result<Self, Refusal> {
        let path = PathBuf::from(to);
        if path.symlink_metadata().is_ok() {
            return Err(backup::exists(to));
        }
        // The temporary file is readable by its owner only, from the start.
        let file =
            tempfile::Builder::new().prefix(".quorate-backup-").tempfile_in(parent_dir(&path));
        file.map(|file| Self { path, file })
            .map_err(|error| backup::unwritable(to, &error.to_string()))
    }

    /// Replaces the file's contents with one member's backup. The outer error is a local write
    /// failure, which no other member can fix.
    async fn download(
        &mut self,
        platform: &TokioPlatform,
        call: &Call,
    ) -> Result<Result<BackupHeader, DownloadError>, Refusal> {
        let path = self.path.display().to_string();
        let unwritable = |error: Error| backup::unwritable(&path, &error.to_string());
        let file = self.file.as_file_mut();
        file.set_len(0).and_then(|()| file.seek(SeekFrom::Start(0))).map_err(unwritable)?;
        let mut reader = BackupReader::checking();
        let bar = progress_bar("receiving", 0);
        let fetched = fetch(platform, call, |bytes| {
            bar.inc_length(bytes.len() as u64);
            bar.inc(bytes.len() as u64);
            reader.push(bytes).map_err(AbortReason::Damaged)?;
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

    /// Gives the file its final name, unless another file has taken that name meanwhile.
    fn persist(self) -> Result<(), Refusal> {
        let Self { path, file } = self;
        let path_text = path.display().to_string();
        let unwritable = |error: &Error| backup::unwritable(&path_text, &error.to_string());
        file.as_file().sync_all().map_err(|error| unwritable(&error))?;
        file.persist_noclobber(&path).map_err(|failure| match failure.error.kind() {
            ErrorKind::AlreadyExists => backup::exists(&path_text),
            _ => unwritable(&failure.error),
        })?;
        sync_dir(parent_dir(&path)).map_err(|error| unwritable(&error))
    }
}
