//! Buffers the standard output, so that a report of any size needs little memory and few writes.

use std::io::{self, ErrorKind};

use crate::console::Console;
use crate::failure::CliError;
use crate::v3::error::{BROKEN_PIPE, IO, error, silent};

const BUFFER_BYTES: usize = 64 << 10;

/// The standard output. After the first error it discards everything, and `finish` reports that.
pub(super) struct Output {
    pub(super) console: Console,
    buffer: Vec<u8>,
    result: io::Result<()>,
}

impl Output {
    pub(super) const fn new(console: Console) -> Self {
        Self { console, buffer: Vec::new(), result: Ok(()) }
    }

    /// Appends bytes. They are never split, so a terminal's escapes see whole characters.
    pub(super) fn push(&mut self, bytes: impl AsRef<[u8]>) {
        if self.result.is_ok() {
            self.buffer.extend_from_slice(bytes.as_ref());
        }
        if self.buffer.len() >= BUFFER_BYTES {
            self.flush();
        }
    }

    pub(super) fn line(&mut self, bytes: impl AsRef<[u8]>) {
        self.push(bytes);
        self.push("\n");
    }

    fn flush(&mut self) {
        if !self.buffer.is_empty() {
            self.result = self.console.try_print(&self.buffer);
            self.buffer.clear();
        }
    }

    pub(super) fn finish(mut self) -> Result<(), CliError> {
        self.flush();
        self.result.map_err(|cause| match cause.kind() {
            ErrorKind::BrokenPipe => silent(BROKEN_PIPE),
            _ => error(IO, format!("cannot write the output: {cause}")),
        })
    }
}
