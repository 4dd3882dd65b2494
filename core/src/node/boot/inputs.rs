//! Passes the results of disk operations, calls, lookups and tasks to the stage that waits for them.

use alloc::boxed::Box;

use super::directory::earlier_start::EarlierStartReader;
use super::directory::lost_identity::IdentityRepair;
use super::directory::probe::{DirProbe, ProbeResult};
use super::directory::recovery::Recovery;
use super::directory::restore::{LoadResult, LoadedMember};
use super::directory::stored_member::{StoredMember, StoredMemberReader};
use super::directory::stray;
use super::directory::takeover::{Preflight, SourceProgress};
use super::secret::BootSecret;
use super::sources::discovering::DiscoveryDecision;
use super::stage::{BootPath, BootStage};
use super::steps::first_log::InitialWal;
use super::survey::Role;
use super::survey::lone::LoneMember;
use super::table::BootPlan;
use super::{BootResult, BootSequence, optional_file, refusals, table};
use crate::base::decision_event::{DecisionEvent, ListSource};
use crate::base::disk::{DiskError, Op, OpOutput, OpResult, Ticket};
use crate::base::dns;
use crate::base::error::Refusal;
use crate::base::failure::{Failure, FailureKind};
use crate::base::http::CallResponse;
use crate::base::http::call_error::CallError;
use crate::base::id::CallId;
use crate::base::note::Note;
use crate::base::time::Instant;
use crate::config::{Config, MemberSource};
use crate::interface::{Effects, ListenError, Output, TaskResult};
use crate::node::join_versions::VersionStatus;
use crate::peer::members::report::MembersReport;
use crate::state::cluster::identity::Identity;
use crate::storage::checkpoint::Completion;
use crate::storage::join_members;
use crate::storage::origin::{ClusterOrigin, OriginKind};
use crate::storage::wal::WalEvent;

