//! Begins the survey for each kind of start, and carries out the [decision](super::decision).

use alloc::boxed::Box;
use core::mem;

use super::decision::decide;
use super::decision::flags::shows_cluster;
use super::directory::recovery::Recovery;
use super::directory::restore::LoadedMember;
use super::directory::stored_member::StoredMember;
use super::sources::new_cluster::NewCluster;
use super::stage::{BootPath, BootStage, LateStart};
use super::steps::first_log::InitialWal;
use super::steps::force::ForceNewCluster;
use super::survey::founder::{Founder, OtherList};
use super::survey::joiner::{Joiner, Locator};
use super::survey::restart::{Forcer, Restarter};
use super::survey::{BootSurvey, Role, SurveySettings};
use super::{BootResult, BootSequence, changed_peer_urls, refusals};
use crate::base::decision::{Decision, RefusalCause, WaitCause};
use crate::base::decision_event::{DecisionEvent, ListSource};
use crate::base::failure::{Failure, FailureKind};
use crate::base::note::Note;
use crate::base::time::Instant;
use crate::config::FormPolicy;
use crate::interface::Effects;
use crate::node::join_versions::VersionCheck;
use crate::state::cluster::identity::Identity;
use crate::state::cluster::list::InitialCluster;
use crate::storage::origin::OriginKind;
use crate::storage::peers::write_initial;

impl BootSequence {
    pub(super) fn begin_survey(&mut self, now: Instant, role: Role) {
        let settings = SurveySettings {
            data_dir: self.config.data_dir.clone(),
            listen_peer_urls: self.config.listen_peer_urls.clone(),
            listen_client_urls: self.config.listen_client_urls.clone(),
            slack: self.config.peer_slack(),
            election_timeout: self.config.election_timeout,
        };
        self.survey = Some(Box::new(BootSurvey::new(role, settings, now)));
    }

    pub(super) fn role_mut(&mut self) -> Option<&mut Role> {
        self.survey.as_mut().map(|survey| &mut survey.role)
    }

    pub(super) fn survey_as_founder(
        &mut self,
        now: Instant,
        cluster: NewCluster,
        identity: Identity,
        fx: &mut Effects<'_>,
    ) -> BootStage {
        let (owner, members) = (cluster.local_ids(), cluster.members());
        self.log_first_start(owner, &members, fx);
        let auto_joins = matches!(self.role_mut(), Some(Role::Applicant(..)));
        let is_hasty =
            cluster.params.form == FormPolicy::Majority && !cluster.may_join && members.len() > 1;
        let founder = Founder {
            listens_until: now
                + Founder::listen_time(members.len(), self.config.peer_slack(), auto_joins),
            local: cluster.local.clone(),
            members,
            cluster: owner.cluster,
            incarnation: identity.incarnation,
            may_join: cluster.may_join && !auto_joins,
            srv_token: self.srv_refresh.is_some().then(|| cluster.params.token.clone()),
        };
        match &mut self.survey {
            Some(survey) if auto_joins => survey.set_founder(founder),
            _ if is_hasty => {
                fx.report(DecisionEvent::SkipConfirmations);
                self.begin_survey(now, Role::HastyFounder);
            }
            _ => self.begin_survey(now, Role::Founder(founder)),
        }
        BootStage::Forming(cluster, identity)
    }

    /// Asks the members of `list`, on which this member is called `name`.
    pub(super) fn survey_as_joiner(
        &mut self,
        now: Instant,
        list: InitialCluster,
        name: &str,
    ) -> Result<BootStage, Failure> {
        list.check_for_joiner(name)?;
        let joiner = Joiner::new(name, Locator::Listed(list), self.incarnation());
        self.begin_survey(now, Role::Joiner(joiner));
        Ok(BootStage::Joining)
    }

    /// A forced start loads its files first, because only the log has all of its peers.
    pub(super) fn survey_as_restarter(
        &mut self,
        now: Instant,
        stored: StoredMember,
        fx: &mut Effects<'_>,
    ) -> BootStage {
        match self.restarter(&stored) {
            Some(mut restarter) if !stored.is_forced => {
                restarter.may_have_moved = self.config.auto_join_token().is_some();
                self.begin_survey(now, Role::Restarter(restarter));
                BootStage::Restarting(Box::new(stored))
            }
            _ => BootStage::Loading(Recovery::begin(&self.config, stored, fx)),
        }
    }

    fn restarter(&self, stored: &StoredMember) -> Option<Restarter> {
        let first = self.origin.as_ref().and_then(|origin| origin.first_flags.as_ref());
        Restarter::new(
            stored.roster.as_ref()?,
            &self.config.name,
            changed_peer_urls(&self.config, first),
        )
    }

