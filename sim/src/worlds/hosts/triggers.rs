//! Matches the events of a run against its armed [`TriggeredFault`]s.
//!
//! Only the *kind* of an event matters, such as `note BecameLeader`, `send pre-vote` or `disk Rename
//! snap`. Until a member is ready, its events are of kinds of their own, which end in `while
//! starting`. A name is formatted once, when the run first has that kind.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::hash::{Hash, Hasher};
use std::mem::discriminant;

use quorate_core::base::corruption::CheckEvent;
use quorate_core::base::digest::Digest;
use quorate_core::base::disk::Op;
use quorate_core::base::note::Note;
use quorate_core::interface::{Input, Output, PeerMessage, Task};
use quorate_core::tools::timeline::message_kind;

use crate::report::record::brief;
use crate::rng::mix;
use crate::scenario::plan::{EventKinds, TriggeredFault};

/// A sample has one in this many kinds. A run has about 150 kinds.
const SAMPLE_ONE_IN: u64 = 48;

/// An event of a host, as far as its kind depends on it.
#[derive(Clone, Copy)]
pub(crate) struct HostEvent<'a> {
    /// The first word of its line in the trace, or `repair`.
    category: &'static str,
    /// An enum whose variant is part of the kind, and a number for that variant.
    variant: Option<(&'a dyn Debug, u64)>,
    /// The kind of message, file or call.
    subject: &'a str,
    /// Whether the member has finished its start with this event.
    ends_start: bool,
}

impl<'a> HostEvent<'a> {
    /// The event of an input; `None` for a wake.
    pub(crate) fn of_input(input: &'a Input) -> Option<Self> {
        Some(match input {
            Input::Wake => return None,
            Input::Peer { message, .. } => Self::new("receive", message_kind(&message.body)),
            Input::Link { event, .. } => Self::new("input", "").with_variant(event),
            Input::Disk(done) if done.result.is_err() => {
                Self::new("input", "failed").with_variant(input)
            }
            _ => Self::new("input", "").with_variant(input),
        })
    }

    /// The event of an output; `None` for those that only accompany others, such as a view.
    pub(crate) fn of_output(output: &'a Output) -> Option<Self> {
        Some(match output {
            Output::Publish(_)
            | Output::Note(Note::Decision(_))
            | Output::Note(Note::ReplayingLog { .. }) => return None,
            Output::Send(PeerMessage::Raft(message)) => {
                Self::new("send", message_kind(&message.body))
            }
            Output::Note(Note::CorruptionCheck(CheckEvent::Repair(event))) => {
                Self::new("repair", "").with_variant(event)
            }
            // Both waits are the same moment of a start, so a fault needs only one kind of event.
            Output::Note(Note::FormingBlocked { .. }) => {
                static WAIT: Note =
                    Note::WaitingToForm { missing: Vec::new(), remedy: String::new() };
                Self::new("note", "").with_variant(&WAIT)
            }
            Output::Note(note) => Self {
                ends_start: matches!(note, Note::Ready),
                ..Self::new("note", "").with_variant(note)
            },
            Output::Disk(op) => Self::new("disk", file_kind(op)).with_variant(op),
            Output::Http { request, .. } => {
                let resource = request.url.split(['/', '?']).nth(3).unwrap_or_default();
                Self::new("output", resource).with_variant(output)
            }
            // These tasks are frequent and alike, so they share one kind.
            Output::Compute { task: Task::Apply(_) | Task::Storage(_), .. } => {
                Self::new("output", "Checkpoint")
            }
            Output::Compute { task, .. } => Self::new("output", "").with_variant(task),
            _ => Self::new("output", "").with_variant(output),
        })
    }

    const fn new(category: &'static str, subject: &'a str) -> Self {
        Self { category, variant: None, subject, ends_start: false }
    }

    fn with_variant<T: Debug>(self, value: &'a T) -> Self {
        let mut number = WordHasher(Digest::default());
        // The size tells apart the enums of one category.
        (size_of::<T>(), discriminant(value)).hash(&mut number);
        Self { variant: Some((value, number.finish())), ..self }
    }

    /// Identifies the kind within one run.
    fn key(&self, is_starting: bool) -> u64 {
        let mut key = Digest::default();
        key.add(u64::from(self.category.as_bytes()[0]) << 1 | u64::from(is_starting));
        key.add(self.variant.map_or(0, |(_, number)| number));
        if !self.subject.is_empty() {
            key.add_bytes(self.subject.as_bytes());
        }
        key.value()
    }

    fn name(&self, is_starting: bool) -> String {
        let text = self.variant.map(|(value, _)| brief(&value)).unwrap_or_default();
        let variant = text.split(|c: char| !c.is_alphanumeric()).next().unwrap_or_default();
        let phase = if is_starting { "while starting" } else { "" };
        let words = [self.category, variant, self.subject, phase];
        words.into_iter().filter(|word| !word.is_empty()).collect::<Vec<_>>().join(" ")
    }
}