impl BootSequence {
    /// Handles the result of a disk operation.
    pub(crate) fn handle_disk(
        &mut self,
        now: Instant,
        done: OpResult,
        fx: &mut Effects<'_>,
    ) -> Result<(), Failure> {
        if done.result.is_ok() && self.flag_record.handle_write(done.ticket, fx.ops) {
            return Ok(());
        }
        match core::mem::replace(&mut self.stage, BootStage::Finished) {
            BootStage::CreatingLog(mut initial_wal) => {
                if let Some(wal) = initial_wal.handle_disk(&self.config, &done, fx.ops)? {
                    fx.log(if initial_wal.joined { Note::Joined } else { Note::Formed });
                    let booted = initial_wal.into_booted(wal, self.join_version, fx.ops);
                    self.result = Some(BootResult::Member(Box::new(booted)));
                } else {
                    self.stage = BootStage::CreatingLog(initial_wal);
                }
            }
            BootStage::Loading(loader) => {
                self.advance_loader(now, loader, Completion::Disk(&done), fx)?;
            }
            BootStage::Forcing(mut forcing, write) => {
                if forcing.handle_disk(&self.config, Some(write), &done, fx.ops)?
                    && let Some(identity) = self.identity
                {
                    self.log_restart(&forcing.loaded, fx);
                    fx.log(Note::Forced { removed: forcing.rewrite.removed.clone() });
                    fx.out.extend(
                        forcing
                            .rewrite
                            .skips_raise
                            .then_some(Output::Note(Note::ForcedWithoutRaise)),
                    );
                    self.result = Some(BootResult::Member(Box::new(forcing.into_booted(identity))));
                } else {
                    self.stage = BootStage::Forcing(forcing, write);
                }
            }
            BootStage::ReadingIdentity(ticket, path) if ticket == done.ticket => {
                self.handle_identity(now, path, done.result, fx)?;
            }
            BootStage::RepairingIdentity(mut repair) => {
                match repair.handle_disk(&self.config, done, fx)? {
                    Some((identity, is_marked_migrating)) => {
                        self.has_lost_identity = repair.is_lost;
                        (self.identity, self.is_marked_migrating) =
                            (Some(identity), is_marked_migrating);
                        self.advance(now, BootPath::Restart, fx)?;
                    }
                    None => self.stage = BootStage::RepairingIdentity(repair),
                }
            }
            BootStage::ReadingOldId(ticket) if ticket == done.ticket => {
                self.handle_old_id(now, done, fx)?;
            }
            BootStage::ReadingJoinList(ticket) if ticket == done.ticket => {
                self.handle_join_list(now, done, fx)?;
            }
            BootStage::ReadingOrigin(ticket, identity) if ticket == done.ticket => {
                let origin = check_origin(&self.config, done.result)?;
                self.is_origin_damaged = origin.is_none();
                let is_alone =
                    stray::has_formed_alone(self.origin.insert(origin.unwrap_or_default()));
                if is_alone && self.config.flags_to_save().discovery_flag().is_some() {
                    let reader = EarlierStartReader::begin(fx.ops);
                    self.stage = BootStage::ReadingFirstFlags(reader, identity);
                } else {
                    self.read_roster(identity, false, fx);
                }
            }
            BootStage::ReadingFirstFlags(mut reader, identity) => {
                match reader.handle_disk(&self.config, done, fx.ops) {
                    Ok(false) => self.stage = BootStage::ReadingFirstFlags(reader, identity),
                    // Only the status depends on these files, so an error must not stop the start.
                    read => {
                        self.read_roster(identity, read.is_ok() && reader.had_no_discovery(), fx);
                    }
                }
            }
            BootStage::ReadingRoster(mut reader) => {
                self.stage = match reader.handle_disk(&self.config, done)? {
                    true => {
                        let roster = reader.member.roster.as_ref();
                        self.secret = BootSecret::stored(
                            reader.secret,
                            roster.and_then(|it| it.required_secret),
                        );
                        self.survey_as_restarter(now, reader.member, fx)
                    }
                    false => BootStage::ReadingRoster(reader),
                };
            }
            // The log is open, so its own operations may still complete.
            BootStage::AboutToForce(mut force) => {
                force.handle_disk(&self.config, None, &done, fx.ops)?;
                self.stage = BootStage::AboutToForce(force);
            }
            BootStage::RestartingAlone(mut loaded) => {
                // A full disk does not stop a restart: the replica retries.
                if let WalEvent::Fault(error) = loaded.wal.handle(&done, fx.ops) {
                    return Err(refusals::disk(&self.config.data_dir, &error).into());
                }
                self.stage = BootStage::RestartingAlone(loaded);
            }
            BootStage::Discovering(discovering) => {
                let discovering = discovering.handle_disk(&self.config, now, done, fx)?;
                self.stage = BootStage::Discovering(discovering);
            }
            BootStage::SettingAside(mut files) => {
                self.stage = match files.handle_disk(&self.config, done, fx.ops)? {
                    true => BootStage::Probing(DirProbe::begin(&self.config, fx.ops)),
                    false => BootStage::SettingAside(files),
                };
            }
            BootStage::ReadingEtcd(reader) => {
                match reader.handle_disk(&self.config, done, fx.ops)? {
                    SourceProgress::Reading(reader) => self.stage = BootStage::ReadingEtcd(reader),
                    SourceProgress::Declined(disk) => {
                        self.choose_path(now, ProbeResult::Dir(disk), fx)?;
                    }
                    SourceProgress::Done(plan) => {
                        let preflight = Preflight::begin(&self.config, plan, fx);
                        self.advance_preflight(now, preflight, fx)?;
                    }
                }
            }
            BootStage::TakingOver(takeover) => {
                match takeover.handle_disk(&self.config, &done, fx.ops)? {
                    Some(takeover) => self.stage = BootStage::TakingOver(takeover),
                    None => self.advance(now, BootPath::Restart, fx)?,
                }
            }
            BootStage::Probing(mut probe) => match probe.handle_disk(&self.config, done, fx.ops)? {
                None => self.stage = BootStage::Probing(probe),
                Some(found) => {
                    self.has_proxy_file = probe.has_proxy_file();
                    self.choose_path(now, found, fx)?;
                }
            },
            BootStage::ReadingFlags(mut reader, disk) => {
                match reader.handle_disk(&self.config, done, fx.ops)? {
                    true => self.resume_flags(now, reader, &disk, fx)?,
                    false => self.stage = BootStage::ReadingFlags(reader, disk),
                }
            }
            BootStage::Reprobing(mut probe, path) => {
                match probe.handle_disk(&self.config, done, fx.ops)? {
                    None => self.stage = BootStage::Reprobing(probe, path),
                    Some(found) => self.confirm_path(now, found, path, fx)?,
                }
            }
            stage => {
                done.result.map_err(|error| refusals::disk(&self.config.data_dir, &error))?;
                self.handle_write_done(now, stage, done.ticket, fx)?;
            }
        }
        Ok(())
    }

