//! Records what the log does: each entry and each expiry of a v2 key, when a member first applies it.

use quorate_core::base::note::Note;
use quorate_core::interface::Output;
use quorate_core::raft::{Entry, EntryKind};
use quorate_core::state::entry::conf_change::ConfChange;
use quorate_core::state::entry::request::EntryRequest;
use quorate_core::state::v2::store::Action;

use super::{Actor, Recorder, TraceEntry, Traced, brief, describe, lock};
use crate::environment::machine::Machine;

impl Recorder {
    /// Records what a member reports as applied in `outputs`, unless another member was faster.
    /// Triggers do not see these events, because they are no decisions of that member.
    pub fn record_applied<M: Machine>(
        &mut self,
        time: u64,
        host: usize,
        machine: &M,
        outputs: &[Output],
    ) {
        let Some(trace) = &self.trace else { return };
        let push = |event| lock(trace).push(TraceEntry { time, actor: Actor::Node(host), event });
        for output in outputs {
            let Output::Note(Note::Applied { last, store_index }) = output else { continue };
            let entries = (self.applied + 1..=last.index).filter_map(|index| machine.entry(index));
            entries.for_each(|entry| push(Traced::Applied(describe_entry(entry))));
            // A raise skips billions of indexes, and the history begins after them.
            let first = machine.history().map_or(u64::MAX, |history| history.start());
            for index in first.max(self.store_index + 1)..=*store_index {
                if let Some(event) = machine.history().and_then(|history| history.event(index))
                    && event.action == Action::Expire
                {
                    push(Traced::Applied(format!("the key {} expires", event.node.path)));
                }
            }
            self.applied = self.applied.max(last.index);
            self.store_index = self.store_index.max(*store_index);
        }
    }
}

fn describe_entry(Entry { index, term, kind, data }: &Entry) -> String {
    let content = match kind {
        EntryKind::Normal if data.is_empty() => "empty".to_owned(),
        EntryKind::ConfChange => brief(&ConfChange::decode(data.clone())),
        EntryKind::Normal => match EntryRequest::decode(data) {
            Ok(EntryRequest::V2(command)) => describe::command(&command),
            Ok(EntryRequest::V3(request)) => {
                request.proposal.as_ref().map(brief).unwrap_or_default()
            }
            Err(error) => error.to_string(),
        },
    };
    format!("entry {index} of term {term}: {content}")
}
