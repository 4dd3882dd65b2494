//! The transitions of the boot sequence. [`Boot`] passes each event to the current stage, and the
//! functions here choose the next stage.

use alloc::boxed::Box;
use alloc::format;
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::auto_join::{PlaceSearch, SearchResult, still_member};
use super::discovering::DiscoveryBoot;
use super::enroll::Enrollment;
use super::first_log::InitialWal;
use super::forming::{ClusterFormation, FormDecision};
use super::join::ClusterJoin;
use super::list_check::ListCheck;
use super::new_cluster::{ClusterParams, NewCluster};
use super::probe::{DirProbe, ProbeResult};
use super::restore::LoadedMember;
use super::set_aside::{SET_ASIDE, SetAside};
use super::srv::{SrvList, SrvRefresh, SrvSearch};
use super::stage::{BootPath, BootStage};
use super::table::{self, BootPlan};
use super::takeover::{Preflight, SourceReader, Takeover, refuse_to_form};
use super::{Boot, BootResult, optional_file, read_file};
use crate::base::disk::{DiskOps, Op, OpResult};
use crate::base::error::Refusal;
use crate::base::failure::Failure;
use crate::base::id::LogOwner;
use crate::base::member::Member;
use crate::base::note::Note;
use crate::base::rng::{Rng, RngStream};
use crate::base::time::{Duration, Instant};
use crate::base::url::{Scheme, Url};
use crate::config::{Bootstrap, ClusterState, Config, FormPolicy, MemberSource};
use crate::internal::{Effects, Output};
use crate::state::cluster::identity::Identity;
use crate::state::cluster::list::InitialCluster;
use crate::storage::disk_state::{self, DiskState};
use crate::storage::peers::write_initial;
use crate::storage::roster::{self, Roster};
use crate::storage::wal::location::LOCATION_FILE;
use crate::storage::{join_members, origin, sync_dir};

impl Boot {
    pub(super) fn begin(&mut self, now: Instant, fx: &mut Effects<'_>) -> Result<(), Failure> {
        self.rejoin = self.config.rejoin_cause();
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
        self.begin_bootstrap(now, self.config.bootstrap()?, fx)?;
        if let Some(search) = &mut self.search {
            search.old_id = roster.map(|roster| roster.owner.member);
        }
        Ok(())
    }

