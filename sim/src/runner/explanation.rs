//! Explains a violation in about 20 lines: the rule, the fields that differ, and the last events
//! of its subject, or else of its member.
//!
//! Oracles only name the subject, and passing runs pay nothing. The rules come from the manual, the
//! fields from the values in the oracle's message, and the events from a recorded run.

mod difference;

use std::collections::BTreeSet;
use std::fmt;

use quorate_core::base::note::Note;

use crate::report::record::{Actor, HostNames, TraceEntry, TraceLine, Traced};
use crate::report::time::{Seconds, with_readable_times};
use crate::report::{Kind, Report, Subject, Violation};
use crate::worlds::WorldKind;

const ORACLE_TABLES: &str = include_str!("../../../docs/internals/simulation-oracles.md");

const LINE_CHARS: usize = 150;
const MAX_MESSAGE_LINES: usize = 4;
/// For a message without values to compare. Only a dump of a whole state is longer.
const MAX_CAUSE_LINES: usize = 30;
const MAX_DIFFERENCES: usize = 3;
const MAX_EVENTS: usize = 11;
/// This many of the events are of any kind. The earlier ones are milestones.
const RECENT_EVENTS: usize = 6;
/// The most events of a subject, and the most milestones among them.
const SUBJECT_EVENTS: usize = 14;
const SUBJECT_MILESTONES: usize = 6;

/// Displays the violation of a run. It has events only if the run was recorded.
#[derive(Clone, Copy, Debug)]
pub struct Explanation<'a>(pub WorldKind, pub &'a Report);

impl fmt::Display for Explanation<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self(world, report) = *self;
        let Some((time, violation)) = &report.violation else { return Ok(()) };
        let heading = Violation { detail: String::new(), ..violation.clone() };
        let seed = report.scenario.seed;
        writeln!(f, "{:?}: {heading}seed {seed}, at {}", violation.kind, Seconds(*time))?;
        if let Some(rule) = rule(world, violation.oracle) {
            writeln!(f, "rule:    {rule}")?;
        }
        let trace = &report.recording;
        let hosts = HostNames::of(trace);
        let detail = hosts.apply(&violation.detail);
        let differences = difference::find(&detail);
        // Long values are abbreviated if the fields that differ follow.
        let lines = if differences.is_empty() { MAX_CAUSE_LINES } else { MAX_MESSAGE_LINES };
        let message = difference::abbreviate(&with_readable_times(&detail), lines * LINE_CHARS);
        writeln!(f, "found:   {}", wrap(&message).join("\n         "))?;
        for difference in differences.iter().take(MAX_DIFFERENCES) {
            writeln!(f, "differs: {}", with_readable_times(difference))?;
        }
        if differences.len() > MAX_DIFFERENCES {
            writeln!(f, "         and {} more", differences.len() - MAX_DIFFERENCES)?;
        }
        let mut events = subject_events(trace, *time, violation);
        if let (Some(subject), false) = (&violation.subject, events.is_empty()) {
            writeln!(f, "last events of {subject}:")?;
        } else if !trace.is_empty() {
            events = last_events(trace, *time, violation);
            writeln!(f, "last events:")?;
        }
        // A halt says why the member has exited, and the last note why it waits.
        let last_note = events.iter().rposition(|entry| matches!(entry.event, Traced::Note(_)));
        for (at, entry) in events.iter().enumerate() {
            let line = hosts.apply(&format!("{:.3}", TraceLine(entry)));
            if Some(at) == last_note || matches!(entry.event, Traced::Halt(_)) {
                writeln!(f, "{line}")?;
            } else {
                writeln!(f, "{}", difference::truncate(&line, LINE_CHARS))?;
            }
        }
        Ok(())
    }
}

/// The guarantee of an oracle, from its row in the manual.
fn rule(world: WorldKind, oracle: &str) -> Option<&'static str> {
    let section =
        ORACLE_TABLES.split_once("## Migrations").filter(|_| world == WorldKind::Migration);
    let own = section.map_or("", |(_, section)| section);
    let cell = format!("| `{oracle}` | ");
    let mut rows = own.lines().chain(ORACLE_TABLES.lines());
    rows.find_map(|row| row.split_once(&cell)?.1.strip_suffix(" |"))
}

