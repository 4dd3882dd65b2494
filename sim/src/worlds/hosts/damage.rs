//! Lasting damage to the files and the mapped values of members, running or not.
//!
//! Damage is injected only if the cluster can repair it, by one of two rules:
//!
//! - Any file of a member may be damaged if the other members are a quorum with intact data. They
//!   can restore everything.
//! - Files may be damaged on any number of members, as long as each record and entry keeps a copy.
//!   Such damage is *shared*: its repair needs all members, so none is removed or wiped meanwhile.
//!
//! A damaged member counts in no quorum of later faults until its files are intact again.
//! [`super::repairs`] checks the repair.

use std::collections::BTreeSet;

use quorate_core::base::id::MemberId;
use quorate_core::base::member::Member;
use quorate_core::state::cluster::json;
use quorate_core::state::v3::keyspace::remap::first_damaged_value;

use super::interface::{Hosts, WorldParts};
use super::{DataLoss, HostState, HostStates, data};
use crate::environment::disk::damage::Damage;
use crate::environment::disk::log_damage::EntryId;
use crate::environment::disk::loss::FileLoss;
use crate::environment::disk::segments::{RecordId, SegmentChange};
use crate::environment::disk::{FileKind, FileSystem, Rot};
use crate::environment::mapped;
use crate::environment::members::has_host_name;
use crate::oracles::configurations::ConfigHistory;
use crate::scenario::plan::Fault;

const ROSTER: &str = "quorate/roster";

/// How much longer the liveness phase may take for a repair. A leader pauses its corruption checks
/// for 20 times the duration of its last hash, which may have waited for a damaged value.
const REPAIR_TIME_MS: u64 = 1_300_000;

/// The damage of one member that has not been repaired yet.
#[derive(Clone, Debug, Default)]
pub(super) struct Unrepaired {
    /// The records that the member has lost; `None` if they are not known.
    records: Option<BTreeSet<RecordId>>,
    /// The last record that it had saved before the damage.
    last_saved: Option<RecordId>,
    /// The entries that its log has lost.
    entries: BTreeSet<EntryId>,
}

/// Damages a member, if the cluster can repair that.
pub(super) fn inject(world: &mut impl Hosts, host: usize, damage: Damage) {
    if !can_hit(world, host, damage) {
        return;
    }
    let is_spare = world.may_lose_data(host);
    let last_saved = last_saved(world, host);
    let intact =
        |files: &FileSystem| (damage.file() == FileKind::Log).then(|| files.intact_entries());
    let before = intact(world.files(host)).unwrap_or_default();
    let (is_hit, records) = match damage {
        _ if damage.file() == FileKind::Segment => {
            // Later records may have no copy in a segment, so they would prevent shared damage.
            let until = (!damage.hits_all_values()).then(|| last_saved_by_all(world));
            let changes = world.files(host).segment_changes(damage, until);

            let lost = changes.iter().map(SegmentChange::lost_records);
            let records = lost.collect::<Option<Vec<_>>>();
            let records = records.map(|records| BTreeSet::from_iter(records.into_iter().flatten()));
            let may_share = |records| may_share(world, host, damage, records);
            let is_allowed =
                !changes.is_empty() && (is_spare || records.as_ref().is_some_and(may_share));
            (is_allowed && change_segments(world, host, damage, &changes), records)
        }
        Damage::Rot(rot) => (corrupt(world, host, &rot, is_spare), None),
        Damage::Loss(loss) => (is_spare && world.files(host).take_files(loss), None),
        Damage::Values(_) => unreachable!("values are in segments"),
    };
    if is_hit {
        let entries = &before - &intact(world.files(host)).unwrap_or_default();
        record(world, host, damage, Unrepaired { records, last_saved, entries }, is_spare);
    }
}

/// Deletes all files of one kind, whether or not the cluster can spare the member. Returns whether
/// there were any.
pub(crate) fn delete_files(world: &mut impl Hosts, host: usize, file: FileKind) -> bool {
    let loss = FileLoss { file, age: None, kept_ppm: None };
    let (last_saved, before) = (last_saved(world, host), world.files(host).intact_entries());
    let is_hit = world.files(host).take_files(loss);
    if is_hit {
        let entries = &before - &world.files(host).intact_entries();
        let unrepaired = Unrepaired { records: None, last_saved, entries };
        record(world, host, Damage::Loss(loss), unrepaired, true);
    }
    is_hit
}

