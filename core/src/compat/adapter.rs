//! The released interface of a node, as an adapter around the [internal](crate::internal) one.
//!
//! The released types cannot gain variants, so newer meaning travels in disguise. All those
//! encodings are in this file or in `call_error.rs`:
//!
//! | meaning | released form |
//! |---|---|
//! | a newer task, result or input | the opaque `Checkpoint` variant of a task or a result |
//! | a value is damaged | the text of a panic |
//! | restart the process | a note |
//! | the member was removed | the log lines of its exit |
//! | the data is damaged | a hint of the refusal |
//! | an existing cluster blocks the formation | a word in the causes of the wait |
//! | send etcd a snapshot | an order in the view |
//! | the newest log wins | the note for a refusal, without a peer |
//! | a forced start has found a quorum | the note for an ignored flag |
//! | the memory limit is reached | the note for the quota, with another limit |
//! | a call failed because of a certificate, or was refused | a word in its message |
//! | why the node wakes | the nearest released timer |
//!
//! The adapter also lets a member run on a disk that stores nothing, as released programs do.

use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::any::Any;
use core::fmt;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::base::corruption::CheckEvent;
use crate::base::disk::{DiskError, DiskErrorKind, OpOutput};
use crate::base::failure::{FailureKind, Remedy};
use crate::base::id::CallId;
use crate::base::note::Note;
use crate::base::repair::RepairEvent;
use crate::base::time::{Instant, Now};
use crate::base::timer::Timer;
use crate::config::Config;
use crate::interface::{Exit, Input, Output, Task, TaskResult, View};
use crate::internal::{
    self, DamagedValue, FailureCause, NodeTask, NodeTaskResult, Notice, RestartCause, StopCause,
};
use crate::node::Node;
use crate::peer::etcd_transfer::OutgoingSnapshot;
use crate::state::v3::keyspace::segment::SegmentId;
use crate::state::v3::keyspace::{DAMAGED_VALUE, KeyspaceImage, Prefetch};
use crate::tools::explain::Explainer;

const RESTART_NOTE: Note = Note::CorruptionCheck(CheckEvent::Repair(RepairEvent::RestartNeeded));

impl Node {
    /// Handles one input and pushes the resulting outputs, in order. After [`Output::Halt`], inputs
    /// are ignored.
    pub fn handle(&mut self, now: Now, mut input: Input, out: &mut Vec<Output>) {
        self.tolerate_empty_disk(&mut input);
        adapt(input, out, |input, outputs| self.step(now, input, outputs));
    }

    /// Released programs drive a node with a disk that stores nothing, and so lists nothing. A member
    /// would take that for the loss of its directory. So until a new member has seen its files once,
    /// an empty listing becomes an error that says nothing about them.
    fn tolerate_empty_disk(&self, input: &mut Input) {
        if let Input::Disk(done) = input
            && matches!(&done.result, Ok(OpOutput::Entries(entries)) if entries.is_empty())
            && self.seeks_first_files(done.ticket)
        {
            let message = "the disk stores no files".into();
            done.result = Err(DiskError { kind: DiskErrorKind::Permission, message });
        }
    }

    /// The latest time for the next [`Input::Wake`], and its reason. `None` once the node has
    /// halted, or has lost its data directory.
    pub fn deadline(&self) -> Option<(Instant, Timer)> {
        self.next_timer().map(|(at, timer)| (at, timer.into()))
    }

    /// The configuration of the node that a process runs next, after one with `config` has ended
    /// with `exit`. `None` if the process exits. `entropy` must be new.
    ///
    /// That node asks whether the cluster has a place for the removed or damaged member. If so, it
    /// sets the old files aside and joins. If it halts by itself with an [`Exit::Stopped`] that has
    /// no lines, it has changed nothing, and the process ends with `exit`.
    pub fn successor(config: &Config, exit: &Exit, entropy: [u8; 32]) -> Option<Config> {
        Self::successor_after(config, &exit.clone().into(), entropy)
    }
}

impl Explainer {
    /// As [`Node::handle`].
    pub fn handle(&mut self, now: Now, input: Input, out: &mut Vec<Output>) {
        adapt(input, out, |input, outputs| self.step(now, input, outputs));
    }

    /// As [`Node::deadline`].
    pub fn deadline(&self) -> Option<(Instant, Timer)> {
        self.next_timer().map(|(at, timer)| (at, timer.into()))
    }
}

