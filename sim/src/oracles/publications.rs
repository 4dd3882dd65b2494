//! The `publications` oracle: a member is ready only once it has applied its newest publication.
//!
//! After each start, a member publishes its name and client URLs through the log. When it applies
//! that entry, it has applied everything that was committed before. Only then may it serve
//! non-quorum reads, or count toward a quorum again after a data loss. An entry from an earlier
//! start proves nothing: all entries committed in between may still be missing.

use quorate_core::Node;
use quorate_core::base::id::MemberId;
use quorate_core::base::note::Note;

use super::Violation;
use super::configurations::ConfigHistory;
use crate::environment::machine::Machine;

const NAME: &str = "publications";

/// The index that each member must catch up to.
#[derive(Debug)]
pub(super) struct Publications {
    members: Vec<ReadyState>,
}

#[derive(Clone, Copy, Debug, Default)]
struct ReadyState {
    /// The commit index when the member started, or when it detected a data loss.
    committed: u64,
    /// What the member has just reported.
    claim: Option<&'static str>,
    has_caught_up: bool,
}

impl Publications {
    pub(super) fn new(members: usize) -> Self {
        Self { members: vec![ReadyState::default(); members] }
    }

    /// Records a start. `committed` is the last index that is known to be committed.
    pub(super) fn on_start(&mut self, node: usize, committed: u64) {
        self.members[node] = ReadyState { committed, ..ReadyState::default() };
    }

    pub(super) const fn on_note(&mut self, node: usize, note: &Note, committed: u64) {
        let state = &mut self.members.as_mut_slice()[node];
        match note {
            // The member has detected a data loss.
            Note::Behind { .. } => state.committed = committed,
            Note::Ready => state.claim = Some("is ready"),
            Note::BroughtBack => state.claim = Some("has recovered"),
            _ => {}
        }
    }

    /// Checks the member `own_id` after an input.
    ///
    /// # Errors
    /// If it has just reported readiness or recovery, without applying a new publication.
    pub(super) fn on_handled<M: Machine>(
        &mut self,
        node: usize,
        own_id: Option<MemberId>,
        machine: &M,
        configs: &ConfigHistory,
    ) -> Result<(), Violation> {
        let ReadyState { committed, claim, has_caught_up } = &mut self.members[node];
        // A learner serves non-quorum reads before it reports that it is ready.
        let is_caught_up = machine.as_node().and_then(Node::inspect).is_some_and(|it| it.ready);
        if !std::mem::replace(has_caught_up, is_caught_up) && is_caught_up {
            claim.get_or_insert("has caught up");
        }
        let Some(claim) = claim.take() else { return Ok(()) };
        let applied = machine.raft_status().map(|raft| raft.applied);
        let newest =
            own_id.zip(applied).and_then(|(own_id, applied)| configs.publication(own_id, applied));
        match newest {
            Some(newest) if newest <= *committed => {
                let has = match newest {
                    0 => "has applied no publication of its own".to_owned(),
                    _ => format!("has only applied its publication at entry {newest}"),
                };
                let detail = format!(
                    "reports that it {claim}, but {has}; entry {committed} was committed before \
                     it published itself again"
                );
                Err(Violation::safety(NAME, node, detail).at(newest))
            }
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use quorate_core::raft::EntryKind;
    use quorate_core::state::cluster::record::attributes_path;
    use quorate_core::state::entry::conf_change::{ConfChange, ConfChangeKind};
    use quorate_core::state::v2::store::{Command, Verb};

    use super::super::fake::FakeNode;
    use super::*;

    const OWN_ID: MemberId = MemberId(1);

    /// Whether a member may emit this note after applying `applied` entries. It published itself in
    /// entries 2 and 5, and started or detected a data loss at the commit index `committed`.
    fn may_report(note: &Note, committed: u64, applied: u64) -> bool {
        let mut configs = ConfigHistory::default();
        let mut member = FakeNode::default();
        let context = bytes::Bytes::new();
        let change = ConfChange { id: 1, kind: ConfChangeKind::AddNode, node: OWN_ID, context };
        member.push(1, EntryKind::ConfChange, change.encode());
        let published = Command::new(Verb::Put, attributes_path(OWN_ID)).encode();
        for data in [published.clone(), bytes::Bytes::new(), bytes::Bytes::new(), published] {
            member.push(1, EntryKind::Normal, data);
        }
        for entry in &member.entries {
            configs.on_commit(entry);
        }
        member.status.applied = applied;
        let verdicts = [false, true].map(|data_lost| {
            let mut publications = Publications::new(1);
            publications.on_start(0, if data_lost { 0 } else { committed });
            if data_lost {
                publications.on_note(0, &Note::Behind { cause: String::new() }, committed);
            }
            publications.on_note(0, note, 5);
            publications.on_handled(0, Some(OWN_ID), &member, &configs).is_ok()
        });
        assert_eq!(verdicts[0], verdicts[1]);
        verdicts[0]
    }

    #[test]
    fn publication_from_an_earlier_boot_does_not_make_a_member_ready() {
        for note in [Note::Ready, Note::BroughtBack] {
            assert!(may_report(&note, 4, 5));
            assert!(!may_report(&note, 4, 4), "the member has only applied an older publication");
            assert!(!may_report(&note, 5, 5), "entry 5 was committed before this start");
            assert!(may_report(&note, 0, 2), "this is the member's first start");
            assert!(!may_report(&note, 0, 1), "the member has applied no publication");
        }
        assert!(may_report(&Note::Joined, 5, 0), "joining does not claim readiness");
    }
}
