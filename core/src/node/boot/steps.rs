//! The steps of a start: what follows each outcome.
//!
//! [`Boot`](super::Boot) passes each event to the stage that waits for it. The functions here
//! choose the next stage.

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::discovering::DiscoveryBoot;
use super::enroll::Enrollment;
use super::first_log::FirstLog;
use super::forming::{ClusterFormation, FormDecision};
use super::join::{ClusterJoin, JoinInfo};
use super::list_check::ListCheck;
use super::new_cluster::{ClusterParams, NewCluster};
use super::restore::{self, MemberLoader};
use super::srv::{SrvList, SrvRefresh, SrvSearch};
use super::stage::{BootPath, BootStage};
use super::table::{self, BootPlan};
use super::{Boot, BootOutcome, BootProgress};
use crate::base::disk::{DiskOps, Op};
use crate::base::error::Refusal;
use crate::base::id::{LogOwner, MemberId};
use crate::base::member::Member;
use crate::base::note::Note;
use crate::base::rng::{Rng, RngStream};
use crate::base::time::Instant;
use crate::base::url::{Scheme, Url};
use crate::config::{Bootstrap, ClusterState, Config, FormPolicy, MemberSource};
use crate::interface::{Effects, Output};
use crate::node::boot::StageResult;
use crate::state::cluster::identity::Identity;
use crate::state::cluster::list::InitialCluster;
use crate::storage::disk_state::{self, DiskState};
use crate::storage::join_members;
use crate::storage::peers::write_initial;

impl Boot {
    /// Decides by the contents of the data directory. Until the ports are bound nothing is touched,
    /// so a refusal leaves no trace.
    pub(super) fn decide(
        &mut self,
        now: Instant,
        disk: &DiskState,
        fx: &mut Effects<'_>,
    ) -> Result<(), Refusal> {
        match table::decide(disk, &self.config)? {
            BootPlan::Restart => self.advance(now, BootPath::Restart, fx),
            BootPlan::Proxy => self.advance(now, BootPath::Proxy(InitialCluster::default()), fx),
            BootPlan::First(bootstrap) => self.begin_bootstrap(now, *bootstrap, fx),
        }
    }

    /// Begins to find out who the members are.
    fn begin_bootstrap(
        &mut self,
        now: Instant,
        bootstrap: Bootstrap,
        fx: &mut Effects<'_>,
    ) -> Result<(), Refusal> {
        let (config, name) = (&*self.config, &self.config.name);
        match bootstrap.members {
            MemberSource::New(_) | MemberSource::Auto(_) => {
                let step = ListCheck::begin(bootstrap, name, fx)?;
                self.after_list_check(now, step, fx)
            }
            MemberSource::Existing(_) if !config.endpoints.is_empty() => {
                let (urls, endpoints) = (bootstrap.advertise_peer_urls, config.endpoints.clone());
                let enroll = Enrollment::begin(name, urls, endpoints, config.replaces, fx)?;
                self.after_enroll(now, StageResult::Waiting(enroll), fx)
            }
            MemberSource::Existing(list) => {
                let list = InitialCluster::parse(&list)?;
                let step = ClusterJoin::begin(config, list, name, fx)?;
                self.after_join(now, step, fx)
            }
            MemberSource::Discovery(discovery) => {
                let rng = Rng::new(self.seed, RngStream::Boot);
                let local = InitialCluster::alone(name, &bootstrap.advertise_peer_urls);
                let discovering = DiscoveryBoot::begin(local, bootstrap.form, discovery, rng, fx);
                self.stage = BootStage::Discovering(Box::new(discovering));
                Ok(())
            }
            MemberSource::Srv(options) => {
                let urls = bootstrap.advertise_peer_urls;
                self.srv_refresh = Some(Box::new(SrvRefresh::new(&options, name, &urls)));
                let srv = SrvSearch::begin(name, options, urls, now, fx);
                let params = ClusterParams { token: bootstrap.token, form: bootstrap.form };
                self.stage = BootStage::SearchingSrv(Box::new(srv), params);
                Ok(())
            }
        }
    }

    pub(super) fn after_list_check(
        &mut self,
        now: Instant,
        step: StageResult<ListCheck, NewCluster>,
        fx: &mut Effects<'_>,
    ) -> Result<(), Refusal> {
        match step {
            StageResult::Done(new_cluster) => self.advance(now, BootPath::Form(new_cluster), fx),
            StageResult::Waiting(check) => {
                self.stage = BootStage::CheckingList(check);
                Ok(())
            }
        }
    }