/// Damages a file other than a segment, if the cluster can repair that. Returns whether it has.
fn corrupt(world: &mut impl Hosts, host: usize, rot: &Rot, is_spare: bool) -> bool {
    let change = (rot.file == FileKind::Log).then(|| world.files(host).log_change(rot)).flatten();
    if let Some(offset) = change.as_ref().and_then(|it| it.torn_from) {
        // The one loss that a member cannot notice by itself. It is then like an older copy.
        if !world.is_running(host)
            && !world.files(host).has_damage()
            && data::may_roll_back(world, host)
        {
            let mut files = world.files(host).durable_copy();
            files.zero_log_from(offset);
            let has_no_writes = files.has_no_writes();
            let has_no_entries = files.intact_entries().is_empty();
            data::roll_back(world, host, files, 0);
            if has_no_writes {
                let WorldParts { host_states, oracles, .. } = world.parts();
                oracles.on_blank_log(host);
                // Its first start is refused if a peer lists it as started.
                if host_states[host].published {
                    host_states[host].permanent_loss.get_or_insert(DataLoss::Corrupted);
                }
            } else if has_no_entries && !has_current_roster(world, host) {
                // A snapshot beside an empty log reveals the loss, and the member has no peers to ask.
                world.parts().host_states[host].permanent_loss.get_or_insert(DataLoss::Corrupted);
            }
        }
        return false;
    }
    let lost = change.map(|it| it.lost).unwrap_or_default();
    let is_shared =
        !is_spare && rot.file != FileKind::Roster && may_share_file(world, host, rot.file, &lost);
    let is_hit = (is_spare || is_shared) && world.files(host).corrupt(rot);
    world.parts().stats.shared_log_damage +=
        u64::from(is_hit && is_shared && rot.file == FileKind::Log);
    is_hit
}

/// Whether all data keeps a copy if a member loses a file of this kind, or these entries of its log.
fn may_share_file(
    world: &mut impl Hosts,
    host: usize,
    kind: FileKind,
    lost: &BTreeSet<EntryId>,
) -> bool {
    let Some(voters) = settled_voters(world).filter(|it| it.len() > 1 && it.contains(&host)) else {
        return false;
    };
    // A member may discard its files while the others run, so its copy alone is then not enough.
    let needed = if voters.iter().any(|voter| world.is_running(*voter)) { 2 } else { 1 };
    let (mut logs, mut has_other_state, mut has_checkpoints) =
        (Vec::new(), false, kind != FileKind::Snapshot);
    // While a quorum was intact, a member may have lost the only copy of an entry.
    let mut lost_before = BTreeSet::<EntryId>::new();
    for voter in voters {
        lost_before
            .extend(world.parts().host_states[voter].unrepaired.iter().flat_map(|it| &it.entries));
        let files = world.files(voter);
        if files.is_unlinked()
            || files.can_undo_loss()
            || files.lacks_last_log()
            || files.missing_log().is_some()
        {
            return false;
        }
        has_checkpoints &= files.has_intact_checkpoints();
        if voter != host {
            has_other_state |= !files.has_damage();
            logs.push(files.intact_entries());
        }
    }
    let has_copy = |entry| logs.iter().filter(|log| log.contains(entry)).count() >= needed;
    // A member without its snapshots needs a whole state, and the log from there on.
    let has_state = has_checkpoints || has_other_state && are_caught_up(world);
    let own = world.files(host).intact_entries();
    let has_any_copy = |entry| logs.iter().chain([&own]).any(|log| log.contains(entry));
    has_state && lost.iter().all(has_copy) && lost_before.iter().all(has_any_copy)
}

/// Whether a crash has interrupted a reset during the repair of shared damage, and no quorum of the others
/// is left to continue it. A member without any log takes no part in the comparison of the logs.
pub(super) fn reset_lacks_quorum(world: &mut impl Hosts) -> bool {
    let WorldParts { host_states, .. } = world.parts();
    let members = host_states.member_hosts();
    let lost = Vec::from_iter(members.iter().copied().filter(|it| host_states[*it].data_lost));
    host_states.shares_damage
        && lost.len() * 2 >= members.len()
        && lost.into_iter().any(|host| world.files(host).lacks_last_log())
}

