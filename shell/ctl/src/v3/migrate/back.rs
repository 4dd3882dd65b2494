//! `quorate migrate back`: prepares the cluster and this machine for a member's return to etcd.

use std::fs::{self, File, TryLockError};
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use quorate_core::api::v3::{RpcError, RpcRequest};
use quorate_core::base::id::MemberId;
use quorate_core::proto::cluster::{MemberAddRequest, MemberRemoveRequest};
use quorate_core::storage::disk_state::{LOCK, ROOT, WAL};
use quorate_core::storage::layout::DirLayout;
use quorate_core::tools::migrate::{EtcdSettings, LocalMember, Observation, ReturnPlan};
use quorate_shell::Platform;
use serde_json::json;

use super::{BLOCKED, FAILED, observe, print_json};
use crate::failure::CliError;
use crate::layout;
use crate::v3::Context;
use crate::v3::error::error;
use crate::v3::settings::WriteOut;

/// More than the header of a segment.
const HEADER_BYTES: u64 = 64 << 10;
/// etcd changes the members only after all its peers have been connected for five seconds.
const RETRIES: usize = 30;
const RETRY_INTERVAL: Duration = Duration::from_millis(500);
const REPEAT_HINT: &str = "run this again: it continues where it stopped";

pub(super) async fn run<P: Platform>(
    context: &Context<'_, P>,
    settings: &EtcdSettings,
) -> Result<(), CliError> {
    let mut observation = Observation::default();
    observation.members = observe::members(context).await?.into_iter().map(|(it, _)| it).collect();
    let mut local = LocalMember::default();
    let files = MemberFiles::find(settings, &mut local);
    local.version_output = settings.program().and_then(|program| {
        let output = Command::new(program).arg("--version").stdin(Stdio::null()).output().ok()?;
        String::from_utf8(output.stdout).ok()
    });
    let plan = ReturnPlan::of(&observation, settings, &local).map_err(|refusal| {
        let cause = error(BLOCKED, format!("{}; nothing was changed", refusal.message));
        refusal.hints.iter().fold(cause, CliError::hint)
    })?;
    let report = |line: String| context.printer.console.eprint(line + "\n");
    if let Some(ReturnPlan { remove, add, .. }) = plan.clone() {
        if let Some(id) = remove {
            change_members(context, RpcRequest::MemberRemove(MemberRemoveRequest { id: id.0 }))
                .await?;
            report(format!("Removed member {id}."));
        }
        if let Some(peer_ur_ls) = add {
            let request = MemberAddRequest { peer_ur_ls, is_learner: false };
            change_members(context, RpcRequest::MemberAdd(request)).await?;
            report("Added a member for etcd.".into());
        }
        for (from, to) in files.iter().zip(local.id()).flat_map(|(files, id)| files.moves(id)) {
            rename(&from, &to).map_err(|cause| {
                error(FAILED, format!("cannot move {}: {cause}", from.display())).hint(REPEAT_HINT)
            })?;
            report(format!("Set {} aside: delete it once etcd serves.", to.display()));
        }
    }
    match (context.printer.format, plan.map(|plan| plan.next_step)) {
        (WriteOut::Json, step) => print_json(context, &json!({"nextStep": step})),
        (_, Some(step)) => context.printer.line(layout::next_step(&step).trim_end()),
        (_, None) => context.printer.line("Nothing to do: this member runs etcd."),
    }
}

async fn change_members<P: Platform>(
    context: &Context<'_, P>,
    request: RpcRequest,
) -> Result<(), CliError> {
    let mut retries = 0..RETRIES;
    loop {
        match context.client.call::<()>(request.clone()).await {
            Err(error) if error.is(RpcError::Unhealthy) && retries.next().is_some() => {
                context.client.platform().sleep(RETRY_INTERVAL).await;
            }
            result => {
                return result
                    .map_err(|it| it.within("cannot change the members").hint(REPEAT_HINT));
            }
        }
    }
}

/// The files of a Quorate member.
struct MemberFiles {
    dir: PathBuf,
    layout: DirLayout,
    log: PathBuf,
    /// Keeps Quorate from starting meanwhile.
    _lock: Option<File>,
}

impl MemberFiles {
    fn find(settings: &EtcdSettings, local: &mut LocalMember) -> Option<Self> {
        let mut dirs = settings.data_dirs().into_iter().map(PathBuf::from);
        let dir = dirs.find(|dir| dir.is_dir())?;
        let is_legacy = dir.join(ROOT).join("identity").exists();
        let layout = if is_legacy { DirLayout::Legacy } else { DirLayout::Member };
        let log = settings.wal_dir().map_or_else(|| dir.join(layout.path(WAL)), PathBuf::from);
        fs::read_dir(&log).ok()?.flatten().find(|entry| {
            let mut start = Vec::new();
            let read = File::open(entry.path())
                .and_then(|it| it.take(HEADER_BYTES).read_to_end(&mut start));
            read.is_ok() && local.read_segment(&start)
        })?;
        let lock = File::open(dir.join(layout.path(LOCK))).ok();
        local.is_running =
            matches!(lock.as_ref().map(File::try_lock), Some(Err(TryLockError::WouldBlock)));
        Some(Self { dir, layout, log, _lock: lock })
    }

    /// The renames that are left. The log goes last, because it identifies the member to a second run.
    fn moves(&self, id: MemberId) -> impl Iterator<Item = (PathBuf, PathBuf)> {
        let names: &[&str] = match self.layout {
            DirLayout::Legacy => &["proxy", LOCK, "member", ROOT],
            _ => &["member"],
        };
        let paths = names.iter().map(|name| self.dir.join(name)).chain([self.log.clone()]);
        paths.filter(|path| path.exists()).map(move |path| {
            let name = path.file_name().unwrap_or_default().display();
            let to = path.with_file_name(format!("{name}.removed-{id}"));
            (path, to)
        })
    }
}

fn rename(from: &Path, to: &Path) -> io::Result<()> {
    fs::rename(from, to)?;
    File::open(to.with_file_name("."))?.sync_all()
}
