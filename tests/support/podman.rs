//! Runs the image with Podman. Storage, networks and processes end with the test's namespaces.

use std::fs;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use super::cluster::clean_command;
use super::generated::root;
use super::{binary, sandbox};

/// The name under which the Compose file and the chart expect the image.
pub(crate) const IMAGE: &str = concat!("localhost/quorate:", env!("CARGO_PKG_VERSION"));

/// A directory in memory, which only this test sees.
pub(crate) const SCRATCH_DIR: &str = "/run/test";

/// Needs neither systemd nor higher limits than the test has.
const ENGINE_CONFIG: &str = r#"
[containers]
default_ulimits = ["nofile=1024:1024", "nproc=4096:4096"]
log_driver = "k8s-file"
pids_limit = 0
[engine]
cgroup_manager = "cgroupfs"
events_logger = "none"
lock_type = "file"
pull_policy = "never"
runtime = "runc"
[network]
network_backend = "netavark"
network_config_dir = "/run/test/networks"
"#;

const STORAGE_CONFIG: &str = r#"
[storage]
driver = "vfs"
graphroot = "/run/test/storage"
runroot = "/run/test/state"
"#;

/// Dropping this removes all containers. A failing test first prints their logs.
pub(crate) struct Podman(());

impl Podman {
    /// Builds the image. Returns `None` where [`sandbox::enter`] returns false.
    pub(crate) fn enter() -> Option<Self> {
        let (podman, context) = (Self::enter_empty()?, format!("{SCRATCH_DIR}/image"));
        stdout_of(Command::new(packaged("image-root")).arg(binary()).arg(&context));
        let mut build = podman.command("podman");
        build.args(["build", "--pull=never", "--layers=false", "--build-arg=BINARY=prebuilt"]);
        stdout_of(build.args(["-t", IMAGE, "-f"]).arg(packaged("Containerfile")).arg(context));
        Some(podman)
    }

    /// Like [`Self::enter`], without an image.
    pub(crate) fn enter_empty() -> Option<Self> {
        let namespaces = ["--net", "--mount", "--pid", "--kill-child", "--mount-proc"];
        if !sandbox::enter(&namespaces, &["podman", "podman-compose", "runc"]) {
            return None;
        }
        // Podman's DNS server passes unknown names on to the servers in resolv.conf.
        sandbox::sh(&format!(
            "ip link set lo up
             mount -t tmpfs none /run
             mkdir {SCRATCH_DIR}
             echo nameserver 127.0.0.1 >/run/resolv.conf
             [ ! -e /etc/resolv.conf ] || mount --bind /run/resolv.conf /etc/resolv.conf"
        ));
        fs::write("/run/containers.conf", ENGINE_CONFIG).expect("a file is written");
        fs::write("/run/storage.conf", STORAGE_CONFIG).expect("a file is written");
        Some(Self(()))
    }

    pub(crate) fn command(&self, program: &str) -> Command {
        let mut command = clean_command(program);
        command.env("CONTAINERS_CONF", "/run/containers.conf");
        command.env("CONTAINERS_STORAGE_CONF", "/run/storage.conf");
        command
    }

    /// Runs `podman` with these words, and returns its output.
    pub(crate) fn run(&self, words: &str) -> String {
        stdout_of(self.command("podman").args(words.split_whitespace()))
    }
}

impl Drop for Podman {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let logs = "for id in $(podman ps -aq); do podman logs --names --tail 30 $id; done";
            let _ = self.command("sh").args(["-c", logs]).status();
        }
        let _ = self.command("podman").args(["rm", "--all", "--force", "--time=0"]).output();
    }
}

pub(crate) fn packaged(name: &str) -> PathBuf {
    root().join("shell/daemon/packaging").join(name)
}

/// Runs a command that must succeed.
pub(crate) fn stdout_of(command: &mut Command) -> String {
    let output = command.stdin(Stdio::null()).output().expect("the command starts");
    assert!(output.status.success(), "{command:?}: {output:?}");
    String::from_utf8_lossy(&output.stdout).into_owned()
}
