//! The hosts of the `migration` world, and the life cycle of their processes.

use std::collections::BTreeMap;

use quorate_core::api::v3::V3Settings;
use quorate_core::base::id::{ClusterId, LogOwner, MemberId};
use quorate_core::base::member::Member;
use quorate_core::base::time::Duration;
use quorate_core::base::url::Url;
use quorate_core::interface::{Exit, View};
use quorate_core::raft::{Raft, RaftSettings};
use quorate_core::{Config, Node};

use super::driver::QuorateServer;
use super::transport::Link;
use super::world::{Event, MS, World};
use crate::clock::Clock;
use crate::disk::Disk;
use crate::etcd::{EtcdMember, EtcdSettings, EtcdState, EtcdStorage};
use crate::hosts::RESTART_DELAY_US;
use crate::members::{CLIENT_PORT, FirstStart, config};
use crate::oracle::{Kind, Violation};
use crate::plan::Crash;
use crate::record::{Actor, Traced, brief};

/// The software that a member runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Implementation {
    Etcd,
    Quorate,
}

/// Identifies a process by its host and boot count, so that its events never reach a successor.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Process {
    pub(super) host: usize,
    boot: u32,
}

/// One host. Everything except [`LiveProcess`] survives a restart.
pub(super) struct Host {
    boot: u32,
    pub(super) clock: Clock,
    pub(super) installation: Option<Installation>,
    pub(super) disk: Disk,
    /// The directory of an etcd member that is down.
    pub(super) etcd_storage: Option<EtcdStorage>,
    pub(super) running: Option<LiveProcess>,
    /// Why the last process exited by itself.
    pub(super) last_exit: Option<String>,
}

/// The member that the operator has set up on a host.
#[derive(Clone, Debug)]
pub(super) struct Installation {
    pub(super) implementation: Implementation,
    pub(super) member: Member,
    /// The other members of `--initial-cluster`.
    pub(super) peers: Vec<Member>,
    /// Whether Quorate starts with `-migrate-from-etcd`.
    pub(super) takes_over: bool,
}

pub(super) enum Server {
    Etcd(Box<EtcdMember>),
    Quorate(Box<QuorateServer>),
}

/// The volatile state of a running process.
pub(super) struct LiveProcess {
    pub(super) server: Server,
    pub(super) links: BTreeMap<MemberId, Link>,
    /// The time of the earliest scheduled wake.
    pub(super) wake_at: Option<u64>,
    pub(super) paused_until: u64,
    /// A crash during the next sync, and the downtime in microseconds.
    pub(super) armed_crash: Option<(Crash, u64)>,
    /// If the operator has requested a stop: the downtime in microseconds.
    pub(super) downtime_after_stop_us: Option<u64>,
}

impl Implementation {
    pub(super) const fn other(self) -> Self {
        match self {
            Self::Etcd => Self::Quorate,
            Self::Quorate => Self::Etcd,
        }
    }
}

impl Host {
    pub(super) fn new(clock: Clock) -> Self {
        Self {
            boot: 0,
            clock,
            installation: None,
            disk: Disk::default(),
            etcd_storage: None,
            running: None,
            last_exit: None,
        }
    }

    pub(super) fn member_id(&self) -> Option<MemberId> {
        self.installation.as_ref().map(|installation| installation.member.id)
    }

    pub(super) fn implementation(&self) -> Option<Implementation> {
        self.installation.as_ref().map(|installation| installation.implementation)
    }

    pub(super) fn raft(&self) -> Option<&Raft> {
        match &self.running.as_ref()?.server {
            Server::Etcd(member) => Some(member.raft()),
            Server::Quorate(server) => server.node.inspect().map(|inspection| inspection.raft),
        }
    }

    /// The last view of a Quorate member.
    pub(super) fn view(&self) -> Option<&View> {
        match &self.running.as_ref()?.server {
            Server::Etcd(_) => None,
            Server::Quorate(server) => server.view.as_deref(),
        }
    }

    pub(super) fn is_listening(&self) -> bool {
        self.running.as_ref().is_some_and(|running| match &running.server {
            Server::Etcd(member) => member.is_listening(),
            Server::Quorate(server) => server.is_listening,
        })
    }
}

/// The member with this serial number. No two members of a run have the same peer URL.
pub(super) fn new_member(host: usize, serial: usize) -> Member {
    let url = Url::parse(&format!("http://n{host}:{}", 3000 + serial)).expect("a valid URL");
    let client_urls = vec![format!("http://n{host}:{CLIENT_PORT}")];
    Member { client_urls, ..Member::listed(&format!("m{serial}"), &[url], "simulated") }
}

