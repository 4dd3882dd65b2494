//! The `releases` oracle: while a member runs an older release, no leader raises the cluster version
//! above that release. Once all members are upgraded, the version follows, and v3 is enabled.
//!
//! The first member only reports the older release, so its own decisions as a leader do not count.

use std::sync::Arc;

use quorate_core::base::id::MemberId;
use quorate_core::interface::View;
use quorate_core::state::cluster::record::VERSION_KEY;
use quorate_core::state::cluster::version::{Version, VersionProfile};
use quorate_core::state::entry::request::EntryRequest;
use quorate_core::state::v2::store::Verb;

use super::Violation;
use super::proposals::LogCursor;
use crate::environment::machine::Machine;
use crate::environment::members::initial_id;
use crate::options::Options;

const NAME: &str = "releases";

const OLD_RELEASE: Version = Version::new(3, 3, 25);

#[derive(Debug, Default)]
pub(crate) struct Releases {
    /// The member with the older release, and the true time of its upgrade.
    old: Option<(MemberId, u64)>,
    processes: Vec<Process>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Process {
    cursor: LogCursor,
    /// Whether the old member is a peer of this one.
    has_old_peer: bool,
}

impl Releases {
    pub(super) fn new(options: &Options) -> Self {
        let upgrade = options.old_release_ms * 1_000_000;
        let old = (upgrade > 0).then(|| (initial_id(options, 0), upgrade));
        Self { old, processes: vec![Process::default(); options.hosts()] }
    }

    /// Whether the run has a member with an older release.
    pub(super) const fn has_old_member(&self) -> bool {
        self.old.is_some()
    }

    /// The view as peers see it at the true time `now`.
    pub(crate) fn as_reported(&self, node: usize, mut view: Arc<View>, now: u64) -> Arc<View> {
        // A process that is still booting may be about to run as the old member.
        let is_old = |old| node == 0 || view.member.is_none_or(|member| member == old);
        if self.old.is_some_and(|(old, until)| now < until && is_old(old)) {
            Arc::make_mut(&mut view).personality.server = OLD_RELEASE;
        }
        view
    }

    /// Ends the pretence in a view that has outlasted the upgrade, because its member is idle.
    pub(crate) fn upgrade(&self, view: &mut Arc<View>, now: u64) {
        if self.old.is_some_and(|(_, until)| now >= until) && view.personality.server == OLD_RELEASE
        {
            Arc::make_mut(view).personality.server = VersionProfile::V3_4.server;
        }
    }

    pub(super) fn on_start(&mut self, node: usize) {
        if let Some(process) = self.processes.get_mut(node) {
            *process = Process::default();
        }
    }

    pub(super) fn on_publish(&mut self, node: usize, view: &View) {
        let Some((old, _)) = self.old else { return };
        let process = &mut self.processes[node];
        process.has_old_peer = view.member != Some(old) && view.cluster.members.contains_key(&old);
    }

    /// Checks what a member has proposed in a loop iteration.
    ///
    /// # Errors
    /// If the old member could not apply an entry.
    pub(super) fn on_loop_iteration<M: Machine>(
        &mut self,
        node: usize,
        machine: &M,
        now: u64,
    ) -> Result<(), Violation> {
        if self.old.is_none_or(|(_, until)| now >= until) {
            return Ok(());
        }
        let Process { cursor, has_old_peer } = &mut self.processes[node];
        for request in cursor.take_appended(machine) {
            let EntryRequest::V2(command) = request else { continue };
            let version = || str::from_utf8(&command.value).ok().and_then(Version::parse);
            let sets_version = command.verb == Verb::Put && command.path == VERSION_KEY;
            let is_too_new = sets_version && version() > Some(OLD_RELEASE.without_patch());
            if is_too_new && *has_old_peer {
                let detail = format!("proposes {command:?}, although a peer runs {OLD_RELEASE}");
                return Err(Violation::safety(NAME, node, detail));
            }
        }
        Ok(())
    }

    /// Describes an upgrade that is missing in `view`, if the `healthy` members are all members.
    pub(crate) fn missing_upgrade(&self, view: &View, healthy: usize) -> Option<String> {
        self.old.filter(|_| view.cluster.members.len() == healthy)?;
        let version = view.cluster.version.as_deref().and_then(Version::parse);
        let is_done = view.has_v3 && version == Some(VersionProfile::V3_4.cluster);
        (!is_done).then(|| {
            format!("all members are upgraded; the version is {version:?}, v3 is {}", view.has_v3)
        })
    }
}