fn wrap(text: &str) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for word in text.split_whitespace() {
        match lines.last_mut() {
            Some(line) if line.len() + word.len() < LINE_CHARS => line.extend([" ", word]),
            _ => lines.push(word.to_owned()),
        }
    }
    lines
}

/// The last events that name the subject of a violation, and the faults, restarts and elections
/// since the first of them. Empty if there is no subject, or no such event.
fn subject_events<'a>(trace: &'a [TraceEntry], time: u64, at: &Violation) -> Vec<&'a TraceEntry> {
    let Some(subject) = &at.subject else { return Vec::new() };
    let trace = || trace.iter().enumerate().filter(|(_, entry)| entry.time <= time);
    let is_file = matches!(subject, Subject::File(_));
    // A response may not repeat the subject of its request.
    let mut waiting = BTreeSet::new();
    // Most disk operations have only the ID under which a process has opened the file.
    let mut open_files = BTreeSet::new();
    let mut is_named = |entry: &TraceEntry| {
        let names_it = || subject.is_named_in(&entry.event.to_string());
        match (entry.actor, &entry.event) {
            (client, Traced::Request { .. }) if names_it() => {
                waiting.insert(client);
                true
            }
            (client, Traced::Response { .. }) => waiting.remove(&client) || names_it(),
            (_, Traced::Send { .. } | Traced::Receive { .. } | Traced::Lost { .. }) => false,
            // Members have files of the same names.
            (Actor::Node(host), _) if is_file && at.node.is_some_and(|node| node != host) => false,
            (Actor::Node(host), Traced::Disk(op)) if is_file => {
                let id = op.split_once("FileId(").and_then(|(_, rest)| rest.split_once(')'));
                let Some((id, rest)) = id else { return names_it() };
                let file = (host, id.to_owned());
                if names_it() {
                    open_files.insert(file.clone());
                } else if rest.starts_with(", path") {
                    open_files.remove(&file);
                }
                open_files.contains(&file)
            }
            _ if is_file => names_it(),
            // These repeat the requests and the responses of the clients.
            (Actor::Node(_), Traced::Input(_) | Traced::Output(_) | Traced::Disk(_)) => false,
            _ => names_it(),
        }
    };
    let mut events: Vec<_> = trace().filter(|(_, entry)| is_named(entry)).collect();
    events.drain(..events.len().saturating_sub(SUBJECT_EVENTS));
    let Some(&(first, _)) = events.first() else { return Vec::new() };
    let is_disturbance = |event: &Traced| match event {
        Traced::Note(note) => {
            matches!(note, Note::BecameLeader { .. } | Note::SnapshotInstalled { .. })
        }
        other => is_milestone(other),
    };
    let milestones = trace().filter(|(at, entry)| *at > first && is_disturbance(&entry.event));
    events.extend(milestones.rev().take(SUBJECT_MILESTONES));
    events.sort_by_key(|(at, _)| *at);
    events.dedup_by_key(|(at, _)| *at);
    events.into_iter().map(|(_, entry)| entry).collect()
}

/// The last events of the member in question, or of all if the violation names none.
fn last_events<'a>(trace: &'a [TraceEntry], time: u64, at: &Violation) -> Vec<&'a TraceEntry> {
    let is_relevant = |entry: &&TraceEntry| {
        let concerns = |node| match &entry.event {
            Traced::Fault(fault) => fault.host().is_none_or(|host| host == node),
            _ => [Actor::Node(node), Actor::World].contains(&entry.actor),
        };
        entry.time <= time && at.node.is_none_or(concerns)
    };
    let mut earlier = trace.iter().rev().filter(is_relevant);
    // The last heartbeats do not explain a timeout.
    let recent = if at.kind == Kind::Liveness { 0 } else { RECENT_EVENTS };
    let mut events: Vec<_> = earlier.by_ref().take(recent).collect();
    for entry in earlier.filter(|entry| is_milestone(&entry.event)) {
        if events.len() == MAX_EVENTS {
            break;
        }
        // A member without a quorum repeats its campaign for ever.
        if !events.iter().any(|later| (later.actor, &later.event) == (entry.actor, &entry.event)) {
            events.push(entry);
        }
    }
    events.reverse();
    events
}