fn adapt(
    input: Input,
    out: &mut Vec<Output>,
    step: impl FnOnce(internal::Input, &mut Vec<internal::Output>),
) {
    let mut outputs = Vec::new();
    step(input.into(), &mut outputs);
    for output in outputs {
        output.push_released(out);
    }
}

impl From<Input> for internal::Input {
    fn from(input: Input) -> Self {
        match input {
            Input::Wake => Self::Wake,
            Input::Peer { message, said } => Self::Peer { message, said },
            Input::Met { peer, said } => Self::Met { peer, said },
            Input::Stranger { from, cause } => Self::Stranger { from, cause },
            Input::Unlisted { from } => Self::Unlisted { from },
            Input::UnlistedAt { from, urls } => Self::UnlistedAt { from, urls },
            Input::Client { id, request } => Self::Client { id, request },
            Input::Gone { id } => Self::Gone { id },
            Input::Disk(done) => Self::Disk(done),
            Input::Http { call, result } => {
                Self::Http { call, result: result.map_err(super::call_error::from_message) }
            }
            Input::Dns { call, answer } => Self::Dns { call, answer },
            Input::EndpointFailed { endpoint } => Self::EndpointFailed { endpoint },
            Input::Computed { call, result: TaskResult::Checkpoint(opaque) } => match *opaque.0 {
                Disguised::Result(result) => Self::Computed { call, result },
                Disguised::Input(input) => input,
            },
            Input::Computed { call, result } => Self::Computed { call, result: result.into() },
            Input::Link { peer, event } => Self::Link { peer, event },
            Input::Listening { result } => Self::Listening { result },
            Input::Stop => Self::Stop,
        }
    }
}

impl From<internal::Input> for Input {
    fn from(input: internal::Input) -> Self {
        use internal::Input as New;
        match input {
            New::Wake => Self::Wake,
            New::Peer { message, said } => Self::Peer { message, said },
            New::Met { peer, said } => Self::Met { peer, said },
            New::Stranger { from, cause } => Self::Stranger { from, cause },
            New::Unlisted { from } => Self::Unlisted { from },
            New::UnlistedAt { from, urls } => Self::UnlistedAt { from, urls },
            New::Client { id, request } => Self::Client { id, request },
            New::Gone { id } => Self::Gone { id },
            New::Disk(done) => Self::Disk(done),
            New::Http { call, result } => {
                Self::Http { call, result: result.map_err(|error| error.message) }
            }
            New::Dns { call, answer } => Self::Dns { call, answer },
            New::EndpointFailed { endpoint } => Self::EndpointFailed { endpoint },
            New::Computed { call, result } => Self::Computed { call, result: result.into() },
            New::Link { peer, event } => Self::Link { peer, event },
            New::Listening { result } => Self::Listening { result },
            New::Stop => Self::Stop,
            newer @ (New::TaskFailed { .. }
            | New::DamagedValue(_)
            | New::ForeignCall { .. }
            | New::Stream { .. }
            | New::Abandoned { .. }
            | New::ClientPort { .. }
            | New::SecretLoan(_)
            | New::PeerPort { .. }
            | New::UrlTried { .. }) => {
                let opaque = CheckpointResult(Box::new(Disguised::Input(newer)));
                // The IDs of tasks begin at 1.
                Self::Computed { call: CallId(0), result: TaskResult::Checkpoint(opaque) }
            }
        }
    }
}

impl internal::Output {
    /// Appends the released form of this output to those of the same input.
    pub fn push_released(self, out: &mut Vec<Output>) {
        let released = match self {
            Self::Send(message) => Output::Send(message),
            Self::Reply { id, response, last } => Output::Reply { id, response, last },
            Self::Disk(op) => Output::Disk(op),
            Self::Http { call, request } => Output::Http { call, request },
            Self::Dns { call, query } => Output::Dns { call, query },
            Self::Compute { call, task } => Output::Compute { call, task: task.into() },
            Self::SendSnapshot(snapshot) => {
                if let Some(Output::Publish(view)) = out.last_mut() {
                    Arc::make_mut(view).status_mut().released_orders.push(snapshot.order);
                }
                return;
            }
            Self::Listen { peer, client } => Output::Listen { peer, client },
            Self::Peers(peers) => Output::Peers(peers),
            Self::Publish(view) => Output::Publish(view),
            Self::Route(routes) => Output::Route(routes),
            Self::Note(note) => Output::Note(note),
            Self::Notice(notice) => return out.extend(notice.into_note().map(Output::Note)),
            // A released driver gets the notes that describe the decision.
            Self::Decision(_) => return,
            Self::Restart(_) => Output::Note(RESTART_NOTE),
            Self::Halt(exit) => Output::Halt(exit.into()),
        };
        out.push(released);
    }
}

