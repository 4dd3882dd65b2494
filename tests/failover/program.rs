//! Runs the programs in `clients/`, which make calls with the real client libraries.
//!
//! A program reads one call from each line of its input, and begins it at once:
//!
//! ```text
//! ID KIND kept|new put|get TIMEOUT_SECONDS HOST:PORT,...
//! ```
//!
//! `KIND` selects one of the program's clients. A `kept` client is reused, and a `new` one makes only
//! this call. When the call ends, the program prints `ID ok`, or the ID and the error.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{BufRead as _, BufReader, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::thread;
use std::time::Instant;

use crate::support::generated::root;
use crate::support::require;
use crate::support::wait::WAIT_TIMEOUT;

/// A file that `.ci/clients` has installed.
pub(super) fn installed(name: &str) -> PathBuf {
    let path = require::path_in("QUORATE_CLIENTS", "the folder of .ci/clients").join(name);
    assert!(path.exists(), "this test needs {}: run .ci/clients compiled", path.display());
    path
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Program {
    Compiled(&'static str),
    Node,
    Python,
}

impl Program {
    fn command(self) -> Command {
        let sources = root().join("tests/failover/clients");
        match self {
            Self::Compiled(name) => Command::new(installed(name)),
            Self::Node => {
                let mut node = Command::new("node");
                node.arg(sources.join("calls.js"));
                node
            }
            Self::Python => {
                let mut python = Command::new("/usr/bin/python3");
                python.arg(sources.join("calls.py")).env("PYTHONPATH", installed("python"));
                python
            }
        }
    }
}

/// The end of a call.
pub(super) struct Completion {
    pub(super) at: Instant,
    pub(super) error: Option<String>,
}

/// A running program. Dropping this kills it.
pub(super) struct ClientProcess {
    child: Child,
    log: PathBuf,
    last_id: u64,
    output: Receiver<(u64, Completion)>,
    completed: BTreeMap<u64, Completion>,
}

impl ClientProcess {
    pub(super) fn start(program: Program, log: &Path) -> Self {
        let mut command = program.command();
        // gRPC would send its calls to the HTTP proxy of the environment.
        for variable in ["grpc_proxy", "https_proxy", "http_proxy"] {
            command.env_remove(variable);
        }
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        command.stderr(File::create(log).expect("the log is created"));
        let mut child = command.spawn().unwrap_or_else(|error| panic!("{command:?}: {error}"));
        let lines = BufReader::new(child.stdout.take().expect("a pipe")).lines();
        let (sender, output) = channel();
        thread::spawn(move || {
            lines.map_while(Result::ok).try_for_each(|line| {
                let (id, result) = line.split_once(' ').expect("an ID and a result");
                let error = (result != "ok").then(|| result.to_owned());
                sender.send((id.parse().expect("an ID"), Completion { at: Instant::now(), error }))
            })
        });
        Self { child, log: log.to_owned(), last_id: 0, output, completed: BTreeMap::new() }
    }

    /// Begins a call, and returns its ID.
    pub(super) fn begin(&mut self, call: &str) -> u64 {
        self.last_id += 1;
        let line = format!("{} {call}\n", self.last_id);
        let written = self.child.stdin.as_mut().expect("a pipe").write_all(line.as_bytes());
        written.unwrap_or_else(|error| panic!("the client has exited: {error}\n{}", self.log()));
        self.last_id
    }

    pub(super) fn await_completion(&mut self, id: u64) -> Completion {
        loop {
            if let Some(completion) = self.completed.remove(&id) {
                return completion;
            }
            let next = self.output.recv_timeout(WAIT_TIMEOUT);
            let (id, completion) =
                next.unwrap_or_else(|error| panic!("a call never ended: {error}\n{}", self.log()));
            self.completed.insert(id, completion);
        }
    }

    fn log(&self) -> String {
        format!("{}: {}", self.log.display(), fs::read_to_string(&self.log).unwrap_or_default())
    }
}

impl Drop for ClientProcess {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
