//! The transitions of the boot sequence. [`BootSequence`] passes each event to the current
//! stage, and the functions here choose the next stage.

use alloc::boxed::Box;
use alloc::format;
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::decision::evidence::has_run_elsewhere;
use super::directory::earlier_start::EarlierStartReader;
use super::directory::probe::{DirProbe, ProbeResult};
use super::directory::restore::LoadedMember;
use super::directory::takeover::{Preflight, SourceReader, Takeover, refuse_to_form};
use super::sources::discovering::DiscoveryBoot;
use super::sources::enroll::Enrollment;
use super::sources::list_check::ListCheck;
use super::sources::new_cluster::{ClusterParams, NewCluster};
use super::sources::srv::{FounderLookup, SrvList, SrvRefresh, SrvSearch};
use super::stage::{BootPath, BootStage};
use super::steps::set_aside::{SET_ASIDE, SetAside};
use super::survey::Role;
use super::survey::applicant::Applicant;
use super::table::{self, BootPlan};
use super::{BootResult, BootSequence, optional_file, read_file, refusals};
use crate::base::disk::{DiskOps, Op, OpResult};
use crate::base::failure::{Failure, FailureKind};
use crate::base::id::LogOwner;
use crate::base::member::Member;
use crate::base::note::Note;
use crate::base::rng::{Rng, RngStream};
use crate::base::time::{Duration, Instant};
use crate::base::url::{Scheme, Url};
use crate::config::resume::with_resumed_flags;
use crate::config::{Bootstrap, ClusterState, Config, MemberSource, ProxyMode};
use crate::interface::{Effects, Output};
use crate::state::cluster::list::InitialCluster;
use crate::storage::disk_state::{self, DiskState};
use crate::storage::roster::{self, Roster};
use crate::storage::wal::location::LOCATION_FILE;
use crate::storage::{join_members, origin, sync_dir};

impl BootSequence {
    pub(super) fn begin(&mut self, now: Instant, fx: &mut Effects<'_>) -> Result<(), Failure> {
        self.rejoin = self.config.rejoin_cause;
        if self.is_removed() {
            self.stage = BootStage::ReadingOldId(read_file(roster::PATH.into(), fx.ops));
            return Ok(());
        }
        if self.rejoin.is_some() {
            return self.begin_bootstrap(now, self.config.bootstrap()?, fx);
        }
        if self.config.is_fixed_proxy() {
            return self.listen(BootPath::Proxy(InitialCluster::default()), fx);
        }
        self.stage = BootStage::Probing(DirProbe::begin(&self.config, fx.ops));
        Ok(())
    }

    /// Starts the search of a removed member, whose roster has its old ID.
    pub(super) fn handle_old_id(
        &mut self,
        now: Instant,
        done: OpResult,
        fx: &mut Effects<'_>,
    ) -> Result<(), Failure> {
        let roster = optional_file(&self.config, done.result)?.and_then(|it| Roster::decode(&it));
        let Some(roster) = roster else {
            self.stage =
                BootStage::ReadingJoinList(read_file(disk_state::JOIN_MEMBERS.into(), fx.ops));
            return Ok(());
        };
        self.begin_bootstrap(now, self.config.bootstrap()?, fx)?;
        if let Some(Role::Applicant(applicant, _)) = self.role_mut() {
            let id = roster.owner.member;
            applicant.set_old_id(id, roster.members().iter().any(|it| it.id == id && it.learner));
        }
        Ok(())
    }

    /// Starts the search of a removed member without a roster. If it has joined, it is listed at its URLs.
    pub(super) fn handle_join_list(
        &mut self,
        now: Instant,
        done: OpResult,
        fx: &mut Effects<'_>,
    ) -> Result<(), Failure> {
        let file = optional_file(&self.config, done.result)?;
        let members = file.and_then(|it| join_members::decode(&it).ok()).unwrap_or_default();
        self.begin_bootstrap(now, self.config.bootstrap()?, fx)?;
        if let Some(Role::Applicant(applicant, _)) = self.role_mut()
            && let Some(own) =
                members.iter().find(|it| it.learner && it.has_any_peer_url(applicant.urls()))
        {
            applicant.set_old_id(own.id, true);
        }
        Ok(())
    }