    /// Continues a restart that has read its origin. See [`stray::describe_flags`] for `is_discovery_new`.
    fn read_roster(&mut self, identity: Identity, is_discovery_new: bool, fx: &mut Effects<'_>) {
        if self.origin.as_ref().is_some_and(stray::has_formed_alone)
            && !self.config.role.force_new_cluster
        {
            self.stray_flags = stray::describe_flags(&self.config, is_discovery_new);
        }
        let member = StoredMember {
            is_marked_migrating: self.is_marked_migrating,
            has_lost_identity: self.has_lost_identity,
            is_forced: self.should_force(),
            ..StoredMember::new(identity)
        };
        self.stage = BootStage::ReadingRoster(Box::new(StoredMemberReader::begin(member, fx.ops)));
    }

    /// Handles the result of a background task.
    pub(crate) fn handle_task_result(
        &mut self,
        now: Instant,
        call: CallId,
        result: &TaskResult,
        fx: &mut Effects<'_>,
    ) -> Result<(), Failure> {
        match (core::mem::replace(&mut self.stage, BootStage::Finished), result) {
            (BootStage::Loading(loader), TaskResult::Storage(outcome)) => {
                self.advance_loader(now, loader, Completion::Work(call, &outcome.0), fx)?;
            }
            (stage, _) => self.stage = stage,
        }
        Ok(())
    }

    fn advance_loader(
        &mut self,
        now: Instant,
        mut loader: Box<Recovery>,
        completion: Completion<'_>,
        fx: &mut Effects<'_>,
    ) -> Result<(), Failure> {
        self.identity = Some(loader.stored.identity);
        match loader.handle(now, completion, fx)? {
            None => self.stage = BootStage::Loading(loader),
            Some(LoadResult::Member(loaded)) if loader.stored.is_forced => {
                self.stage = self.survey_as_forcer(now, &loader.stored, *loaded)?;
            }
            Some(LoadResult::Member(loaded)) => match LoneMember::of(&self.config, &loaded) {
                Some(lone) => {
                    self.begin_survey(now, Role::Alone(lone));
                    self.stage = BootStage::RestartingAlone(loaded);
                }
                None => self.finish_restart(*loaded, fx),
            },
            Some(LoadResult::Blank(segments)) => self.start_over(now, segments, fx)?,
        }
        Ok(())
    }

    pub(super) fn finish_restart(&mut self, loaded: LoadedMember, fx: &mut Effects<'_>) {
        if let Some(identity) = self.identity {
            self.log_restart(&loaded, fx);
            self.remove_proxy_file(fx.ops);
            self.result = Some(BootResult::Member(Box::new(loaded.into_booted(identity))));
        }
    }