impl World {
    /// The state of `process`, if it is still running.
    pub(super) fn live(&mut self, process: Process) -> Option<&mut LiveProcess> {
        let host = &mut self.hosts[process.host];
        host.running.as_mut().filter(|_| host.boot == process.boot)
    }

    /// The process that is running on a host, or else the next one.
    pub(super) fn process_on(&self, host: usize) -> Process {
        Process { host, boot: self.hosts[host].boot }
    }

    pub(super) fn host_of(&self, member: MemberId) -> Option<usize> {
        self.hosts.iter().position(|host| host.member_id() == Some(member))
    }

    pub(super) fn runs(&self, host: usize, implementation: Implementation) -> bool {
        self.hosts[host].implementation() == Some(implementation)
    }

    /// The hosts whose members run this implementation, and have not been removed.
    pub(super) fn hosts_with(&self, implementation: Implementation) -> Vec<usize> {
        let members = self.oracles.cluster().iter().filter_map(|member| self.host_of(member.id));
        members.filter(|host| self.runs(*host, implementation)).collect()
    }

    /// Installs the first members, which all run etcd.
    pub(super) fn found_cluster(&mut self) {
        let hosts = 0..self.options.members as usize;
        let founders: Vec<Member> = hosts.map(|host| new_member(host, host)).collect();
        self.cluster_id = ClusterId::derive(founders.iter().map(|member| member.id));
        let unpublished = |member: &Member| Member { client_urls: Vec::new(), ..member.clone() };
        let listed: Vec<Member> = founders.iter().map(unpublished).collect();
        for (host, member) in founders.into_iter().enumerate() {
            let peers = listed.iter().filter(|peer| peer.id != member.id).cloned().collect();
            self.install(
                host,
                Installation {
                    implementation: Implementation::Etcd,
                    member,
                    peers,
                    takes_over: false,
                },
            );
            self.hosts[host].etcd_storage = Some(EtcdStorage::new(self.new_etcd_state(), &listed));
        }
    }

    fn new_etcd_state(&self) -> EtcdState {
        EtcdState::new(self.options.etcd_release(), self.options.election_ms)
    }

    /// Sets up a member on a vacant host, and starts it soon.
    pub(super) fn install(&mut self, host: usize, installation: Installation) {
        self.oracles.on_install(installation.member.id, installation.implementation);
        self.hosts[host].installation = Some(installation);
        let delay = self.rngs.hosts.below(300 * MS);
        self.schedule(delay, Event::Start(self.process_on(host)));
    }

    /// Stops etcd on a host, and starts Quorate on its directory.
    pub(super) fn take_over(&mut self, number: usize) {
        self.kill(number, Crash::Kill);
        let host = &mut self.hosts[number];
        let (Some(storage), Some(installation)) =
            (host.etcd_storage.take(), host.installation.take())
        else {
            return;
        };
        let files = host.disk.files();
        files.make_dir("member/snap");
        files.make_dir("member/wal");
        let owner = LogOwner { member: installation.member.id, cluster: self.cluster_id };
        for (path, content) in storage.files(owner) {
            let file = files.create(&path).expect("the disk is empty");
            files.write(file, 0, content).expect("the disk has space");
            files.sync(file);
            files.close(file);
        }
        for dir in ["", "member", "member/snap", "member/wal"] {
            files.sync_dir(dir);
        }
        self.install(
            number,
            Installation {
                implementation: Implementation::Quorate,
                takes_over: true,
                ..installation
            },
        );
    }

    /// Kills the process of a removed member, and deletes its data.
    pub(super) fn uninstall(&mut self, host: usize) {
        self.kill(host, Crash::Kill);
        let Host { boot, clock, .. } = self.hosts[host];
        self.hosts[host] = Host { boot: boot + 1, ..Host::new(clock) };
    }

