//! A cluster of Quorate and a cluster of etcd, which go through a situation in lockstep.

use std::path::PathBuf;
use std::thread::{self, sleep};
use std::time::Duration;

use serde_json::json;

use crate::support::certificates::TestCa;
use crate::support::cluster::{Cluster, name};
use crate::support::link::ThrottledLink;
use crate::support::process::Signal;
use crate::support::v3_client::base64;
use crate::support::wait::wait_until;
use crate::support::{binary, etcd};

const MEMBERS: usize = 3;
/// The member that each client lists first.
const AFFECTED: usize = 0;
/// The loss of a leader costs more calls than that of a follower, so both clusters have the same one.
const LEADER: usize = 1;

/// How long the affected member does not serve. This outlasts the request timeout and Patroni's.
const OUTAGE: Duration = Duration::from_secs(15);
/// How long a restarted member stays down.
const DOWNTIME: Duration = Duration::from_millis(500);
/// The time after a member serves again, in which clients and balancers return to it.
const RECOVERY_TIME: Duration = Duration::from_secs(5);

/// The size of a value that the affected member misses. Its link carries two in a second.
const BACKLOG_VALUE_BYTES: usize = 256 << 10;
const BACKLOG_VALUES: u64 = 3 * OUTAGE.as_secs();

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Situation {
    RollingRestart,
    CutOff,
    CatchUp,
    Frozen,
    StartOfAll,
}

/// Quorate, then etcd.
pub(super) struct Servers {
    situation: Situation,
    both: [Server; 2],
}

impl Servers {
    pub(super) fn start(situation: Situation) -> Self {
        let both = [binary(), etcd::server_3(5)].map(|binary| Server::new(binary, situation));
        let mut servers = Self { situation, both };
        servers.step(|it| {
            (0..MEMBERS).for_each(|member| it.start(member));
            it.cluster.await_ready();
            it.elect(LEADER);
        });
        servers
    }

    /// The client addresses of each cluster.
    pub(super) fn addresses(&self) -> [Vec<String>; 2] {
        self.both.each_ref().map(|it| {
            it.cluster.client_urls().iter().map(|url| url.replace("http://", "")).collect()
        })
    }

    /// Goes through the situation. All members serve at its end.
    pub(super) fn play(&mut self) {
        match self.situation {
            Situation::RollingRestart => {
                for member in 0..MEMBERS {
                    self.step(|it| it.stop(member));
                    sleep(DOWNTIME);
                    self.recover(|it| it.start(member));
                }
            }
            Situation::CutOff => {
                self.step(|it| it.stop(AFFECTED));
                self.step(|it| {
                    it.write_certificate(AFFECTED, &TestCa::new("unknown to the peers"));
                    it.start(AFFECTED);
                });
                sleep(OUTAGE);
                self.recover(|it| it.write_certificate(AFFECTED, it.ca.as_ref().expect("a CA")));
            }
            Situation::CatchUp => {
                self.step(|it| {
                    it.stop(AFFECTED);
                    it.write_backlog();
                    it.throttle(2 * BACKLOG_VALUE_BYTES as u64);
                });
                self.step(|it| it.start(AFFECTED));
                sleep(OUTAGE);
                // The catch-up ends at the same time for both servers, however they use the link.
                self.recover(|it| it.throttle(u64::MAX));
            }
            Situation::Frozen => {
                self.step(|it| it.cluster.process(AFFECTED).signal(Signal::STOP));
                sleep(OUTAGE);
                self.recover(|it| it.cluster.process(AFFECTED).signal(Signal::CONT));
            }
            Situation::StartOfAll => {
                self.step(|it| it.cluster.kill_all());
                self.step(|it| it.start(AFFECTED));
                sleep(OUTAGE);
                self.recover(|it| (AFFECTED + 1..MEMBERS).for_each(|member| it.start(member)));
            }
        }
    }

    fn recover(&mut self, remedy: impl Fn(&mut Server) + Sync) {
        self.step(|it| {
            remedy(it);
            it.cluster.await_ready();
        });
        sleep(RECOVERY_TIME);
    }

    /// Acts on both clusters at the same time, and waits for the slower one.
    fn step(&mut self, action: impl Fn(&mut Server) + Sync) {
        thread::scope(|scope| {
            for server in &mut self.both {
                scope.spawn(|| action(server));
            }
        });
    }
}

struct Server {
    binary: PathBuf,
    cluster: Cluster,
    /// The CA of the peers, if they use TLS.
    ca: Option<TestCa>,
    /// Only a catch-up has relays, because they accept connections for a member that is down.
    link: Option<ThrottledLink>,
}

impl Server {
    fn new(binary: PathBuf, situation: Situation) -> Self {
        let cluster = Cluster::new(MEMBERS).with_flags(&["-enable-v2"]);
        let mut server = Self { binary, cluster, ca: None, link: None };
        if situation == Situation::CatchUp {
            server.cluster = server.cluster.relayed();
            server.link = Some(ThrottledLink::open(&server.cluster));
        } else if situation == Situation::CutOff {
            let ca = TestCa::new("peers");
            ca.write(&server.cluster.dir().join("ca.pem"));
            (0..MEMBERS).for_each(|member| server.write_certificate(member, &ca));
            server.cluster = server.cluster.with_peer_https();
            server.ca = Some(ca);
        }
        server
    }

    fn start(&mut self, member: usize) {
        let mut command = self.cluster.command_for(&self.binary, member);
        command.args(["-initial-cluster", &self.cluster.initial_cluster()]);
        if self.ca.is_some() {
            let files = self.cluster.dir().join(name(member));
            command.arg("-peer-cert-file").arg(files.with_extension("pem"));
            command.arg("-peer-key-file").arg(files.with_extension("key"));
            command.arg("-peer-trusted-ca-file").arg(files.with_file_name("ca.pem"));
            command.arg("-peer-client-cert-auth");
        }
        self.cluster.start_with(member, command);
    }

    fn stop(&mut self, member: usize) {
        self.cluster.terminate(member);
    }

    fn elect(&self, member: usize) {
        let cluster = &self.cluster;
        wait_until("the member leads", || {
            let status = cluster.post_v3(member, "maintenance/status", &json!({}));
            let request = json!({ "targetID": status.at("/header/member_id") });
            let path = "maintenance/transfer-leadership";
            cluster.post_v3(cluster.leader(), path, &request).status == 200
        });
    }

    /// Both servers load a new certificate without a restart.
    fn write_certificate(&self, member: usize, ca: &TestCa) {
        // etcd checks the source address of a peer too.
        ca.issue(&[self.cluster.host(), "127.0.0.1"]).write(self.cluster.dir(), &name(member));
    }

    fn write_backlog(&self) {
        let value = base64(&"x".repeat(BACKLOG_VALUE_BYTES));
        let url = self.cluster.url(LEADER, "/v3/kv/put");
        for number in 0..BACKLOG_VALUES {
            let key = base64(&format!("backlog/{number}"));
            let body = format!(r#"{{"key":"{key}","value":"{value}"}}"#);
            wait_until("the write is acknowledged", || {
                self.cluster.client.post_json(&url, &body).is_ok_and(|it| it.status == 200)
            });
        }
    }

    fn throttle(&self, bytes_per_second: u64) {
        self.link.as_ref().expect("a link").throttle(AFFECTED, bytes_per_second);
    }
}