impl Notice {
    /// The released note that comes closest, if there is one.
    pub fn into_note(self) -> Option<Note> {
        Some(match self {
            Self::ReplayingLog { .. }
            | Self::Raised { .. }
            | Self::RaiseWaits { .. }
            | Self::ForcedWithoutRaise
            | Self::PeerSecretRequired
            | Self::PeerSecretObstacle { .. }
            | Self::ProxyMemberUsurped { .. }
            | Self::ProxyClusterChanged { .. }
            | Self::ProxyListUnsaved { .. }
            | Self::IdentityUnsaved { .. } => return None,
            Self::FoundersMissing { missing, .. } | Self::FormingBlocked { missing } => {
                Note::WaitingToForm { missing }
            }
            Self::NewestLogWins { warning } => Note::PeerRefused { peer: None, cause: warning },
            Self::ForceDeclined { data_dir, .. } => {
                Note::FlagIgnored { flag: "force-new-cluster", data_dir }
            }
            Self::FoundersAbsent { founders, members } => {
                Note::ListDiffers { listed: founders, known: members, quorum: false }
            }
            Self::BootstrapResumed { .. } => {
                let cause = "it resumes with the bootstrap flags of an earlier start";
                Note::WaitingToForm { missing: [("this member".into(), cause.into())].into() }
            }
            Self::MemoryFull { bytes, limit } => Note::StoreFull { bytes, limit },
            Self::MemoryFilling { bytes, limit, largest } => {
                Note::StoreFilling { bytes, limit, largest }
            }
        })
    }

    /// The notice that a released note stands for, if its words show that.
    pub fn in_released_note(note: &Note) -> Option<Self> {
        let Note::WaitingToForm { missing } = note else { return None };
        let is_blocked = missing.iter().any(|(_, cause)| cause.contains(" contacted "));
        is_blocked.then(|| Self::FormingBlocked { missing: missing.clone() })
    }
}

/// Translates the outputs of a state machine that has only the released interface.
#[derive(Clone, Copy, Debug)]
pub struct OutputDecoder {
    configured_quota: Option<u64>,
    /// The quota in the last view.
    quota: Option<u64>,
}

impl OutputDecoder {
    /// Creates a decoder for a member with this `-quota-backend-bytes`.
    pub const fn new(quota: Option<u64>) -> Self {
        Self { configured_quota: quota, quota }
    }

    /// Appends the internal form of an output. Must be called with all outputs, in order.
    pub fn decode(&mut self, output: Output, out: &mut Vec<internal::Output>) {
        use internal::Output as New;
        let decoded = match output {
            Output::Send(message) => New::Send(message),
            Output::Reply { id, response, last } => New::Reply { id, response, last },
            Output::Disk(op) => New::Disk(op),
            Output::Http { call, request } => New::Http { call, request },
            Output::Dns { call, query } => New::Dns { call, query },
            Output::Compute { call, task } => New::Compute { call, task: task.into() },
            Output::Listen { peer, client } => New::Listen { peer, client },
            Output::Peers(peers) => New::Peers(peers),
            Output::Publish(view) => {
                self.quota = view.quota(self.configured_quota);
                out.push(New::Publish(Arc::clone(&view)));
                return out.extend(view.etcd_snapshots().map(Box::new).map(New::SendSnapshot));
            }
            Output::Route(routes) => New::Route(routes),
            Output::Note(note) => self.decode_note(note),
            Output::Halt(exit) => New::Halt(exit.into()),
        };
        out.push(decoded);
    }

    fn decode_note(&self, note: Note) -> internal::Output {
        use internal::Output as New;
        match note {
            Note::StoreFull { bytes, limit } if Some(limit) != self.quota => {
                New::Notice(Notice::MemoryFull { bytes, limit })
            }
            Note::StoreFilling { bytes, limit, largest } if Some(limit) != self.quota => {
                New::Notice(Notice::MemoryFilling { bytes, limit, largest })
            }
            note if note == RESTART_NOTE => New::Restart(RestartCause::PeersCanRestore),
            note => Notice::in_released_note(&note).map_or(New::Note(note), New::Notice),
        }
    }
}

