//! Scripts: runs whose faults wait for events instead of times, with hosts named by role.
//!
//! A script describes a situation, not one run. So it works for any seed, and survives changes of
//! timing in the core and the simulator. `docs/internals/simulation-scripts.md` describes the
//! language, and `lockstep/script.rs` executes it.

mod parse;
#[cfg(test)]
mod tests;

use std::path::{Path, PathBuf};
use std::{fs, io};

use crate::options::Options;
use crate::report::trigger::Trigger;
use crate::scenario::plan::AddUrl;

/// The oracle that fires if a step never happens, so that the script no longer reaches its
/// situation.
pub const STUCK: &str = "script";

/// The oracle that fires if the event of an `expect` step never happens.
pub const EXPECTATION: &str = "expectation";

/// The number of seeds, from 0 on, for which each regression must work.
pub const REGRESSION_SEEDS: u64 = 10;

/// A parsed script.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Script {
    /// The options of its runs.
    pub options: Options,
    /// The planted bugs that it finds, each with the oracle that fires.
    pub finds: Vec<(String, String)>,
    /// The names of the roles: first the initial members, then the spares.
    pub(crate) roles: Vec<String>,
    pub(crate) lines: Vec<Line>,
}

/// A position in [`Script::roles`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Role(pub(crate) usize);

/// A step, and its source.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Line {
    pub(crate) number: usize,
    pub(crate) text: String,
    pub(crate) step: Step,
}

/// One step. The next begins when it is complete.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// Waits until each host has fired the trigger. Otherwise the oracle fires.
    Wait { roles: Vec<Role>, trigger: Trigger, oracle: &'static str },
    /// Waits until the hosts have responded to the script, and have applied their leader's log.
    /// Without roles, these are all hosts on which a process runs.
    Settle(Vec<Role>),
    /// Waits for this many milliseconds.
    Sleep(u64),
    /// Completes at once.
    Act(Action),
}

/// A fault, its end, or a request. A fault lasts until a later step or the script ends it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Action {
    /// Does the same to each host.
    Each(HostAction, Vec<Role>),
    /// Cuts the links between two groups, in both directions.
    Cut(Vec<Role>, Vec<Role>),
    /// Keeps the Raft messages from one group to another from arriving.
    Hold(Vec<Role>, Vec<Role>),
    /// Delivers those messages at once, and ends the hold.
    Release(Vec<Role>, Vec<Role>),
    /// Restores all links.
    Heal,
    /// Swaps the data directories of two hosts.
    Swap(Role, Role),
    /// Gives both hosts their own directories back.
    SwapBack,
    /// Starts a process on a spare host, with the flags of a member.
    Twin { spare: Role, of: Role },
    /// Gives the later processes of a host the `-name` of another.
    Rename { role: Role, to: Role },
    /// Asks a member to add a new one, which does not start yet.
    Add { role: Role, via: Role, at: AddUrl, auto: bool },
    /// Asks a member to list one at its address. With `careless_changes`, its name then stops working.
    Move { role: Role, via: Role },
    /// Asks a member to remove one.
    Remove { role: Role, via: Role },
}

/// An action on one host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum HostAction {
    Kill,
    PowerOff,
    Start,
    Restart,
    Stop,
    Isolate,
    /// The disk completes no operation.
    Stall,
    /// The disk completes all waiting operations at once.
    Unstall,
    /// The disk becomes full.
    Fill,
    Free,
    /// The disk has this many free bytes, for the rest of the run.
    Limit(u64),
    /// Saves a copy of the data directory.
    Copy,
    /// Replaces the data directory with that copy.
    Restore,
    Wipe,
    DropOrigin,
    DropRoster,
    /// Deletes all log files, even if that costs the quorum.
    DeleteLog,
    /// The next read of the newest snapshot returns a flipped bit.
    Misread,
    /// The same for the next two reads of the identity file.
    MisreadIdentity,
    /// A bit of the identity file flips.
    DamageIdentity,
    /// The next sync fails, of a file whose path contains this text.
    FailSync(String),
    /// The wall clock jumps by this many milliseconds.
    Jump(i64),
    /// The leader is asked to transfer leadership to this host.
    Elect,
    /// The host gets concurrent writes of new v2 keys.
    Put(Writes),
    /// The host gets a steady stream of writes of new v3 keys.
    Load(Writes),
    /// The host is asked to delete this many of the oldest of those keys.
    Delete(u64),
    /// The host is asked to compact to its current revision.
    Compact,
    /// The host gets a quorum read.
    Get,
}

/// Concurrent writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Writes {
    pub(crate) count: u64,
    /// The length of each value.
    pub(crate) bytes: u64,
    pub(crate) ttl_s: Option<u64>,
}

/// The scripts in a folder, sorted by name.
///
/// # Errors
/// The folder cannot be listed.
pub fn script_files(folder: &Path) -> Result<Vec<PathBuf>, String> {
    let list = || fs::read_dir(folder)?.map(|entry| Ok(entry?.path())).collect();
    let paths: io::Result<Vec<PathBuf>> = list();
    let mut paths = paths.map_err(|error| format!("{}: {error}", folder.display()))?;
    paths.retain(|path| path.extension().is_some_and(|extension| extension == "script"));
    paths.sort();
    Ok(paths)
}

impl Script {
    /// Reads a script from a file.
    ///
    /// # Errors
    /// The file is unreadable or invalid.
    pub fn load(path: &Path) -> Result<Self, String> {
        let text = fs::read_to_string(path).map_err(|error| error.to_string());
        let script = text.and_then(|text| Self::parse(&text));
        script.map_err(|error| format!("{}: {error}", path.display()))
    }
}

/// The options that a script does not set: a quiet cluster without random faults. Its only client
/// waits for the liveness phase.
pub(super) fn default_options() -> Options {
    Options {
        liveness_ms: 40_000,
        heartbeat_ms: 100,
        election_ms: 1000,
        legacy_percent: 100,
        snapshot_count: 10_000,
        catch_up_entries: 1000,
        segment_bytes: 65_536,
        batch_us: 50,
        registers: 1,
        keys: 1,
        think_mean_ms: 50,
        client_timeout_ms: 2000,
        delay_min_us: 200,
        delay_mean_us: 1000,
        in_order: 1,
        disk_op_us: 20,
        disk_sync_us: 1000,
        ..Options::default()
    }
}
