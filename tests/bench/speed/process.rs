//! Child processes of the benchmark, and their resource usage.

use std::io;
use std::iter::Sum;
use std::ops::Sub;
use std::process::{Child, Command, ExitStatus};

use procfs::ProcError;
use rustix::process::{Pid, Signal, kill_process};

use crate::cleanup;

/// A running process. It is killed when it goes out of scope.
pub(crate) struct Process(Child);

/// The resources that processes have used since they started.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ResourceUsage {
    /// CPU time in seconds.
    pub(crate) cpu: f64,
    /// Bytes that were written to disks.
    pub(crate) written: f64,
}

impl Process {
    /// Starts a process.
    pub(crate) fn start(command: &mut Command) -> io::Result<Self> {
        cleanup::spawn(command).map(Self)
    }

    pub(crate) fn id(&self) -> u32 {
        self.0.id()
    }

    /// Returns the exit status, if the process has exited.
    pub(crate) fn try_wait(&mut self) -> io::Result<Option<ExitStatus>> {
        self.0.try_wait()
    }

    /// Sends a signal, and waits for the process to exit.
    pub(crate) fn stop(mut self, signal: Signal) -> io::Result<()> {
        kill_process(Pid::from_child(&self.0), signal)?;
        cleanup::reap(&mut self.0);
        Ok(())
    }

    /// Returns the resident memory in bytes.
    pub(crate) fn memory(&self) -> Result<f64, ProcError> {
        let kibibytes = proc_entry(self.id())?.status()?.vmrss.unwrap_or_default();
        Ok(kibibytes as f64 * 1024.0)
    }
}

/// The bytes of anonymous memory of the process with this ID. Unlike pages of mapped files, the
/// kernel cannot reclaim them.
pub(crate) fn anonymous_memory(id: u32) -> Result<f64, ProcError> {
    Ok(proc_entry(id)?.status()?.rssanon.unwrap_or_default() as f64 * 1024.0)
}

impl Drop for Process {
    fn drop(&mut self) {
        // It may have exited already.
        let _ = self.0.kill();
        cleanup::reap(&mut self.0);
    }
}

impl ResourceUsage {
    /// Reads the usage of the process with this ID.
    pub(crate) fn of(id: u32) -> Result<Self, ProcError> {
        let entry = proc_entry(id)?;
        let stat = entry.stat()?;
        let cpu = (stat.utime + stat.stime) as f64 / procfs::ticks_per_second() as f64;
        Ok(Self { cpu, written: entry.io()?.write_bytes as f64 })
    }
}

impl Sub for ResourceUsage {
    type Output = Self;

    fn sub(self, before: Self) -> Self {
        Self { cpu: self.cpu - before.cpu, written: self.written - before.written }
    }
}

impl Sum for ResourceUsage {
    fn sum<I: Iterator<Item = Self>>(all: I) -> Self {
        all.fold(Self::default(), |sum, one| Self {
            cpu: sum.cpu + one.cpu,
            written: sum.written + one.written,
        })
    }
}

fn proc_entry(id: u32) -> Result<procfs::process::Process, ProcError> {
    procfs::process::Process::new(id.cast_signed())
}