    /// Continues with what the probe has found in the data directory.
    pub(super) fn choose_path(
        &mut self,
        now: Instant,
        found: ProbeResult,
        fx: &mut Effects<'_>,
    ) -> Result<(), Failure> {
        self.survey = None;
        let disk = match found {
            ProbeResult::Dir(disk) => disk,
            ProbeResult::Etcd(source) => {
                self.stage =
                    BootStage::ReadingEtcd(SourceReader::begin(&self.config, source, fx.ops));
                return Ok(());
            }
        };
        let may_bootstrap =
            self.config.proxying.mode == ProxyMode::Off && !self.config.role.force_new_cluster;
        if may_bootstrap && matches!(disk, DiskState::Empty | DiskState::Foreign(_)) {
            self.stage = BootStage::ReadingFlags(EarlierStartReader::begin(fx.ops), disk);
            return Ok(());
        }
        self.follow_table(now, &disk, fx)
    }

    /// Completes the flags from an earlier start. The node takes them as given, and so does the
    /// driver, which gets the notice before it opens a port.
    pub(super) fn resume_flags(
        &mut self,
        now: Instant,
        earlier: EarlierStartReader,
        disk: &DiskState,
        fx: &mut Effects<'_>,
    ) -> Result<(), Failure> {
        let flags = earlier.resumed_flags(&self.config)?;
        if !flags.is_empty() {
            self.config = Arc::new(with_resumed_flags(&self.config, &flags));
            fx.log(Note::BootstrapResumed { flags });
        }
        earlier.check_identity(&self.config)?;
        self.flag_record = earlier.into_record(&self.config);
        self.follow_table(now, disk, fx)
    }

    fn follow_table(
        &mut self,
        now: Instant,
        disk: &DiskState,
        fx: &mut Effects<'_>,
    ) -> Result<(), Failure> {
        match table::decide(disk, &self.config)? {
            BootPlan::Restart => self.advance(now, BootPath::Restart, fx),
            BootPlan::Proxy => self.advance(now, BootPath::Proxy(InitialCluster::default()), fx),
            BootPlan::First(bootstrap) => {
                self.config.check_first_data_dir()?;
                refuse_to_form(&self.config, &bootstrap)?;
                self.begin_bootstrap(now, *bootstrap, fx)
            }
        }
    }

    /// Starts getting the member list for a first start.
    fn begin_bootstrap(
        &mut self,
        now: Instant,
        bootstrap: Bootstrap,
        fx: &mut Effects<'_>,
    ) -> Result<(), Failure> {
        let config = &*self.config.clone();
        let name = &config.name;
        let is_automatic = config.auto_join_token().is_some() && config.endpoints.is_empty();
        if is_automatic || self.rejoin.is_some() {
            let applicant = Box::new(Applicant::new(config, self.rejoin, now));
            self.begin_survey(now, Role::Applicant(applicant, None));
        }
        if let Some(Role::Applicant(applicant, _)) = self.role_mut()
            && let MemberSource::New(list) | MemberSource::Auto(list) | MemberSource::Existing(list) =
                &bootstrap.members
        {
            let list = InitialCluster::parse(list)?;
            let listed = list.urls(name);
            if listed.is_none() && (list.is_empty() || config.given_peer_urls().is_none()) {
                // The default URL would add a member that no other machine can reach.
                list.require(name).map_err(|failure| {
                    failure.hint("to join without being listed, set -initial-advertise-peer-urls")
                })?;
            }
            let own = listed.unwrap_or(&bootstrap.advertise_peer_urls);
            applicant.set_list(own, list.iter());
            let is_existing = matches!(bootstrap.members, MemberSource::Existing(_));
            if listed.is_none() || is_existing || self.rejoin.is_some() {
                return self.await_place(now, fx);
            }
        }
        self.stage = match bootstrap.members {
            MemberSource::New(_) | MemberSource::Auto(_) => {
                let check = ListCheck::begin(bootstrap, name, fx)?;
                if let Some(cluster) = check.finish()? {
                    return self.advance(now, BootPath::Form(cluster), fx);
                }
                BootStage::CheckingList(check)
            }
            // `quorate join`: the member first asks the cluster to add it (enrollment).
            MemberSource::Existing(_) if !config.endpoints.is_empty() => {
                let urls = bootstrap.advertise_peer_urls;
                let enroll =
                    Enrollment::begin(name, urls, config.endpoints.clone(), config.replaces, fx)?;
                BootStage::RequestingMemberAdd(Box::new(enroll))
            }
            // An operator has already added the member.
            MemberSource::Existing(list) => {
                self.survey_as_joiner(now, InitialCluster::parse(&list)?, name)?
            }
            MemberSource::Discovery(discovery) => {
                let rng = Rng::new(self.seed, RngStream::Boot);
                let local = InitialCluster::alone(name, &bootstrap.advertise_peer_urls);
                let discovering = DiscoveryBoot::begin(local, bootstrap.form, discovery, rng, fx);
                BootStage::Discovering(Box::new(discovering))
            }
            MemberSource::Srv(mut options) => {
                if self.is_removed() && !is_automatic {
                    // The record of a removed member is usually gone for good.
                    options.patience = Duration::ZERO;
                }
                let urls = bootstrap.advertise_peer_urls;
                self.srv_refresh = Some(Box::new(SrvRefresh::new(&options, name, &urls)));
                self.srv_lookup = FounderLookup::new(config).filter(|_| is_automatic).map(Box::new);
                let srv = SrvSearch::begin(name, options, urls, now, fx);
                let params = ClusterParams { token: bootstrap.token, form: bootstrap.form };
                BootStage::SearchingSrv(Box::new(srv), params)
            }
        };
        Ok(())
    }

