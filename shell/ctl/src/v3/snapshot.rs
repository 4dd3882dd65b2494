//! `snapshot`: saves and restores snapshots in etcd's format.

use std::ffi::{OsStr, OsString};
use std::fs::{self, File, OpenOptions};
use std::io::{self, IsTerminal as _, Write as _};
use std::os::fd::AsFd as _;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use quorate_core::api::v3::RpcRequest;
use quorate_core::base::secret::redact;
use quorate_core::proto::maintenance::{SnapshotRequest, SnapshotResponse};
use quorate_core::tools::backup::SnapshotVerifier;
use quorate_core::tools::destination::check_destination;
use quorate_shell::Platform;
use quorate_shell::timer::with_timeout;

use super::client::{CallError, Client};
use super::error::{FAILED, INTERRUPTED, bad_arguments, error, refused_argument};
use super::process::StopSignals;
use super::report::Printer;
use super::{CommandLine, Context};
use crate::Host;
use crate::failure::CliError;
use crate::progress::{Progress, Unit};

/// The flags of `snapshot restore` that `quorate restore` has under the same name.
const RESTORE_FLAGS: [&str; 6] = [
    "name",
    "wal-dir",
    "initial-cluster",
    "initial-cluster-token",
    "initial-advertise-peer-urls",
    "skip-hash-check",
];

const NEEDS_LEADER: &str = "--endpoints must name a member that has a leader. If the quorum is lost, \
                            --local saves what this member has, which may lack the last writes";

pub(super) fn file_argument<'a>(line: &'a CommandLine, usage: &str) -> Result<&'a Path, CliError> {
    match line.arguments.as_slice() {
        [path] => Ok(Path::new(OsStr::from_bytes(path))),
        _ => Err(bad_arguments(usage)),
    }
}

/// Writes `FILE.part`, and renames it once it is complete, verified and synced. `-` is standard output.
pub(super) async fn save<P: Platform>(context: &Context<'_, P>) -> Result<(), CliError> {
    let Context { line, settings, client, printer, .. } = context;
    let path = file_argument(line, "snapshot save expects one argument")?;
    let is_piped = path == "-";
    if !is_piped {
        check_destination("the file of snapshot save", &path.to_string_lossy())
            .map_err(|refusal| refused_argument(&refusal))?;
    } else if io::stdout().is_terminal() {
        return Err(bad_arguments("standard output is a terminal; redirect it, or name a file"));
    }
    if let names @ [_, _, ..] = settings.endpoint_names.as_slice() {
        let names = redact(&names.join(" ")).to_string();
        let cause =
            format!("snapshot must be requested to one selected node, not multiple [{names}]");
        return Err(error(INTERRUPTED, cause));
    }
    let mut signals = StopSignals::new()?;
    let part = (!is_piped).then(|| PartFile::create(path)).transpose();
    let part = part.map_err(|cause| unwritable(path, &cause))?;
    // The buffer of `stdout` would look for line ends.
    let file = match &part {
        Some(part) => part.file.try_clone(),
        None => io::stdout().as_fd().try_clone_to_owned().map(File::from),
    };
    let mut file = file.map_err(|cause| unwritable(path, &cause))?;
    let progress = Progress::new("receiving", Unit::Bytes, 0);
    let limit = Some(settings.common.total_timeout)
        .filter(|limit| settings.has_command_timeout && !limit.is_zero());
    let is_local = line.flags.is_set("local");
    let receiving = async {
        let receiving = receive(client, is_local, &mut file, path, &progress);
        with_timeout(client.platform(), limit, receiving).await.unwrap_or_else(|| {
            // The wait for the first response has the same limit, so either timer may expire first.
            let remedy = match progress.position() {
                0 if !is_local => NEEDS_LEADER,
                _ => "without --command-timeout, a snapshot may take as long as it needs",
            };
            Err(error(INTERRUPTED, "context deadline exceeded").hint(remedy))
        })
    };
    let received = signals.interrupt(receiving).await;
    progress.finish_and_clear();
    received.ok_or_else(|| error(INTERRUPTED, "context canceled"))??;
    let Some(part) = part else {
        printer.console.eprint("Snapshot written to standard output\n");
        return Ok(());
    };
    part.commit(path).map_err(|cause| unwritable(path, &cause))?;
    printer.line([b"Snapshot saved at ", path.as_os_str().as_bytes()].concat())
}