    pub(super) fn after_srv_search(
        &mut self,
        now: Instant,
        search: StageResult<Box<SrvSearch>, SrvList>,
        params: ClusterParams,
        fx: &mut Effects<'_>,
    ) -> Result<(), Refusal> {
        let SrvList { list, local_name, state } = match search {
            StageResult::Done(listed) => listed,
            StageResult::Waiting(srv) => {
                self.stage = BootStage::SearchingSrv(srv, params);
                return Ok(());
            }
        };
        if state == ClusterState::Existing {
            let step = ClusterJoin::begin(&self.config, list, &local_name, fx)?;
            return self.after_join(now, step, fx);
        }
        let mut new_cluster = NewCluster::new(list, params, &local_name)?;
        if state == ClusterState::Auto {
            new_cluster.allow_join();
        }
        self.advance(now, BootPath::Form(new_cluster), fx)
    }

    pub(super) fn after_enroll(
        &mut self,
        now: Instant,
        step: StageResult<Box<Enrollment>, InitialCluster>,
        fx: &mut Effects<'_>,
    ) -> Result<(), Refusal> {
        match step {
            StageResult::Waiting(enroll) => {
                self.stage = BootStage::Enrolling(enroll);
                Ok(())
            }
            StageResult::Done(list) => {
                let step = ClusterJoin::begin(&self.config, list, &self.config.name, fx)?;
                self.after_join(now, step, fx)
            }
        }
    }

    pub(super) fn after_join(
        &mut self,
        now: Instant,
        step: StageResult<Box<ClusterJoin>, JoinInfo>,
        fx: &mut Effects<'_>,
    ) -> Result<(), Refusal> {
        match step {
            StageResult::Done(joined) => self.advance(now, BootPath::Join(joined), fx),
            StageResult::Waiting(join) => {
                self.stage = BootStage::Joining(join);
                Ok(())
            }
        }
    }

    pub(super) fn after_discovery(
        &mut self,
        now: Instant,
        discovered: StageResult<Box<DiscoveryBoot>, BootPath>,
        fx: &mut Effects<'_>,
    ) -> Result<(), Refusal> {
        match discovered {
            StageResult::Done(path) => self.advance(now, path, fx),
            StageResult::Waiting(discovering) => {
                self.stage = BootStage::Discovering(discovering);
                Ok(())
            }
        }
    }

    /// Takes the next step that the course needs.
    pub(super) fn advance(
        &mut self,
        now: Instant,
        path: BootPath,
        fx: &mut Effects<'_>,
    ) -> Result<(), Refusal> {
        if !self.bound {
            return self.listen(path, fx);
        }
        if let BootPath::Proxy(members) = path {
            self.remove_blank_segments(fx.ops);
            self.stage = BootStage::Proxying(members);
            return Ok(());
        }
        let Some(identity) = self.identity else {
            let ticket = fx.ops.ticket();
            fx.ops.push(Op::Read { path: disk_state::IDENTITY.into(), ticket });
            self.stage = BootStage::ReadingIdentity(ticket, path);
            return Ok(());
        };
        self.stage = match path {
            BootPath::Restart => {
                BootStage::Restoring(Box::new(MemberLoader::begin(&self.config, fx.ops)))
            }
            BootPath::Form(new_cluster) => self.form(now, new_cluster, identity, fx),
            BootPath::Join(joined) => {
                let joined = joined.check_incarnation(identity, &self.config)?;
                let LogOwner { member, cluster } = joined.owner;
                fx.note(Note::BootDecided { member, cluster, restart: false });
                self.warn_unused_proxy(member, &joined.members, fx);
                let file = join_members::write(&joined.members, fx.ops);
                BootStage::WritingMembers(file, identity, joined)
            }
            BootPath::Discover(discovering) => {
                BootStage::Discovering(discovering.register(now, fx))
            }
            BootPath::Proxy(members) => BootStage::Proxying(members),
        };
        Ok(())
    }

    pub(super) fn listen(&mut self, path: BootPath, fx: &mut Effects<'_>) -> Result<(), Refusal> {
        let Config { listen_peer_urls: peer, listen_client_urls: client, security, .. } =
            &*self.config;
        security.check_listeners(peer, client)?;
        for (flag, url) in security.unused(peer, client) {
            fx.note(Note::CertificateUnused { flag, url: url.clone() });
        }
        // A proxy has no peers.
        let peer = if matches!(path, BootPath::Proxy(_)) { Vec::new() } else { peer.clone() };
        let plain = |url: &&Url| url.scheme() == Scheme::Http && !url.is_loopback();
        for url in peer.iter().filter(plain).filter(|_| !path.is_alone()) {
            fx.note(Note::PlainPeers { url: url.clone() });
        }
        fx.out.push(Output::Listen { peer, client: client.clone() });
        self.stage = BootStage::Listening(path);
        Ok(())
    }

