//! Installs members of either implementation on hosts, and removes them.

use quorate_core::Config;
use quorate_core::base::id::{ClusterId, LogOwner, MemberId};
use quorate_core::base::member::Member;
use quorate_core::base::time::Duration;
use quorate_core::internal::Exit;
use quorate_core::raft::RaftSettings;
use quorate_core::storage::disk_state::LOCK;

use crate::environment::disk::FileSystem;
use crate::environment::etcd::{EtcdSettings, EtcdState, EtcdStorage, Implementation};
use crate::environment::members::{FirstStart, config};
use crate::options::Options;
use crate::report::Violation;
use crate::scenario::plan::Crash;
use crate::worlds::hosts::{HostState, Hosts as _};
use crate::worlds::lockstep::World;
use crate::worlds::lockstep::host::Installation;
use crate::worlds::lockstep::host::TakeoverAttempt::{
    self, Correct, Unchecked, WithoutFlag, WrongMount,
};

/// A new data directory of etcd. A joining member has no `founders`.
pub(super) fn new_directory(options: &Options, founders: &[Member]) -> EtcdStorage {
    EtcdStorage::new(EtcdState::new(options.etcd_release(), options.election_ms), founders)
}

impl Installation {
    pub(super) fn etcd_settings(&self, options: &Options) -> EtcdSettings {
        EtcdSettings {
            raft: RaftSettings {
                id: self.member.id,
                heartbeat_interval: Duration::from_millis(options.heartbeat_ms),
                election_timeout: Duration::from_millis(options.election_ms),
            },
            member: self.member.clone(),
            cluster_id: self.cluster,
            peers: self.peers.clone(),
            snapshot_count: options.snapshot_count,
            catch_up_entries: options.catch_up_entries,
        }
    }

    /// The flags that `etcdctl member add` prints. A takeover keeps those of etcd.
    pub(crate) fn config(&self, options: &Options, host: usize, entropy: [u8; 32]) -> Config {
        let Self { member, peers, takeover, .. } = self;
        let item = |member: &Member| format!("{}={}", member.name, member.peer_urls[0]);
        let list = peers.iter().chain([member]).map(item).collect::<Vec<_>>().join(",");
        let first_start = FirstStart::Join { list, auto: false };
        let mut config = config(options, host, host, &first_start, entropy);
        config.name.clone_from(&member.name);
        config.listen_peer_urls.clone_from(&member.peer_urls);
        config.first_start = config
            .first_start
            .flag("initial-advertise-peer-urls", member.peer_urls[0].as_str())
            .flag("migrate-from-etcd", takeover.is_some_and(|it| it != WithoutFlag).to_string());
        if *takeover == Some(WrongMount) {
            let alone = config.first_start.flag("initial-cluster", item(member));
            config.first_start = alone.flag("initial-cluster-state", "new");
        }
        config.strict_reconfig_check &= *takeover != Some(Unchecked);
        // Short enough that sessions need renewals.
        config.v3.session_ttl = Duration::from_secs(20);
        if !self.adds_itself {
            return config;
        }
        let endpoints: Vec<_> = peers.iter().flat_map(|peer| peer.client_urls.clone()).collect();
        let joining = config.joining(&endpoints.join(","), false);
        joining.and_then(|config| config.joining_as("root:root")).expect("the peers have started")
    }
}

impl World {
    /// Installs a member of etcd that founds the cluster with the `listed` members.
    pub(crate) fn install_founder(&mut self, host: usize, member: Member, listed: &[Member]) {
        let cluster = ClusterId::derive(listed.iter().map(|member| member.id));
        let peers = listed.iter().filter(|peer| peer.id != member.id).cloned().collect();
        let implementation = Implementation::Etcd;
        self.install(
            host,
            Installation {
                implementation,
                member,
                cluster,
                peers,
                takeover: None,
                adds_itself: false,
            },
        );
        self.hosts[host].etcd_storage = Some(new_directory(&self.options, listed));
    }

    /// Sets up a member on a vacant host, and starts it soon.
    pub(crate) fn install(&mut self, host: usize, installation: Installation) {
        let Installation { implementation, member, takeover, .. } = &installation;
        if let Some(mixed) = &mut self.mixed {
            mixed.oracles.on_install(member.id, *implementation);
        }
        let joins_at = takeover.is_none().then(|| member.peer_urls[0].clone());
        self.host_states[host] = HostState::of_member(member.id, joins_at);
        self.hosts[host].installation = Some(installation);
        if let Some(healthy) = self.healthy.as_mut().filter(|healthy| !healthy.contains(&host)) {
            healthy.push(host);
        }
        let delay_us = self.rngs.hosts.below(300_000);
        self.schedule_start(host, delay_us);
    }