    /// Whether `-force-new-cluster` is set, and is not left over from an earlier forced start.
    pub(super) fn should_force(&self) -> bool {
        let kind = self.origin.as_ref().map(|origin| &origin.kind);
        let is_left = kind == Some(&OriginKind::Forced { is_flag_left: true });
        plant!(ForceAtEveryStart, return self.config.role.force_new_cluster);
        self.config.role.force_new_cluster && !is_left
    }

    /// Handles the success of a disk operation that returns no data.
    fn handle_write_done(
        &mut self,
        now: Instant,
        stage: BootStage,
        ticket: Ticket,
        fx: &mut Effects<'_>,
    ) -> Result<(), Failure> {
        self.stage = match stage {
            BootStage::Locking(lock, path) if lock == ticket => {
                self.is_bound_and_locked = true;
                if self.rejoin.is_some() {
                    // The probe would only find the useless files again.
                    return self.advance(now, path, fx);
                }
                BootStage::Reprobing(DirProbe::begin(&self.config, fx.ops), path)
            }
            BootStage::SavingFlags(mut file, path) => {
                if file.done(ticket, fx.ops) {
                    return self.advance(now, path, fx);
                }
                BootStage::SavingFlags(file, path)
            }
            BootStage::WritingIdentity(mut file, identity, path) => {
                if file.done(ticket, fx.ops) {
                    self.identity = Some(identity);
                    return self.advance(now, path, fx);
                }
                BootStage::WritingIdentity(file, identity, path)
            }
            BootStage::WritingJoinedMembers(mut file, identity, joined) => {
                if file.done(ticket, fx.ops) {
                    let initial_wal =
                        InitialWal::begin_join(&self.config, joined, identity, fx.ops);
                    BootStage::CreatingLog(Box::new(initial_wal))
                } else {
                    BootStage::WritingJoinedMembers(file, identity, joined)
                }
            }
            BootStage::WritingEtcdVersion(mut file, late) => match file.done(ticket, fx.ops) {
                true => late.write_incarnations(fx.ops),
                false => BootStage::WritingEtcdVersion(file, late),
            },
            BootStage::WritingPeerIncarnations(mut file, cluster) => match self.identity {
                // Once its log exists, the member with the lowest ID campaigns without waiting for
                // an election timeout. Its peers have usually finished forming before it does, so
                // they are ready to vote. If there already is a leader, the pre-vote does not
                // disrupt it.
                Some(identity) if file.done(ticket, fx.ops) => {
                    let initial_wal = InitialWal::begin(&self.config, &cluster, identity, fx.ops);
                    BootStage::CreatingLog(Box::new(initial_wal))
                }
                _ => BootStage::WritingPeerIncarnations(file, cluster),
            },
            stage => stage,
        };
        Ok(())
    }

    /// Consults the boot table again, now that the lock keeps other processes out of the directory.
    fn confirm_path(
        &mut self,
        now: Instant,
        found: ProbeResult,
        path: BootPath,
        fx: &mut Effects<'_>,
    ) -> Result<(), Failure> {
        let is_unchanged = match (&found, &path) {
            (ProbeResult::Etcd(source), BootPath::TakeOver(plan)) => *source == plan.source,
            (ProbeResult::Etcd(_), _) => false,
            (ProbeResult::Dir(disk), _) => match (table::decide(disk, &self.config)?, &path) {
                (BootPlan::First(_), path) if path.is_first_start() => true,
                (BootPlan::Proxy, BootPath::Proxy(_)) => true,
                (BootPlan::First(bootstrap), BootPath::Proxy(_)) => {
                    matches!(bootstrap.members, MemberSource::Discovery(_))
                }
                _ => false,
            },
        };
        if is_unchanged {
            return self.advance(now, path, fx);
        }
        // Another process used the directory between the two probes.
        self.choose_path(now, found, fx)
    }

