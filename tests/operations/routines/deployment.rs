//! The steps of a playbook, on three members and a spare machine. The peers use mutual TLS.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use serde_json::json;

use super::clients::KEY;
use super::readiness::{ReadinessProbe, ReadinessSignal};
use crate::support::certificates::{TestCa, replace_file};
use crate::support::cluster::{Cluster, LONG_TIMEOUTS, clean_command, name};
use crate::support::membership::id_of;
use crate::support::v3_client::base64;
use crate::support::wait::{wait_for, wait_until};
use crate::support::{QUORATE, binary};

pub(super) const FOUNDERS: [usize; 3] = [0, 1, 2];
pub(super) const SPARE: usize = 3;

/// How long a playbook waits for a signal that must not come. A slow machine can only hide a fault.
const ROLLOUT_TIMEOUT: Duration = Duration::from_secs(10);

/// The settings that a rollout changes.
pub(super) struct Settings {
    pub(super) binary: PathBuf,
    /// The CA of the member's peer certificate: `old` or `new`.
    pub(super) issuer: &'static str,
    /// The CAs that the member trusts: `old`, `new` or `both`.
    pub(super) trusted_cas: &'static str,
    /// See [`Cluster::with_long_timeouts`].
    pub(super) has_long_timeouts: bool,
}

impl Default for Settings {
    fn default() -> Self {
        Self { binary: binary(), issuer: "old", trusted_cas: "old", has_long_timeouts: false }
    }
}

pub(super) struct Deployment {
    /// Each member gets these at its next start.
    pub(super) settings: Settings,
    cluster: Cluster,
    members: Vec<usize>,
    signal: ReadinessSignal,
    probes: BTreeMap<usize, ReadinessProbe>,
}

impl Deployment {
    /// Writes the certificates, and starts no member.
    pub(super) fn new(signal: ReadinessSignal, settings: Settings) -> Self {
        let cluster = Cluster::new(SPARE + 1).with_peer_https();
        let both = ["old", "new"].map(|name| {
            let ca = TestCa::new(name);
            ca.write(&cluster.dir().join(format!("{name}.ca")));
            ca.issue(&[cluster.host()]).write(cluster.dir(), name);
            ca.pem
        });
        replace_file(&cluster.dir().join("both.ca"), &both.concat());
        Self { settings, cluster, members: FOUNDERS.into(), signal, probes: BTreeMap::new() }
    }

    /// Starts the founders, and waits until they serve, without relying on the signal.
    pub(super) fn launch(mut self) -> Self {
        for member in FOUNDERS {
            self.start(member);
        }
        self.cluster.await_ready();
        self
    }

    /// The client URLs of all machines, including the spare one.
    pub(super) fn endpoints(&self) -> Vec<String> {
        self.cluster.client_urls()
    }

    /// The founders, beginning with the leader.
    pub(super) fn leader_first(&self) -> [usize; 3] {
        let mut members = FOUNDERS;
        members.rotate_left(self.cluster.leader());
        members
    }

    /// Starts a member's process, and does not wait.
    pub(super) fn start(&mut self, member: usize) {
        let Settings { binary, issuer, trusted_cas, has_long_timeouts } = &self.settings;
        let dir = self.cluster.dir().display();
        let (list, state) =
            if member == SPARE { (&self.members[..], "existing") } else { (&FOUNDERS[..], "new") };
        let mut command = self.cluster.command_for(binary, member);
        command.arg("-peer-client-cert-auth").args([
            format!("-peer-cert-file={dir}/{issuer}.pem"),
            format!("-peer-key-file={dir}/{issuer}.key"),
            format!("-peer-trusted-ca-file={dir}/{trusted_cas}.ca"),
            format!("-initial-cluster={}", self.cluster.peer_list(list)),
            format!("-initial-cluster-state={state}"),
        ]);
        command.args(has_long_timeouts.then_some(LONG_TIMEOUTS));
        let probe = ReadinessProbe::attach(self.signal, &mut command, self.cluster.url(member, ""));
        self.probes.insert(member, probe);
        self.cluster.start_with(member, command);
    }

    /// Starts the founders, and waits for their signals. `systemctl start` blocks, so that playbook
    /// starts them strictly one after the other. The other signals need a quorum.
    pub(super) fn start_all(&mut self) {
        for member in FOUNDERS {
            self.start(member);
            if self.signal == ReadinessSignal::Systemd {
                self.await_signal(member);
            }
        }
        self.await_all_signals();
    }

    /// Sends SIGTERM, and waits for the exit.
    pub(super) fn stop(&mut self, member: usize) {
        assert_eq!(self.cluster.terminate(member).code(), Some(0), "member {member} stops cleanly");
    }

    /// Stops and starts a member, and waits for its signal.
    pub(super) fn restart(&mut self, member: usize) {
        self.stop(member);
        self.start(member);
        self.await_signal(member);
    }

    /// Restarts the founders in turn. The leader is first, so its successor is restarted too.
    pub(super) fn restart_each(&mut self) {
        for member in self.leader_first() {
            self.restart(member);
        }
    }

    /// Runs a plain `member add`, starts the member, and waits for its signal.
    pub(super) fn add(&mut self, member: usize) {
        self.run(&["member", "add", &name(member), "--peer-urls", &self.cluster.peer_url(member)]);
        self.members.push(member);
        self.start(member);
        self.await_signal(member);
    }

    /// Removes a running member, and waits for its exit and for the signals of the others.
    pub(super) fn remove(&mut self, member: usize) {
        self.members.retain(|other| *other != member);
        self.run(&["member", "remove", &id_of(&self.cluster, member, member)]);
        self.cluster.process(member).wait();
        self.cluster.mark_exited(member);
        self.await_all_signals();
    }

    /// Makes a member the leader, and waits for its signal.
    pub(super) fn move_leader(&mut self, member: usize) {
        self.run(&["move-leader", &id_of(&self.cluster, member, member)]);
        self.await_signal(member);
    }

    pub(super) fn await_signal(&mut self, member: usize) {
        wait_until(&format!("member {member} is ready"), || self.is_ready(member));
    }

    /// Checks that a playbook waits in vain for this member.
    pub(super) fn assert_no_signal(&mut self, member: usize) {
        let url = self.cluster.url(member, "/version");
        wait_for("the member listens", || self.cluster.client.get(&url).ok());
        let began = Instant::now();
        wait_until("the playbook gives up", || {
            assert!(!self.is_ready(member), "member {member} is ready, so the rollout continues");
            began.elapsed() > ROLLOUT_TIMEOUT
        });
    }

    /// Checks that a client without other endpoints can write, at its first attempt.
    pub(super) fn assert_accepts_write(&self, member: usize) {
        self.cluster.post_v3(member, "kv/put", &json!({"key": base64(KEY)})).ok();
    }

    fn await_all_signals(&mut self) {
        for member in self.cluster.running() {
            self.await_signal(member);
        }
    }

    fn is_ready(&mut self, member: usize) -> bool {
        assert!(self.cluster.process(member).is_running(), "member {member} has exited");
        self.probes[&member].is_ready()
    }

    /// Runs a command of the client, which must succeed.
    fn run(&self, args: &[&str]) {
        let urls: Vec<String> = self.members.iter().map(|it| self.cluster.url(*it, "")).collect();
        let mut command = clean_command(QUORATE);
        command.args(args).args(["--endpoints", &urls.join(",")]);
        command.args(["--dial-timeout=60s", "--command-timeout=60s"]);
        let output = command.output().expect("the client runs");
        assert!(output.status.success(), "{args:?}: {}", String::from_utf8_lossy(&output.stderr));
    }
}
