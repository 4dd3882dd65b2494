//! Explains a violation in about 20 lines: the rule, the fields that differ, and the last events.
//!
//! Oracles need no code for this, and passing runs pay nothing. The rules come from the manual, the
//! fields from the values in the oracle's message, and the events from a recorded run.

mod difference;

use std::fmt;

use quorate_core::base::note::Note;

use crate::report::record::{Actor, TraceEntry, TraceLine, Traced};
use crate::report::{Kind, Report, Violation};
use crate::worlds::WorldKind;

const ORACLE_TABLES: &str = include_str!("../../../docs/internals/simulation-oracles.md");

const LINE_CHARS: usize = 150;
const MAX_MESSAGE_LINES: usize = 4;
const MAX_DIFFERENCES: usize = 3;
const MAX_EVENTS: usize = 11;
/// This many of the events are of any kind. The earlier ones are milestones.
const RECENT_EVENTS: usize = 6;

/// Displays the violation of a run. It has events only if the run was recorded.
#[derive(Clone, Copy, Debug)]
pub struct Explanation<'a>(pub WorldKind, pub &'a Report);

impl fmt::Display for Explanation<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self(world, report) = *self;
        let Some((time, violation)) = &report.violation else { return Ok(()) };
        let subject = Violation { detail: String::new(), ..violation.clone() };
        let (seconds, nanos) = (time / 1_000_000_000, time % 1_000_000_000);
        let seed = report.scenario.seed;
        writeln!(f, "{:?}: {subject}seed {seed}, at {seconds}.{nanos:09} s", violation.kind)?;
        if let Some(rule) = rule(world, violation.oracle) {
            writeln!(f, "rule:    {rule}")?;
        }
        let message = difference::abbreviate(&violation.detail, MAX_MESSAGE_LINES * LINE_CHARS);
        writeln!(f, "found:   {}", wrap(&message).join("\n         "))?;
        let differences = difference::find(&violation.detail);
        for difference in differences.iter().take(MAX_DIFFERENCES) {
            writeln!(f, "differs: {difference}")?;
        }
        if differences.len() > MAX_DIFFERENCES {
            writeln!(f, "         and {} more", differences.len() - MAX_DIFFERENCES)?;
        }
        let events = last_events(&report.recording, *time, violation);
        if !events.is_empty() {
            writeln!(f, "last events:")?;
        }
        for event in events {
            writeln!(f, "{}", difference::truncate(&TraceLine(event).to_string(), LINE_CHARS))?;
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
            Note::Committed { .. }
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
    use super::*;
    use crate::runner::FailedRun;

    #[test]
    fn failed_run_shows_rule_field_and_events_in_every_world() {
        let value =
            |term| format!("Entry {{ data: {:?}, id: LogId {{ term: {term} }} }}", [7; 999]);
        let detail = format!("has {} instead of {}", value(2), value(3));
        for world in WorldKind::ALL {
            let mut report = world.run(&world.scenario(1), false);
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