/// Whether each member has applied all that is committed.
fn are_caught_up(world: &mut impl Hosts) -> bool {
    let WorldParts { host_states, oracles, .. } = world.parts();
    let log = oracles.committed_log();
    host_states.member_hosts().into_iter().all(|host| log.max_applied(host) == log.last_index())
}

/// The last record that the segments of a host are known to cover.
fn last_saved(world: &mut impl Hosts, host: usize) -> Option<RecordId> {
    let earlier = world.parts().host_states[host].unrepaired.as_ref().and_then(|it| it.last_saved);
    earlier.max(world.files(host).last_saved_record())
}

fn last_saved_by_all(world: &mut impl Hosts) -> RecordId {
    let hosts = 0..world.parts().host_states.count();
    hosts.filter_map(|host| last_saved(world, host)).min().unwrap_or_default()
}

/// Whether the member is in a state in which the damage has a defined effect.
fn can_hit(world: &mut impl Hosts, host: usize, damage: Damage) -> bool {
    let is_booting = world.is_running(host) && world.view(host).is_none_or(|view| !view.ready);
    let files = world.files(host);
    // The operator is about to put other files in their place.
    let is_away = files.is_unlinked() || files.can_undo_loss();
    match damage {
        // A start that loses a file between its listing and its read cannot tell what has happened.
        Damage::Loss(_) => !is_away && !is_booting,
        // These files are the only evidence of some losses, and of a flag that is left over.
        Damage::Rot(Rot { file: FileKind::Advisory, .. }) => {
            !is_away && !world.parts().options.needs_advisory_files()
        }
        Damage::Rot(_) | Damage::Values(_) => !is_away,
    }
}

/// Changes the files, and what the running process has mapped. Returns whether anything changes.
fn change_segments(
    world: &mut impl Hosts,
    host: usize,
    damage: Damage,
    changes: &[SegmentChange],
) -> bool {
    // The OS need not read a page again. In the other runs, it never does.
    let view = if world.parts().options.damaged_files > 0 { world.view(host) } else { None };
    let mut values = 0;
    for change in changes {
        if let (Some(view), Some((id, file))) = (&view, change.mapping()) {
            values += mapped::remap(&view.keys, id, &file) as u64;
        }
        if !damage.is_only_mapped() {
            world.files(host).change_segment(change);
        }
    }
    if values > 0 {
        world.files(host).record_damaged_mapping();
        world.parts().stats.values_damaged += values;
        // Otherwise only the few requests that read an old value would meet the damage among faults.
        if (damage.hits_all_values() || world.random_index(2) == 0)
            && let Some(value) = view.and_then(|view| first_damaged_value(&view.keys))
        {
            world.report_damage(host, value);
        }
    }
    values > 0 || !damage.is_only_mapped() && !changes.is_empty()
}

fn record(world: &mut impl Hosts, host: usize, damage: Damage, new: Unrepaired, is_spare: bool) {
    // The manual lists this as a reason to replace the member.
    let is_only_roster =
        damage.file() == FileKind::Roster && !world.parts().host_states[host].needs_peers();
    let is_final = !is_only_roster && !has_current_roster(world, host);
    let is_running = world.is_running(host);
    let is_log_loss = matches!(damage, Damage::Loss(loss) if loss.file == FileKind::Log);
    let leaves_no_trace = is_log_loss && world.files(host).has_no_end_marker();
    let WorldParts { host_states, oracles, stats, .. } = world.parts();
    if leaves_no_trace {
        oracles.on_traceless_loss(host);
    }
    host_states.shares_damage |= !is_spare;
    stats.shared_damage += u64::from(!is_spare);
    stats.rotten += u64::from(!damage.is_only_mapped());
    let state = &mut host_states[host];
    if is_final && !damage.is_only_mapped() {
        state.permanent_loss.get_or_insert(DataLoss::Corrupted);
    }
    let entries = state.unrepaired.iter().fold(new.entries, |all, it| &all | &it.entries);
    let earlier = state.unrepaired.take().map_or_else(|| Some(BTreeSet::new()), |it| it.records);
    let records = earlier.zip(new.records).map(|(earlier, new)| &earlier | &new);
    state.unrepaired = Some(Unrepaired { records, entries, ..new });
    state.repair.on_damage(damage, is_running);
    if is_running && is_log_loss {
        oracles.lost_directories.on_log_loss(host);
    }
    world.on_corruption(host);
}