async fn receive<P: Platform>(
    client: &Client<P>,
    is_local: bool,
    file: &mut File,
    path: &Path,
    progress: &Progress,
) -> Result<(), CliError> {
    let failed = |error: CallError| error.with_status(INTERRUPTED);
    let request = RpcRequest::Snapshot(SnapshotRequest {});
    let opened = match is_local {
        true => client.open_local::<SnapshotResponse>(&request).await,
        false => client.open(&request).await,
    };
    let (first, mut stream) = opened.map_err(|error| match error.is_transient() && !is_local {
        true => failed(error).hint(NEEDS_LEADER),
        false => failed(error),
    })?;
    progress.inc_length(first.remaining_bytes.saturating_add(first.blob.len() as u64));
    let mut verifier = SnapshotVerifier::new(P::sha256());
    let mut next = Some(first);
    while let Some(SnapshotResponse { blob, .. }) = next {
        verifier.push(&blob);
        file.write_all(&blob).map_err(|cause| unwritable(path, &cause))?;
        progress.inc(blob.len() as u64);
        next = stream.next().await.map_err(failed)?;
    }
    verifier.finish().map_err(|cause| {
        error(INTERRUPTED, format!("the snapshot is corrupt: {cause}")).hint("nothing was saved")
    })
}

fn unwritable(path: &Path, cause: &io::Error) -> CliError {
    error(INTERRUPTED, format!("cannot write {}: {cause}", path.display()))
}

/// An incomplete file, which is deleted unless it is committed.
struct PartFile {
    file: File,
    path: PathBuf,
}

impl PartFile {
    fn create(target: &Path) -> io::Result<Self> {
        let mut path = target.as_os_str().to_owned();
        path.push(".part");
        // A leftover may be a link, or readable by others, and a snapshot has all secrets.
        let _ = fs::remove_file(&path);
        let file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&path)?;
        Ok(Self { file, path: path.into() })
    }

    fn commit(self, target: &Path) -> io::Result<()> {
        self.file.sync_all()?;
        fs::rename(&self.path, target)?;
        let dir = target.parent().filter(|dir| !dir.as_os_str().is_empty());
        File::open(dir.unwrap_or_else(|| Path::new(".")))?.sync_all()
    }
}

impl Drop for PartFile {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.path);
    }
}

pub(super) fn restore(
    line: &CommandLine,
    host: &impl Host,
    printer: Printer,
) -> Result<(), CliError> {
    let path = file_argument(line, "snapshot restore requires exactly one argument")?;
    let flags = &line.flags;
    let bump = flags.number("bump-revision");
    if (bump != 0) != flags.is_set("mark-compacted") {
        return Err(bad_arguments("--mark-compacted required if --revision-bump > 0"));
    }
    let given = |flag| flags.value(flag).filter(|value| !value.is_empty());
    let default_dir = format!("{}.etcd", given("name").unwrap_or("default"));
    let mut words = vec![format!("-data-dir={}", given("data-dir").unwrap_or(&default_dir))];
    words.extend(RESTORE_FLAGS.iter().filter_map(|flag| Some(format!("-{flag}={}", given(flag)?))));
    words.extend(flags.values("identity").map(|file| format!("-identity={file}")));
    words.extend(given("bump-revision").map(|_| format!("-bump-revision={bump}")));
    words.extend((bump != 0).then(|| "-mark-compacted".to_owned()));
    let words = words.into_iter().map(OsString::from).chain(["-from".into(), path.into()]);
    let lines = host.restore(words.collect()).map_err(|refusal| {
        refusal.hints.iter().fold(error(FAILED, &refusal.message), CliError::hint)
    })?;
    printer.line(lines.join("\n"))
}
