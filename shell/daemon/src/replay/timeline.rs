//! `quorate replay -timeline`: draws recordings on the same HTML page that the simulator uses.
//!
//! The recordings of several members share one page, aligned by their wall clocks.

use std::collections::{BTreeMap, VecDeque};

use quorate_core::base::id::MemberId;
use quorate_core::base::member::display_name;
use quorate_core::base::time::Now;
use quorate_core::base::time::rfc3339::Rfc3339;
use quorate_core::interface::{Input, Output};
use quorate_core::node::Node;
use quorate_core::raft::Message;
use quorate_core::tools::recording::RecordingHeader;
use quorate_core::tools::timeline::{self, Chart, ChartBuilder, ChartMessage, describe_message};

/// More messages would make a browser slow.
const MAX_MESSAGES: usize = 100_000;

/// A send and a receipt further apart than this probably belong to two identical messages, and are
/// not paired. An unpaired receipt is drawn with zero latency.
const MAX_LATENCY_MICROS: u64 = 5_000_000;

/// Builds the timeline. All times are Unix microseconds until it is finished.
#[derive(Default)]
pub(super) struct TimelineBuilder {
    lanes: Option<ChartBuilder>,
    members: BTreeMap<MemberId, usize>,
    /// When the recording of each member began, by its monotonic clock and its wall clock.
    started_at: BTreeMap<MemberId, Now>,
    /// The send times of messages, by sender lane, receiver lane and label.
    sent: BTreeMap<(usize, usize, usize), VecDeque<u64>>,
    latest_time: u64,
}

impl TimelineBuilder {
    /// Starts drawing a member, with a lane (a row of the chart) for every member that it knows.
    pub(super) fn begin(&mut self, header: &RecordingHeader, node: &Node) {
        let member_id = header.owner.member;
        let names = node.inspect().into_iter().flat_map(|inspection| inspection.cluster.iter());
        for member in names {
            self.lane(member.id, &display_name(&member.name, member.id));
        }
        let lane = self.lane(member_id, &display_name(&header.name, member_id));
        if let Some(before) = self.started_at.insert(member_id, header.began) {
            let at = self.latest_time.max(unix_micros(before, before));
            self.lanes().ended(lane, at);
        }
        let now = unix_micros(header.began, header.began);
        self.lanes().began(lane, now, "recorded".to_owned());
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
        let at = unix_micros(self.started_at.get(&member).copied().unwrap_or(now), now);
        self.latest_time = self.latest_time.max(at);
        at
    }

    /// Draws a received message. Other inputs are ignored.
    pub(super) fn input(&mut self, member_id: MemberId, now: Now, input: &Input) {
        let Input::Peer { message, .. } = input else { return };
        let at = self.time(member_id, now);
        let from = self.lane(message.from, &message.from.to_string());
        let to = self.lane(member_id, &member_id.to_string());
        if self.lanes().chart.messages.len() < MAX_MESSAGES {
            // `html` fills in the send time later. `false` means that the message was not lost.
            self.lanes().message(message, (from, to), (at, at), false);
        }
    }

    /// Draws a log event, or records the send time of a message.
    pub(super) fn output(&mut self, member_id: MemberId, now: Now, output: &Output) {
        let at = self.time(member_id, now);
        match output {
            Output::Note(note) => {
                let lane = self.lane(member_id, &member_id.to_string());
                self.lanes().note(lane, at, note);
            }
            Output::Send(message) => self.record_sent(member_id, at, message),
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
        let recorded = self.started_at.len();
        let first = self
            .started_at
            .values()
            .map(|started_at| unix_micros(*started_at, *started_at))
            .min()
            .unwrap_or(last);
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
            "{recorded} recorded members, {:.3} s from {}",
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