    pub(super) fn survey_as_forcer(
        &mut self,
        now: Instant,
        stored: &StoredMember,
        loaded: LoadedMember,
    ) -> Result<BootStage, Failure> {
        let force = ForceNewCluster::prepare(
            &self.config,
            loaded,
            stored.roster_after_reset(),
            stored.identity.behind,
        )?;
        let is_duplicate =
            self.origin.as_ref().is_some_and(|it| matches!(it.kind, OriginKind::Duplicate(_)));
        let fallback =
            if is_duplicate || stored.needs_peers() { None } else { self.restarter(stored) };
        let (owner, incarnation) = (force.loaded.owner, stored.identity.incarnation);
        let forcer = Forcer::new(owner, incarnation, force.nonce, &force.peers, fallback);
        self.begin_survey(now, Role::Forcer(Box::new(forcer)));
        Ok(BootStage::AboutToForce(Box::new(force)))
    }

    /// Decides from the current facts, and asks the peers that are due.
    pub(super) fn run_survey(&mut self, now: Instant, fx: &mut Effects<'_>) -> Result<(), Failure> {
        let (true, Some(survey)) = (self.may_decide(), &mut self.survey) else { return Ok(()) };
        survey.advance(now);
        let facts = survey.facts(now);
        let decision = decide(&facts);
        if shows_cluster(&facts, decision) {
            self.flag_record.mark_cluster_seen(fx.ops);
        }
        if self.flag_record.is_updating() {
            return Ok(());
        }
        if !matches!(decision, Decision::Wait(_)) {
            fx.report(DecisionEvent::Start(decision));
        }
        match decision {
            Decision::Wait(cause) => {
                if let Some(wait) = survey.record_wait(cause) {
                    fx.report(wait.decision_event());
                    fx.log(wait.log_event());
                }
                survey.ask(now, |call| fx.http(call));
                self.become_reachable(now, cause, fx)
            }
            Decision::Apply(offer) => {
                survey.apply(offer, fx);
                survey.ask(now, |call| fx.http(call));
                Ok(())
            }
            Decision::AdoptList(peer) => {
                let list = survey.other_list(peer);
                self.adopt_list(now, list, fx)
            }
            Decision::Refuse(cause) => {
                // A removed member reports its removal in place of any other failure.
                self.rejoin.take_if(|_| cause == RefusalCause::StillMember);
                Err(failure_of(survey, cause))
            }
            decision => {
                let survey = self.survey.take().expect("the survey has just decided");
                self.carry_out(now, decision, *survey, fx)
            }
        }
    }

    /// Ports are bound as late as possible, so that a refusal leaves no trace. Two waits cannot end
    /// without them.
    fn become_reachable(
        &mut self,
        now: Instant,
        cause: WaitCause,
        fx: &mut Effects<'_>,
    ) -> Result<(), Failure> {
        match cause {
            // The missing voter may be joining too, and wait to hear that this one has no data.
            WaitCause::VotersMissing if self.identity.is_none() => {
                plant!(JoinWithoutListening, return Ok(()));
                fx.report(DecisionEvent::AnnounceJoin);
                self.advance(now, BootPath::Announce, fx)
            }
            WaitCause::OwnUrlSilent if !self.is_bound_and_locked => {
                self.advance(now, BootPath::SearchAgain, fx)
            }
            _ => Ok(()),
        }
    }

    fn adopt_list(
        &mut self,
        now: Instant,
        list: OtherList,
        fx: &mut Effects<'_>,
    ) -> Result<(), Failure> {
        let BootStage::Forming(own, identity) = mem::replace(&mut self.stage, BootStage::Joining)
        else {
            unreachable!("only a founder adopts a list")
        };
        match list {
            OtherList::Earlier(list) => {
                fx.report(DecisionEvent::ReplaceList(ListSource::EarlierSrvRecords));
                let earlier = NewCluster::new(list, own.params, &own.local.name)?;
                self.stage = self.survey_as_founder(now, earlier, identity, fx);
            }
            OtherList::Current(found) => {
                fx.report(DecisionEvent::ReplaceList(ListSource::RunningCluster));
                let joiner =
                    Joiner::new(&self.config.name, Locator::Found(found), self.incarnation());
                self.begin_survey(now, Role::Joiner(joiner));
            }
        }
        self.run_survey(now, fx)
    }