/// The directory or small file that an operation names, such as `wal` or `identity`.
fn file_kind(op: &Op) -> &str {
    match op {
        Op::Read { path, .. }
        | Op::Create { path, .. }
        | Op::Rename { to: path, .. }
        | Op::Remove { path }
        | Op::SyncDir { path, .. } => path.split(['/', '.']).nth(1).unwrap_or_default(),
        _ => "",
    }
}

/// A cheap hasher, which is the only way to turn a discriminant into a number.
struct WordHasher(Digest);

impl Hasher for WordHasher {
    fn write(&mut self, bytes: &[u8]) {
        self.0.add_bytes(bytes);
    }

    fn write_usize(&mut self, word: usize) {
        self.0.add(word as u64);
    }

    fn finish(&self) -> u64 {
        self.0.value()
    }
}

/// A kind of event that the run has had.
#[derive(Debug)]
struct EventKind {
    name: String,
    /// The hash of the name. Unlike a key, it is the same in every build.
    hash: u64,
    count: u32,
}

impl EventKind {
    fn new(name: String) -> Self {
        let mut hash = Digest::default();
        hash.add_bytes(name.as_bytes());
        Self { name, hash: hash.value(), count: 0 }
    }

    fn is_in(&self, kinds: &EventKinds) -> bool {
        match kinds {
            EventKinds::Named(name) => *name == self.name,
            EventKinds::Sample { salt, max_count } => {
                self.count <= *max_count
                    && mix(self.hash ^ u64::from(*salt)).is_multiple_of(SAMPLE_ONE_IN)
            }
        }
    }
}

/// A trigger whose event has happened.
#[derive(Debug)]
pub(super) struct Firing {
    /// The fault. Its `later` counts down.
    pub(super) fault: TriggeredFault,
    host: usize,
    /// The kind of that event.
    pub(super) cause: String,
}

/// The triggers of a run.
#[derive(Debug, Default)]
pub(super) struct Triggers {
    /// Whether any trigger was ever armed. Until then, events cost nothing.
    is_active: bool,
    /// The faults that wait for their event. Their `skip` counts down.
    armed: Vec<TriggeredFault>,
    firing: Vec<Firing>,
    kinds: BTreeMap<u64, EventKind>,
    /// One bit for each host whose process has become ready.
    ready_hosts: u32,
}

impl Triggers {
    pub(super) fn arm(&mut self, fault: TriggeredFault) {
        self.is_active = true;
        self.armed.push(fault);
    }

    pub(super) const fn is_active(&self) -> bool {
        self.is_active
    }

    pub(super) const fn on_start(&mut self, host: usize) {
        self.ready_hosts &= !(1 << host);
    }

