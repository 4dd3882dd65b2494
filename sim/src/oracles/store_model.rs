//! The `store_model` oracle: the v2 store of each member, and each whole response, equal those of a
//! naive model that applies the committed log.
//!
//! A write must have its own entry, which was applied after the client sent it. A read must show the
//! store at the index that it reports; a quorum read also sees every entry that was applied before.

use quorate_core::interface::IndexStamp;
use quorate_core::raft::{Entry, EntryKind};
use quorate_core::state::cluster::Cluster;
use quorate_core::state::cluster::record::WriteEffect;
use quorate_core::state::entry::conf_change::ConfChange;
use quorate_core::state::entry::request::EntryRequest;
use quorate_core::state::v2::store::{
    Command, Expiry, Store, StoreError, StoreEvent, StoreImage, Verb,
};

use super::Violation;
use super::log_follower::{LogFollower, LoggedWrites};
use super::raise::RaiseFollower;
use crate::environment::machine::Machine;
use crate::environment::requests::{Outcome, V2Op};
use crate::models::store::StoreModel;
use crate::report::Subject;

const NAME: &str = "store_model";

/// The directory of the clients' keys.
const KEYS: &str = "/1";

type StoreResult = Result<StoreEvent, StoreError>;

#[derive(Debug)]
pub(super) struct StoreOracle {
    pub(super) log: LogFollower,
    model: StoreModel,
    raises: RaiseFollower,
    /// The core's own membership, with its records. It tells only how many indexes a membership
    /// change takes, which the model does not know.
    cluster: (Cluster, Store),
    /// For each entry: when it was first applied, and the store index after it.
    entries: Vec<(u64, u64)>,
    /// The changes that were not compared with a member's history yet.
    changes: Vec<StoreEvent>,
    writes: LoggedWrites<(Command, StoreResult)>,
}

impl StoreOracle {
    pub(super) fn new(members: usize) -> Self {
        Self {
            log: LogFollower::new(members),
            model: StoreModel::new(),
            raises: RaiseFollower::default(),
            cluster: Default::default(),
            entries: vec![(0, 0)],
            changes: Vec::new(),
            writes: LoggedWrites::new(),
        }
    }

    /// Checks a member that has applied the entries up to `index`, at the true time `now`.
    ///
    /// # Errors
    /// If its store differs from the model.
    pub(super) fn on_apply(
        &mut self,
        node: usize,
        index: u64,
        now: u64,
        machine: &impl Machine,
    ) -> Result<(), Violation> {
        while let Some(entry) = self.log.next_entry(index, machine) {
            self.apply(entry, now);
            self.entries.push((now, self.model.index));
        }
        match machine.image().filter(|_| self.log.can_compare(index, machine)) {
            Some(image) => (self.compare(node, index, image))
                .map_err(|detail| Violation::safety(NAME, node, detail).at(index)),
            None => Ok(()),
        }
    }

    fn apply(&mut self, entry: &Entry, now: u64) {
        if let Some(raise) = self.raises.on_entry(entry) {
            self.model.index = raise(self.model.index);
        }
        let (cluster, records) = &mut self.cluster;
        if entry.kind == EntryKind::ConfChange {
            let change = ConfChange::decode(entry.data.clone()).ok();
            let applied = change.and_then(|change| cluster.apply_change(&change, records).ok());
            self.model.index += applied.map_or(0, |applied| applied.writes.len() as u64);
            return;
        }
        let request = (!entry.data.is_empty()).then(|| EntryRequest::decode(&entry.data));
        let Some(Ok(EntryRequest::V2(command))) = request else { return };
        match command.verb {
            Verb::Quorate => drop(cluster.adopt_nonce(&command, records)),
            Verb::Get => {}
            Verb::Put if cluster.classify_write(&command.path) == WriteEffect::Stale => {}
            _ => {
                let (result, changes) = self.model.apply(&command);
                self.changes.extend(changes);
                if let Some(result) = result {
                    self.writes.push(now, (command, as_received(result)));
                }
            }
        }
    }

