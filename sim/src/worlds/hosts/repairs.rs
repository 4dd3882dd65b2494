//! The `repair` oracle: a member repairs what is damaged and nothing else, discards only data that
//! its peers have, and ends with intact files. It never starts alone on files that `verify` finds unusable.

use std::collections::BTreeSet;

use quorate_core::base::corruption::CheckEvent;
use quorate_core::base::damage::DamagedValue;
use quorate_core::base::disk::Op;
use quorate_core::base::note::{Note, RestartCause};
use quorate_core::base::repair::RepairEvent;
use quorate_core::interface::{Input, Output, PanicCause, View};
use quorate_core::node::panic_restart::{PanicRemedy, confirms_load};
use quorate_core::peer::members::{CONFIRMED_BY_QUORUM, CONFIRMED_HEADER};
use quorate_core::peer::records::RECORDS_PATH;
use quorate_core::peer::transfer::FILE_PREFIX;
use quorate_core::raft::{Body, Message};
use quorate_core::state::v3::keyspace::remap::first_damaged_value;
use quorate_core::storage::disk_state::IDENTITY;
use quorate_core::tools::salvage::DirHealth;

use super::interface::{Hosts, WorldParts};
use super::{DataLoss, damage, data, successors};
use crate::environment::disk::FileKind;
use crate::environment::disk::NO_SPACE;
use crate::environment::disk::damage::Damage;
use crate::oracles::salvage::{self, Promises};
use crate::report::excuses::Excuse;
use crate::report::{Subject, Violation};

const NAME: &str = "repair";

/// How many intact directories a run verifies, and how many directories it salvages. Each costs about
/// as much as a start.
const MAX_INTACT_VERIFIED: u64 = 6;
const MAX_SALVAGES: u64 = 6;

/// What the current process of a host has to repair, and what it has done about that.
#[derive(Debug, Default)]
pub(super) struct RepairWatch {
    /// Whether the process has begun to use its directory.
    has_started: bool,
    /// Whether `verify` has found the directory unusable, until a repair or a fault changes that.
    is_unusable: bool,
    /// The indexes of the snapshots that leaders have sent. The note of an installation may come too late.
    offered_snapshots: BTreeSet<u64>,
    has_loaded: bool,
    /// Whether the start waits for its peers to repair it.
    pub(super) awaits_peers: bool,
    /// Whether a peer has told the process that a quorum runs.
    has_seen_quorum: bool,
    /// Whether a running peer has reported its log to the process.
    has_seen_log: bool,
    /// How many scans have found damaged values since the process last asked a peer for records.
    idle_scans: u64,
    /// Whether bytes have changed that the process may have verified already.
    has_hidden_damage: bool,
    /// Whether the process has lost a log file, which may have been the one that it writes.
    pub(super) has_lost_log: bool,
    /// Whether the next task of the process panics.
    pub(super) has_bug_in_next_task: bool,
}

impl RepairWatch {
    pub(super) const fn on_damage(&mut self, damage: Damage, is_running: bool) {
        self.on_misread();
        match damage {
            Damage::Loss(loss) => {
                self.has_lost_log |= is_running && matches!(loss.file, FileKind::Log);
            }
            Damage::Rot(_) | Damage::Values(_) => self.has_hidden_damage = true,
        }
    }

    /// Records that the start may read something else than `verify` has.
    pub(super) const fn on_misread(&mut self) {
        self.is_unusable = false;
    }

    pub(super) fn on_input(&mut self, input: &Input) {
        if let Input::Http { result: Ok(response), .. } = input {
            self.has_seen_quorum |= response.header(CONFIRMED_HEADER) == Some(CONFIRMED_BY_QUORUM);
            self.has_seen_log |=
                response.status == 200 && response.header("x-quorate-log").is_some();
        }
        if let Input::Peer { message: Message { body: Body::Snapshot(snapshot), .. }, .. } = input {
            self.offered_snapshots.insert(snapshot.last.index);
        }
        if let Input::Computed { result, .. } = input {
            self.idle_scans += u64::from(result.has_damaged_values());
        }
    }
}

/// Whether a task of the process on a host panics, as if it had a bug.
pub(crate) fn take_task_bug(world: &mut impl Hosts, host: usize) -> bool {
    let WorldParts { host_states, stats, in_liveness, .. } = world.parts();
    let panics = std::mem::take(&mut host_states[host].repair.has_bug_in_next_task) && !in_liveness;
    stats.task_panics += u64::from(panics);
    panics
}

/// Checks that a process whose event loop has met a damaged value decides to restart. A start verifies
/// its files before it reads a value, so it has no reason to exit instead.
pub(crate) fn on_loop_panic(world: &mut impl Hosts, host: usize, value: DamagedValue) {
    let WorldParts { host_states, stats, .. } = world.parts();
    match PanicRemedy::of(&PanicCause::Damage(value), host_states[host].repair.has_loaded) {
        PanicRemedy::Restart(_) => stats.loop_restarts += 1,
        remedy => world.check(violation(host, format!("does not restart: {remedy:?}"))),
    }
}