    /// Counts an event. Returns the faults that are due with it.
    pub(super) fn on_event(&mut self, host: usize, event: &HostEvent<'_>) -> Vec<Firing> {
        let is_starting = self.ready_hosts & (1 << host) == 0;
        self.ready_hosts |= u32::from(event.ends_start) << host;
        for firing in self.firing.iter_mut().filter(|firing| firing.host == host) {
            firing.fault.later = firing.fault.later.saturating_sub(1);
        }
        let kind = self.kinds.entry(event.key(is_starting));
        let kind = kind.or_insert_with(|| EventKind::new(event.name(is_starting)));
        kind.count += 1;
        let fires = |fault: &mut TriggeredFault| {
            let is_match = kind.is_in(&fault.on);
            let is_due = is_match && fault.skip == 0;
            fault.skip -= u32::from(is_match && !is_due);
            is_due
        };
        for fault in self.armed.extract_if(.., fires) {
            self.firing.push(Firing { fault, host, cause: kind.name.clone() });
        }
        self.firing.extract_if(.., |firing| firing.fault.later == 0).collect()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use quorate_core::base::disk::{FileId, Ticket};
    use quorate_core::base::id::{CallId, ClientId, ClusterId, LogId, MemberId};
    use quorate_core::base::repair::RepairEvent;
    use quorate_core::interface::Request;

    use super::*;
    use crate::scenario::plan::Effect;
    use crate::worlds::WorldKind;

    fn armed(on: EventKinds, skip: u32, later: u32) -> Triggers {
        let (delay_us, hits_leader, effect, length_us) = (0, false, Effect::Kill, 0);
        let mut triggers = Triggers::default();
        triggers.arm(TriggeredFault { on, skip, later, delay_us, hits_leader, effect, length_us });
        triggers
    }

    /// The cause of the fault that this note makes due.
    fn log(triggers: &mut Triggers, host: usize, note: Note) -> Option<String> {
        let output = Output::Note(note);
        let event = HostEvent::of_output(&output).expect("a note is an event");
        triggers.on_event(host, &event).pop().map(|firing| firing.cause)
    }

    #[test]
    fn fault_is_due_some_events_of_the_same_host_after_the_nth_match() {
        let triggers = &mut armed(EventKinds::Named("note QuorumBack".to_owned()), 1, 2);
        assert_eq!(log(triggers, 0, Note::QuorumBack), None, "the member is still starting");
        for (host, note) in [
            (0, Note::Ready),
            (0, Note::QuorumBack),
            (0, Note::QuorumBack),
            (1, Note::Formed),
            (0, Note::AllQuorate),
        ] {
            assert_eq!(log(triggers, host, note), None);
        }
        assert_eq!(log(triggers, 0, Note::DiskRecovered).as_deref(), Some("note QuorumBack"));
        assert_eq!(log(triggers, 0, Note::QuorumBack), None, "a trigger fires once");
    }

    /// The names of one event of each kind that a plan may wait for, except for messages.
    fn names_of_events() -> Vec<String> {
        let (text, last, ticket) = (String::new, LogId::default(), Ticket(1));
        let (member, cluster) = (MemberId(1), ClusterId(1));
        let repairs = [
            RepairEvent::Damaged { path: text() },
            RepairEvent::Fetched { url: text(), bytes: 0 },
            RepairEvent::Repaired { path: text() },
            RepairEvent::Reset { cause: text() },
        ];
        let notes = [
            Note::AllQuorate,
            Note::Applied { last, store_index: 0 },
            Note::BecameLeader { term: 1, last },
            Note::Behind { cause: text() },
            Note::BootDecided { member, cluster, restart: false },
            Note::BroughtBack,
            Note::Committed { last },
            Note::CorruptionCheck(CheckEvent::Matched { index: 1 }),
            Note::Formed,
            Note::Joined,
            Note::Ready,
            Note::SnapshotInstalled { last },
            Note::SnapshotSaved { last },
            Note::TakingOver { member, cluster, members: Vec::new(), revision: 1, kept_as: text() },
            Note::WaitingToJoin { missing: Vec::new() },
        ];
        let ops = [
            Op::List { path: "".into(), ticket },
            Op::Create { file: FileId(1), path: "quorate/peers.tmp".into() },
            Op::Rename { from: "".into(), to: "quorate/snap/1.snap".into() },
            Op::Rename { from: "".into(), to: "aside".into() },
        ];
        let repairs = repairs.map(|event| Note::CorruptionCheck(CheckEvent::Repair(event)));
        let outputs =
            notes.into_iter().chain(repairs).map(Output::Note).chain(ops.map(Output::Disk));
        let listen = Output::Listen { peer: Vec::new(), client: Vec::new() };
        let outputs = Vec::from_iter(outputs.chain([listen]));
        let inputs = [
            Input::Http { call: CallId(1), result: Err("refused".into()) },
            Input::Client { id: ClientId(1), request: Request::Progress },
        ];
        let events = outputs.iter().filter_map(HostEvent::of_output);
        let events = events.chain(inputs.iter().filter_map(HostEvent::of_input));
        events.flat_map(|event| [event.name(false), event.name(true)]).collect()
    }

    /// A kind has the name of its variant. After a rename, a trigger would silently never fire.
    #[test]
    fn plans_wait_only_for_kinds_that_exist() {
        let mut named = BTreeSet::new();
        for (world, seed) in
            WorldKind::ALL.iter().flat_map(|it| (0..300).map(move |seed| (it, seed)))
        {
            let plan = format!("{:?}", world.scenario(seed).plan);
            let names = plan.split("Named(\"").skip(1).filter_map(|rest| rest.split('"').next());
            named.extend(names.map(str::to_owned));
        }
        assert!(named.len() >= 15, "the plans name only {named:?}");
        let existing = names_of_events();
        let is_message = |name: &str| name.starts_with("send ") || name.starts_with("receive ");
        named.retain(|name| !is_message(name) && !existing.contains(name));
        assert!(named.is_empty(), "no event has these kinds: {named:?}");
    }

    #[test]
    fn sample_matches_a_kind_only_while_it_is_rare() {
        let fires = |salt, skip| {
            let triggers = &mut armed(EventKinds::Sample { salt, max_count: 3 }, skip, 0);
            (0..10).any(|_| log(triggers, 0, Note::Formed).is_some())
        };
        let matching = (0..4800).filter(|salt| fires(*salt, 2)).count();
        assert!((70..130).contains(&matching), "{matching} samples have the kind");
        assert!(!(0..4800).any(|salt| fires(salt, 3)));
    }
}
