//! The `keyspace_model` oracle: the v3 keyspace of each member, and each whole response, equal those
//! of a naive model that applies the committed log.
//!
//! The model knows neither users nor alarms, so it stops at an entry that enables either.

mod responses;

use std::collections::BTreeMap;

use quorate_core::interface::View;
use quorate_core::interface::v3::WriteOutcome;
use quorate_core::proto::log::Proposal;
use quorate_core::proto::maintenance::AlarmAction;
use quorate_core::raft::{Entry, EntryKind};
use quorate_core::state::entry::request::EntryRequest;
use quorate_core::state::v3::keyspace::{KeyspaceError, KeyspaceImage};

use super::Violation;
use crate::environment::machine::Machine;
use crate::models::keyspace::{KeyspaceModel, Moment};
use crate::oracles::log_follower::{LogFollower, LoggedWrites};
use crate::oracles::raise::RaiseFollower;

const NAME: &str = "keyspace_model";

#[derive(Debug)]
pub(in crate::oracles) struct KeyspaceOracle {
    pub(in crate::oracles) log: LogFollower,
    pub(super) model: KeyspaceModel,
    raises: RaiseFollower,
    /// All states of the model, oldest first.
    states: Vec<State>,
    /// The changes up to this revision were compared with a member's history.
    compared_revision: i64,
    writes: LoggedWrites<Write>,
    /// The highest term that each member has published, by cluster ID and member ID.
    terms: BTreeMap<(u64, u64), u64>,
    /// How many responses were compared.
    pub(super) checked: u64,
}

#[derive(Debug)]
struct State {
    /// The entry that led to the state, and the true time at which it was first applied.
    index: u64,
    time: u64,
    moment: Moment,
}

#[derive(Debug)]
struct Write {
    proposal: Proposal,
    before: Moment,
    /// The outcome, and the revision after it.
    result: Result<(WriteOutcome, i64), KeyspaceError>,
}

impl KeyspaceOracle {
    pub(super) fn new(members: usize) -> Self {
        let model = KeyspaceModel::new();
        Self {
            log: LogFollower::new(members),
            states: vec![State { index: 0, time: 0, moment: model.now().clone() }],
            model,
            raises: RaiseFollower::default(),
            compared_revision: 0,
            writes: LoggedWrites::new(),
            terms: BTreeMap::new(),
            checked: 0,
        }
    }

    /// Checks a member that has applied the entries up to `index`, at the true time `now`.
    ///
    /// # Errors
    /// If its keyspace differs from the model.
    pub(in crate::oracles) fn on_apply(
        &mut self,
        node: usize,
        index: u64,
        now: u64,
        machine: &impl Machine,
    ) -> Result<(), Violation> {
        while let Some(entry) = self.log.next_entry(index, machine) {
            self.apply(entry, now);
        }
        match machine.keys().filter(|_| self.log.can_compare(index, machine)) {
            Some(image) => (self.compare(node, index, image))
                .map_err(|detail| Violation::safety(NAME, node, detail).at(index)),
            None => Ok(()),
        }
    }

    fn apply(&mut self, entry: &Entry, now: u64) {
        if let Some(raise) = self.raises.on_entry(entry) {
            self.model.raise_to(raise(self.model.now().revision.unsigned_abs()).cast_signed());
            self.states.push(State {
                index: entry.index,
                time: now,
                moment: self.model.now().clone(),
            });
        }
        let is_request = entry.kind == EntryKind::Normal && !entry.data.is_empty();
        let request = is_request.then(|| EntryRequest::decode(&entry.data));
        let Some(Ok(EntryRequest::V3(request))) = request else { return };
        let Some(proposal) = request.proposal else { return };
        match &proposal {
            Proposal::AuthEnable(_) => self.log.set_on(false),
            Proposal::Alarm(it) if it.action() == AlarmAction::Activate => self.log.set_on(false),
            _ => {}
        }
        let before = self.model.now().clone();
        let result = self.model.apply(&proposal);
        let moment = self.model.now();
        if let Some(result) = result {
            let result = result.map(|outcome| (outcome, moment.revision));
            self.writes.push(now, Write { proposal, before, result });
        }
        if self.states.last().is_none_or(|last| last.moment != *moment) {
            self.states.push(State { index: entry.index, time: now, moment: moment.clone() });
        }
    }

    fn compare(&mut self, node: usize, index: u64, image: &KeyspaceImage) -> Result<(), String> {
        let moment = &self.states[self.states.partition_point(|it| it.index <= index) - 1].moment;
        if (image.revision(), image.compacted()) != (moment.revision, moment.compacted) {
            return Err(format!("the keyspace is {image:?}, but the model is at {moment:?}"));
        }
        if self.compared_revision < moment.revision {
            let first = (self.compared_revision + 1).max(moment.compacted);
            let changes: Vec<_> = image.changes(first).map(|change| change.event(true)).collect();
            let expected = self.model.events(first, moment.revision);
            if changes != expected {
                return Err(format!("the changes are {changes:?}, but {expected:?} in the model"));
            }
            self.compared_revision = moment.revision;
        }
        if self.log.take_full_comparison(node, index)
            && let Some(part) = self.model.difference(moment, image)
        {
            return Err(format!("the keyspace differs from the model in {part}"));
        }
        Ok(())
    }

    pub(in crate::oracles) fn on_publish(&mut self, view: &View) {
        if let (true, Some(cluster), Some(member)) =
            (self.log.is_on(), view.cluster_id, view.member)
        {
            let term = self.terms.entry((cluster.0, member.0)).or_default();
            *term = view.term.max(*term);
        }
    }
}

fn at_revision(states: &[State], revision: i64) -> &[State] {
    let rest = &states[states.partition_point(|it| it.moment.revision < revision)..];
    &rest[..rest.partition_point(|it| it.moment.revision == revision)]
}
