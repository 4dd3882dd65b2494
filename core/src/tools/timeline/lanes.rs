//! Draws what happens to members, one event after the other. All times are in microseconds, and ascend.

use alloc::borrow::ToOwned as _;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::chart::{Chart, ChartMark, ChartMember, ChartMessage, LeaderSpan, Span};
use super::describe_message;
use crate::base::note::Note;
use crate::raft;
use crate::raft::Body;

/// A chart that is being drawn.
#[derive(Clone, Debug)]
pub struct ChartBuilder {
    /// What was drawn so far.
    pub chart: Chart,
    open: Vec<OpenSpans>,
}

/// What has begun for a member and has not ended yet.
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

    /// Adds something that lasts.
    pub fn span(&mut self, member: usize, kind: &'static str, from: u64, to: u64, text: String) {
        self.chart.members[member].spans.push(Span { kind, from, to, text });
    }

    /// Adds a moment.
    pub fn mark(&mut self, member: usize, at: u64, kind: &'static str, text: String) {
        self.chart.members[member].marks.push(ChartMark { kind, at, text });
    }

    /// A process begins.
    pub fn began(&mut self, member: usize, at: u64, process: String) {
        self.open[member].up = Some((at, process));
    }

    /// The process ends.
    pub fn ended(&mut self, member: usize, at: u64) {
        self.resumed(member, at);
        self.close_leader_span(member, at);
        if let Some((from, process)) = self.open[member].up.take() {
            self.span(member, "up", from, at, process);
        }
    }

    /// The process is paused.
    pub fn paused(&mut self, member: usize, at: u64) {
        self.open[member].paused = Some(at);
    }

    /// It goes on.
    pub fn resumed(&mut self, member: usize, at: u64) {
        if let Some(from) = self.open[member].paused.take() {
            self.span(member, "paused", from, at, "the process is paused".to_owned());
        }
    }

    /// The member leads from now on.
    pub fn leads(&mut self, member: usize, at: u64, term: u64) {
        self.close_leader_span(member, at);
        self.open[member].leading = Some((at, term));
    }

    fn close_leader_span(&mut self, member: usize, at: u64) {
        if let Some((from, term)) = self.open[member].leading.take() {
            self.chart.members[member].leads.push(LeaderSpan { from, to: at, term });
        }
    }

    /// The member has made a note.
    pub fn note(&mut self, member: usize, at: u64, note: &Note) {
        let kind = match note {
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

    /// A message, with the times when it was sent and when it arrived or was lost.
    pub fn message(
        &mut self,
        message: &raft::Message,
        (from, to): (usize, usize),
        (sent, at): (u64, u64),
        lost: bool,
    ) {
        let text = self.chart.words.number(describe_message(message));
        let kind = message_group(&message.body);
        self.chart.messages.push(ChartMessage(kind, from, to, sent, at, lost, text));
    }

    /// Ends everything that still lasts.
    pub fn finish(mut self, end: u64) -> Chart {
        (0..self.open.len()).for_each(|member| self.ended(member, end));
        self.chart
    }
}

/// The group of a message. Readers can show each group separately.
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
