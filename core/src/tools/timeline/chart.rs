//! The data that the page draws. Times are in microseconds since its beginning.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;

use serde::{Serialize, Serializer};

/// The data of a whole page.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Chart {
    /// The heading.
    pub title: String,
    /// More about what is drawn, in lines.
    pub about: String,
    /// When it ends.
    pub end: u64,
    /// When the liveness phase of a simulation began.
    pub calm: Option<u64>,
    /// What went wrong.
    pub violation: Option<Violation>,
    /// The members, in their order on the page.
    pub members: Vec<ChartMember>,
    /// Cuts of the network.
    pub cuts: Vec<Span>,
    /// The messages between members.
    pub messages: Vec<ChartMessage>,
    /// The requests of each client.
    pub clients: Vec<Vec<ChartOperation>>,
    /// Texts, which messages and operations refer to by number.
    pub words: StringTable,
}

impl Chart {
    /// Counts all times from `first` on.
    pub fn since(&mut self, first: u64) {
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
        times.extend(messages.iter_mut().flat_map(|message| [&mut message.3, &mut message.4]));
        times.extend(
            clients.iter_mut().flatten().flat_map(|request| [&mut request.0, &mut request.1]),
        );
        times.into_iter().for_each(|time| *time = time.saturating_sub(first));
    }
}

/// A broken promise.
#[derive(Clone, Debug, Serialize)]
pub struct Violation {
    /// When.
    pub at: u64,
    /// The member that broke it, if it was one.
    pub member: Option<usize>,
    /// What happened.
    pub text: String,
}

/// The lane of a member.
#[derive(Clone, Debug, Default, Serialize)]
pub struct ChartMember {
    /// Its name.
    pub name: String,
    /// `up`, `paused`, `full`, `isolated`.
    pub spans: Vec<Span>,
    /// When it led.
    pub leads: Vec<LeaderSpan>,
    /// What happened at one moment.
    pub marks: Vec<ChartMark>,
    /// Up to which index it had applied the log, and when.
    pub applied: Vec<(u64, u64)>,
    /// The same for committed entries.
    pub committed: Vec<(u64, u64)>,
}

/// An interval.
#[derive(Clone, Debug, Serialize)]
pub struct Span {
    /// What it is, in one of the words that the page knows.
    pub kind: &'static str,
    /// Its beginning.
    pub from: u64,
    /// Its end.
    pub to: u64,
    /// More about it.
    pub text: String,
}

/// The time of one leader.
#[derive(Clone, Debug, Serialize)]
pub struct LeaderSpan {
    /// Its beginning.
    pub from: u64,
    /// Its end.
    pub to: u64,
    /// The term.
    pub term: u64,
}

/// A single moment.
#[derive(Clone, Debug, Serialize)]
pub struct ChartMark {
    /// What it is, in one of the words that the page knows.
    pub kind: &'static str,
    /// When.
    pub at: u64,
    /// More about it.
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

/// A request of a client: start, end, outcome, member, texts of the request and of the answer.
#[derive(Clone, Debug, Serialize)]
pub struct ChartOperation(pub u64, pub u64, pub &'static str, pub usize, pub usize, pub usize);

/// Texts, each stored once.
#[derive(Clone, Debug, Default)]
pub struct StringTable {
    numbers: BTreeMap<String, usize>,
}

impl StringTable {
    /// The number of this text.
    pub fn number(&mut self, text: String) -> usize {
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
