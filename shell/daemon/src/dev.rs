//! `quorate dev`: a cluster of three members in one process.

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use quorate_core::base::error::Refusal;
use quorate_core::base::note::Readiness;
use quorate_core::config::{Config, RecordingConfig, Settings};
use quorate_core::interface::Exit;
use quorate_shell::ReadinessListener;
use tracing::info_span;

use crate::exit::{print_exit, refuse};
use crate::flags::CommandLine;
use crate::platform::TokioPlatform;
use crate::serve::{MemberRunner, run_all, runtime};
use crate::{console, fd_limit, signals, start_log};

/// One member of the cluster: its name and its ports.
struct DevMember {
    name: &'static str,
    client: u16,
    peer: u16,
}

const MEMBERS: [DevMember; 3] = [
    DevMember { name: "dev1", client: 2379, peer: 2380 },
    DevMember { name: "dev2", client: 22379, peer: 22380 },
    DevMember { name: "dev3", client: 32379, peer: 32380 },
];

const CLUSTER_TOKEN: &str = "quorate-dev";
const DEFAULT_DIR: &str = "quorate-dev";

pub(crate) fn main(parsed: &CommandLine) -> ExitCode {
    let dir = Path::new(parsed.local("dir").unwrap_or(DEFAULT_DIR));
    match run_cluster(parsed, dir) {
        Ok(exits) => report_exits(&exits),
        Err(refusal) => refuse(&refusal),
    }
}

fn run_cluster(parsed: &CommandLine, dir: &Path) -> Result<Vec<Exit>, Refusal> {
    let runtime = Arc::new(runtime()?);
    let mut members = Vec::new();
    for spec in &MEMBERS {
        let config = Config::validate(settings(parsed, spec, dir), TokioPlatform::random())?;
        members.push((spec, config));
    }
    start_log(parsed)?;
    fd_limit::distribute(members.iter_mut().map(|(_, config)| config));
    let welcome =
        Arc::new(WelcomeBanner { dir: dir.into(), not_ready: AtomicUsize::new(MEMBERS.len()) });
    let members: Vec<_> = members
        .into_iter()
        .map(|(spec, config)| {
            let command_line = vec!["quorate".to_owned(), "dev".to_owned()];
            let span = Some(info_span!("member", node = %spec.name));
            let mut member = MemberRunner::new(
                &runtime,
                &config,
                command_line,
                &RecordingConfig::default(),
                span,
            )?;
            member.on_readiness(Arc::clone(&welcome).listener());
            Ok(member)
        })
        .collect::<Result<_, Refusal>>()?;
    let stoppers = members.iter().map(MemberRunner::stopper).collect();
    let recorders = members.iter().map(MemberRunner::recording_toggle).collect();
    signals::install(runtime.handle(), stoppers, recorders, None)
        .map_err(|error| Refusal::new(format!("cannot handle signals: {error}")))?;
    Ok(run_all(&runtime, members))
}

fn settings(parsed: &CommandLine, spec: &DevMember, dir: &Path) -> Settings {
    let peer = |spec: &DevMember| format!("http://127.0.0.1:{}", spec.peer);
    let client = format!("http://127.0.0.1:{}", spec.client);
    let cluster: Vec<_> =
        MEMBERS.iter().map(|spec| format!("{}={}", spec.name, peer(spec))).collect();
    let base = parsed.settings.clone();
    base.flag("name", spec.name)
        .flag("data-dir", dir.join(spec.name).to_string_lossy())
        .flag("listen-peer-urls", peer(spec))
        .flag("initial-advertise-peer-urls", peer(spec))
        .flag("listen-client-urls", client.clone())
        .flag("advertise-client-urls", client)
        .flag("initial-cluster", cluster.join(","))
        .flag("initial-cluster-token", CLUSTER_TOKEN)
}

/// The text that is printed once every member serves. Until then, a start may still be refused.
struct WelcomeBanner {
    dir: PathBuf,
    /// Members that do not serve yet.
    not_ready: AtomicUsize,
}

impl WelcomeBanner {
    /// The readiness listener of one member.
    fn listener(self: Arc<Self>) -> ReadinessListener {
        let was_ready = AtomicBool::new(false);
        Box::new(move |readiness, _| {
            let became_ready =
                readiness == Readiness::Serves && !was_ready.swap(true, Ordering::Relaxed);
            if became_ready && self.not_ready.fetch_sub(1, Ordering::Relaxed) == 1 {
                print_welcome(&self.dir);
            }
        })
    }
}

fn print_welcome(dir: &Path) {
    console::line(format_args!(
        "A cluster of three members is running, with its data in {}:",
        dir.display()
    ));
    for spec in &MEMBERS {
        console::line(format_args!("  {}  http://127.0.0.1:{}", spec.name, spec.client));
    }
    let address = |spec: &DevMember| format!("http://127.0.0.1:{}", spec.client);
    console::line("Try:");
    console::line(format_args!(
        "  curl {}/v2/keys/hello -XPUT -d value=world",
        address(&MEMBERS[0])
    ));
    console::line(format_args!("  curl {}/v2/keys/hello", address(&MEMBERS[1])));
    console::line("Press Ctrl-C to stop it. The next start continues with the same data.");
}

/// Prints the worst exit and returns its status. Once one member fails, the others are only
/// stopped.
fn report_exits(exits: &[Exit]) -> ExitCode {
    let worst = exits.iter().rev().max_by_key(|exit| exit.code());
    worst.map_or(ExitCode::SUCCESS, print_exit)
}