    /// Takes the step that ends the survey. Each needs the stage in which its evidence was gathered.
    fn carry_out(
        &mut self,
        now: Instant,
        decision: Decision,
        survey: BootSurvey,
        fx: &mut Effects<'_>,
    ) -> Result<(), Failure> {
        self.stage = match (decision, mem::replace(&mut self.stage, BootStage::Finished)) {
            (Decision::Restart, BootStage::Restarting(stored)) => {
                BootStage::Loading(Recovery::begin(&self.config, *stored, fx))
            }
            (Decision::Restart, BootStage::RestartingAlone(loaded)) => {
                self.finish_restart(*loaded, fx);
                if let (Some(BootResult::Member(booted)), Role::Alone(lone)) =
                    (&mut self.result, survey.role)
                {
                    booted.lone_start = Some(lone.start);
                }
                BootStage::Finished
            }
            (Decision::Restart, BootStage::AboutToForce(force)) => {
                let cause = refusals::peers_have_quorum(force.loaded.owner, &[], &[]).message;
                let data_dir = self.config.data_dir.clone();
                fx.log(Note::ForceDeclined { cause, data_dir });
                self.finish_restart(force.loaded, fx);
                BootStage::Finished
            }
            (Decision::Force, BootStage::AboutToForce(mut force)) => {
                let write = force.write_log(fx.ops);
                BootStage::Forcing(force, write)
            }
            (Decision::Form | Decision::StartLate, BootStage::Forming(cluster, identity)) => {
                assert!(
                    decision == Decision::StartLate || survey.unlisted().is_empty(),
                    "no cluster forms after a member with its ID has dialled"
                );
                // A new cluster has auth off, so it cannot do without the configured password.
                if decision == Decision::Form
                    && let Some(password) = &self.config.host.root_password
                    && let Err(cause) = &password.hash
                {
                    return Err(password.unusable(cause).into());
                }
                self.begin_first_log(now, &survey, cluster, identity, fx)
            }
            (Decision::Join(peer), BootStage::Joining) => {
                let joined = survey.listed_place(peer);
                let peers = joined.members.iter().filter(|it| it.id != joined.owner.member);
                BootStage::CheckingVersion(Box::new(VersionCheck::new(peers, now)), joined)
            }
            (Decision::JoinAsAdmitted, _) => {
                let path = BootPath::Join(survey.into_granted_place());
                plant!(JoinWithOldIdentityFile, return self.advance(now, path, fx));
                let Some(identity) = self.identity else { return self.advance(now, path, fx) };
                // A founder wrote the file before a wait of any length. No peer can repair it, and the
                // scrubber's first pass is late, because it relies on the start.
                BootStage::WritingIdentity(identity.write(fx.ops), identity, path)
            }
            (Decision::SetAside, _) => {
                assert!(
                    self.rejoin.is_some(),
                    "only the files of a removed or damaged member move"
                );
                return self.advance(now, BootPath::SetAside, fx);
            }
            (Decision::StayOut, _) => {
                self.result = Some(BootResult::StayOut);
                BootStage::Finished
            }
            (decision, _) => {
                unreachable!("{decision:?} does not follow from the facts of this stage")
            }
        };
        Ok(())
    }

    fn begin_first_log(
        &self,
        now: Instant,
        survey: &BootSurvey,
        cluster: NewCluster,
        identity: Identity,
        fx: &mut Effects<'_>,
    ) -> BootStage {
        let has_asked = !matches!(survey.role, Role::HastyFounder);
        let incarnations = survey.incarnations();
        let etcd = survey.etcd_voters();
        if !etcd.is_empty() {
            let versions = Box::new(VersionCheck::new(etcd.iter(), now).for_founder());
            let late = Box::new(LateStart { cluster, incarnations });
            return BootStage::CheckingEtcdVersion(versions, late);
        }
        if has_asked && cluster.list.len() > 1 || !incarnations.is_empty() {
            return BootStage::WritingPeerIncarnations(
                write_initial(incarnations, fx.ops),
                cluster,
            );
        }
        let mut initial_wal = InitialWal::begin(&self.config, &cluster, identity, fx.ops);
        // Peers that were not asked may not be ready to vote, so the election timeout must pass first.
        initial_wal.campaign &= has_asked;
        BootStage::CreatingLog(Box::new(initial_wal))
    }
}

fn failure_of(survey: &BootSurvey, cause: RefusalCause) -> Failure {
    let refusal = survey.describe_refusal(cause);
    let has_list =
        matches!(&survey.role, Role::Joiner(it) if matches!(it.locator, Locator::Listed(_)));
    let kind = match cause {
        RefusalCause::DataLost(_) => FailureKind::AlreadyBootstrapped,
        RefusalCause::OtherCluster(_) => FailureKind::OtherCluster,
        RefusalCause::NotListed(_) if has_list => FailureKind::OtherMembers,
        RefusalCause::NotListed(_) => FailureKind::NoLongerMember,
        RefusalCause::NoCluster => FailureKind::NoCluster,
        RefusalCause::PeersHaveQuorum(_) | RefusalCause::PeerForced => FailureKind::ForceRefused,
        RefusalCause::AlreadyRunning | RefusalCause::StillMember => FailureKind::Other,
    };
    refusal.with_kind(kind)
}