    /// Decides how to start from the contents of the data directory.
    pub(super) fn decide(
        &mut self,
        now: Instant,
        found: ProbeResult,
        fx: &mut Effects<'_>,
    ) -> Result<(), Failure> {
        let disk = match found {
            ProbeResult::Dir(disk) => disk,
            ProbeResult::Etcd(source) => {
                self.stage =
                    BootStage::ReadingEtcd(SourceReader::begin(&self.config, source, fx.ops));
                return Ok(());
            }
        };
        match table::decide(&disk, &self.config)? {
            BootPlan::Restart => self.advance(now, BootPath::Restart, fx),
            BootPlan::Proxy => self.advance(now, BootPath::Proxy(InitialCluster::default()), fx),
            BootPlan::First(bootstrap) => {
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
        let config = &*self.config;
        let name = &config.name;
        let is_automatic = config.auto_join_token().is_some() && config.endpoints.is_empty();
        self.search = (is_automatic || self.rejoin.is_some())
            .then(|| Box::new(PlaceSearch::new(config, self.rejoin, now)));
        if let Some(search) = &mut self.search
            && let MemberSource::New(list) | MemberSource::Auto(list) | MemberSource::Existing(list) =
                &bootstrap.members
        {
            let list = InitialCluster::parse(list)?;
            let listed = list.urls(name);
            if listed.is_none() && (list.is_empty() || config.given_peer_urls().is_none()) {
                // The default URL would add a member that no other machine can reach.
                list.require(name).map_err(|refusal| {
                    refusal.hint("to join without being listed, set -initial-advertise-peer-urls")
                })?;
            }
            search.set_own_urls(now, listed.unwrap_or(&bootstrap.advertise_peer_urls));
            search.set_founders(now, list.iter().map(|(_, urls)| urls));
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
            MemberSource::Existing(list) => self.join(InitialCluster::parse(&list)?, name, fx)?,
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
        self.stage = BootStage::AwaitingPlace;
        if self.deadline().is_none() {
            self.result = Some(BootResult::StayOut);
        }
        Ok(())
    }

    pub(super) fn finish_search(
        &mut self,
        now: Instant,
        found: SearchResult,
        fx: &mut Effects<'_>,
    ) -> Result<(), Failure> {
        self.search = None;
        match found {
            SearchResult::Join(joined) => {
                let path = BootPath::Join(joined);
                let written = self.identity.filter(|_| !planted!(JoinWithOldIdentityFile));
                let Some(identity) = written else { return self.advance(now, path, fx) };
                // A founder wrote the file before a wait of any length. No peer can repair it, and the
                // scrubber's first pass is late, because it relies on the start.
                self.stage = BootStage::WritingIdentity(identity.write(fx.ops), identity, path);
                Ok(())
            }
            SearchResult::SetAside => self.advance(now, BootPath::SetAside, fx),
            SearchResult::StillMember(id) => {
                // A removed member reports its removal in place of any failure.
                self.rejoin = None;
                Err(still_member(id).into())
            }
            SearchResult::StayOut => {
                self.result = Some(BootResult::StayOut);
                Ok(())
            }
        }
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
        if let Some(search) = &mut self.search {
            search.set_own_urls(now, list.require(&local_name)?);
            search.set_founders(now, list.iter().map(|(_, urls)| urls));
            if state == ClusterState::Existing || self.rejoin.is_some() {
                return self.await_place(now, fx);
            }
        }
        if state == ClusterState::Existing {
            self.stage = self.join(list, &local_name, fx)?;
            return Ok(());
        }
        let mut new_cluster = NewCluster::new(list, params, &local_name)?;
        new_cluster.may_join = state == ClusterState::Auto;
        self.advance(now, BootPath::Form(new_cluster), fx)
    }

    /// Starts joining the cluster of `list`, on which this member is called `name`.
    pub(super) fn join(
        &self,
        list: InitialCluster,
        name: &str,
        fx: &mut Effects<'_>,
    ) -> Result<BootStage, Refusal> {
        Ok(BootStage::Joining(Box::new(ClusterJoin::begin(&self.config, list, name, fx)?)))
    }

    /// Takes the next step on `path`: binds the ports, gets the identity, then follows the path.
    pub(super) fn advance(
        &mut self,
        now: Instant,
        path: BootPath,
        fx: &mut Effects<'_>,
    ) -> Result<(), Failure> {
        if !self.is_bound_and_locked {
            return self.listen(path, fx);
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
            (BootPath::AwaitPlace, _) => BootStage::AwaitingPlace,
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
            (BootPath::Form(cluster), Some(identity)) => self.form(now, cluster, identity, fx),
            (BootPath::Join(joined), Some(identity)) => {
                joined.check_incarnation(identity, &self.config)?;
                self.log_first_start(joined.owner, &joined.members, fx);
                let file = join_members::write(&joined.members, self.join_version, fx.ops);
                BootStage::WritingJoinedMembers(file, identity, joined)
            }
            (BootPath::Announce(mut join), Some(identity)) => {
                join.announce(identity, &self.config)?;
                BootStage::Joining(join)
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
        security.check_listeners(peer, client)?;
        for (flag, url) in security.plaintext_urls_with_certificate(peer, client) {
            fx.log(Note::CertificateUnused { flag, url: url.clone() });
        }
        // A proxy has no peers.
        let peer = if matches!(path, BootPath::Proxy(_)) { Vec::new() } else { peer.clone() };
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

    /// Starts as if the directory were empty, because an earlier start left a WAL without entries.
    pub(super) fn start_over(
        &mut self,
        now: Instant,
        segments: Vec<Arc<str>>,
        fx: &mut Effects<'_>,
    ) -> Result<(), Failure> {
        self.identity = None;
        self.origin = None;
        self.blank_segments = segments;
        self.decide(now, ProbeResult::Dir(DiskState::Empty), fx)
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

    /// Starts polling the peers, or forms the cluster at once.
    fn form(
        &self,
        now: Instant,
        new_cluster: NewCluster,
        identity: Identity,
        fx: &mut Effects<'_>,
    ) -> BootStage {
        let owner = new_cluster.local_ids();
        let members = new_cluster.members();
        self.log_first_start(owner, &members, fx);
        let NewCluster { local, params, may_join, .. } = &new_cluster;
        let directory = (self.config.data_dir.clone(), identity.incarnation);
        let forming = ClusterFormation::new(local.clone(), members, owner.cluster, directory, now)
            .with_may_join(*may_join)
            .with_peer_slack(self.config.peer_slack())
            .with_auto_join(self.search.is_some())
            .with_srv_token(self.srv_refresh.is_some().then(|| params.token.clone()));
        if params.form == FormPolicy::Majority && !may_join && new_cluster.list.len() > 1 {
            let mut initial_wal = InitialWal::begin(&self.config, &new_cluster, identity, fx.ops);
            // This member has not polled its peers, which may be forming the cluster too. So it
            // waits for its election timeout.
            initial_wal.campaign = false;
            return BootStage::CreatingLog(Box::new(initial_wal));
        }
        BootStage::Forming(new_cluster, forming)
    }

    /// Logs the IDs, and warns that peer connections bypass the HTTP proxy in the environment.
    fn log_first_start(&self, owner: LogOwner, members: &[Member], fx: &mut Effects<'_>) {
        let LogOwner { member, cluster } = owner;
        fx.log(Note::BootDecided { member, cluster, restart: false });
        let peers = members.iter().filter(|peer| peer.id != member);
        fx.log_all(self.config.environment_proxy.bypass_note(peers));
    }

    /// The stage that follows a peer's response during cluster formation.
    pub(super) fn after_forming(
        &self,
        now: Instant,
        new_cluster: NewCluster,
        forming: ClusterFormation,
        decision: FormDecision,
        fx: &mut Effects<'_>,
    ) -> Result<BootStage, Refusal> {
        Ok(match (decision, self.identity) {
            (FormDecision::Refuse(refusal), _) => return Err(refusal),
            (FormDecision::Join(joined), _) => {
                BootStage::Joining(Box::new(ClusterJoin::begin_found(&self.config, joined, fx)))
            }
            (FormDecision::Earlier(list), Some(identity)) => {
                let earlier = NewCluster::new(list, new_cluster.params, &new_cluster.local.name)?;
                self.form(now, earlier, identity, fx)
            }
            (FormDecision::Form, _) if !self.may_form() => BootStage::Forming(new_cluster, forming),
            (FormDecision::Late, _) if self.search.as_ref().is_some_and(|it| it.has_applied()) => {
                BootStage::Forming(new_cluster, forming)
            }
            (FormDecision::Form | FormDecision::Late, Some(_)) => {
                BootStage::WritingPeerIncarnations(
                    write_initial(forming.incarnations(), fx.ops),
                    new_cluster,
                )
            }
            _ => BootStage::Forming(new_cluster, forming),
        })
    }

    /// Logs the IDs, the flags that a restart ignores, and the findings of the recovery.
    pub(super) fn log_restart(&self, loaded: &LoadedMember, fx: &mut Effects<'_>) {
        let LogOwner { member, cluster } = loaded.owner;
        fx.log(Note::BootDecided { member, cluster, restart: true });
        let is_force_ignored = self.config.force_new_cluster && !self.should_force();
        let force = is_force_ignored.then_some("force-new-cluster");
        for flag in self.config.ignored_with_data().chain(force) {
            let data_dir = self.config.data_dir.clone();
            fx.log(Note::FlagIgnored { flag, data_dir });
        }
        fx.log_all(loaded.notes.iter().cloned());
    }
}
