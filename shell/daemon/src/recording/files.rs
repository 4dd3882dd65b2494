//! The files of a recording: a ring of bounded size.

use std::collections::VecDeque;
use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::mpsc::{self, Receiver, Sender};
use std::thread::{self, JoinHandle};

use quorate_core::base::damage::DamagedValue;
use quorate_core::tools::recording::{RecordingChunk, Redactor};
use tracing::warn;

use crate::panics;

/// The suffix of a recording file's name, after its sequence number.
pub(crate) const SUFFIX: &str = ".recording";

/// The most bytes that may wait to be written.
const MAX_PENDING_BYTES: usize = 64 << 20;

/// Writes the files on a dedicated thread, which is joined on drop.
#[derive(Debug)]
pub(super) struct RecordingWriter {
    sender: Option<Sender<Vec<RecordingChunk>>>,
    state: Arc<WriterState>,
    thread: Option<JoinHandle<()>>,
}

#[derive(Debug, Default)]
struct WriterState {
    pending_bytes: AtomicUsize,
    /// Batches that were sent to the thread and are not written yet.
    pending_batches: AtomicUsize,
    failed: AtomicBool,
}

impl RecordingWriter {
    /// Creates the directory, if it is absent, and starts the thread.
    pub(super) fn open(dir: &Path, limit: u64, redactor: Redactor) -> io::Result<Self> {
        let mut ring = FileRing::open(dir, limit)?;
        let (sender, receiver) = mpsc::channel();
        let state = Arc::<WriterState>::default();
        let shared = Arc::clone(&state);
        let thread = thread::Builder::new().name("recording".to_owned()).spawn(move || {
            if let Err(cause) = write_all(&receiver, &redactor, &mut ring, &shared) {
                warn!(
                    event = "recording_failed",
                    "the recording in {} has ended: {cause}",
                    ring.dir.display()
                );
                shared.failed.store(true, Ordering::Relaxed);
            }
        })?;
        Ok(Self { sender: Some(sender), state, thread: Some(thread) })
    }

    /// Queues chunks for writing. Drops them and returns false if the queue is full.
    pub(super) fn write(&self, chunks: Vec<RecordingChunk>) -> bool {
        let Some(sender) = &self.sender else { return false };
        let len = chunks.iter().map(RecordingChunk::len).sum();
        if self.state.pending_bytes.load(Ordering::Relaxed) + len > MAX_PENDING_BYTES {
            return false;
        }
        self.state.pending_bytes.fetch_add(len, Ordering::Relaxed);
        self.state.pending_batches.fetch_add(1, Ordering::Relaxed);
        // Sending fails only if the thread has failed, which `has_failed` reports.
        let _ = sender.send(chunks);
        true
    }

    /// Whether everything is written.
    pub(super) fn is_idle(&self) -> bool {
        self.state.pending_batches.load(Ordering::Relaxed) == 0
    }

    /// Whether the thread has exited with an error, which it has logged.
    pub(super) fn has_failed(&self) -> bool {
        self.state.failed.load(Ordering::Relaxed)
    }
}

impl Drop for RecordingWriter {
    fn drop(&mut self) {
        self.sender = None;
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

fn write_all(
    receiver: &Receiver<Vec<RecordingChunk>>,
    redactor: &Redactor,
    ring: &mut FileRing,
    state: &WriterState,
) -> io::Result<()> {
    let mut content = Vec::new();
    for chunks in receiver {
        for chunk in chunks {
            let len = chunk.len();
            let is_start = matches!(chunk, RecordingChunk::Start(_));
            content.clear();
            // The initial state has all values. The panic of a damaged one starts its repair.
            panics::catch(|| chunk.write(redactor, &mut content)).map_err(|panic| {
                let value =
                    DamagedValue::in_panic(&*panic).unwrap_or_else(|| panics::exit_for_bug());
                io::Error::other(value.to_string())
            })?;
            if is_start {
                ring.next_file(content.len() as u64)?;
            }
            ring.write(&content)?;
            // The initial state can be large, and the next one is far off, so release the buffer.
            content.shrink_to(1 << 20);
            state.pending_bytes.fetch_sub(len, Ordering::Relaxed);
        }
        state.pending_batches.fetch_sub(1, Ordering::Relaxed);
    }
    Ok(())
}

/// Lists the number, path and size of each recording file in a directory, oldest first.
pub(crate) fn list(dir: &Path) -> io::Result<Vec<(u64, PathBuf, u64)>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        let name = entry.file_name();
        let number = name.to_str().and_then(|name| name.strip_suffix(SUFFIX)?.parse().ok());
        if let Some(number) = number {
            files.push((number, entry.path(), entry.metadata()?.len()));
        }
    }
    files.sort_unstable();
    Ok(files)
}