impl View {
    /// The snapshots that the driver must now [send to etcd](crate::peer::etcd_transfer). Each is in
    /// only one view, and has the state of that view.
    pub fn etcd_snapshots(&self) -> impl Iterator<Item = OutgoingSnapshot> {
        let orders = self.status().into_iter().flat_map(|status| &status.released_orders);
        orders.map(|order| self.snapshot_for_etcd(order.clone()))
    }
}

impl From<internal::Exit> for Exit {
    fn from(exit: internal::Exit) -> Self {
        match exit {
            internal::Exit::Stopped(cause) => Self::Stopped { lines: cause.log_lines().to_vec() },
            internal::Exit::Refused(refusal, _) => Self::Refused(refusal),
            internal::Exit::Fault(refusal) => Self::Fault(refusal),
        }
    }
}

impl From<Exit> for internal::Exit {
    fn from(exit: Exit) -> Self {
        match exit {
            Exit::Stopped { lines } if lines.is_empty() => Self::Stopped(StopCause::Requested),
            // Only a removed member logs lines when it stops.
            Exit::Stopped { .. } => Self::Stopped(StopCause::Removed),
            Exit::Refused(refusal) => {
                let remedy = Remedy::ReplaceMember.text();
                let needs_replacement = refusal.hints.iter().any(|hint| hint == remedy);
                let cause = FailureCause { kind: FailureKind::Other, needs_replacement };
                Self::Refused(refusal, cause)
            }
            Exit::Fault(refusal) => Self::Fault(refusal),
        }
    }
}

impl From<internal::Timer> for Timer {
    fn from(timer: internal::Timer) -> Self {
        use internal::Timer as New;
        match timer {
            New::Flush => Self::Flush,
            New::Boot | New::RestartCheck | New::ValueRepair => Self::Ask,
            New::Proxy => Self::Refresh,
            New::Election | New::LeaderSilence | New::StartStall => Self::Election,
            New::Heartbeat => Self::Heartbeat,
            New::CheckQuorum => Self::CheckQuorum,
            New::Request | New::CorruptionCheck | New::RootReset | New::Space => Self::Request,
            New::Snapshot
            | New::Log
            | New::DiskLatency
            | New::DirectoryCheck
            | New::DataLoss
            | New::Origin
            | New::LogComparison
            | New::Roster
            | New::PeerSecret
            | New::Scrubber => Self::DiskRetry,
            New::Peers => Self::Remember,
            New::Stop => Self::Stop,
            New::Publish => Self::Publish,
            New::Version | New::Founders => Self::Version,
            New::KeyExpiry | New::Leases | New::Sessions | New::Compaction => Self::Expire,
        }
    }
}

impl From<Timer> for internal::Timer {
    fn from(timer: Timer) -> Self {
        match timer {
            Timer::Flush => Self::Flush,
            Timer::Election => Self::Election,
            Timer::Heartbeat => Self::Heartbeat,
            Timer::CheckQuorum => Self::CheckQuorum,
            Timer::Expire => Self::KeyExpiry,
            Timer::Ask => Self::Boot,
            Timer::Refresh => Self::Proxy,
            Timer::Publish => Self::Publish,
            Timer::Request => Self::Request,
            Timer::Version => Self::Version,
            Timer::Remember => Self::Peers,
            Timer::DiskRetry => Self::Log,
            Timer::Stop => Self::Stop,
        }
    }
}

/// One step of writing, verifying or loading a checkpoint, or of hashing or changing the state.
#[derive(Clone)]
pub struct CheckpointTask(Box<NodeTask>);

/// The result of a [`CheckpointTask`].
#[derive(Clone, Serialize, Deserialize)]
pub struct CheckpointResult(Box<Disguised>);

#[derive(Clone, Serialize, Deserialize)]
enum Disguised {
    Result(NodeTaskResult),
    Input(internal::Input),
}

impl CheckpointTask {
    /// Computes the result.
    pub fn run(self) -> CheckpointResult {
        CheckpointResult(Box::new(Disguised::Result(self.0.run_without_files())))
    }

    /// Whether this task begins a checkpoint, and so captures the current state.
    pub fn begins_checkpoint(&self) -> bool {
        matches!(&*self.0, NodeTask::Storage(task) if task.begins_checkpoint())
    }
}