pub(super) fn on_output(world: &mut impl Hosts, host: usize, output: &Output) {
    world.parts().host_states[host].repair.has_loaded |= confirms_load(output);
    let verdict = match output {
        Output::Disk(Op::Lock { .. }) => on_lock(world, host),
        Output::Http { request, .. } => {
            if request.url.ends_with("?state") {
                world.files(host).record_copied_state();
            }
            let state = &mut world.parts().host_states[host];
            state.has_downloaded |= request.url.contains(FILE_PREFIX);
            if request.url.contains(RECORDS_PATH) {
                state.repair.idle_scans = 0;
            }
            Ok(())
        }
        Output::Compute { .. } => check_fetches(world, host),
        Output::Publish(view) => check_members(world, host, view),
        Output::Note(Note::CorruptionCheck(CheckEvent::Repair(event))) => {
            check_cause(world, host, event).and_then(|()| on_event(world, host, event))
        }
        Output::Note(Note::Applied { last, .. }) => {
            let is_ready = world.view(host).is_some_and(|view| view.ready);
            let state = &mut world.parts().host_states[host];
            let is_snapshot = state.repair.offered_snapshots.contains(&last.index);
            state.applied.on_apply(last.index, is_snapshot, is_ready);
            Ok(())
        }
        Output::Note(Note::BootDecided { restart: true, .. }) => on_loaded(world, host),
        Output::Note(Note::Restart(RestartCause::LargeSnapshot(_))) => Ok(()),
        Output::Note(Note::Restart(cause)) => {
            check_cause(world, host, cause).and_then(|()| on_restart(world, host))
        }
        _ => Ok(()),
    };
    world.check(verdict);
}

fn violation(host: usize, detail: impl Into<String>) -> Result<(), Violation> {
    let detail = detail.into();
    let file = Subject::file_in(&detail);
    Err(Violation::safety(NAME, host, detail).about(file))
}

/// Checks that a member keeps asking its peers for damaged values. One scan ends a round of calls, and
/// the next one begins another.
fn check_fetches(world: &mut impl Hosts, host: usize) -> Result<(), Violation> {
    if world.parts().host_states[host].repair.idle_scans > 2
        && world.view(host).is_some_and(|view| view.cluster.members.len() > 1)
    {
        return violation(host, "keeps finding damaged values, but asks no peer for them");
    }
    Ok(())
}

/// Checks that a member that has discarded its log still knows its cluster, which must restore it.
fn check_members(world: &mut impl Hosts, host: usize, view: &View) -> Result<(), Violation> {
    let state = &world.parts().host_states[host];
    let is_known =
        |id| view.cluster.members.contains_key(&id) || view.cluster.removed.contains(&id);
    if state.was_reset && view.formed && view.member.is_some_and(|id| !is_known(id)) {
        return violation(host, "has discarded its log, and no longer knows the members");
    }
    Ok(())
}

/// Runs `verify` and `salvage` on the directory, as the previous process has left it.
fn on_lock(world: &mut impl Hosts, host: usize) -> Result<(), Violation> {
    let has_damage = world.files(host).was_damaged();
    let may_have_bad_downloads = may_have_bad_downloads(world);
    let WorldParts { options, host_states, oracles, stats, .. } = world.parts();
    let configs = oracles.committed_log().configurations();
    let is_own = !host_states.is_swapped(host) && !host_states[host].was_removed(configs);
    let state = &mut host_states[host];
    if std::mem::replace(&mut state.repair.has_started, true)
        || options.verifies == 0
        || !(is_own && state.formed && state.permanent_loss != Some(DataLoss::Wiped))
        || !has_damage && stats.verified >= MAX_INTACT_VERIFIED
    {
        return Ok(());
    }
    // A reset that was interrupted leaves only a part of the files.
    let is_whole = !state.data_lost;
    // The first index follows a directory that is swapped. An older copy has neither.
    let applied = oracles.committed_log().max_applied(host).min(state.applied.durable);
    let applied = if is_whole && stats.restored == 0 { applied } else { 0 };
    let may_salvage = stats.salvages < MAX_SALVAGES;
    let is_due = stats.verified.is_multiple_of(3);
    let files = world.files(host);
    // A restart applies a first write that was never synced, and a power loss may then take it.
    let applied = if !has_damage && files.has_no_writes() { 0 } else { applied };
    let promises = Promises { is_whole, applied, may_have_bad_downloads };
    let (found, health) = salvage::verify(host, files, promises)?;
    let salvages = may_salvage && (is_due || health != DirHealth::Intact);
    let salvaged = if salvages { salvage::run(host, &found, health, promises)? } else { None };
    let is_unusable =
        health == DirHealth::Unusable && !files.will_misread() && !salvage::awaits_restore(files);
    let WorldParts { host_states, oracles, stats, .. } = world.parts();
    host_states[host].repair.is_unusable = is_unusable;
    stats.verified += 1;
    stats.verified_degraded += u64::from(health == DirHealth::Degraded);
    stats.verified_unusable += u64::from(health == DirHealth::Unusable);
    stats.salvages += u64::from(salvages);
    salvaged.map_or(Ok(()), |salvaged| oracles.on_salvage(salvaged))
}

