//! An in-memory disk for tests. It separates durable data from data that a crash can lose.

use alloc::collections::{BTreeMap, VecDeque};
use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;

use super::{DirEntry, DiskError, DiskErrorKind, DiskOps, FileId, Op, OpOutput, OpResult, Ticket};

/// A seeded xorshift generator for tests.
#[derive(Clone, Debug)]
pub(crate) struct TestRng(pub(crate) u64);

impl TestRng {
    /// A number in `0..bound`.
    pub(crate) fn below(&mut self, bound: usize) -> usize {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        (self.0.wrapping_mul(0x2545_f491_4f6c_dd1d) >> 33) as usize % bound
    }
}

#[derive(Clone, Debug, Default)]
struct Inode {
    visible: Vec<u8>,
    durable: Vec<u8>,
    pending: Vec<FileChange>,
}

#[derive(Clone, Debug)]
enum FileChange {
    Write(usize, Bytes),
    Length(usize),
}

impl FileChange {
    fn apply(&self, content: &mut Vec<u8>) {
        match self {
            Self::Write(at, bytes) => {
                content.resize(content.len().max(at + bytes.len()), 0);
                content[*at..at + bytes.len()].copy_from_slice(bytes);
            }
            Self::Length(len) => content.resize(*len, 0),
        }
    }
}

#[derive(Clone, Debug)]
enum DirChange {
    Link(Arc<str>, usize),
    Rename(Arc<str>, Arc<str>, usize),
    RenameDir(Arc<str>, Arc<str>),
    Unlink(Arc<str>),
}

impl DirChange {
    fn apply(&self, names: &mut BTreeMap<Arc<str>, usize>) {
        match self {
            Self::Link(path, file) => {
                names.insert(path.clone(), *file);
            }
            Self::Rename(from, to, file) => {
                names.retain(|path, named| path != from || named != file);
                names.insert(to.clone(), *file);
            }
            Self::RenameDir(from, to) => {
                let rename = |(path, file): (Arc<str>, usize)| match below(from, &path) {
                    Some(rest) => (format!("{to}/{rest}").into(), file),
                    None => (path, file),
                };
                *names = core::mem::take(names).into_iter().map(rename).collect();
            }
            Self::Unlink(path) => {
                names.remove(path);
            }
        }
    }

    fn is_in(&self, dir: &str) -> bool {
        let (Self::Link(path, _)
        | Self::Rename(_, path, _)
        | Self::RenameDir(_, path)
        | Self::Unlink(path)) = self;
        parent(path) == dir
    }
}

fn parent(path: &str) -> &str {
    path.rsplit_once('/').map_or("", |(dir, _)| dir)
}

/// The rest of `path`, if it is below `dir`.
fn below<'a>(dir: &str, path: &'a str) -> Option<&'a str> {
    if dir.is_empty() { Some(path) } else { path.strip_prefix(dir)?.strip_prefix('/') }
}

fn ancestors(path: &str) -> impl Iterator<Item = &str> {
    path.match_indices('/').map(|(at, _)| &path[..at])
}

/// An in-memory disk. Operations are queued until [`step`](Self::step) executes them.
#[derive(Clone, Debug, Default)]
pub(crate) struct MockDisk {
    files: Vec<Inode>,
    names: BTreeMap<Arc<str>, usize>,
    durable_names: BTreeMap<Arc<str>, usize>,
    dir_changes: Vec<DirChange>,
    /// The directories, and whether each is durable.
    dirs: BTreeMap<String, bool>,
    open: BTreeMap<FileId, usize>,
    poisoned: BTreeMap<FileId, DiskError>,
    queue: VecDeque<Op>,
    /// Whether the disk is full, so that no space can be reserved.
    pub(crate) full: bool,
    /// Whether each write takes new space, as on a copy-on-write file system.
    pub(crate) copy_on_write: bool,
    /// Whether the next sync fails.
    pub(crate) fail_next_sync: bool,
}

impl MockDisk {
    pub(crate) fn submit(&mut self, ops: &mut DiskOps) {
        self.queue.extend(ops.drain());
    }

    pub(crate) fn push(&mut self, op: Op) {
        self.queue.push_back(op);
    }

    /// Adds or replaces a file, as another program would that has synced everything.
    pub(crate) fn add_durable(&mut self, path: &str, content: &[u8]) {
        self.dirs.extend(ancestors(path).map(|dir| (dir.into(), true)));
        self.files.push(Inode {
            visible: content.into(),
            durable: content.into(),
            pending: Vec::new(),
        });
        for names in [&mut self.names, &mut self.durable_names] {
            names.insert(path.into(), self.files.len() - 1);
        }
    }