    /// Handles the result of a DNS lookup.
    pub(crate) fn handle_dns(
        &mut self,
        now: Instant,
        call: CallId,
        answer: dns::DnsResult,
        fx: &mut Effects<'_>,
    ) -> Result<(), Failure> {
        if let Some(survey) = &mut self.survey {
            survey.handle_dns(now, call, &answer);
        }
        if let Some(lookup) = &mut self.srv_lookup
            && let Some((listed, _)) = lookup.handle_dns(now, call, answer.clone(), fx)
            && let Some(Role::Applicant(applicant, _)) = self.role_mut()
        {
            applicant.set_listed(listed);
        }
        match &mut self.stage {
            BootStage::CheckingList(check) => {
                check.lookups.handle_dns(call, answer);
                if let Some(cluster) = check.finish()? {
                    self.advance(now, BootPath::Form(cluster), fx)?;
                }
            }
            BootStage::RequestingMemberAdd(enrollment) => enrollment.handle_dns(call, answer, fx),
            BootStage::SearchingSrv(srv, params) => {
                if let Some(listed) = srv.handle_dns(now, call, answer, fx)? {
                    let params = params.clone();
                    self.use_srv_list(now, listed, params, fx)?;
                } else if let Some((own, peers)) = srv.take_partial_list()
                    && let Some(Role::Applicant(applicant, _)) = self.role_mut()
                {
                    applicant.set_list(&own, peers.chunks(1).map(|url| ("", url)));
                    applicant.is_list_partial = true;
                }
            }
            BootStage::Forming(cluster, _) => {
                if let Some(refresh) = &mut self.srv_refresh
                    && let Some(listed) = refresh.handle_dns(now, call, answer, fx)
                    && listed.list != cluster.list
                {
                    fx.report(DecisionEvent::ReplaceList(ListSource::NewSrvRecords));
                    let params = cluster.params.clone();
                    self.use_srv_list(now, listed, params, fx)?;
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// Handles the result of binding the ports.
    pub(crate) fn handle_listening(
        &mut self,
        result: Result<(), ListenError>,
        fx: &mut Effects<'_>,
    ) -> Result<(), Failure> {
        match core::mem::replace(&mut self.stage, BootStage::Finished) {
            BootStage::Listening(BootPath::Proxy(members)) if self.config.is_fixed_proxy() => {
                result.map_err(Refusal::from)?;
                self.result = Some(BootResult::Proxy(members));
            }
            BootStage::Listening(path) => {
                result.map_err(Refusal::from)?;
                let ticket = fx.ops.ticket();
                fx.ops.push(Op::Lock { ticket });
                self.stage = BootStage::Locking(ticket, path);
            }
            stage => self.stage = stage,
        }
        Ok(())
    }

    fn handle_identity(
        &mut self,
        now: Instant,
        path: BootPath,
        result: Result<OpOutput, DiskError>,
        fx: &mut Effects<'_>,
    ) -> Result<(), Failure> {
        let mut stored = optional_file(&self.config, result)?;
        let is_restart = matches!(path, BootPath::Restart);
        let loss = match &stored {
            None => Some(refusals::no_identity(&self.config)),
            Some(file) => {
                Identity::next(Some(file), &self.config.entropy).err().filter(Failure::is_damage)
            }
        };
        if is_restart && let Some(cause) = loss {
            self.stage =
                BootStage::RepairingIdentity(Box::new(IdentityRepair::begin(cause, fx.ops)));
            return Ok(());
        }
        // An earlier attempt may have written the identity. The directory is still the same, so it
        // keeps its incarnation.
        plant!(DrawAgain if !is_restart, stored = None);
        let identity = Identity::next(stored.as_deref(), &self.config.entropy)?;
        if is_restart {
            // A refused start changes nothing, so the identity is written once the member runs.
            self.identity = Some(identity);
            self.is_marked_migrating = stored.as_deref().is_some_and(Identity::is_marked_migrating);
            return self.advance(now, path, fx);
        }
        self.remove_blank_segments(fx.ops);
        self.stage = BootStage::WritingIdentity(identity.write(fx.ops), identity, path);
        Ok(())
    }

    /// Handles the result of an HTTP call.
    pub(crate) fn handle_http(
        &mut self,
        now: Instant,
        call: CallId,
        result: Result<CallResponse, CallError>,
        fx: &mut Effects<'_>,
    ) -> Result<(), Failure> {
        if let Some(survey) = self.survey.as_mut().filter(|survey| survey.has_sent(call)) {
            survey.handle_report(now, call, MembersReport::of(&result), fx);
            return Ok(());
        }
        match core::mem::replace(&mut self.stage, BootStage::Finished) {
            BootStage::CheckingTakeover(mut preflight) => {
                preflight.handle_response(call, result);
                self.advance_preflight(now, preflight, fx)?;
            }
            BootStage::Loading(mut recovery) => {
                recovery.handle_response(now, call, &result, fx);
                self.stage = BootStage::Loading(recovery);
            }
            BootStage::CheckingVersion(mut versions, joined) => {
                if versions.handle_response(now, call, result)? == VersionStatus::Compatible {
                    self.join_version = versions.migration_version();
                    self.advance(now, BootPath::Join(joined), fx)?;
                } else {
                    self.stage = BootStage::CheckingVersion(versions, joined);
                }
            }
            BootStage::CheckingEtcdVersion(mut versions, late) => {
                if versions.handle_response(now, call, result)? == VersionStatus::Waiting {
                    self.stage = BootStage::CheckingEtcdVersion(versions, late);
                    return Ok(());
                }
                self.join_version = versions.migration_version();
                self.stage = match self.join_version {
                    None => late.write_incarnations(fx.ops),
                    // A founder's log has the members from its first entries on.
                    version => BootStage::WritingEtcdVersion(
                        join_members::write(&[], version, fx.ops),
                        late,
                    ),
                };
            }
            BootStage::RequestingMemberAdd(mut enroll) => {
                match enroll.handle_response(now, call, result, fx)? {
                    None => self.stage = BootStage::RequestingMemberAdd(enroll),
                    Some(list) => {
                        self.stage = self.survey_as_joiner(now, list, &self.config.name.clone())?;
                    }
                }
            }
            BootStage::Discovering(mut discovery) => {
                match discovery.handle_response(&self.config, now, call, result, fx)? {
                    DiscoveryDecision::Wait => self.stage = BootStage::Discovering(discovery),
                    DiscoveryDecision::Register => {
                        self.advance(now, BootPath::Discover(discovery), fx)?;
                    }
                    DiscoveryDecision::Form(new) => self.advance(now, BootPath::Form(*new), fx)?,
                    DiscoveryDecision::Proxy(list) => {
                        self.advance(now, BootPath::Proxy(list), fx)?;
                    }
                }
            }
            stage => self.stage = stage,
        }
        Ok(())
    }
}

/// Decodes the origin file, and refuses a directory whose cluster duplicates an earlier one.
/// Returns `None` if the file is damaged, so that it counts as missing.
fn check_origin(
    config: &Config,
    result: Result<OpOutput, DiskError>,
) -> Result<Option<ClusterOrigin>, Failure> {
    let Some(file) = optional_file(config, result)? else {
        return Ok(Some(ClusterOrigin::default()));
    };
    let origin = match ClusterOrigin::decode(&file) {
        // Only this file knows whether the flag is left over. The data is intact, so this must not count
        // as damage: that would make `-auto-join` replace the member.
        Err(failure) if failure.is_damage() && config.role.force_new_cluster => {
            return Err(Failure::new(failure.message).hint("remove -force-new-cluster"));
        }
        Err(failure) if failure.is_damage() => return Ok(None),
        origin => origin?,
    };
    match &origin.kind {
        OriginKind::Duplicate(clusters) if !config.role.force_new_cluster => {
            let refusal = refusals::duplicate_cluster(clusters, config);
            Err(refusal.with_kind(FailureKind::SecondCluster))
        }
        _ => Ok(Some(origin)),
    }
}
