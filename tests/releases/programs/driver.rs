//! A minimal driver of the sans-I/O core: `cargo run -p quorate-core --example driver`.
//!
//! It runs a cluster of one member, with a disk in memory and a virtual clock. It writes a key,
//! replaces the node as a crash would, and reads the key again. `quorate-shell` is the full driver,
//! with sockets, peers and a real disk.

use std::collections::{BTreeMap, BTreeSet};

use quorate_core::base::disk::{
    DirEntry, DiskError, DiskErrorKind, FileId, Op, OpOutput, OpResult,
};
use quorate_core::base::id::ClientId;
use quorate_core::base::note::Readiness;
use quorate_core::base::time::{Instant, Now, WallTime};
use quorate_core::config::{Config, Settings};
use quorate_core::interface::{Request, Response};
use quorate_core::state::v2::store::{Command, Verb};
use quorate_core::{Input, Node, Output};

/// The v2 key `/greeting`. The store keeps the clients' keys below `/1`.
const KEY: &str = "/1/greeting";

fn main() {
    let mut driver = Driver::start(MemoryDisk::default(), [1; 32]);
    let put = Command { value: "hello".into(), ..Command::new(Verb::Put, KEY) };
    println!("wrote {:?}", driver.execute(put));

    // The node has no state outside itself and its disk, so dropping it is a crash.
    let mut driver = Driver::start(driver.disk, [2; 32]);
    let value = driver.execute(Command::new(Verb::Get, KEY));
    println!("read {value:?} after a restart");
    assert_eq!(value, "hello");
}

#[test]
fn key_survives_a_restart() {
    main();
}

struct Driver {
    node: Node,
    disk: MemoryDisk,
    now: Now,
    /// Requests and results that the node has not seen yet.
    inputs: Vec<Input>,
    is_ready: bool,
    last_request: u64,
    response: Option<Response>,
}

impl Driver {
    /// Runs a node until it serves. A real driver takes `entropy` from the operating system.
    fn start(disk: MemoryDisk, entropy: [u8; 32]) -> Self {
        let settings = Settings::new().flag("name", "infra0");
        let config = Config::validate(settings, entropy).expect("the flags are valid");
        let now = Now { mono: Instant::default(), wall: WallTime::from_unix_nanos(1_000_000_000) };
        let mut driver = Self {
            node: Node::new(config, entropy, now),
            disk,
            now,
            inputs: Vec::new(),
            is_ready: false,
            last_request: 0,
            response: None,
        };
        driver.run_until(|driver| driver.is_ready);
        driver
    }

    /// Sends a command through the log, and returns the value of its key.
    fn execute(&mut self, command: Command) -> String {
        self.last_request += 1;
        let id = ClientId(self.last_request);
        self.inputs.push(Input::Client { id, request: Request::Keys(command) });
        self.run_until(|driver| driver.response.is_some());
        match self.response.take() {
            Some(Response::Keys { result: Ok(event), .. }) => {
                String::from_utf8_lossy(&event.node.value.unwrap_or_default()).into_owned()
            }
            other => panic!("the request has failed: {other:?}"),
        }
    }

    /// The event loop: pass the inputs, wake the node, and execute its outputs in order.
    fn run_until(&mut self, is_done: fn(&Self) -> bool) {
        loop {
            let mut outputs = Vec::new();
            for input in self.inputs.drain(..).chain([Input::Wake]) {
                self.node.handle(self.now, input, &mut outputs);
            }
            for output in outputs {
                self.handle_output(output);
            }
            if is_done(self) {
                return;
            }
            // A real driver sleeps until the deadline or the next input.
            if self.inputs.is_empty() {
                let (deadline, _timer) = self.node.deadline().expect("the node waits for a timer");
                self.now.mono = self.now.mono.max(deadline);
            }
        }
    }

