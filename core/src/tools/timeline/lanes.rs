//! Builds a chart from a stream of events. Times are in microseconds, and must not decrease.

use alloc::borrow::ToOwned as _;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::chart::{Chart, ChartMark, ChartMember, ChartMessage, LeaderSpan, Span};
use super::describe_message;
use crate::base::note::Note;
use crate::raft;
use crate::raft::Body;

/// Builds a [`Chart`] with one lane per member.
#[derive(Clone, Debug)]
pub struct ChartBuilder {
    /// The chart so far.
    pub chart: Chart,
    open: Vec<OpenSpans>,
}

/// The intervals of a member that have begun, but not ended.
#[derive(Clone, Debug, Default)]
struct OpenSpans {
    up: Option<(u64, String)>,
    paused: Option<u64>,
    leading: Option<(u64, u64)>,
}

impl ChartBuilder {
    /// Begins with one empty lane for each name.
    pub fn new(mut chart: Chart, names: impl IntoIterator<Item = String>) -> Self {
        chart.members.clear();
        let mut builder = Self { chart, open: Vec::new() };
        for name in names {
            builder.add(name);
        }
        builder
    }

    /// Adds an empty lane at the end, and returns its number.
    pub fn add(&mut self, name: String) -> usize {
        self.chart.members.push(ChartMember { name, ..ChartMember::default() });
        self.open.push(OpenSpans::default());
        self.open.len() - 1
    }

    /// How many members there are.
    pub fn len(&self) -> usize {
        self.open.len()
    }

    /// Whether there is no member.
    pub fn is_empty(&self) -> bool {
        self.open.is_empty()
    }

    /// Adds an interval.
    pub fn span(&mut self, member: usize, kind: &'static str, from: u64, to: u64, text: String) {
        self.chart.members[member].spans.push(Span { kind, from, to, text });
    }

    /// Adds a point event.
    pub fn mark(&mut self, member: usize, at: u64, kind: &'static str, text: String) {
        self.chart.members[member].marks.push(ChartMark { kind, at, text });
    }

    /// Records that the member's process has started.
    pub fn began(&mut self, member: usize, at: u64, process: String) {
        self.open[member].up = Some((at, process));
    }

    /// Records that the member's process has exited.
    pub fn ended(&mut self, member: usize, at: u64) {
        self.resumed(member, at);
        self.close_leader_span(member, at);
        if let Some((from, process)) = self.open[member].up.take() {
            self.span(member, "up", from, at, process);
        }
    }

    /// Records that the member's process is paused.
    pub fn paused(&mut self, member: usize, at: u64) {
        self.open[member].paused = Some(at);
    }

    /// Records that the member's process has resumed.
    pub fn resumed(&mut self, member: usize, at: u64) {
        if let Some(from) = self.open[member].paused.take() {
            self.span(member, "paused", from, at, "the process is paused".to_owned());
        }
    }

    /// Records that the member has become the leader.
    pub fn leads(&mut self, member: usize, at: u64, term: u64) {
        self.close_leader_span(member, at);
        self.open[member].leading = Some((at, term));
    }

    fn close_leader_span(&mut self, member: usize, at: u64) {
        if let Some((from, term)) = self.open[member].leading.take() {
            self.chart.members[member].leads.push(LeaderSpan { from, to: at, term });
        }
    }

    /// Records a log event of the member.
    pub fn note(&mut self, member: usize, at: u64, note: &Note) {
        let kind = match note {
            Note::Decision(_) => return,
            Note::Applied { last, .. } => {
                self.chart.members[member].applied.push((at, last.index));
                return;
            }
            Note::Committed { last } => {
                self.chart.members[member].committed.push((at, last.index));
                return;
            }
            Note::SnapshotInstalled { last } => {
                self.chart.members[member].applied.push((at, last.index));
                "snapshot"
            }
            Note::BecameLeader { term, .. } => {
                self.leads(member, at, *term);
                "leader"
            }
            Note::BecameFollower { .. } => {
                self.close_leader_span(member, at);
                "follower"
            }
            Note::QuorumLost { .. } => {
                self.close_leader_span(member, at);
                "trouble"
            }
            Note::Campaigned { .. } => "campaign",
            Note::Voted { .. } => "vote",
            Note::SnapshotSaved { .. } => "snapshot",
            Note::SnapshotFailed { .. }
            | Note::SnapshotSkipped { .. }
            | Note::TornTail { .. }
            | Note::DiskFull { .. }
            | Note::NoFiles { .. }
            | Note::PeerRefused { .. }
            | Note::Behind { .. }
            | Note::ChangeRefused { .. } => "trouble",
            _ => "note",
        };
        self.mark(member, at, kind, format!("{note:?}"));
    }

    /// Records a message. `lanes` is its sender and receiver, and `times` is when it was sent and
    /// when it arrived or was lost.
    pub fn message(
        &mut self,
        message: &raft::Message,
        lanes: (usize, usize),
        times: (u64, u64),
        lost: bool,
    ) {
        let (from, to) = lanes;
        let (sent, at) = times;
        let text = self.chart.words.intern(describe_message(message));
        let kind = message_group(&message.body);
        self.chart.messages.push(ChartMessage(kind, from, to, sent, at, lost, text));
    }

    /// Closes all open intervals, and returns the chart.
    pub fn finish(mut self, end: u64) -> Chart {
        for member in 0..self.len() {
            self.ended(member, end);
        }
        self.chart
    }
}

/// The group of a message. The page can show or hide each group.
const fn message_group(body: &Body) -> &'static str {
    match body {
        Body::Append { .. } => "append",
        Body::Appended { .. } | Body::Held { .. } | Body::AppendRejected { .. } => "answer",
        Body::Vote { .. } | Body::VoteResponse { .. } => "vote",
        Body::Snapshot(_) => "snapshot",
        Body::Heartbeat { .. } | Body::HeartbeatResponse { .. } => "heartbeat",
        Body::Propose { .. }
        | Body::TransferLeader
        | Body::TimeoutNow
        | Body::ReadIndex { .. }
        | Body::ReadIndexResponse { .. } => "other",
    }
}
