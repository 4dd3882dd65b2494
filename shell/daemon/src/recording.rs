//! Records a running member, for `quorate replay`.
//!
//! The driver loop encodes the member's inputs, and another thread writes the files ([`files`]).

mod files;

use std::panic::resume_unwind;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use quorate_core::base::note::Note;
use quorate_core::base::time::{Instant, Now};
use quorate_core::base::timer::Timer;
use quorate_core::base::transfer::TransferDirection;
use quorate_core::config::{Config, RecordingConfig};
use quorate_core::interface::{Input, Output};
use quorate_core::node::Node;
use quorate_core::node::panic_restart::confirms_load;
use quorate_core::tools::recording::{MemberCopy, Recorder, RecordingHeader, Redactor};
use quorate_shell::StateMachine;
use tracing::{info, warn};

use files::RecordingWriter;

use crate::platform::TokioPlatform;
use crate::{memory, panics, repair};

pub(crate) use files::{SUFFIX, list};

/// The default of `-record`, as the path of a disk operation.
pub(crate) const DEFAULT_DIR: &str = "quorate/recording";

/// Events are handed to the writer thread once they reach this size, or after this interval.
const FLUSH_BYTES: usize = 256 << 10;
const FLUSH_INTERVAL: Duration = Duration::from_millis(100);

/// A new file starts whenever the current one has taken `1 / FILE_COUNT` of `-record-bytes`.
const FILE_COUNT: u64 = 4;

/// The largest state that a file can start with. A frame holds less than 4 GiB, and an encoded
/// state can be larger than its estimate.
const MAX_STATE_BYTES: u64 = 1 << 30;

/// The state may use at most this fraction of memory. Its copies take up to five times its size
/// while it is written, and the member needs the rest.
const STATE_MEMORY_DIVISOR: u64 = 10;

/// Switches a recording on and off.
#[derive(Clone, Debug, Default)]
pub(crate) struct RecordingToggle(Arc<AtomicBool>);

impl RecordingToggle {
    pub(crate) fn toggle(&self) {
        self.0.fetch_not(Ordering::Relaxed);
    }

    fn set(&self, on: bool) {
        self.0.store(on, Ordering::Relaxed);
    }

    fn is_on(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}

/// A node that records its inputs while its toggle is on.
#[derive(Debug)]
pub(crate) struct RecordedNode {
    node: Node,
    toggle: RecordingToggle,
    name: String,
    dir: PathBuf,
    /// The maximum size of all files, in bytes.
    limit: u64,
    /// The largest state that can be recorded, in bytes.
    state_limit: u64,
    redactor: Redactor,
    files: Option<RecordingWriter>,
    /// `None` while recording is off, and after events were dropped until the writer catches up.
    recorder: Option<Recorder>,
    /// The bytes in the current file, excluding the initial state.
    written: u64,
    last_flush: Instant,
}

impl RecordedNode {
    pub(crate) fn new(node: Node, config: &Config, recording: &RecordingConfig) -> Self {
        let dir = match &recording.dir {
            Some(dir) => PathBuf::from(dir),
            None => config.real_path(DEFAULT_DIR).into(),
        };
        let toggle = RecordingToggle::default();
        toggle.set(recording.dir.is_some());
        Self {
            node,
            toggle,
            name: config.name.clone(),
            dir,
            limit: recording.bytes,
            state_limit: state_limit(memory::limit()),
            redactor: Redactor::new(TokioPlatform::random(), !recording.values),
            files: None,
            recorder: None,
            written: 0,
            last_flush: Instant::default(),
        }
    }

    /// Returns a handle that turns the recording on and off.
    pub(crate) fn toggle(&self) -> RecordingToggle {
        self.toggle.clone()
    }

    /// Starts, continues or stops the recording after an iteration of the driver loop.
    fn finish_iteration(&mut self, now: Now) {
        if let Some(recorder) = &mut self.recorder {
            recorder.end_iteration();
        }
        match (&self.files, self.toggle.is_on()) {
            (None, false) => {}
            (None, true) => {
                if let Some(copy) = self.copy_member()
                    && self.open_writer()
                {
                    self.begin_file(now, copy, FileStart::Fresh);
                }
            }
            (Some(_), false) => {
                self.flush(now);
                self.recorder = None;
                self.files = None;
                info!(
                    event = "recording_stopped",
                    "the recording in {} has ended",
                    self.dir.display()
                );
            }
            (Some(files), true) if files.has_failed() => {
                // The writer thread has logged the reason.
                self.toggle.set(false);
                self.recorder = None;
                self.files = None;
            }
            (Some(_), true) => self.advance(now),
        }
    }

    /// Copies the member's state, with which each file starts. Turns recording off if the state is
    /// too large.
    fn copy_member(&self) -> Option<MemberCopy> {
        let copy = self.node.copy()?;
        self.check_size(copy.bytes()).then_some(copy)
    }

