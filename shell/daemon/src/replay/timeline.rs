//! `quorate replay -timeline`: draws recordings on the same HTML page that the simulator uses.
//!
//! The recordings of several members share one page, aligned by their wall clocks.

use std::collections::{BTreeMap, VecDeque};

use quorate_core::base::id::MemberId;
use quorate_core::base::member::display_name;
use quorate_core::base::time::Now;
use quorate_core::base::time::rfc3339::Rfc3339;
use quorate_core::interface::{Input, Output, PeerMessage};
use quorate_core::node::{Inspection, Node};
use quorate_core::raft::Message;
use quorate_core::tools::recording::RecordingHeader;
use quorate_core::tools::timeline::{self, Chart, ChartBuilder, ChartMessage, describe_message};

/// More messages would make a browser slow.
const MAX_MESSAGES: usize = 100_000;

/// A send and a receipt further apart than this probably belong to two identical messages, and are
/// not paired. An unpaired receipt is drawn with zero latency.
const MAX_LATENCY_MICROS: u64 = 5_000_000;

/// A member counts as up between two of its messages that are at most this far apart.
const MAX_SILENCE_MICROS: u64 = 1_000_000;

/// Builds the timeline. All times are Unix microseconds until it is finished.
#[derive(Default)]
pub(super) struct TimelineBuilder {
    lanes: Option<ChartBuilder>,
    members: BTreeMap<MemberId, usize>,
    /// The recording that is being drawn for each member.
    recordings: BTreeMap<MemberId, OpenRecording>,
    /// When the messages of each lane arrived at recorded members.
    heard: BTreeMap<usize, Vec<u64>>,
    /// The send times of messages, by sender lane, receiver lane and label.
    sent: BTreeMap<(usize, usize, usize), VecDeque<u64>>,
    earliest_time: Option<u64>,
    latest_time: u64,
}

/// The extent of one process's recording.
#[derive(Clone, Copy)]
struct OpenRecording {
    /// When it began, by the member's monotonic clock and its wall clock.
    began: Now,
    /// The time of its last event.
    last: u64,
}

impl TimelineBuilder {
    /// Starts drawing a member, with a lane (a row of the chart) for every member that it knows.
    pub(super) fn begin(&mut self, header: &RecordingHeader, node: &Node) {
        let member_id = header.owner.member;
        let names = node.inspect().into_iter().flat_map(|inspection| inspection.cluster.iter());
        for member in names {
            self.lane(member.id, &display_name(&member.name, member.id));
        }
        self.end_recording(member_id);
        let name = display_name(&header.name, member_id);
        let lane = self.lane(member_id, &name);
        // An earlier recording may have known only the member's ID.
        self.lanes().chart.members[lane].name = name;
        let now = unix_micros(header.began, header.began);
        self.recordings.insert(member_id, OpenRecording { began: header.began, last: now });
        self.earliest_time = Some(self.earliest_time.map_or(now, |earliest| earliest.min(now)));
        self.lanes().began(lane, now, "recorded".to_owned());
        if let Some(Inspection { raft, .. }) = node.inspect()
            && raft.leader() == Some(member_id)
        {
            self.lanes().leads(lane, now, raft.term());
        }
    }

    /// Closes a member's lane at the last event of its recording. A killed process writes nothing
    /// more, so only that event says how long it ran.
    fn end_recording(&mut self, member: MemberId) {
        let Some(OpenRecording { last, .. }) = self.recordings.remove(&member) else { return };
        let lane = self.lane(member, &member.to_string());
        self.lanes().ended(lane, last);
        let cause = "the process exited or was killed, or its recording or the replay was stopped";
        self.lanes().mark(lane, last, "unrecorded", cause.to_owned());
    }

    fn lanes(&mut self) -> &mut ChartBuilder {
        self.lanes.get_or_insert_with(|| ChartBuilder::new(Chart::default(), []))
    }

    fn lane(&mut self, member: MemberId, name: &str) -> usize {
        if let Some(lane) = self.members.get(&member) {
            return *lane;
        }
        let lane = self.lanes().add(name.to_owned());
        self.members.insert(member, lane);
        lane
    }

    fn time(&mut self, member: MemberId, now: Now) -> u64 {
        let first = OpenRecording { began: now, last: 0 };
        let recording = self.recordings.entry(member).or_insert(first);
        let at = unix_micros(recording.began, now);
        recording.last = recording.last.max(at);
        self.latest_time = self.latest_time.max(at);
        at
    }