impl fmt::Debug for CheckpointTask {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &*self.0 {
            NodeTask::Storage(task) => task.fmt(f),
            other => other.fmt(f),
        }
    }
}

impl fmt::Debug for CheckpointResult {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &*self.0 {
            Disguised::Result(NodeTaskResult::Storage(result)) => result.fmt(f),
            Disguised::Result(other) => other.fmt(f),
            Disguised::Input(input) => input.fmt(f),
        }
    }
}

impl Task {
    /// Like [`run`](Self::run), but also verifies the files of the member.
    ///
    /// `read` returns a file of the data directory, if possible from the device and not from a cache.
    /// It gets the path, and the number of leading bytes that are enough.
    pub fn run_with_files(
        self,
        read: impl FnOnce(&str, u64) -> Result<Bytes, DiskError>,
    ) -> TaskResult {
        match self {
            Self::Checkpoint(task) => task.0.run(read).into(),
            other => other.run(),
        }
    }

    /// Whether this task applies log entries, so that all later writes wait for it.
    pub fn applies_entries(&self) -> bool {
        matches!(self, Self::Checkpoint(task) if matches!(*task.0, NodeTask::Apply(_)))
    }

    /// Lets the task request the scattered values that it will read.
    #[must_use]
    pub fn with_prefetch(self, prefetch: Prefetch) -> Self {
        match self {
            Self::Checkpoint(task) => task.0.with_prefetch(prefetch).into(),
            other => other,
        }
    }
}

impl From<NodeTask> for Task {
    fn from(task: NodeTask) -> Self {
        match task {
            NodeTask::Pure(task) => task,
            newer => Self::Checkpoint(CheckpointTask(Box::new(newer))),
        }
    }
}

impl From<Task> for NodeTask {
    fn from(task: Task) -> Self {
        match task {
            Task::Checkpoint(opaque) => *opaque.0,
            pure => Self::Pure(pure),
        }
    }
}

impl From<NodeTaskResult> for TaskResult {
    fn from(result: NodeTaskResult) -> Self {
        match result {
            NodeTaskResult::Pure(result) => result,
            newer => Self::Checkpoint(CheckpointResult(Box::new(Disguised::Result(newer)))),
        }
    }
}

impl From<TaskResult> for NodeTaskResult {
    fn from(result: TaskResult) -> Self {
        let TaskResult::Checkpoint(opaque) = result else { return Self::Pure(result) };
        match *opaque.0 {
            Disguised::Result(result) => result,
            // No task has this result, so the node will ignore it.
            input @ Disguised::Input(_) => {
                Self::Pure(TaskResult::Checkpoint(CheckpointResult(Box::new(input))))
            }
        }
    }
}

impl Input {
    /// Returns the input that starts a repair, if `panic_message` is that of a read of a
    /// [damaged value](DAMAGED_VALUE).
    pub fn for_damaged_value(panic_message: &str) -> Option<Self> {
        let value = DamagedValue::from_released_message(panic_message)?;
        Some(internal::Input::DamagedValue(value).into())
    }
}

impl KeyspaceImage {
    /// Damages the mapped value of `key`, as a page that is read from a faulty disk would. Returns
    /// the panic message of a read, or `None` if the value is not in a segment.
    ///
    /// This is for simulators, whose files are not mapped. It is not part of the supported API.
    #[doc(hidden)]
    pub fn damage_mapped_value(&self, key: &[u8]) -> Option<String> {
        self.damage_value(key).map(DamagedValue::released_message)
    }
}

/// The panic of a process that has set no [handler](internal::set_damage_handler).
impl DamagedValue {
    pub(crate) fn raise_released_panic(self) -> ! {
        panic!("{}", self.released_message())
    }

    pub(crate) fn in_released_panic(payload: &(dyn Any + Send)) -> Option<Self> {
        Self::from_released_message(payload.downcast_ref::<String>()?)
    }

    /// Parses the message of that panic.
    pub fn from_released_message(message: &str) -> Option<Self> {
        let name = message.strip_prefix(DAMAGED_VALUE)?.rsplit('/').next();
        Some(Self { segment: name.and_then(SegmentId::parse).map(|id| id.0) })
    }

    fn released_message(self) -> String {
        match self.segment {
            Some(id) => format!("{DAMAGED_VALUE} in {}", SegmentId(id).path()),
            None => format!("{DAMAGED_VALUE} in a snapshot file"),
        }
    }
}