    pub(super) fn start(&mut self, process: Process) {
        let host = &self.hosts[process.host];
        let is_due = host.boot == process.boot && host.running.is_none();
        let Some(installation) = host.installation.clone().filter(|_| is_due) else { return };
        let origin = self.rngs.hosts.below(1 << 50);
        self.hosts[process.host].clock.restart(self.time, origin);
        let now = self.hosts[process.host].clock.now(self.time);
        let seed = self.rngs.hosts.seed();
        let server = match installation.implementation {
            Implementation::Etcd => {
                let storage = self.hosts[process.host].etcd_storage.take();
                let storage =
                    storage.unwrap_or_else(|| EtcdStorage::new(self.new_etcd_state(), &[]));
                let settings = self.etcd_settings(installation);
                Server::Etcd(Box::new(EtcdMember::start(settings, storage, seed, now.mono)))
            }
            Implementation::Quorate => {
                let config = self.quorate_config(process.host, &installation);
                let settings = V3Settings::of(&config);
                Server::Quorate(Box::new(QuorateServer::new(
                    Node::new(config, seed, now),
                    settings,
                )))
            }
        };
        self.hosts[process.host].running = Some(LiveProcess {
            server,
            links: BTreeMap::new(),
            wake_at: None,
            paused_until: 0,
            armed_crash: None,
            downtime_after_stop_us: None,
        });
        self.stats.restarts += u64::from(process.boot > 0);
        self.oracles.on_start(process.host);
        self.recorder.record(self.time, Actor::Node(process.host), || Traced::Start(process.boot));
        self.schedule_wake(process, self.time);
    }

    fn etcd_settings(&self, Installation { member, peers, .. }: Installation) -> EtcdSettings {
        EtcdSettings {
            raft: RaftSettings {
                id: member.id,
                heartbeat_interval: Duration::from_millis(self.options.heartbeat_ms),
                election_timeout: Duration::from_millis(self.options.election_ms),
            },
            member,
            cluster_id: self.cluster_id,
            peers,
            snapshot_count: self.options.snapshot_count,
            catch_up_entries: self.options.catch_up_entries,
        }
    }

    /// The flags that `etcdctl member add` prints. A takeover keeps those of etcd.
    fn quorate_config(&mut self, host: usize, installation: &Installation) -> Config {
        let Installation { member, peers, takes_over, .. } = installation;
        let item = |member: &Member| format!("{}={}", member.name, member.peer_urls[0]);
        let list = peers.iter().chain([member]).map(item).collect::<Vec<_>>().join(",");
        let first_start = FirstStart::Join { list, auto: false };
        let mut config = config(&self.options, host, host, &first_start, self.rngs.hosts.seed());
        config.name.clone_from(&member.name);
        config.listen_peer_urls.clone_from(&member.peer_urls);
        let url = member.peer_urls[0].as_str();
        config.first_start = config
            .first_start
            .flag("initial-advertise-peer-urls", url)
            .flag("migrate-from-etcd", takes_over.to_string());
        // Short enough that sessions need renewals.
        config.v3.session_ttl = Duration::from_secs(20);
        config
    }

    /// Ends the process of a host, by a kill or a power loss.
    pub(super) fn kill(&mut self, number: usize, by: Crash) {
        let host = &mut self.hosts[number];
        let Some(running) = host.running.take() else { return };
        host.boot += 1;
        match (running.server, by) {
            (Server::Etcd(member), _) => host.etcd_storage = Some(member.stop()),
            (Server::Quorate(_), Crash::Kill) => host.disk.kill(),
            (Server::Quorate(_), Crash::Power) => {
                self.stats.count_damage(host.disk.lose_power(&mut self.rngs.disk));
            }
        }
        self.close_links(number, by);
        let cause = if by == Crash::Power { "power loss" } else { "killed" };
        self.recorder.record(self.time, Actor::Node(number), || Traced::Terminated(cause));
    }

    /// Ends a process that exits by itself. Its supervisor restarts it, unless it was removed.
    pub(super) fn halt(&mut self, process: Process, exit: &Exit) {
        let host = process.host;
        let Some(downtime) = self.live(process).map(|running| running.downtime_after_stop_us)
        else {
            return;
        };
        self.recorder.record(self.time, Actor::Node(host), || Traced::Halt(brief(exit)));
        let removed = &self.oracles.cluster().removed;
        let is_removed = self.hosts[host].member_id().is_some_and(|id| removed.contains(&id));
        let is_explained = match exit {
            Exit::Stopped { .. } => is_removed || downtime.is_some(),
            // As with etcd, a join fails if its peers are unreachable or have an outdated list.
            Exit::Refused(_) => is_removed || self.hosts[host].raft().is_none(),
            Exit::Fault(_) => false,
        };
        if !is_explained {
            let violation = Violation::safety("explained_exit", host, format!("{exit:?}"));
            self.check(Err(Violation { kind: Kind::Crash, ..violation }));
        }
        self.kill(host, Crash::Kill);
        self.hosts[host].last_exit = Some(format!("{exit:?}"));
        if !is_removed {
            let downtime = downtime.unwrap_or(RESTART_DELAY_US) * 1000;
            self.schedule(downtime, Event::Start(self.process_on(host)));
        }
    }
}