/// Whether a follower may have received a damaged file, which it stores before it verifies it.
fn may_have_bad_downloads(world: &mut impl Hosts) -> bool {
    let mut hosts = 0..world.parts().host_states.count();
    world.parts().stats.transfers > 0
        && hosts.any(|host| world.files(host).was_damaged() || world.files(host).misreads() > 0)
}

/// Checks that a fault of this directory explains a step of a repair.
fn check_cause(
    world: &mut impl Hosts,
    host: usize,
    step: &dyn std::fmt::Debug,
) -> Result<(), Violation> {
    let files = world.files(host);
    let has_fault = files.was_damaged() || files.misreads() > 0;
    let WorldParts { host_states, stats, .. } = world.parts();
    let may_have_download = host_states[host].has_downloaded || stats.swapped > 0;
    let is_download = may_have_download
        && salvage::names_download(&format!("{step:?}"))
        && may_have_bad_downloads(world);
    if has_fault {
        return Ok(());
    }
    if is_download
        || world.parts().stats.directories_lost > 0
        || successors::has_partly_moved_log(world, host)
    {
        world.parts().stats.excuse(Excuse::IndirectDamage);
        return Ok(());
    }
    Err(Violation::safety("false_alarms", host, format!("no file was damaged, but: {step:?}")))
}

fn on_event(world: &mut impl Hosts, host: usize, event: &RepairEvent) -> Result<(), Violation> {
    let files = world.files(host);
    // A member gives up the damaged end of its log, or its identity, without asking.
    let is_partial = !files.lacks_last_log() && files.has_corrupt(FileKind::Log)
        || files.has_corrupt(FileKind::Identity)
        || files.peek(IDENTITY).is_none();
    let has_log = !files.lacks_last_log();
    let watch = &mut world.parts().host_states[host].repair;
    // Before its start has decided, a member logs the other events only if it needs its peers.
    if matches!(event, RepairEvent::Damaged { .. } | RepairEvent::Repaired { .. }) {
        return Ok(());
    }
    // A start that rewrites a file waits for space. The verdict still holds once there is some.
    if matches!(event, RepairEvent::Waiting { cause } if cause.ends_with(NO_SPACE)) {
        return Ok(());
    }
    watch.awaits_peers |= matches!(event, RepairEvent::Waiting { .. });
    watch.is_unusable = false;
    if matches!(event, RepairEvent::Reset { .. }) {
        let has_evidence = is_partial || watch.has_seen_quorum || has_log && watch.has_seen_log;
        world.parts().host_states[host].was_reset = true;
        if !has_evidence {
            return violation(
                host,
                "discards its log, although no peer has shown that it has the data",
            );
        }
    }
    Ok(())
}

fn on_loaded(world: &mut impl Hosts, host: usize) -> Result<(), Violation> {
    world.files(host).forget_missing_logs();
    let watch = &mut world.parts().host_states[host].repair;
    watch.awaits_peers = false;
    if watch.is_unusable {
        return violation(host, "verify has found Unusable, but the member starts alone");
    }
    Ok(())
}

fn on_restart(world: &mut impl Hosts, host: usize) -> Result<(), Violation> {
    let WorldParts { host_states, stats, .. } = world.parts();
    if !host_states[host].repair.has_seen_quorum {
        return violation(host, "gives up its memory, although no quorum has confirmed it");
    }
    stats.restarts_for_peers += 1;
    Ok(())
}

/// Describes what a member must still repair, although it has converged and reports no problem.
pub(super) fn unrepaired(world: &mut impl Hosts, host: usize) -> Option<String> {
    let view = world.view(host)?;
    let is_migrating = view.store.is_migrating() || view.cluster.nonce.is_none();
    if !is_migrating && view.cluster.members.len() > 1 && !damage::has_current_roster(world, host) {
        return Some(format!("the roster of n{host} lacks the current members"));
    }
    let is_lost = world.parts().host_states[host].has_permanent_loss();
    let scrubs = world.parts().options.corrupt_check_ms > 0;
    let files = world.files(host);
    if files.lacks_end_marker() {
        return Some(format!("n{host} has not recorded the end of its log"));
    }
    if is_lost || !files.was_damaged() {
        return None;
    }
    if let Some(file) = files.needed_damaged_file(scrubs).or_else(|| files.missing_log().cloned()) {
        // Without corruption checks, the scrubber reads the files only once an hour. A start does too.
        if !scrubs && world.parts().host_states[host].repair.has_hidden_damage {
            world.parts().stats.restarts_for_damage += 1;
            data::restart(world, host, 0);
        }
        return Some(format!("n{host} has not repaired {file}"));
    }
    // A client reads every value.
    let value = first_damaged_value(&view.keys)?;
    world.report_damage(host, value);
    Some(format!("n{host} has not repaired this: {value}"))
}