const fn is_milestone(event: &Traced) -> bool {
    match event {
        Traced::Note(note) => !matches!(
            note,
            Note::Decision(_)
                | Note::Committed { .. }
                | Note::Applied { .. }
                | Note::SnapshotSaved { .. }
                | Note::CorruptionCheck(_)
        ),
        Traced::Start(_)
        | Traced::Halt(_)
        | Traced::Terminated(_)
        | Traced::Pause
        | Traced::Resume
        | Traced::Fault(_)
        | Traced::Step(_)
        | Traced::LivenessBegin(_) => true,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use quorate_core::base::id::{ClusterId, MemberId};

    use super::*;
    use crate::options::Options;
    use crate::report::record::OpStatus;
    use crate::runner::FailedRun;
    use crate::scenario::Scenario;

    fn short_run(world: WorldKind) -> Report {
        let options = Options { safety_ms: 1000, liveness_ms: 1, auto_join: 0, ..world.options(1) };
        world.run(&Scenario::with(1, options), false)
    }

    #[test]
    fn failed_run_shows_the_events_of_its_subject() {
        let world = WorldKind::Lockstep;
        let mut report = short_run(world);
        let ask =
            |request: &str| Traced::Request { host: 0, request: request.into(), watch: false };
        let done = || Traced::Response { status: OpStatus::Done, response: "renewed".into() };
        let events = [
            (Actor::Client(0), ask("KeepAlive(7)")),
            (Actor::Client(1), ask("KeepAlive(8)")),
            (Actor::Client(1), done()),
            (Actor::Client(0), done()),
            (Actor::Node(1), Traced::Timer("Heartbeat".into())),
            (Actor::Node(0), Traced::Terminated("killed")),
            (Actor::Node(1), Traced::Applied("LeaseRevokeRequest { id: 7 }".into())),
        ];
        let time = 2_500_000_001;
        report.recording = events.map(|(actor, event)| TraceEntry { time, actor, event }).into();
        let violation = Violation::global("leases", String::new()).about(Subject::Lease(7));
        report.violation = Some((time, violation));
        let text = Explanation(world, &report).to_string();
        let (_, shown) = text.split_once("last events of lease 7:\n").expect("a heading");
        let expected = [
            "  2.500 c0    ask      n0 KeepAlive(7)",
            "  2.500 c0    answer   done renewed",
            "  2.500 n0    end      killed",
            "  2.500 n1    apply    LeaseRevokeRequest { id: 7 }",
        ];
        assert!(shown.lines().eq(expected), "{text}");
    }

    #[test]
    fn failed_run_names_hosts_and_has_the_whole_cause_and_both_commands() {
        let world = WorldKind::Bootstrap;
        let mut report = world.run(&world.scenario(1), false);
        let (member, cause) = (MemberId(0x8ecd_851e_434d_4cda), "connection refused; ".repeat(20));
        let started = Note::BootDecided { member, cluster: ClusterId(1), restart: false };
        let waiting = Note::WaitingToForm {
            missing: vec![("infra1".into(), cause.clone())],
            remedy: String::new(),
        };
        let entry = |note| TraceEntry { time: 1, actor: Actor::Node(2), event: Traced::Note(note) };
        report.recording = [started, waiting].map(entry).into();
        let detail = format!("{member:?} lacks {member}: {}", cause.repeat(3));
        report.violation = Some((1, Violation::safety("guide", 2, detail)));
        let text = FailedRun(world, report).to_string();
        for part in [
            "n2/8ecd lacks n2/8ecd",
            &cause,
            " replay --world bootstrap 1\n",
            " shrink --world bootstrap 1 -o bootstrap-1.json",
        ] {
            assert!(text.contains(part) && !text.contains('…'), "{part}: {text}");
        }
    }

    #[test]
    fn failed_run_shows_rule_field_and_events_in_every_world() {
        let value =
            |term| format!("Entry {{ data: {:?}, id: LogId {{ term: {term} }} }}", [7; 999]);
        let detail = format!("has {} instead of {}", value(2), value(3));
        for world in WorldKind::ALL {
            let mut report = short_run(*world);
            let violation = Violation::safety("election_safety", 0, detail.clone());
            report.violation = Some((u64::MAX, violation));
            let text = FailedRun(*world, report).to_string();
            for part in ["at most one leader", "instead of", "Entry.id.term: 2 vs 3", " n0    "] {
                assert!(text.contains(part), "{part}: {text}");
            }
            assert!(!text.contains(" n1    ") && text.lines().count() <= 24, "{text}");
        }
    }
}