/// Whether each record keeps a copy if a member loses these too, and all members can use the copies.
fn may_share(
    world: &mut impl Hosts,
    host: usize,
    damage: Damage,
    records: &BTreeSet<RecordId>,
) -> bool {
    let Some(voters) = settled_voters(world).filter(|voters| voters.contains(&host)) else {
        return false;
    };
    // Other segments are so large that a member may lack the memory to rebuild them.
    if world.parts().options.log_bytes == 0 {
        return false;
    }
    let mut members = Vec::new();
    for &voter in &voters {
        let known = world.parts().host_states[voter].unrepaired.clone();
        let files = world.files(voter);
        let is_away = files.is_unlinked() || files.can_undo_loss();
        let lost = match known {
            _ if is_away || files.has_damage_beyond_segments() => None,
            Some(known) => known.records,
            None => (!files.has_damage()).then(BTreeSet::new),
        };
        let Some(mut lost) = lost else { return false };
        if voter == host {
            lost.extend(records);
        }
        members.push((lost, last_saved(world, voter)));
    }
    // A member that gets no copy reads its own file again.
    if damage.is_only_mapped() && voters.iter().all(|it| !world.files(*it).has_damage()) {
        return true;
    }
    // A damaged member may discard its files once the others run, so its copy alone is not enough.
    let has_copy = |record: &RecordId| {
        let holders = members.iter().filter(|(lost, last)| {
            !lost.contains(record) && last.is_some_and(|last| *record <= last)
        });
        holders.map(|(lost, _)| if lost.is_empty() { 2 } else { 1 }).sum::<usize>() >= 2
    };
    members.iter().flat_map(|(lost, _)| lost).all(has_copy)
}

/// The hosts of all members, if each is a voter with its own data, and no change can be pending.
fn settled_voters(world: &mut impl Hosts) -> Option<Vec<usize>> {
    let WorldParts { options, host_states, oracles, .. } = world.parts();
    let configs = oracles.committed_log().configurations();
    let config = configs.latest()?;
    let is_present = |state: &HostState| state.has_member() && !state.was_removed(configs);
    let hosts = Vec::from_iter((0..host_states.count()).filter(|it| is_present(&host_states[*it])));
    let is_settled = |state: &HostState| {
        state.assigned.is_some_and(|id| config.voters.contains(&id))
            && state.published
            && state.has_correct_url()
            && state.permanent_loss.is_none()
            && !(state.data_lost && !state.recovered
                || state.removal_requested
                || state.repair.has_lost_log)
    };

    let is_possible = options.damaged_files > 0
        && options.small_hosts == 0
        && (options.careless_changes == 0 || host_states.operations.is_empty())
        && !host_states.has_swapped()
        && hosts.len() == config.voters.len()
        && hosts.iter().all(|host| is_settled(&host_states[*host]));
    (is_possible && hosts.iter().all(|host| has_current_roster(world, *host))).then_some(hosts)
}

/// The members that a host asks for help if it cannot start.
pub(super) fn roster(files: &FileSystem) -> Vec<Member> {
    let decode = || {
        let file = files.peek(ROSTER).filter(|_| !files.has_corrupt(FileKind::Roster))?;
        let start = file.windows(2).position(|bytes| bytes == b"{\"")?;
        let roster = serde_json::Deserializer::from_slice(&file[start..]).into_iter().next();
        let roster: serde_json::Value = roster?.ok()?;
        json::decode_members(roster["members"].as_str()?.as_bytes()).ok()
    };
    decode().unwrap_or_default()
}

/// Whether the roster of a host has the members of the committed log.
pub(super) fn has_current_roster(world: &mut impl Hosts, host: usize) -> bool {
    let listed: BTreeSet<MemberId> = roster(world.files(host)).iter().map(|it| it.id).collect();
    let config = world.parts().oracles.committed_log().configurations().latest();
    config.is_some_and(|config| listed == &config.voters | &config.learners)
}