    fn handle_output(&mut self, output: Output) {
        match output {
            Output::Disk(op) => self.inputs.extend(self.disk.execute(op).map(Input::Disk)),
            Output::Compute { call, task } => {
                self.inputs.push(Input::Computed { call, result: task.run() });
            }
            // Requests are function calls here, so there is no port to bind.
            Output::Listen { .. } => self.inputs.push(Input::Listening { result: Ok(()) }),
            Output::Reply { response, .. } => self.response = Some(*response),
            Output::Note(note) => self.is_ready |= note.readiness() == Some(Readiness::Serves),
            Output::Halt(exit) => panic!("the node has halted: {exit:?}"),
            // Watches and serializable reads would be served from the published view.
            Output::Publish(_) => {}
            // A single member has no peers.
            Output::Send(_)
            | Output::Peers(_)
            | Output::Http { .. }
            | Output::Dns { .. }
            | Output::Route(_) => {}
        }
    }
}

/// A disk that never fails, and on which each write is durable at once.
#[derive(Default)]
struct MemoryDisk {
    dirs: BTreeSet<String>,
    /// The position of each file in `contents`, by its path.
    files: BTreeMap<String, usize>,
    open_files: BTreeMap<FileId, usize>,
    contents: Vec<Vec<u8>>,
}

impl MemoryDisk {
    /// Executes an operation. Only an operation with a ticket has a result.
    fn execute(&mut self, op: Op) -> Option<OpResult> {
        let done = |ticket, output| Some(OpResult { ticket, result: Ok(output) });
        match op {
            Op::Lock { ticket } | Op::Sync { ticket, .. } | Op::SyncDir { ticket, .. } => {
                return done(ticket, OpOutput::Nothing);
            }
            Op::List { path, ticket } => return done(ticket, OpOutput::Entries(self.list(&path))),
            Op::Read { path, ticket } => {
                return Some(OpResult { ticket, result: self.read(&path) });
            }
            Op::Preallocate { file, len, ticket } => {
                self.extend(file, len as usize);
                return done(ticket, OpOutput::Nothing);
            }
            Op::MakeDir { path } => {
                let parents = path.match_indices('/').map(|(end, _)| &path[..end]);
                self.dirs.extend(parents.chain([&*path]).map(str::to_owned));
            }
            Op::Create { file, path } => {
                self.files.insert(path.to_string(), self.contents.len());
                self.open_files.insert(file, self.contents.len());
                self.contents.push(Vec::new());
            }
            Op::Open { file, path } => drop(self.open_files.insert(file, self.files[&*path])),
            Op::Write { file, at, bytes } => {
                let range = at as usize..at as usize + bytes.len();
                self.extend(file, range.end)[range].copy_from_slice(&bytes);
            }
            Op::Truncate { file, len } => self.extend(file, len as usize).truncate(len as usize),
            Op::Close { file } => drop(self.open_files.remove(&file)),
            Op::Rename { from, to } => {
                let file = self.files.remove(&*from).expect("this example renames only files");
                self.files.insert(to.to_string(), file);
            }
            Op::Remove { path } => drop(self.files.remove(&*path)),
        }
        None
    }

    /// Returns the content of an open file, filled with zeros up to at least `len` bytes.
    fn extend(&mut self, file: FileId, len: usize) -> &mut Vec<u8> {
        let content = &mut self.contents[self.open_files[&file]];
        content.resize(content.len().max(len), 0);
        content
    }

    fn read(&self, path: &str) -> Result<OpOutput, DiskError> {
        match self.files.get(path) {
            Some(&file) => Ok(OpOutput::Bytes(self.contents[file].clone().into())),
            None => Err(DiskError { kind: DiskErrorKind::NotFound, message: path.to_owned() }),
        }
    }

    fn list(&self, dir: &str) -> Vec<DirEntry> {
        let dirs = self.dirs.iter().map(|path| (path, true, 0));
        let files = self.files.iter().map(|(path, &file)| (path, false, self.contents[file].len()));
        let mut entries = Vec::new();
        for (path, is_dir, len) in dirs.chain(files) {
            let (parent, name) = path.rsplit_once('/').unwrap_or(("", path));
            if parent == dir {
                entries.push(DirEntry { name: name.to_owned(), is_dir, len: len as u64 });
            }
        }
        entries.sort_by(|a, b| a.name.cmp(&b.name));
        entries
    }
}