    pub(crate) fn is_busy(&self) -> bool {
        !self.queue.is_empty()
    }

    /// Executes the next operation. With `merge`, a sync is merged into the next sync of the same
    /// file, provided that only writes to that file lie between them.
    pub(crate) fn step(&mut self, merge: bool) -> Vec<OpResult> {
        let mut merged = Vec::new();
        while merge && let Some(&Op::Sync { file, ticket }) = self.queue.front() {
            let writes = |op: &&Op| matches!(op, Op::Write { file: other, .. } if *other == file);
            let count = self.queue.iter().skip(1).take_while(writes).count();
            let next = self.queue.get(count + 1);
            if !matches!(next, Some(Op::Sync { file: other, .. }) if *other == file) {
                break;
            }
            merged.push(ticket);
            self.queue.pop_front();
            for _ in 0..count {
                let op = self.queue.pop_front().unwrap();
                assert!(self.execute(op).is_none(), "writes have no tickets");
            }
        }
        let done = self.queue.pop_front().and_then(|op| self.execute(op));
        let share_result = |ticket| OpResult { ticket, ..done.clone().unwrap() };
        merged.into_iter().map(share_result).chain(done.clone()).collect()
    }

    pub(crate) fn run_all(&mut self) -> Vec<OpResult> {
        let mut completions = Vec::new();
        while self.is_busy() {
            completions.extend(self.step(false));
        }
        completions
    }

    fn execute(&mut self, op: Op) -> Option<OpResult> {
        match op {
            Op::MakeDir { path } => {
                for (at, _) in path.match_indices('/').chain([(path.len(), "")]) {
                    self.dirs.entry(path[..at].into()).or_insert(false);
                }
            }
            Op::Create { file, path } => {
                if self.names.contains_key(&path) {
                    self.poison(file, DiskErrorKind::Other, &format!("{path} exists"));
                    return None;
                }
                self.files.push(Inode::default());
                let inode = self.files.len() - 1;
                self.open.insert(file, inode);
                self.names.insert(path.clone(), inode);
                self.dir_changes.push(DirChange::Link(path, inode));
            }
            Op::Open { file, path } => {
                self.open.insert(file, self.names[&path]);
            }
            Op::Write { file, at, bytes } => {
                self.change(file, FileChange::Write(at as usize, bytes));
            }
            Op::Truncate { file, len } => self.change(file, FileChange::Length(len as usize)),
            Op::Preallocate { file, len, ticket } => {
                let result = if self.full {
                    Err(DiskError { kind: DiskErrorKind::NoSpace, message: "full".into() })
                } else {
                    self.change(file, FileChange::Length(len as usize));
                    Ok(OpOutput::Nothing)
                };
                return Some(self.check_poisoned(file, OpResult { ticket, result }));
            }
            Op::Sync { file, ticket } => return Some(self.sync(file, ticket)),
            Op::Close { file } => {
                self.open.remove(&file);
            }
            Op::Rename { from, to } if self.dirs.contains_key(&*from) => {
                let change = DirChange::RenameDir(from, to.clone());
                change.apply(&mut self.names);
                self.dir_changes.push(change);
                // The files decide under which name the directory survives a crash.
                let moved = self.names.keys().filter(|path| below(&to, path).is_some());
                self.dirs
                    .extend(moved.flat_map(|path| ancestors(path)).map(|dir| (dir.into(), true)));
            }
            Op::Rename { from, to } => {
                let inode = self.names.remove(&from).expect("the renamed file exists");
                self.names.insert(to.clone(), inode);
                self.dir_changes.push(DirChange::Rename(from, to, inode));
            }
            Op::Remove { path } => {
                if self.names.remove(&path).is_some() {
                    self.dir_changes.push(DirChange::Unlink(path));
                }
            }
            Op::SyncDir { path, ticket } => {
                for change in self.dir_changes.extract_if(.., |change| change.is_in(&path)) {
                    change.apply(&mut self.durable_names);
                }
                for (dir, durable) in &mut self.dirs {
                    *durable |= parent(dir) == &*path;
                }
                return Some(OpResult { ticket, result: Ok(OpOutput::Nothing) });
            }
            Op::Lock { ticket } => return Some(OpResult { ticket, result: Ok(OpOutput::Nothing) }),
            Op::List { path, ticket } => {
                return Some(OpResult { ticket, result: Ok(OpOutput::Entries(self.list(&path))) });
            }
            Op::Read { path, ticket } => {
                let result = match self.names.contains_key(&path) {
                    true => Ok(OpOutput::Bytes(self.read(&path))),
                    false => {
                        Err(DiskError { kind: DiskErrorKind::NotFound, message: path.to_string() })
                    }
                };
                return Some(OpResult { ticket, result });
            }
        }
        None
    }

