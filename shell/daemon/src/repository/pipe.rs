//! Reads one backup from standard input, or writes it to standard output.

use std::fs::File;
use std::io::{self, ErrorKind, IsTerminal as _, Read, Write};
use std::os::fd::AsFd as _;

use bytes::Bytes;

use super::storage::{NewFile, Storage, StoredStart};

pub(super) struct Pipe;

/// Standard output without the buffer of `std`, which looks for line ends.
fn output() -> io::Result<File> {
    io::stdout().as_fd().try_clone_to_owned().map(File::from)
}

/// Whether standard output leads to a file, and not to a program that may yet fail.
pub(super) fn is_output_a_file() -> bool {
    output().and_then(|file| file.metadata()).is_ok_and(|it| it.is_file())
}

fn no_directory<T>() -> io::Result<T> {
    Err(io::Error::new(ErrorKind::NotADirectory, "a pipe carries one backup, and no directory"))
}

impl Storage for Pipe {
    fn is_dir(&self, _: &str) -> bool {
        false
    }

    fn exists(&self, _: &str) -> bool {
        true
    }

    fn list(&self, _: &str) -> io::Result<Vec<String>> {
        no_directory()
    }

    fn open(&self, _: &str) -> io::Result<(Box<dyn Read>, u64)> {
        if io::stdin().is_terminal() {
            return Err(io::Error::other("standard input is a terminal; pipe a backup into it"));
        }
        Ok((Box::new(io::stdin()), 0))
    }

    fn read(&self, _: &str) -> io::Result<Bytes> {
        no_directory()
    }

    fn read_starts(&self, paths: &[String]) -> Vec<io::Result<StoredStart>> {
        paths.iter().map(|_| no_directory()).collect()
    }

    fn prepare_file(&self, _: &str) -> io::Result<()> {
        if io::stdout().is_terminal() {
            return Err(io::Error::other("standard output is a terminal; redirect it"));
        }
        Ok(())
    }

    fn prepare_dir(&self, _: &str) -> io::Result<Box<dyn Send>> {
        no_directory()
    }

    fn create(&self, _: &str, _len: u64) -> io::Result<Box<dyn NewFile>> {
        Ok(Box::new(Output(output()?)))
    }

    fn write(&self, _: &str, _: &str, _: &Bytes, _: bool) -> io::Result<()> {
        no_directory()
    }

    fn remove(&self, _: &[String]) -> io::Result<()> {
        no_directory()
    }
}

struct Output(File);

impl Write for Output {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl NewFile for Output {
    fn commit(self: Box<Self>) -> io::Result<()> {
        if is_output_a_file() { self.0.sync_all() } else { Ok(()) }
    }
}