/// Lets the members whose damage is gone count in quorums again.
pub(super) fn forget_repaired(world: &mut impl Hosts) {
    for host in 0..world.parts().host_states.count() {
        let is_running = world.is_running(host);
        let state = &world.parts().host_states[host];
        // A process without its log file takes no part, even if the next one would not need that.
        if state.unrepaired.is_none()
            || is_running && state.repair.has_lost_log
            || world.files(host).has_damage()
            || world.view(host).is_some_and(|view| first_damaged_value(&view.keys).is_some())
        {
            continue;
        }
        let WorldParts { host_states, stats, .. } = world.parts();
        host_states[host].unrepaired = None;
        stats.members_repaired += u64::from(host_states[host].permanent_loss.is_none());
    }
    let WorldParts { host_states, oracles, .. } = world.parts();
    host_states.shares_damage = host_states.shares_damage
        && host_states.all.iter().any(HostState::needs_peers)
        && !host_states.has_intact_quorum(oracles);
}

impl HostStates {
    /// Whether a fault could take away the last copy of a record, or the way to it.
    pub(super) const fn endangers_copies(&self, fault: &Fault) -> bool {
        self.shares_damage
            && matches!(
                fault,
                Fault::Change { .. }
                    | Fault::Scale { .. }
                    | Fault::Twin { .. }
                    | Fault::Stranger { .. }
                    | Fault::Wipe { .. }
                    | Fault::Swap { .. }
                    | Fault::LoseFiles { .. }
            )
    }

    /// Counts the damaged members as lost, because the quorum that could repair them is gone.
    pub(super) fn give_up_repairs(&mut self) {
        self.shares_damage = false;
        for state in self.all.iter_mut().filter(|state| state.unrepaired.is_some()) {
            state.permanent_loss.get_or_insert(DataLoss::Corrupted);
        }
    }

    /// The time that the liveness phase gets for repairs, in addition to its own.
    pub(super) const fn repair_time_ms(&self) -> u64 {
        if self.awaits_repair { REPAIR_TIME_MS } else { 0 }
    }
}

/// Decides which damaged members must be repaired, now that the faults end.
pub(super) fn end_faults(world: &mut impl Hosts) {
    forget_repaired(world);
    for host in 0..world.parts().host_states.count() {
        let (roster, has_damage) = (roster(world.files(host)), world.files(host).has_damage());
        let may_be_misled = world.is_running(host) && world.files(host).misreads() > 0;
        let WorldParts { host_states, oracles, stats, .. } = world.parts();
        // A start that has misread a file twice in a row cannot tell that from lasting damage.
        let state = &mut host_states[host];
        if may_be_misled && state.repair.awaits_peers && state.unrepaired.is_none() {
            state.unrepaired = Some(Unrepaired::default());
            stats.misled_starts += 1;
        }
        let (state, configs) = (&host_states[host], oracles.committed_log().configurations());
        if state.permanent_loss.is_some() || state.was_removed(configs) {
            continue;
        }
        if state.unrepaired.is_some()
            && !roster.is_empty()
            && !host_states.leads_to_peers(host, &roster, configs)
        {
            host_states[host].permanent_loss = Some(DataLoss::Corrupted);
            stats.outdated_rosters += 1;
        } else {
            host_states.awaits_repair |= has_damage || may_be_misled || state.unrepaired.is_some();
        }
    }
}

impl HostStates {
    /// Whether a roster still lets the member of a host find any quorum of the others. The membership
    /// may have changed while the member could not start.
    fn leads_to_peers(&self, host: usize, roster: &[Member], configs: &ConfigHistory) -> bool {
        let is_listed = |state: &HostState| {
            let listed = roster.iter().find(|member| state.assigned == Some(member.id));
            let mut urls = listed.into_iter().flat_map(|member| &member.peer_urls);
            urls.any(|url| state.is_addressable(has_host_name(url)))
        };
        let is_learner = |it: &Member| it.learner && self[host].assigned == Some(it.id);
        let is_voter = |state: &&HostState| state.assigned.is_some_and(|id| configs.is_voter(id));
        let unlisted = self.others(host).filter(is_voter).filter(|state| !is_listed(state)).count();
        // Any quorum of three or more voters has two members besides this one.
        self.shares_damage || unlisted <= 1 && (roster.len() > 2 || roster.iter().any(is_learner))
    }
}