    /// Records the ID under which `quorate join` has added the member of a host.
    pub(crate) fn set_joined_id(&mut self, host: usize, id: MemberId) {
        if let (Some(installed), Some(mixed)) =
            (&mut self.hosts[host].installation, &mut self.mixed)
        {
            installed.member.id = id;
            mixed.oracles.on_install(id, Implementation::Quorate);
            self.host_states[host].assigned = Some(id);
        }
    }

    /// Stops etcd on a host, and starts Quorate on its directory.
    pub(crate) fn take_over(&mut self, number: usize, attempt: TakeoverAttempt, stop: Crash) {
        self.kill_process(number, stop);
        let host = &mut self.hosts[number];
        let (Some(storage), Some(etcd)) = (host.etcd_storage.clone(), host.installation.take())
        else {
            return;
        };
        let mut files = FileSystem::default();
        files.make_dir("member/snap");
        files.make_dir("member/wal");
        let owner = LogOwner { member: etcd.member.id, cluster: etcd.cluster };
        for (path, content) in storage.files(owner) {
            let file = files.create(&path).expect("the directory is empty");
            files.write(file, 0, content).expect("the directory has space");
            files.sync(file);
            files.close(file);
        }
        for dir in ["", "member", "member/snap", "member/wal"] {
            files.sync_dir(dir);
        }
        host.disk.replace(if attempt == WrongMount { FileSystem::default() } else { files });
        let implementation = Implementation::Quorate;
        self.install(number, Installation { implementation, takeover: Some(attempt), ..etcd });
    }

    /// Starts etcd again, if a takeover was refused for a true cause and has changed nothing.
    pub(in crate::worlds::lockstep) fn restart_etcd_after_refusal(
        &mut self,
        number: usize,
        exit: &Exit,
    ) -> bool {
        let host = &mut self.hosts[number];
        let (Exit::Refused(refusal, _), Some(storage), Some(installed), Some(mixed)) =
            (exit, &host.etcd_storage, host.installation.clone(), &mut self.mixed)
        else {
            return false;
        };
        let (says, database) = (|text| refusal.message.contains(text), &storage.database);
        let has_cause = match installed.takeover {
            Some(WithoutFlag) => says("was written by etcd"),
            Some(WrongMount) => says("there is no data of etcd"),
            Some(Correct) if says("the alarm") => !database.alarms.is_empty(),
            // Of three members, the quorum needs this one as soon as another is down.
            Some(Correct) => {
                (says("is unreachable") || says("is a learner"))
                    && database.cluster().members.len() > 3
            }
            Some(Unchecked) | None => false,
        };
        let root = host.disk.files().list("");
        if !has_cause || root.iter().any(|entry| !["member", LOCK].contains(&&*entry.name)) {
            return false;
        }
        (mixed.is_takeover_refused, host.is_taking_over) = (true, false);
        self.stats.takeovers_refused += 1;
        host.disk.replace(FileSystem::default());
        let implementation = Implementation::Etcd;
        self.install(number, Installation { implementation, takeover: None, ..installed });
        true
    }

    /// Records that Quorate starts as a member, which a mistaken takeover must never do.
    pub(super) fn end_takeover(&mut self, number: usize) {
        let host = &mut self.hosts[number];
        self.stats.takeovers_torn +=
            u64::from(host.etcd_storage.take().is_some_and(|it| it.torn.is_some()));
        host.is_taking_over = false;
        if let Some(mistake @ (WithoutFlag | WrongMount)) =
            host.installation.as_ref().and_then(|it| it.takeover)
        {
            self.fail(Violation::safety("way_back", number, format!("starts after {mistake:?}")));
        }
    }

    /// Kills the process of a removed member, and deletes its data.
    pub(crate) fn uninstall(&mut self, number: usize) {
        self.kill_process(number, Crash::Kill);
        self.host_states[number] = HostState::default();
        let host = &mut self.hosts[number];
        host.disk.replace(FileSystem::default());
        (host.installation, host.etcd_storage, host.is_taking_over) = (None, None, false);
    }
}
