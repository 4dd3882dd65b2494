//! The data model of a timeline. Times are in microseconds since the start of the chart.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;

use serde::{Serialize, Serializer};

/// The data of a whole page.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Chart {
    /// The heading.
    pub title: String,
    /// A description, which may have several lines.
    pub about: String,
    /// The end time.
    pub end: u64,
    /// When the liveness phase of a simulation began.
    pub calm: Option<u64>,
    /// The invariant violation, if any.
    pub violation: Option<Violation>,
    /// The members, in their order on the page.
    pub members: Vec<ChartMember>,
    /// Network partitions.
    pub cuts: Vec<Span>,
    /// The messages between members.
    pub messages: Vec<ChartMessage>,
    /// The requests of each client.
    pub clients: Vec<Vec<ChartOperation>>,
    /// The interned strings that messages and operations refer to by index.
    pub words: StringTable,
}

impl Chart {
    /// Shifts all times so that `first` becomes zero.
    pub fn shift_origin(&mut self, first: u64) {
        let Self { end, calm, violation, members, cuts, messages, clients, .. } = self;
        let mut times: Vec<&mut u64> = Vec::from([end]);
        times
            .extend(calm.iter_mut().chain(violation.iter_mut().map(|violation| &mut violation.at)));
        for ChartMember { spans, leads, marks, applied, committed, .. } in members {
            times.extend(spans.iter_mut().flat_map(|span| [&mut span.from, &mut span.to]));
            times.extend(leads.iter_mut().flat_map(|lead| [&mut lead.from, &mut lead.to]));
            times.extend(marks.iter_mut().map(|mark| &mut mark.at));
            times.extend(applied.iter_mut().chain(committed).map(|(at, _)| at));
        }
        times.extend(cuts.iter_mut().flat_map(|cut| [&mut cut.from, &mut cut.to]));
        times.extend(
            messages
                .iter_mut()
                .flat_map(|ChartMessage(_, _, _, sent, arrived, ..)| [sent, arrived]),
        );
        times.extend(
            clients.iter_mut().flatten().flat_map(|ChartOperation(start, end, ..)| [start, end]),
        );
        for time in times {
            *time = time.saturating_sub(first);
        }
    }
}

/// A violated invariant.
#[derive(Clone, Debug, Serialize)]
pub struct Violation {
    /// The time of the violation.
    pub at: u64,
    /// The lane of the member at fault, if there is one.
    pub member: Option<usize>,
    /// A description of the violation.
    pub text: String,
}

/// The lane of a member.
#[derive(Clone, Debug, Default, Serialize)]
pub struct ChartMember {
    /// The member's name.
    pub name: String,
    /// The intervals of the kinds `up`, `heard`, `paused`, `full` and `isolated`.
    pub spans: Vec<Span>,
    /// The intervals in which the member was the leader.
    pub leads: Vec<LeaderSpan>,
    /// The point events.
    pub marks: Vec<ChartMark>,
    /// The applied index over time, as (time, index).
    pub applied: Vec<(u64, u64)>,
    /// The commit index over time, as (time, index).
    pub committed: Vec<(u64, u64)>,
}

/// An interval.
#[derive(Clone, Debug, Serialize)]
pub struct Span {
    /// The kind of interval, from the keywords of the page's script.
    pub kind: &'static str,
    /// The start time.
    pub from: u64,
    /// The end time.
    pub to: u64,
    /// A description.
    pub text: String,
}

/// An interval in which a member was the leader.
#[derive(Clone, Debug, Serialize)]
pub struct LeaderSpan {
    /// The start time.
    pub from: u64,
    /// The end time.
    pub to: u64,
    /// The term.
    pub term: u64,
}

/// A point event.
#[derive(Clone, Debug, Serialize)]
pub struct ChartMark {
    /// The kind of event, from the keywords of the page's script.
    pub kind: &'static str,
    /// The time of the event.
    pub at: u64,
    /// A description.
    pub text: String,
}

/// A message: group, sender, receiver, time sent, time arrived or lost, whether it was lost, text.
#[derive(Clone, Debug, Serialize)]
pub struct ChartMessage(
    pub &'static str,
    pub usize,
    pub usize,
    pub u64,
    pub u64,
    pub bool,
    pub usize,
);

/// A client request: start, end, outcome, member, and the texts of the request and the response.
#[derive(Clone, Debug, Serialize)]
pub struct ChartOperation(pub u64, pub u64, pub &'static str, pub usize, pub usize, pub usize);

/// Interned strings.
#[derive(Clone, Debug, Default)]
pub struct StringTable {
    numbers: BTreeMap<String, usize>,
}

impl StringTable {
    /// Interns a string, and returns its index in the table.
    pub fn intern(&mut self, text: String) -> usize {
        let next = self.numbers.len();
        *self.numbers.entry(text).or_insert(next)
    }
}

impl Serialize for StringTable {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut all: Vec<(&String, &usize)> = self.numbers.iter().collect();
        all.sort_unstable_by_key(|(_, number)| **number);
        serializer.collect_seq(all.into_iter().map(|(text, _)| text))
    }
}