    fn compare(&mut self, node: usize, index: u64, image: &StoreImage) -> Result<(), String> {
        let (_, expected) = self.entries[index as usize];
        if image.index() != expected {
            return Err(format!(
                "the store index is {}, but {expected} in the model",
                image.index()
            ));
        }
        let reached = self.changes.partition_point(|change| change.index <= expected);
        for change in self.changes.drain(..reached).filter(|it| it.node.path.starts_with(KEYS)) {
            if let Some(event) = image.history().event(change.index).filter(|it| ***it != change) {
                return Err(format!("the event is {event:?}, but {change:?} in the model"));
            }
        }
        if self.log.take_full_comparison(node, index) {
            for path in self.model.hidden_paths().map(String::as_str).chain([KEYS]) {
                if image.read(path, true) != self.model.read(path, true, expected) {
                    return Err(format!("the nodes at {path} differ from the model"));
                }
            }
        }
        Ok(())
    }

    /// Checks the outcome of a request that a client sent at `called`. Returns whether there was a
    /// response to compare.
    ///
    /// # Errors
    /// If the model gives another response.
    pub(super) fn on_outcome(
        &mut self,
        op: &V2Op,
        called: u64,
        outcome: &Outcome,
    ) -> Result<bool, Violation> {
        let (V2Op::Keys(request) | V2Op::Read(request), Outcome::Answered { result, stamp }) =
            (op, outcome)
        else {
            return Ok(false);
        };
        if !self.log.is_current() {
            return Ok(false);
        }
        let since = if matches!(op, V2Op::Keys(_)) { called } else { 0 };
        let verdict = self.check_response(request, since, &as_received(result.clone()), stamp);
        verdict.map(|()| true).map_err(|why| {
            Violation::global(NAME, format!("{request:?} got {result:?}, but {why}"))
                .about(Subject::key(&request.path))
        })
    }

    /// Checks a response that must reflect all entries from before the true time `since`.
    fn check_response(
        &mut self,
        request: &Command,
        since: u64,
        result: &StoreResult,
        stamp: &IndexStamp,
    ) -> Result<(), String> {
        let index = result.as_ref().map_or_else(|error| error.index, |event| event.index);
        if stamp.store_index != index {
            return Err(format!("its header has the index {}", stamp.store_index));
        }
        if request.verb != Verb::Get {
            let has_request = |(logged, _): &(Command, _)| is_logged_as(request, logged);
            let claimed = self.writes.claim(since, has_request, |(_, logged)| logged == result);
            return claimed.map_err(|writes| format!("the log has {writes:?}"));
        }
        let before = self.entries.partition_point(|(time, _)| *time < since);
        let allowed = self.entries[before.saturating_sub(1)].1..=self.model.index;
        if !allowed.contains(&index) {
            return Err(format!("the index must be in {allowed:?}"));
        }
        let expected = as_received(self.model.read(&request.path, request.recursive, index));
        if expected == *result { Ok(()) } else { Err(format!("the model gives {expected:?}")) }
    }
}

/// Whether `logged` is the entry of a request. The member adds the ID, and converts the TTL. An HTTP
/// client sends no value with a deletion.
fn is_logged_as(request: &Command, logged: &Command) -> bool {
    let Command { id, expiry, time, .. } = *logged;
    let value =
        || if request.verb == Verb::Delete { &logged.value } else { &request.value }.clone();
    request.path == logged.path
        && (request.expiry == Expiry::Never) == (expiry == Expiry::Never)
        && *logged == Command { id, expiry, time, value: value(), ..request.clone() }
}

/// Removes what a response loses over HTTP.
fn as_received(result: StoreResult) -> StoreResult {
    result.map(|event| StoreEvent { refresh: false, ..event }).map_err(|error| {
        let cause = error.cause.strip_prefix(KEYS).unwrap_or(&error.cause).to_owned();
        StoreError { cause, ..error }
    })
}
