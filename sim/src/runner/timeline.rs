//! Renders the trace of a run as an HTML timeline.

use quorate_core::tools::timeline::{self, Chart, ChartBuilder, ChartOperation, Span, Violation};

use crate::report::Report;
use crate::report::record::{Actor, TraceEntry, Traced};
use crate::scenario::plan::Fault;

/// Renders the page of a recorded run.
pub fn html(world: &str, report: &Report) -> String {
    let options = &report.scenario.options;
    let end = report.recording.last().map_or(0, |last| last.time);
    let end = report.violation.as_ref().map_or(end, |(time, _)| (*time).max(end)) / 1000;
    let seed = report.scenario.seed;
    let hosts = options.hosts();
    let seconds = end as f64 / 1e6;
    let chart = Chart {
        title: format!("{world}: seed {seed}, {hosts} members, {seconds:.3} s simulated"),
        about: format!("{options}\n\n{}\ndigest {:016x}", report.stats, report.digest),
        end,
        ..Chart::default()
    };
    let mut builder = TimelineBuilder {
        lanes: ChartBuilder::new(chart, (0..hosts).map(|host| format!("n{host}"))),
    };
    for entry in &report.recording {
        builder.add(entry);
    }
    let mut chart = builder.lanes.finish(end);
    chart.violation = report.violation.as_ref().map(|(time, violation)| Violation {
        at: time / 1000,
        member: violation.node,
        text: violation.to_string(),
    });
    timeline::html(&chart)
}

struct TimelineBuilder {
    lanes: ChartBuilder,
}

impl TimelineBuilder {
    fn add(&mut self, entry: &TraceEntry) {
        let at = entry.time / 1000;
        match (entry.actor, &entry.event) {
            (Actor::Node(host), event) if host < self.lanes.len() => self.host(host, at, event),
            (Actor::Client(client), event) => self.client(client, at, event),
            (_, Traced::Fault(fault)) => self.fault(at, fault),
            (_, Traced::LivenessBegin(_)) => {
                let chart = &mut self.lanes.chart;
                // `calm` is the start of the liveness phase, and `cuts` are the network partitions.
                chart.calm.get_or_insert(at);
                // The faults end: all partitions heal, and all disks have space again.
                let members = chart.members.iter_mut().flat_map(|m| &mut m.spans);
                for span in members.chain(&mut chart.cuts) {
                    span.to = span.to.min(at);
                }
            }
            _ => {}
        }
    }

    fn host(&mut self, host: usize, at: u64, event: &Traced) {
        let lanes = &mut self.lanes;
        match event {
            Traced::Start(number) => {
                lanes.began(host, at, format!("process {number}"));
                lanes.mark(host, at, "start", event.to_string());
            }
            Traced::Halt(text) => lanes.mark(host, at, "halt", text.clone()),
            Traced::Terminated(text) => {
                lanes.ended(host, at);
                lanes.mark(host, at, "end", (*text).to_owned());
            }
            Traced::Pause => lanes.paused(host, at),
            Traced::Resume => lanes.resumed(host, at),
            Traced::Note(note) => lanes.note(host, at, note),
            Traced::Receive { from, sent, message } => {
                lanes.message(message, (*from, host), (*sent / 1000, at), false);
            }
            Traced::Lost { to, sent, message } => {
                lanes.message(message, (host, *to), (*sent / 1000, at), true);
            }
            _ => {}
        }
    }

    fn client(&mut self, client: usize, at: u64, event: &Traced) {
        if self.lanes.chart.clients.len() <= client {
            self.lanes.chart.clients.resize_with(client + 1, Vec::new);
        }
        let chart = &mut self.lanes.chart;
        match event {
            Traced::Request { host, request, watch } => {
                // `words` interns strings: an operation refers to its texts by number.
                let request = chart.words.intern(request.clone());
                // The outcome stays "open" (pending) until a response arrives.
                let outcome = if *watch { "watch" } else { "open" };
                let response = chart.words.intern("no response yet".to_owned());
                chart.clients[client]
                    .push(ChartOperation(at, chart.end, outcome, *host, request, response));
            }
            Traced::Response { status, .. } => {
                let Some(last) = chart.clients[client].last_mut() else { return };
                let ChartOperation(_, end, outcome, _, _, response) = last;
                *end = at;
                if *outcome != "watch" {
                    *outcome = status.name();
                }
                *response = chart.words.intern(event.to_string());
            }
            _ => {}
        }
    }

    fn fault(&mut self, at: u64, fault: &Fault) {
        let text = fault.to_string();
        let blocks_traffic = !fault.directions(self.lanes.len()).is_empty();
        let span =
            |kind, length_us| Span { kind, from: at, to: at + length_us, text: text.clone() };
        match fault {
            Fault::Partition { length_us, .. } if blocks_traffic => {
                self.lanes.chart.cuts.push(span("partition", *length_us));
            }
            Fault::OneWay { length_us, .. } if blocks_traffic => {
                self.lanes.chart.cuts.push(span("one way", *length_us));
            }
            Fault::Isolate { host, length_us } => {
                self.lanes.span(*host, "isolated", at, at + length_us, text);
            }
            Fault::Full { host, length_us } | Fault::NoFiles { host, length_us } => {
                self.lanes.span(*host, "full", at, at + length_us, text);
            }
            // A trigger is drawn as the fault that it causes.
            Fault::Partition { .. } | Fault::OneWay { .. } | Fault::Triggered(_) => {}
            other => {
                for host in 0..self.lanes.len() {
                    if other.host().is_none_or(|target| target == host) {
                        self.lanes.mark(host, at, "fault", text.clone());
                    }
                }
            }
        }
    }
}

#[cfg(test)]
mod tests;