/// Files whose total size never exceeds a limit. The oldest are deleted first.
#[derive(Debug)]
struct FileRing {
    dir: PathBuf,
    limit: u64,
    /// The complete files and their sizes.
    old: VecDeque<(PathBuf, u64)>,
    /// The number of the next file.
    next: u64,
    current: Option<(PathBuf, File, u64)>,
}

impl FileRing {
    fn open(dir: &Path, limit: u64) -> io::Result<Self> {
        DirBuilder::new().recursive(true).mode(0o700).create(dir)?;
        let found = list(dir)?;
        let next = found.last().map_or(1, |(number, ..)| number + 1);
        let old = found.into_iter().map(|(_, path, len)| (path, len)).collect();
        Ok(Self { dir: dir.into(), limit, old, next, current: None })
    }

    /// Starts a file, with room for at least `len` bytes.
    fn next_file(&mut self, len: u64) -> io::Result<()> {
        self.old.extend(self.current.take().map(|(path, _, len)| (path, len)));
        self.evict(len)?;
        let path = self.dir.join(format!("{:010}{SUFFIX}", self.next));
        self.next += 1;
        let file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&path)?;
        self.current = Some((path, file, 0));
        Ok(())
    }

    fn write(&mut self, content: &[u8]) -> io::Result<()> {
        self.evict(content.len() as u64)?;
        if let Some((_, file, len)) = &mut self.current {
            file.write_all(content)?;
            *len += content.len() as u64;
        }
        Ok(())
    }

    /// Deletes old files until `len` more bytes fit.
    fn evict(&mut self, len: u64) -> io::Result<()> {
        let current = self.current.as_ref().map_or(0, |(_, _, len)| *len);
        let mut total = current + len + self.old.iter().map(|(_, len)| len).sum::<u64>();
        while total > self.limit {
            let Some((path, len)) = self.old.pop_front() else {
                return Err(io::Error::other(format!(
                    "it needs more than the {} bytes that -record-bytes allows",
                    self.limit
                )));
            };
            fs::remove_file(path)?;
            total -= len;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ring_never_exceeds_its_limit() {
        let dir = tempfile::tempdir().unwrap();
        let total = || list(dir.path()).unwrap().iter().map(|(.., len)| len).sum::<u64>();
        let mut ring = FileRing::open(dir.path(), 1000).unwrap();
        for _ in 0..20 {
            ring.next_file(10).unwrap();
            for _ in 0..7 {
                ring.write(&[7; 33]).unwrap();
                assert!(total() <= 1000);
            }
        }
        assert!(total() > 700, "{}", total());
        // After a restart, the numbering continues.
        let last = list(dir.path()).unwrap().last().unwrap().0;
        let mut ring = FileRing::open(dir.path(), 1000).unwrap();
        ring.next_file(999).unwrap();
        ring.write(&[7; 999]).unwrap();
        let files = list(dir.path()).unwrap();
        assert_eq!(files.iter().map(|(number, ..)| *number).collect::<Vec<_>>(), [last + 1]);
        assert!(ring.write(&[7; 2]).is_err(), "the current file must not be evicted");
        assert_eq!(total(), 999);
    }
}