    /// Draws a received message. Other inputs only extend the member's lane.
    pub(super) fn input(&mut self, member_id: MemberId, now: Now, input: &Input) {
        let at = self.time(member_id, now);
        let Input::Peer { message, .. } = input else { return };
        let from = self.lane(message.from, &message.from.to_string());
        self.heard.entry(from).or_default().push(at);
        let to = self.lane(member_id, &member_id.to_string());
        if self.lanes().chart.messages.len() < MAX_MESSAGES {
            // `html` fills in the send time later. `false` means that the message was not lost.
            self.lanes().message(message, (from, to), (at, at), false);
        }
    }

    /// Draws a log event with its `logged` lines, or records the send time of a message.
    pub(super) fn output(
        &mut self,
        member_id: MemberId,
        now: Now,
        output: &Output,
        logged: &[String],
    ) {
        let at = self.time(member_id, now);
        match output {
            Output::Note(note) => {
                let lane = self.lane(member_id, &member_id.to_string());
                let lanes = self.lanes();
                let next = lanes.chart.members[lane].marks.len();
                lanes.note(lane, at, note);
                if let Some(mark) = lanes.chart.members[lane].marks.get_mut(next) {
                    mark.text = logged.join("\n");
                }
            }
            Output::Send(PeerMessage::Raft(message)) => self.record_sent(member_id, at, message),
            _ => {}
        }
    }

    fn record_sent(&mut self, member_id: MemberId, at: u64, message: &Message) {
        let from = self.members.get(&member_id).copied();
        let to = self.members.get(&message.to).copied();
        if let (Some(from), Some(to)) = (from, to)
            && self.lanes().chart.messages.len() < MAX_MESSAGES
        {
            let label = self.lanes().chart.words.intern(describe_message(message));
            self.sent.entry((from, to, label)).or_default().push_back(at);
        }
    }

    /// Pairs each received message with its send time, and renders the page.
    pub(super) fn html(mut self) -> String {
        let last = self.latest_time;
        let members: Vec<String> = self.members.keys().map(ToString::to_string).collect();
        let first = self.earliest_time.unwrap_or(last);
        let recorded: Vec<MemberId> = self.recordings.keys().copied().collect();
        for member in &recorded {
            self.end_recording(*member);
        }
        for (lane, mut times) in std::mem::take(&mut self.heard) {
            times.sort_unstable();
            for run in times.chunk_by(|earlier, later| later - earlier <= MAX_SILENCE_MICROS) {
                let text = "recorded members received its messages".to_owned();
                self.lanes().span(lane, "heard", run[0], run[run.len() - 1], text);
            }
        }
        let mut chart = self.lanes.take().map(|lanes| lanes.finish(last)).unwrap_or_default();
        chart.messages.sort_by_key(|&ChartMessage(_, _, _, _, received_at, ..)| received_at);
        for ChartMessage(_, from, to, sent_at, received_at, _, label) in &mut chart.messages {
            let Some(sent) = self.sent.get_mut(&(*from, *to, *label)) else { continue };
            while let Some(at) = sent.pop_front() {
                if at <= *received_at && *received_at - at < MAX_LATENCY_MICROS {
                    *sent_at = at;
                    break;
                }
            }
        }
        chart.end = last;
        chart.shift_origin(first);
        chart.title = format!(
            "{} recorded members, {:.3} s from {}",
            recorded.len(),
            chart.end as f64 / 1e6,
            Rfc3339(first.cast_signed().saturating_mul(1000))
        );
        chart.about = format!("members: {}", members.join(", "));
        if chart.messages.len() >= MAX_MESSAGES {
            chart.about.push_str(&format!(
                "\nonly the first {MAX_MESSAGES} messages are drawn: use -until to draw less"
            ));
        }
        timeline::html(&chart)
    }
}

/// Converts `now` to Unix microseconds. The wall clock may be adjusted during a recording, so only
/// its value at `began` is used.
fn unix_micros(started_at: Now, now: Now) -> u64 {
    let wall = u64::try_from(started_at.wall.unix_nanos()).unwrap_or(0) / 1000;
    let since = u64::try_from(now.mono.since(started_at.mono).as_micros()).unwrap_or(u64::MAX);
    wall.saturating_add(since)
}
