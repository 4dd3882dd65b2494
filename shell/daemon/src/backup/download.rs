//! Streams a backup from the first member that sends one into a new file, and verifies it on the way.

use std::convert::Infallible;
use std::io::Error;

use quorate_core::base::error::Refusal;
use quorate_core::base::http::{Call, CallResponse};
use quorate_core::config::host::DiskSpace;
use quorate_core::tools::backup::continuous::check_reserve;
use quorate_core::tools::backup::fetch::BackupSources;
use quorate_core::tools::backup::{self, BackupError, BackupHeader, BackupReader};
use quorate_ctl::progress::Progress;
use quorate_shell::{FetchResult, fetch, fetch_with_head};
use tokio::runtime::Builder;
use tokio::sync::oneshot;

use super::{Job, write_refusal};
use crate::console;
use crate::new_dir::progress_bar;
use crate::platform::TokioPlatform;
use crate::repository::NewBackup;
use crate::threads;

/// A backup that is durable.
pub(super) struct SavedBackup {
    pub(super) header: BackupHeader,
    pub(super) path: String,
    /// The length of its clear text.
    pub(super) bytes: u64,
    /// The member's description of the keys. Releases before 0.3.0 send none.
    pub(super) keys: Option<String>,
    /// Releases before 0.10.0 send none.
    pub(super) revision: Option<i64>,
}

pub(super) struct Download<'a> {
    job: &'a Job,
    /// The value of `-to` or `-to-dir`, for messages.
    target: &'a str,
    /// The space before the download, if the file must leave the reserve of a continuous backup.
    pub(super) space: Option<DiskSpace>,
    /// If set, the download ends once its sender is dropped.
    pub(super) cancellation: Option<oneshot::Receiver<Infallible>>,
}

/// Why the backup of one member was not saved.
enum Failure {
    Refused(CallResponse),
    Damaged(BackupError),
    Other(String),
    /// No other member can fix this.
    Unwritable(Error),
}

/// The transfer from one member.
struct Transfer {
    reader: BackupReader,
    /// The first bytes, until the header is complete, and so the file can have a name.
    start: Vec<u8>,
    file: Option<(NewBackup, String)>,
    bytes: u64,
    bar: Progress,
}

impl<'a> Download<'a> {
    pub(super) const fn new(job: &'a Job, target: &'a str) -> Self {
        Self { job, target, space: None, cancellation: None }
    }

    /// Tries the members in turn. `name` returns the path for a backup, or why it is of no use.
    pub(super) fn run(
        mut self,
        mut sources: BackupSources,
        name: impl Fn(&BackupHeader) -> Result<String, String>,
    ) -> Result<SavedBackup, Refusal> {
        // With one thread, no piece of the backup has to wake another.
        let runtime = threads::build(Builder::new_current_thread().enable_all())?;
        let mut cancellation = self.cancellation.take();
        let platform = TokioPlatform::new(runtime.handle().clone(), &self.job.config, None);
        loop {
            let call = sources.next_call()?;
            let (reader, bar) = (BackupReader::checking(), progress_bar("receiving", 0));
            let mut transfer = Transfer { reader, start: Vec::new(), file: None, bytes: 0, bar };
            let received = runtime.block_on(async {
                tokio::select! {
                    biased;
                    Some(_) = async { Some(cancellation.as_mut()?.await) } => None,
                    head = self.receive(&platform, &call, &mut transfer, &name) => Some(head),
                }
            });
            transfer.bar.finish_and_clear();
            let is_piped = self.job.repository.is_pipe && transfer.file.is_some();
            let received = received.ok_or_else(|| Refusal::new("the download was canceled"))?;
            match received.and_then(|head| transfer.commit(&head)) {
                Ok(saved) => {
                    if self.job.repository.is_durable() {
                        runtime.block_on(confirm(&platform, &sources.confirmation()?));
                    }
                    return Ok(saved);
                }
                Err(Failure::Unwritable(error)) => return Err(write_refusal(self.target, &error)),
                Err(Failure::Refused(response)) => sources.refused(&response),
                Err(Failure::Damaged(damage)) => sources.damaged(&damage),
                Err(Failure::Other(cause)) => sources.failed(&cause),
            }
            if is_piped {
                return Err(sources.broken_pipe());
            }
        }
    }

    /// Returns the head of the response.
    async fn receive(
        &self,
        platform: &TokioPlatform,
        call: &Call,
        transfer: &mut Transfer,
        name: &impl Fn(&BackupHeader) -> Result<String, String>,
    ) -> Result<CallResponse, Failure> {
        let mut head = None;
        let push = |bytes: &[u8]| self.push(transfer, bytes, name);
        match fetch_with_head(platform, call, |it| head = Some(it), push).await {
            FetchResult::Whole => Ok(head.expect("the head precedes the body")),
            FetchResult::Refused(response) => Err(Failure::Refused(response)),
            FetchResult::Stopped(failure) => Err(failure),
            FetchResult::Broken(cause) => Err(Failure::Other(cause)),
        }
    }

    fn push(
        &self,
        transfer: &mut Transfer,
        bytes: &[u8],
        name: &impl Fn(&BackupHeader) -> Result<String, String>,
    ) -> Result<(), Failure> {
        let Transfer { reader, start, file, bar, .. } = transfer;
        reader.push(bytes).map_err(Failure::Damaged)?;
        transfer.bytes += bytes.len() as u64;
        bar.inc(bytes.len() as u64);
        if let Some((file, _)) = file {
            return file.write(bytes).map_err(Failure::Unwritable);
        }
        start.extend_from_slice(bytes);
        let Some(header) = reader.header() else { return Ok(()) };
        bar.inc_length(header.len);
        check_reserve(self.space, header.len)
            .map_err(|it| Failure::Unwritable(Error::other(it)))?;
        let path = name(header).map_err(Failure::Other)?;
        let created = self.job.repository.create(&path, header).map_err(Failure::Unwritable)?;
        file.insert((created, path)).0.write(start).map_err(Failure::Unwritable)
    }
}

impl Transfer {
    fn commit(self, head: &CallResponse) -> Result<SavedBackup, Failure> {
        let (header, _) = self.reader.finish().map_err(Failure::Damaged)?;
        let (file, path) = self.file.expect("a whole backup has a header");
        file.commit().map_err(Failure::Unwritable)?;
        let keys = head.header(backup::KEYS_HEADER).map(str::to_owned);
        let revision = head.header(backup::BACKUP_REVISION_HEADER).and_then(|it| it.parse().ok());
        Ok(SavedBackup { header, path, bytes: self.bytes, keys, revision })
    }
}

async fn confirm(platform: &TokioPlatform, call: &Call) {
    let cause = match fetch(platform, call, |_| Ok::<(), Infallible>(())).await {
        FetchResult::Whole => return,
        // An earlier release has counted the backup when it sent it.
        FetchResult::Refused(response) if response.status == 404 => return,
        FetchResult::Refused(response) => response.summary(),
        FetchResult::Broken(cause) => cause,
    };
    console::error(format_args!(
        "quorate: warning: the backup is saved, but its member's metric does not count it: {cause}"
    ));
}