    fn await_place(&mut self, now: Instant, fx: &mut Effects<'_>) -> Result<(), Failure> {
        if self.config.auto_join_token().is_some() {
            // The wait may be long, and a liveness probe must pass meanwhile.
            return self.advance(now, BootPath::AwaitPlace, fx);
        }
        self.stage = BootStage::Joining;
        Ok(())
    }

    /// Forms or joins the cluster of a member list from DNS.
    pub(super) fn use_srv_list(
        &mut self,
        now: Instant,
        listed: SrvList,
        params: ClusterParams,
        fx: &mut Effects<'_>,
    ) -> Result<(), Failure> {
        let SrvList { list, local_name, state } = listed;
        if let Some(Role::Applicant(applicant, _)) = self.role_mut() {
            // The names in such a list are provisional.
            let founders = list.iter().map(|(_, urls)| ("", urls));
            applicant.set_list(list.require(&local_name)?, founders);
            if state == ClusterState::Existing || self.rejoin.is_some() {
                return self.await_place(now, fx);
            }
        }
        if state == ClusterState::Existing {
            self.stage = self.survey_as_joiner(now, list, &local_name)?;
            return Ok(());
        }
        let mut new_cluster = NewCluster::new(list, params, &local_name)?;
        new_cluster.may_join = state == ClusterState::Auto;
        self.advance(now, BootPath::Form(new_cluster), fx)
    }

    /// Takes the next step on `path`: binds the ports, saves the flags of a first start, gets the
    /// identity, then follows the path.
    pub(super) fn advance(
        &mut self,
        now: Instant,
        path: BootPath,
        fx: &mut Effects<'_>,
    ) -> Result<(), Failure> {
        self.config.check_role(matches!(path, BootPath::Proxy(_)))?;
        if !self.is_bound_and_locked {
            return self.listen(path, fx);
        }
        if path.is_first_start()
            && let Some(file) = self.flag_record.save(fx.ops)
        {
            self.stage = BootStage::SavingFlags(file, path);
            return Ok(());
        }
        self.stage = match (path, self.identity) {
            (BootPath::Proxy(members), _) => {
                self.remove_blank_segments(fx.ops);
                self.result = Some(BootResult::Proxy(members));
                BootStage::Finished
            }
            (BootPath::TakeOver(plan), _) => {
                BootStage::TakingOver(Takeover::begin(&self.config, plan, fx))
            }
            (BootPath::AwaitPlace, _) => BootStage::Joining,
            (BootPath::SearchAgain, _) => {
                return self.begin_bootstrap(now, self.config.bootstrap()?, fx);
            }
            (BootPath::SetAside, _) => {
                self.rejoin = None;
                let cause = format!("its old files move to {}", self.config.real_path(SET_ASIDE));
                fx.log(Note::WaitingToJoin {
                    missing: Vec::from([(self.config.name.clone(), cause)]),
                });
                BootStage::SettingAside(SetAside::begin(&self.config, fx.ops))
            }
            (path, None) => {
                BootStage::ReadingIdentity(read_file(disk_state::IDENTITY.into(), fx.ops), path)
            }
            (BootPath::Restart, Some(identity)) => {
                BootStage::ReadingOrigin(read_file(origin::PATH.into(), fx.ops), identity)
            }
            (BootPath::Form(cluster), Some(identity)) => {
                self.survey_as_founder(now, cluster, identity, fx)
            }
            (BootPath::Join(joined), Some(identity)) => {
                // The decision may have come before this directory had an incarnation.
                if has_run_elsewhere(identity.incarnation, &joined.known) {
                    let Config { name, data_dir, .. } = &*self.config;
                    let refusal = refusals::already_bootstrapped(joined.owner, name, data_dir);
                    return Err(refusal.with_kind(FailureKind::AlreadyBootstrapped));
                }
                self.log_first_start(joined.owner, &joined.members, fx);
                let file = join_members::write(&joined.members, self.join_version, fx.ops);
                BootStage::WritingJoinedMembers(file, identity, joined)
            }
            (BootPath::Announce, Some(identity)) => {
                if let Some(Role::Joiner(joiner)) = self.role_mut() {
                    joiner.incarnation = Some(identity.incarnation);
                }
                BootStage::Joining
            }
            (BootPath::Discover(discovering), Some(_)) => {
                BootStage::Discovering(discovering.register(now, fx))
            }
        };
        Ok(())
    }

