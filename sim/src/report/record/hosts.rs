//! Replaces the member IDs in a text by the names that the trace has for their hosts.

use std::collections::BTreeMap;

use quorate_core::base::id::MemberId;
use quorate_core::base::note::Note;

use super::{Actor, TraceEntry, Traced};

/// Real IDs are hashes. A smaller number in a text may mean anything.
const MIN_ID: u64 = 1 << 32;

/// The host on which each member of a run has first started.
#[derive(Debug)]
pub struct HostNames(BTreeMap<MemberId, usize>);

impl HostNames {
    /// Finds the members in `trace`.
    pub fn of(trace: &[TraceEntry]) -> Self {
        let member = |entry: &TraceEntry| match (entry.actor, &entry.event) {
            (Actor::Node(host), Traced::Note(Note::BootDecided { member, .. })) => {
                Some((*member, host))
            }
            // An etcd member has no notes.
            (_, Traced::Send { to: Some(host), message }) => Some((message.to, *host)),
            _ => None,
        };
        Self(trace.iter().rev().filter_map(member).filter(|(id, _)| id.0 >= MIN_ID).collect())
    }

    /// Writes each ID as in `n2/8ecd`. A replaced member keeps its host, so the digits tell the two apart.
    pub fn apply(&self, text: &str) -> String {
        self.0.iter().fold(text.to_owned(), |text, (id, host)| {
            let forms = [format!("{id:?}"), id.0.to_string(), id.to_string()];
            let name = format!("n{host}/{:.4}", forms[2]);
            forms.iter().fold(text, |text, form| text.replace(form, &name))
        })
    }
}