    /// An earlier start ended before its log held anything, so this one starts as if the directory
    /// were empty.
    pub(super) fn start_over(
        &mut self,
        now: Instant,
        segments: Vec<Arc<str>>,
        fx: &mut Effects<'_>,
    ) -> Result<(), Refusal> {
        self.identity = None;
        self.blank_segments = segments;
        self.decide(now, &DiskState::Empty, fx)
    }

    /// Removes the empty log segments of an earlier start, before this one writes anything.
    pub(super) fn remove_blank_segments(&mut self, ops: &mut DiskOps) {
        ops.extend(self.blank_segments.drain(..).map(|path| Op::Remove { path }));
    }

    /// Asks the others, or forms the cluster at once. The directory has an identity by now.
    pub(super) fn form(
        &self,
        now: Instant,
        new_cluster: NewCluster,
        identity: Identity,
        fx: &mut Effects<'_>,
    ) -> BootStage {
        let LogOwner { member, cluster } = new_cluster.owner();
        fx.note(Note::BootDecided { member, cluster, restart: false });
        self.warn_unused_proxy(member, &new_cluster.members(), fx);
        let (local, data_dir) =
            (new_cluster.local().clone(), (self.config.data_dir.clone(), identity.incarnation));
        let srv_token =
            self.srv_refresh.as_ref().map(|_| new_cluster.params().token.as_str().into());
        let forming = ClusterFormation::new(local, new_cluster.members(), cluster, data_dir, now)
            .or_join(new_cluster.may_join())
            .with_srv_token(srv_token);
        let alone = forming.verdict(now) == FormDecision::Form;
        if alone || new_cluster.params().form == FormPolicy::Majority && !new_cluster.may_join() {
            // Others may do the same, and this member has not asked them. So it campaigns at once
            // only if it is alone; otherwise the election timers decide.
            let first = FirstLog::begin(&self.config, &new_cluster, identity, alone, fx.ops);
            return BootStage::CreatingLog(Box::new(first));
        }
        BootStage::Forming(new_cluster, forming)
    }

    /// Notes that the proxy in the environment is not used: members connect to each other directly.
    fn warn_unused_proxy(&self, local: MemberId, members: &[Member], fx: &mut Effects<'_>) {
        let others = members.iter().filter(|member| member.id != local);
        self.config.environment_proxy.unused(others).into_iter().for_each(|note| fx.note(note));
    }

    /// Another member has answered.
    pub(super) fn after_forming(
        &mut self,
        now: Instant,
        new_cluster: NewCluster,
        forming: ClusterFormation,
        verdict: FormDecision,
        fx: &mut Effects<'_>,
    ) -> Result<(), Refusal> {
        self.stage = match (verdict, self.identity) {
            (FormDecision::Refuse(refusal), _) => return Err(refusal),
            (FormDecision::Join(joined), _) => {
                BootStage::Joining(ClusterJoin::begin_found(&self.config, joined, fx))
            }
            (FormDecision::Earlier(list), Some(identity)) => {
                self.form(now, new_cluster.with_list(list)?, identity, fx)
            }
            (FormDecision::Form | FormDecision::Late, Some(_)) => {
                BootStage::WritingPeers(write_initial(forming.incarnations(), fx.ops), new_cluster)
            }
            _ => BootStage::Forming(new_cluster, forming),
        };
        Ok(())
    }

    pub(super) fn finish_restore(
        &self,
        restored: restore::LoadedMember,
        fx: &mut Effects<'_>,
    ) -> BootProgress {
        let Some(identity) = self.identity else { return BootProgress::Pending };
        self.log_restart(&restored, fx);
        let restore::LoadedMember {
            owner,
            wal,
            snap_dir,
            segments,
            hard,
            log,
            snapshot,
            join_members,
            ..
        } = restored;
        let (fresh, campaign) = (false, false);
        let booted = BootOutcome {
            owner,
            identity,
            fresh,
            wal,
            snap_dir,
            segments,
            hard,
            log,
            snapshot,
            campaign,
            join_members,
        };
        BootProgress::Done(Box::new(booted))
    }

    /// Notes what was found, and which flags are ignored because of it.
    pub(super) fn log_restart(&self, loaded: &restore::LoadedMember, fx: &mut Effects<'_>) {
        let LogOwner { member, cluster } = loaded.owner;
        fx.note(Note::BootDecided { member, cluster, restart: true });
        for flag in self.config.ignored_with_data() {
            let data_dir = self.config.data_dir.clone();
            fx.note(Note::FlagIgnored { flag, data_dir });
        }
        loaded.notes.iter().for_each(|note| fx.note(note.clone()));
    }
}
