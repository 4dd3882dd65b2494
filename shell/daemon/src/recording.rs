//! Records a running member, for `quorate replay`.
//!
//! The loop of the member writes down its inputs, and another thread writes the files ([`files`]).

mod files;

use std::path::{Path, PathBuf};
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
use quorate_core::tools::recording::{MemberCopy, Recorder, RecordingHeader, Redactor};
use quorate_shell::StateMachine;
use tracing::{info, warn};

use files::RecordingWriter;

use crate::memory;
use crate::platform::TokioPlatform;

pub(crate) use files::{SUFFIX, list};

/// Where a member is recorded if no flag says it, in its data directory.
const DEFAULT_DIR: &str = "quorate/recording";

/// Events are passed on to the other thread once they have this many bytes, or after this time.
const FLUSH_BYTES: usize = 256 << 10;
const FLUSH_INTERVAL: Duration = Duration::from_millis(100);

/// A new file begins after this part of all that a recording may take.
const FILE_COUNT: u64 = 4;

/// The largest state that a file can begin with. A frame holds less than 4 GiB, and an encoded state
/// can be larger than its estimate.
const MAX_STATE_BYTES: u64 = 1 << 30;

/// The state may take the memory divided by this. Its copies take up to five times its size as it is
/// written, and the member needs the rest.
const STATE_MEMORY_DIVISOR: u64 = 10;

/// Switches a recording on and off.
#[derive(Clone, Debug, Default)]
pub(crate) struct RecordingToggle(Arc<AtomicBool>);

impl RecordingToggle {
    /// Switches it on if it was off, and off if it was on.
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

/// A member, and its recording if there is one.
#[derive(Debug)]
pub(crate) struct RecordedNode {
    node: Node,
    switch: RecordingToggle,
    name: String,
    dir: PathBuf,
    /// The most that the recording may take, in bytes.
    limit: u64,
    /// The largest state that can be recorded, in bytes.
    state_limit: u64,
    redactor: Redactor,
    files: Option<RecordingWriter>,
    /// Writes down what happens. `None` while nothing is recorded, or until the files have caught up.
    tape: Option<Recorder>,
    /// How many bytes the current file has got, besides its beginning.
    written: u64,
    last_flush: Instant,
}

impl RecordedNode {
    pub(crate) fn new(node: Node, config: &Config, recording: &RecordingConfig) -> Self {
        let dir = match &recording.dir {
            Some(dir) => PathBuf::from(dir),
            None => Path::new(&config.data_dir).join(DEFAULT_DIR),
        };
        let switch = RecordingToggle::default();
        switch.set(recording.dir.is_some());
        Self {
            node,
            switch,
            name: config.name.clone(),
            dir,
            limit: recording.bytes,
            state_limit: state_limit(memory::limit()),
            redactor: Redactor::new(TokioPlatform::random(), !recording.values),
            files: None,
            tape: None,
            written: 0,
            last_flush: Instant::default(),
        }
    }

    /// The switch of the recording.
    pub(crate) fn switch(&self) -> RecordingToggle {
        self.switch.clone()
    }

    /// Begins, goes on with or ends the recording after a turn of the member.
    fn end_turn(&mut self, now: Now) {
        if let Some(tape) = &mut self.tape {
            tape.turn();
        }
        match (&self.files, self.switch.is_on()) {
            (None, false) => {}
            (None, true) => {
                if let Some(copy) = self.copy()
                    && self.open()
                {
                    self.begin_file(now, copy, false);
                }
            }
            (Some(_), false) => {
                self.flush(now);
                (self.tape, self.files) = (None, None);
                info!("the recording in {} has ended", self.dir.display());
            }
            (Some(files), true) if files.has_failed() => {
                // The reason was logged.
                self.switch.set(false);
                (self.tape, self.files) = (None, None);
            }
            (Some(_), true) => self.advance(now),
        }
    }

    /// A copy of the member to begin a file with. If the state is too large for that, the recording is
    /// switched off.
    fn copy(&self) -> Option<MemberCopy> {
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
            bytes,
            limit,
            "cannot record this member: each file begins with a copy of the store and the recent log, \
             which is made in memory; they have {bytes} bytes, and at most {limit} fit"
        );
        self.switch.set(false);
        false
    }

    /// Opens the directory. Returns whether it can be written.
    fn open(&mut self) -> bool {
        match RecordingWriter::open(&self.dir, self.limit, self.redactor.clone()) {
            Ok(files) => {
                info!("recording this member in {}; SIGUSR1 ends it", self.dir.display());
                self.files = Some(files);
                true
            }
            Err(cause) => {
                warn!("cannot record this member in {}: {cause}", self.dir.display());
                self.switch.set(false);
                false
            }
        }
    }

    fn advance(&mut self, now: Now) {
        let Some(files) = &self.files else { return };
        match &self.tape {
            Some(tape) => {
                if tape.waiting() >= FLUSH_BYTES
                    || now.mono.since(self.last_flush) >= FLUSH_INTERVAL
                {
                    self.flush(now);
                }
                if self.written >= self.limit / FILE_COUNT
                    && let Some(copy) = self.copy()
                {
                    self.flush(now);
                    self.begin_file(now, copy, true);
                }
            }
            None if files.is_idle() => {
                if let Some(copy) = self.copy() {
                    self.begin_file(now, copy, false);
                }
            }
            None => {}
        }
    }

    /// Begins a file.
    fn begin_file(&mut self, now: Now, copy: MemberCopy, continues: bool) {
        let head = RecordingHeader {
            release: env!("CARGO_PKG_VERSION").to_owned(),
            name: self.name.clone(),
            owner: copy.owner(),
            began: now,
            hides_values: self.redactor.hides_values(),
            continues,
        };
        self.tape = Some(Recorder::begin(head, copy, self.redactor.clone()));
        self.written = 0;
        self.flush(now);
    }

    /// Passes on what was written down.
    fn flush(&mut self, now: Now) {
        let (Some(tape), Some(files)) = (&mut self.tape, &self.files) else { return };
        self.last_flush = now.mono;
        self.written += tape.waiting() as u64;
        if !files.write(tape.take()) {
            warn!("the recording has a gap, because its disk is too slow");
            self.tape = None;
        }
    }
}

/// The size of the checkpoint, if the output is about one that this member fetches.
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
        if let Some(tape) = &mut self.tape {
            tape.input(now, &input);
        }
        self.node.handle(now, input, out);
        if let Some(tape) = &mut self.tape {
            tape.outputs(&out[before..]);
            // The recording would get a copy of the state that the member is about to fetch.
            if let Some(bytes) = out[before..].iter().find_map(incoming_bytes) {
                self.check_size(bytes);
            }
        } else if self.switch.is_on()
            && out[before..].iter().any(|output| matches!(output, Output::Route(_)))
        {
            warn!("a proxy cannot be recorded");
            self.switch.set(false);
        }
        if is_wake {
            self.end_turn(now);
        }
    }

    fn deadline(&self) -> Option<(Instant, Timer)> {
        self.node.deadline()
    }
}

impl Drop for RecordedNode {
    /// Writes the rest, also if the member has panicked: its last input may show why.
    fn drop(&mut self) {
        if let (Some(mut tape), Some(files)) = (self.tape.take(), &self.files) {
            files.write(tape.take());
        }
    }
}