    /// Whether a state of this size can be recorded. If not, the recording is switched off.
    fn check_size(&self, bytes: u64) -> bool {
        let limit = self.state_limit;
        if bytes <= limit {
            return true;
        }
        warn!(
            event = "recording_failed",
            bytes,
            limit,
            "cannot record this member: each file begins with a copy of the store and the recent log, \
             which is made in memory; they have {bytes} bytes, and at most {limit} fit"
        );
        self.toggle.set(false);
        false
    }

    /// Starts the writer thread. Returns false, and turns recording off, if that fails.
    fn open_writer(&mut self) -> bool {
        match RecordingWriter::open(&self.dir, self.limit, self.redactor.clone()) {
            Ok(files) => {
                info!(
                    event = "recording_started",
                    "recording this member in {}; SIGUSR1 ends it",
                    self.dir.display()
                );
                self.files = Some(files);
                true
            }
            Err(cause) => {
                warn!(
                    event = "recording_failed",
                    "cannot record this member in {}: {cause}",
                    self.dir.display()
                );
                self.toggle.set(false);
                false
            }
        }
    }

    /// Flushes and rotates files when due, or resumes after a gap once the writer is idle.
    fn advance(&mut self, now: Now) {
        let Some(files) = &self.files else { return };
        match &self.recorder {
            Some(recorder) => {
                if recorder.buffered_bytes() >= FLUSH_BYTES
                    || now.mono.since(self.last_flush) >= FLUSH_INTERVAL
                {
                    self.flush(now);
                }
                if self.written >= self.limit / FILE_COUNT
                    && let Some(copy) = self.copy_member()
                {
                    self.flush(now);
                    self.begin_file(now, copy, FileStart::Continuation);
                }
            }
            None if files.is_idle() => {
                if let Some(copy) = self.copy_member() {
                    self.begin_file(now, copy, FileStart::Fresh);
                }
            }
            None => {}
        }
    }

    fn begin_file(&mut self, now: Now, copy: MemberCopy, start: FileStart) {
        let header = RecordingHeader {
            release: env!("CARGO_PKG_VERSION").to_owned(),
            name: self.name.clone(),
            owner: copy.owner(),
            began: now,
            hides_values: self.redactor.redacts_user_data(),
            continues: start == FileStart::Continuation,
        };
        self.recorder = Some(Recorder::begin(header, copy, self.redactor.clone()));
        self.written = 0;
        self.flush(now);
    }

    /// Hands the buffered events to the writer thread.
    fn flush(&mut self, now: Now) {
        let (Some(recorder), Some(files)) = (&mut self.recorder, &self.files) else { return };
        self.last_flush = now.mono;
        self.written += recorder.buffered_bytes() as u64;
        if !files.write(recorder.take_chunks()) {
            warn!(event = "recording_gap", "the recording has a gap, because its disk is too slow");
            self.recorder = None;
        }
    }
}

/// Whether a file follows the previous one without a gap.
#[derive(Clone, Copy, PartialEq, Eq)]
enum FileStart {
    Fresh,
    Continuation,
}

/// Returns the size of the checkpoint, if the output reports that this member is fetching one.
const fn incoming_bytes(output: &Output) -> Option<u64> {
    match output {
        Output::Note(Note::CheckpointTransfer {
            direction: TransferDirection::Receiving,
            status,
            ..
        }) => Some(status.total),
        _ => None,
    }
}

/// The largest state that can be recorded if this process may use `memory` bytes.
fn state_limit(memory: Option<u64>) -> u64 {
    memory.map_or(MAX_STATE_BYTES, |memory| MAX_STATE_BYTES.min(memory / STATE_MEMORY_DIVISOR))
}

impl StateMachine for RecordedNode {
    fn handle(&mut self, now: Now, input: Input, out: &mut Vec<Output>) {
        let is_wake = matches!(input, Input::Wake);
        let before = out.len();
        if let Some(recorder) = &mut self.recorder {
            recorder.record_input(now, &input);
        }
        // A panic unwinds the loop before the process ends, so that `drop` completes the recording.
        if let Err(panic) = panics::catch(|| self.node.handle(now, input, out)) {
            resume_unwind(panic);
        }
        if out[before..].iter().any(confirms_load) {
            repair::record_loaded();
        }
        if let Some(recorder) = &mut self.recorder {
            recorder.record_outputs(&out[before..]);
            // The recording would have to include the state that the member is about to fetch, so it
            // is switched off if that state is too large.
            if let Some(bytes) = out[before..].iter().find_map(incoming_bytes) {
                self.check_size(bytes);
            }
        } else if self.toggle.is_on()
            && out[before..].iter().any(|output| matches!(output, Output::Route(_)))
        {
            // Only a proxy emits routes.
            warn!(event = "recording_failed", "a proxy cannot be recorded");
            self.toggle.set(false);
        }
        if is_wake {
            self.finish_iteration(now);
        }
    }

    fn deadline(&self) -> Option<(Instant, Timer)> {
        self.node.deadline()
    }
}

impl Drop for RecordedNode {
    /// Flushes the remaining events, even after a panic: the last input may show the cause.
    fn drop(&mut self) {
        if let (Some(mut recorder), Some(files)) = (self.recorder.take(), &self.files) {
            files.write(recorder.take_chunks());
        }
    }
}
