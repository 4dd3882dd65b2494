//! Installs members of either implementation on hosts, and removes them.

use quorate_core::Config;
use quorate_core::base::failure::FailureKind;
use quorate_core::base::id::{ClusterId, LogOwner, MemberId};
use quorate_core::base::member::Member;
use quorate_core::base::time::Duration;
use quorate_core::interface::Exit;
use quorate_core::raft::RaftSettings;
use quorate_core::storage::disk_state::LOCK;

use crate::environment::disk::{FileSystem, WAL_DIR};
use crate::environment::etcd::{EtcdSettings, EtcdStart, EtcdState, EtcdStorage, Implementation};
use crate::environment::members::{self, FirstStart, HostProfile};
use crate::options::Options;
use crate::oracles::migration::takeover_guard;
use crate::report::Violation;
use crate::scenario::plan::Crash;
use crate::worlds::hosts::{HostState, Hosts as _};
use crate::worlds::lockstep::World;
use crate::worlds::lockstep::host::Installation;
use crate::worlds::lockstep::host::TakeoverAttempt::{
    self, BesideEtcd, Correct, Unchecked, WithoutFlag, WrongMount,
};

/// A new data directory of etcd. A joining member has no `founders`.
pub(super) fn new_directory(options: &Options, founders: &[Member]) -> EtcdStorage {
    EtcdStorage::new(EtcdState::new(options.etcd_release(), options.election_ms), founders)
}

/// The real directory of etcd's log. A takeover keeps the flags of etcd.
pub(super) const fn etcd_wal_dir(options: &Options) -> &'static str {
    if options.wal_dir > 0 { WAL_DIR } else { "member/wal" }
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
    pub(crate) fn config(
        &self,
        options: &Options,
        host: usize,
        files: &mut FileSystem,
        entropy: [u8; 32],
    ) -> Config {
        let Self { member, peers, takeover, .. } = self;
        let item = |member: &Member| format!("{}={}", member.name, member.peer_urls[0]);
        let list = peers.iter().chain([member]).map(item).collect::<Vec<_>>().join(",");
        let first_start = FirstStart::Join { list, auto: false };
        let mut flags = members::flags(options, host, host, &first_start)
            .flag("name", &member.name)
            .flag("listen-peer-urls", member.peer_urls[0].as_str())
            .flag("initial-advertise-peer-urls", member.peer_urls[0].as_str())
            .flag("migrate-from-etcd", takeover.is_some_and(|it| it != WithoutFlag).to_string())
            // Short enough that sessions need renewals.
            .flag("auth-token-ttl", "20");
        if *takeover == Some(WrongMount) {
            flags =
                flags.flag("initial-cluster", item(member)).flag("initial-cluster-state", "new");
        }
        if *takeover == Some(Unchecked) {
            flags = flags.flag("strict-reconfig-check", "false");
        }
        let config = members::config(flags, options, host, files, entropy);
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
        let wal_dir = etcd_wal_dir(&self.options);
        files.make_dir("member/snap");
        files.make_dir(wal_dir);
        let owner = LogOwner { member: etcd.member.id, cluster: etcd.cluster };
        host.etcd_files = storage.files(owner, wal_dir);
        for (path, content) in &host.etcd_files {
            let file = files.create(path).expect("the directory is empty");
            files.write(file, 0, content.clone()).expect("the directory has space");
            files.sync(file);
            files.close(file);
        }
        for dir in ["", "member", "member/snap", wal_dir] {
            files.sync_dir(dir);
        }
        if attempt == BesideEtcd {
            files.lock_database_for_etcd();
        }
        if HostProfile::of(&self.options, number).is_legacy {
            files.leave_legacy_lock();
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
        let (Exit::Refused(_, cause), Some(storage), Some(installed)) =
            (exit, &host.etcd_storage, &host.installation)
        else {
            return false;
        };
        let (kind, database) = (cause.kind, &storage.database);
        let has_cause = match installed.takeover {
            Some(WithoutFlag) => kind == FailureKind::EtcdDirectory,
            Some(BesideEtcd) => kind == FailureKind::EtcdRunning,
            Some(WrongMount) => kind == FailureKind::NoEtcdData,
            Some(Correct) if kind == FailureKind::EtcdAlarm => !database.alarms.is_empty(),
            // Of three members, the quorum needs this one as soon as another is down.
            Some(Correct) => {
                kind == FailureKind::PeerNotReady && database.cluster().members.len() > 3
            }
            Some(Unchecked) | None => false,
        };
        let root = host.disk.files().list_real("").unwrap_or_default();
        if !has_cause || root.iter().any(|entry| !["member", LOCK, WAL_DIR].contains(&&*entry.name))
        {
            return false;
        }
        // etcd must be able to run again, on files that are unchanged.
        if self.try_etcd(number).is_some_and(|start| start != EtcdStart::OnFiles) {
            return false;
        }
        self.return_to_etcd(number);
        true
    }

    /// Starts etcd again after a takeover that has not happened. The operator then repeats that.
    pub(super) fn return_to_etcd(&mut self, number: usize) {
        let host = &mut self.hosts[number];
        let (Some(installed), Some(mixed)) = (host.installation.clone(), &mut self.mixed) else {
            return;
        };
        (mixed.is_takeover_refused, host.is_taking_over) = (true, false);
        self.stats.takeovers_refused += 1;
        host.disk.replace(FileSystem::default());
        let implementation = Implementation::Etcd;
        self.install(number, Installation { implementation, takeover: None, ..installed });
    }

    /// Records that Quorate starts as a member, which a mistaken takeover must never do.
    pub(super) fn end_takeover(&mut self, number: usize) {
        let host = &mut self.hosts[number];
        self.stats.takeovers_torn +=
            u64::from(host.etcd_storage.take().is_some_and(|it| it.torn.is_some()));
        host.is_taking_over = false;
        if let Some(mistake @ (WithoutFlag | WrongMount | BesideEtcd)) =
            host.installation.as_ref().and_then(|it| it.takeover)
        {
            self.fail(Violation::safety("way_back", number, format!("starts after {mistake:?}")));
        }
        if self.try_etcd(number).is_some() {
            let verdict = takeover_guard::check_locks(number, self.hosts[number].disk.files());
            self.check(verdict);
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
