//! `quorate dev`: a cluster of three members in one process.

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use quorate_core::base::error::Refusal;
use quorate_core::base::note::Readiness;
use quorate_core::config::{Config, RecordingConfig, Settings};
use quorate_shell::ReadinessListener;
use tracing::info_span;

use crate::exit::print_exit;
use crate::flags::CommandLine;
use crate::platform::TokioPlatform;
use crate::serve::{MemberRunner, run_all, runtime};
use crate::{console, fd_limit, signals, start_log};

/// The name and ports of one member.
struct DevMember {
    name: &'static str,
    client_port: u16,
    peer_port: u16,
}

const MEMBERS: [DevMember; 3] = [
    DevMember { name: "dev1", client_port: 2379, peer_port: 2380 },
    DevMember { name: "dev2", client_port: 22379, peer_port: 22380 },
    DevMember { name: "dev3", client_port: 32379, peer_port: 32380 },
];

const CLUSTER_TOKEN: &str = "quorate-dev";
const DEFAULT_DIR: &str = "quorate-dev";

/// Runs the cluster until it is stopped or a member fails.
pub(crate) fn run(mut cli: CommandLine) -> Result<ExitCode, Refusal> {
    // The routine lines of three members would bury the banner.
    let is_log_configured = ["log-level", "log-outputs", "log-output", "log-format"]
        .iter()
        .any(|flag| cli.settings.given(flag).is_some());
    if !is_log_configured {
        cli.settings = cli.settings.flag("log-level", "warn");
    }
    let cli = &cli;
    let dir = Path::new(cli.subcommand_flag("dir").unwrap_or(DEFAULT_DIR));
    let runtime = runtime()?;
    let mut configs = Vec::new();
    for spec in &MEMBERS {
        let settings = crate::serve::locate_data(settings(cli, spec, dir));
        configs.push(Config::validate(settings, TokioPlatform::random())?);
    }
    start_log(cli)?;
    fd_limit::raise_and_assign(&mut configs);
    let welcome =
        Arc::new(WelcomeBanner { dir: dir.into(), not_ready: AtomicUsize::new(MEMBERS.len()) });
    let recording = RecordingConfig::default();
    let mut members = Vec::new();
    for (spec, config) in MEMBERS.iter().zip(&configs) {
        let command_line = vec!["quorate".to_owned(), "dev".to_owned()];
        let span = Some(info_span!("member", node = %spec.name));
        let mut member = MemberRunner::new(&runtime, config, command_line, &recording, span)?;
        member.on_readiness(Arc::clone(&welcome).listener());
        members.push(member);
    }
    let stoppers = members.iter().map(MemberRunner::stopper).collect();
    let recorders = members.iter().map(MemberRunner::recording_toggle).collect();
    signals::install(runtime.handle(), stoppers, recorders, None)?;
    // A failing member stops the rest, so only the worst exit is reported.
    let exits = run_all(members);
    Ok(exits.iter().rev().max_by_key(|exit| exit.code()).map_or(ExitCode::SUCCESS, print_exit))
}

fn settings(cli: &CommandLine, spec: &DevMember, dir: &Path) -> Settings {
    let peer = |spec: &DevMember| format!("http://127.0.0.1:{}", spec.peer_port);
    let client = format!("http://127.0.0.1:{}", spec.client_port);
    let cluster: Vec<_> =
        MEMBERS.iter().map(|spec| format!("{}={}", spec.name, peer(spec))).collect();
    let base = cli.settings.clone();
    base.flag("name", spec.name)
        .flag("data-dir", dir.join(spec.name).to_string_lossy())
        .flag("listen-peer-urls", peer(spec))
        .flag("initial-advertise-peer-urls", peer(spec))
        .flag("listen-client-urls", client.clone())
        .flag("advertise-client-urls", client)
        .flag("initial-cluster", cluster.join(","))
        .flag("initial-cluster-token", CLUSTER_TOKEN)
}

/// The banner that is printed once every member serves. Until then, startup may still fail.
struct WelcomeBanner {
    dir: PathBuf,
    /// Members that do not serve yet.
    not_ready: AtomicUsize,
}

impl WelcomeBanner {
    /// Returns the readiness listener for one member.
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
        console::line(format_args!("  {}  http://127.0.0.1:{}", spec.name, spec.client_port));
    }
    let [first, second] = [0, 1].map(|member| format!("127.0.0.1:{}", MEMBERS[member].client_port));
    console::line(format_args!("Status page: http://{first}/"));
    // After `cargo run`, the binary is not on the path.
    let binary = PathBuf::from(std::env::args_os().next().unwrap_or_default());
    let binary = binary.display();
    console::line("Try this in another terminal; etcdctl works too:");
    console::line(format_args!("  {binary} put greeting hello"));
    console::line(format_args!("  {binary} get greeting --endpoints {second}"));
    console::line("Or the v2 API:");
    console::line(format_args!("  curl http://{first}/v2/keys/hello -XPUT -d value=world"));
    console::line(format_args!("  curl http://{second}/v2/keys/hello"));
    console::line("For the members' full log, start it with -log-level info.");
    console::line("Press Ctrl-C to stop it. The next start continues with the same data.");
}