    /// Begins the takeover, unless a peer has yet to respond.
    pub(super) fn advance_preflight(
        &mut self,
        now: Instant,
        preflight: Preflight,
        fx: &mut Effects<'_>,
    ) -> Result<(), Failure> {
        if preflight.is_waiting() {
            self.stage = BootStage::CheckingTakeover(preflight);
            return Ok(());
        }
        let plan = preflight.finish(&self.config)?;
        self.advance(now, BootPath::TakeOver(plan), fx)
    }

    fn listen(&mut self, path: BootPath, fx: &mut Effects<'_>) -> Result<(), Failure> {
        let Config { listen_peer_urls: peer, listen_client_urls: client, security, .. } =
            &*self.config;
        // A proxy has no peers.
        let peer = if matches!(path, BootPath::Proxy(_)) { Vec::new() } else { peer.clone() };
        self.config.check_listeners(&peer)?;
        for (flag, url) in security.plaintext_urls_with_certificate(&peer, client) {
            fx.log(Note::CertificateUnused { flag, url: url.clone() });
        }
        let is_plaintext = |url: &&Url| url.scheme() == Scheme::Http && !url.is_loopback();
        if !path.is_single_member() {
            for url in peer.iter().filter(is_plaintext) {
                fx.log(Note::PlainPeers { url: url.clone() });
            }
        }
        fx.out.push(Output::Listen { peer, client: client.clone() });
        self.stage = BootStage::Listening(path);
        Ok(())
    }

    /// Starts as if the directory had no log, because an earlier start left a WAL without entries.
    pub(super) fn start_over(
        &mut self,
        now: Instant,
        segments: Vec<Arc<str>>,
        fx: &mut Effects<'_>,
    ) -> Result<(), Failure> {
        self.identity = None;
        self.origin = None;
        self.stray_flags = None;
        self.blank_segments = segments;
        let disk = if self.has_proxy_file { DiskState::Proxy } else { DiskState::Empty };
        self.choose_path(now, ProbeResult::Dir(disk), fx)
    }

    /// Removes the file of the proxy that this member was, once a start has found entries in the log. A
    /// joiner's first log has none, and without the file a start on that log could form a cluster.
    pub(super) fn remove_proxy_file(&self, ops: &mut DiskOps) {
        if self.has_proxy_file {
            ops.push(Op::Remove { path: disk_state::PROXY.into() });
        }
    }

    /// Removes the empty WAL segments of an earlier start, before this start writes anything.
    pub(super) fn remove_blank_segments(&mut self, ops: &mut DiskOps) {
        if self.config.storage.wal_dir.is_some() && !self.blank_segments.is_empty() {
            // A recorded location without a log means that the log is lost, so the record goes first.
            ops.push(Op::Remove { path: LOCATION_FILE.into() });
            sync_dir(disk_state::ROOT, ops);
        }
        ops.extend(self.blank_segments.drain(..).map(|path| Op::Remove { path }));
    }

    /// Logs the IDs, and warns that peer connections bypass the HTTP proxy in the environment.
    pub(super) fn log_first_start(
        &self,
        owner: LogOwner,
        members: &[Member],
        fx: &mut Effects<'_>,
    ) {
        let LogOwner { member, cluster } = owner;
        fx.log(Note::BootDecided { member, cluster, restart: false });
        let peers = members.iter().filter(|peer| peer.id != member);
        fx.log_all(self.config.environment_proxy.bypass_note(peers));
    }

    /// Logs the IDs, the flags that a restart ignores, and the findings of the recovery.
    pub(super) fn log_restart(&self, loaded: &LoadedMember, fx: &mut Effects<'_>) {
        let LogOwner { member, cluster } = loaded.owner;
        fx.log(Note::BootDecided { member, cluster, restart: true });
        let is_force_ignored = self.config.role.force_new_cluster && !self.should_force();
        let force = is_force_ignored.then_some("force-new-cluster");
        for flag in self.config.ignored_with_data().chain(force) {
            let data_dir = self.config.data_dir.clone();
            fx.log(Note::FlagIgnored { flag, data_dir });
        }
        fx.log_all(loaded.notes.iter().cloned());
    }
}