    fn poison(&mut self, file: FileId, kind: DiskErrorKind, message: &str) {
        self.poisoned.insert(file, DiskError { kind, message: message.into() });
    }

    fn change(&mut self, file: FileId, change: FileChange) {
        if self.full && self.copy_on_write && !self.poisoned.contains_key(&file) {
            self.poison(file, DiskErrorKind::NoSpace, "full");
        }
        if !self.poisoned.contains_key(&file) {
            let inode = &mut self.files[self.open[&file]];
            change.apply(&mut inode.visible);
            inode.pending.push(change);
        }
    }

    fn sync(&mut self, file: FileId, ticket: Ticket) -> OpResult {
        if self.fail_next_sync {
            // As on Linux: the system does not retry the failed writes, but reads still see them.
            self.fail_next_sync = false;
            if let Some(inode) = self.open.get(&file) {
                self.files[*inode].pending.clear();
            }
            self.poison(file, DiskErrorKind::Other, "broken");
        } else if !self.poisoned.contains_key(&file) {
            let inode = &mut self.files[self.open[&file]];
            for change in inode.pending.drain(..) {
                change.apply(&mut inode.durable);
            }
        }
        self.check_poisoned(file, OpResult { ticket, result: Ok(OpOutput::Nothing) })
    }

    fn check_poisoned(&self, file: FileId, done: OpResult) -> OpResult {
        match self.poisoned.get(&file) {
            Some(error) => OpResult { ticket: done.ticket, result: Err(error.clone()) },
            None => done,
        }
    }

    /// Simulates a power loss: any part of the unsynced data may survive.
    pub(crate) fn lose_power(&mut self, rng: &mut TestRng) {
        self.kill_process();
        let keep_all = rng.below(4);
        for file in &mut self.files {
            // A sector reaches the disk as a whole, with all that the cache has of it at that time.
            let mut cached = file.durable.clone();
            for change in core::mem::take(&mut file.pending) {
                change.apply(&mut cached);
                let FileChange::Write(at, bytes) = &change else {
                    if rng.below(2) == 0 {
                        change.apply(&mut file.durable);
                    }
                    continue;
                };
                let unit = [512, 512, 4096, 1 << 30][rng.below(4)];
                for start in (at / unit * unit..at + bytes.len()).step_by(unit) {
                    if keep_all == 0 || rng.below(3) > 0 {
                        let content =
                            Bytes::copy_from_slice(&cached[start..cached.len().min(start + unit)]);
                        FileChange::Write(start, content).apply(&mut file.durable);
                    }
                }
            }
            file.visible = file.durable.clone();
        }
        for change in core::mem::take(&mut self.dir_changes) {
            if rng.below(2) == 0 {
                change.apply(&mut self.durable_names);
            }
        }
        let has_dirs = !self.dirs.is_empty();
        self.dirs.retain(|_, durable| {
            *durable |= rng.below(2) == 0;
            *durable
        });
        self.durable_names
            .retain(|path, _| !has_dirs || ancestors(path).all(|dir| self.dirs.contains_key(dir)));
        self.names = self.durable_names.clone();
    }

    /// Simulates a killed process. Unsynced data survives in the page cache.
    pub(crate) fn kill_process(&mut self) {
        self.queue.clear();
        self.open.clear();
        self.poisoned.clear();
    }

    /// Lists the files in `dir`, and the directories that have files.
    pub(crate) fn list(&self, dir: &str) -> Vec<DirEntry> {
        let entry = |(path, inode): (&Arc<str>, &usize)| {
            let rest = below(dir, path)?;
            let (name, len) = match rest.split_once('/') {
                Some((name, _)) => (name, 0),
                None => (rest, self.files[*inode].visible.len() as u64),
            };
            Some((name.to_string(), DirEntry { name: name.into(), is_dir: name != rest, len }))
        };
        self.names.iter().filter_map(entry).collect::<BTreeMap<_, _>>().into_values().collect()
    }

    pub(crate) fn read(&self, path: &str) -> Bytes {
        Bytes::copy_from_slice(&self.files[self.names[path]].visible)
    }
}
