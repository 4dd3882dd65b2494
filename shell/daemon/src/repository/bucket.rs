//! Stores backups in a bucket with S3's API. `object_store` signs, pages and retries.
//!
//! An object is durable once its write has succeeded, and is never replaced by accident: each one is
//! created by a conditional write.

mod client;
mod errors;
mod upload;

use std::collections::BTreeMap;
use std::io::{self, ErrorKind, Read};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use bytes::{Buf as _, Bytes};
use futures_util::stream::{self, BoxStream, StreamExt as _, TryStreamExt as _};
use object_store::path::Path;
use object_store::{Error, GetOptions, ObjectStore as _, ObjectStoreExt as _, PutMode, PutResult};
use quorate_core::base::error::Refusal;
use quorate_core::tools::backup::continuous::{POSITION_FILE, path_of};
use quorate_core::tools::backup::{self, Location};
use tokio::runtime::Runtime;
use tokio::task::JoinHandle;
use tokio::task::coop::unconstrained;

use super::fault::{Fault, FaultKind, FirstFault};
use super::storage::{NewFile, START_BYTES, Storage, StoredStart};
use crate::threads;
use client::Clients;
use upload::Upload;

/// An empty object that a second write must not replace. It stays, so a job need not delete.
const PROBE: &str = ".quorate-probe";

/// Shorter than the time between two positions of an idle cluster.
const VERSION_INTERVAL: Duration = Duration::from_secs(25);

const CONCURRENT_HEADERS: usize = 32;

type PendingRead = JoinHandle<object_store::Result<Bytes>>;

#[derive(Clone)]
pub(super) struct Bucket {
    clients: Arc<Clients>,
    runtime: Arc<Runtime>,
    fault: FirstFault,
    read_ahead: Arc<Mutex<BTreeMap<String, PendingRead>>>,
    /// The path and the time of the last position, if that has got a version.
    versioned_position: Arc<Mutex<Option<(String, Instant)>>>,
}

impl Bucket {
    /// Prepares the requests to the bucket with this `name`.
    ///
    /// # Errors
    /// The variables are invalid, or lead to no credentials.
    pub(super) fn connect(name: &str, fault: FirstFault) -> Result<Self, Refusal> {
        let (clients, runtime) = (client::build(name)?, threads::runtime()?);
        runtime.block_on(clients.store.credentials().get_credential()).map_err(|error| {
            let cause = errors::root_cause(&error);
            Refusal::new(format!(
                "cannot get credentials for the bucket {name} from a role: {cause}"
            ))
            .hint(errors::CREDENTIALS_HINT)
        })?;
        Ok(Self {
            clients: clients.into(),
            runtime: runtime.into(),
            fault,
            read_ahead: Arc::default(),
            versioned_position: Arc::default(),
        })
    }

    fn key(&self, path: &str) -> io::Result<Path> {
        let Ok(Location::Bucket { key, .. }) = Location::of_source("", path) else {
            unreachable!("each path continues that of the bucket")
        };
        Path::parse(key).map_err(|_| {
            let refusal = Refusal::new(format!("{path:?} is not a valid path in a bucket"))
                .hint("remove control characters, doubled slashes, and the parts . and ..");
            self.fault.raise(Fault { refusal, kind: FaultKind::Permanent })
        })
    }

    /// Blocks the thread, even if that runs the task which receives a backup. The bucket's own threads do the I/O.
    fn wait<T>(&self, work: impl Future<Output = T>) -> T {
        let _context = self.runtime.enter();
        futures_executor::block_on(unconstrained(work))
    }

    /// Runs one operation. All errors but those of one object are faults.
    fn run<T>(
        &self,
        verb: &str,
        path: &str,
        work: impl Future<Output = object_store::Result<T>>,
    ) -> io::Result<T> {
        self.fault.check()?;
        self.wait(work).map_err(|error| self.explain(verb, path, &error))
    }

    fn explain(&self, verb: &str, path: &str, error: &Error) -> io::Error {
        let raise = || self.fault.raise(errors::fault(&format!("{verb} {path}"), error));
        errors::of_object(error).unwrap_or_else(raise)
    }

    /// Runs the conditional request that creates an object, whose `start` and length are given.
    ///
    /// If a response was lost, the retry meets this job's own object. Headers differ between any two files.
    fn finish_creation(
        &self,
        path: &str,
        start: &StoredStart,
        request: impl Future<Output = object_store::Result<PutResult>>,
    ) -> io::Result<()> {
        let key = self.key(path)?;
        let is_stored = self.run("write", path, async {
            match request.await {
                Err(error) if errors::is_conflict(&error) => {
                    Ok(self.fetch_start(&key).await? == *start)
                }
                written => written.map(|_| true),
            }
        })?;
        if !is_stored {
            return Err(self
                .fault
                .raise(Fault { refusal: backup::exists(path), kind: FaultKind::Transient }));
        }
        Ok(())
    }

    fn create_small(&self, path: &str, content: Bytes) -> io::Result<()> {
        let (key, len) = (self.key(path)?, content.len() as u64);
        let start = (content.slice(..len.min(START_BYTES) as usize), len);
        self.finish_creation(
            path,
            &start,
            self.clients.store.put_opts(&key, content.into(), PutMode::Create.into()),
        )
    }

    /// A bucket with versions keeps each position, and S3 throttles a key that has millions. The position
    /// only reveals the loss of the newest files, whose versions such a bucket keeps too. So it may lag there.
    fn replace(&self, path: &str, content: Bytes) -> io::Result<()> {
        let mut versioned = self.versioned_position.lock().unwrap_or_else(PoisonError::into_inner);
        if versioned
            .as_ref()
            .is_some_and(|(last, at)| last == path && at.elapsed() < VERSION_INTERVAL)
        {
            return self.fault.check();
        }
        let written =
            self.run("write", path, self.clients.store.put(&self.key(path)?, content.into()))?;
        let is_versioned = written.version.is_some_and(|version| version != "null");
        *versioned = (is_versioned && path.ends_with(POSITION_FILE))
            .then(|| (path.to_owned(), Instant::now()));
        Ok(())
    }

    /// Refuses a prefix at or below an object. MinIO would list only one of the two, and a restore would
    /// choose one silently.
    fn check_prefix(&self, dir: &str) -> io::Result<()> {
        let mut key = Path::ROOT;
        for part in self.key(dir)?.parts() {
            key = key.join(part);
            if self.wait(self.fetch_start(&key)).is_ok() {
                let refusal =
                    Refusal::new(format!("cannot use {dir} as a prefix: {key} is an object"))
                        .hint("move that object, or choose another prefix");
                return Err(self.fault.raise(Fault { refusal, kind: FaultKind::Permanent }));
            }
        }
        Ok(())
    }

    /// Whether jobs have written below `dir`, although it lists nothing. Another tool has then stored an
    /// object with the same key, which a restore must not take for the newest backup.
    fn is_hidden_prefix(&self, dir: &str) -> bool {
        let probe = self.key(&path_of(dir, PROBE));
        probe.is_ok_and(|key| self.wait(self.fetch_start(&key)).is_ok())
            && self.check_prefix(dir).is_err()
    }

    /// Refuses a server that ignores the condition of a write.
    fn probe(&self, dir: &str) -> io::Result<()> {
        let key = self.key(&path_of(dir, PROBE))?;
        let is_honoured = self.run("write to", dir, async {
            for _ in 0..2 {
                match self
                    .clients
                    .store
                    .put_opts(&key, Bytes::new().into(), PutMode::Create.into())
                    .await
                {
                    Err(Error::AlreadyExists { .. }) => return Ok(true),
                    Err(error) if errors::response_of(&error).is_some_and(|it| it.0 == 501) => {
                        break;
                    }
                    written => _ = written?,
                }
            }
            Ok(false)
        })?;
        if is_honoured {
            return Ok(());
        }
        let refusal = Refusal::new(format!(
            "the server of {dir} does not honour conditional writes"
        ))
        .hint("two jobs could overwrite each other's backups there, so nothing was uploaded")
        .hint("use a release of the server that supports If-None-Match, or copy a local directory");
        Err(self.fault.raise(Fault { refusal, kind: FaultKind::Permanent }))
    }

    fn fetch(&self, path: &str) -> io::Result<PendingRead> {
        let (store, key) = (self.clients.store.clone(), self.key(path)?);
        Ok(self.runtime.spawn(async move { store.get(&key).await?.bytes().await }))
    }

    async fn fetch_start(&self, key: &Path) -> object_store::Result<StoredStart> {
        let options = GetOptions::new().with_range(Some(0..START_BYTES));
        match self.clients.store.get_opts(key, options).await {
            Ok(result) => {
                let len = result.meta.size;
                Ok((result.bytes().await?, len))
            }
            // An empty object has no range.
            Err(error) if errors::response_of(&error).is_some_and(|it| it.0 == 416) => {
                Ok((Bytes::new(), 0))
            }
            Err(error) => Err(error),
        }
    }
}

impl Storage for Bucket {
    fn is_dir(&self, path: &str) -> bool {
        let Ok(key) = self.key(path) else { return false };
        if key.is_root() || path.ends_with('/') {
            return true;
        }
        match self.wait(self.clients.store.list(Some(&key)).next()) {
            None => self.is_hidden_prefix(path),
            Some(Ok(_)) => true,
            Some(Err(error)) => {
                // Credentials that may not list can still read one object.
                let is_refused =
                    errors::response_of(&error).is_some_and(|(status, _)| status == 403);
                if !is_refused || self.wait(self.fetch_start(&key)).is_err() {
                    self.explain("list", path, &error);
                }
                false
            }
        }
    }

    /// A response to `HEAD` would not tell a missing bucket from a missing object.
    fn exists(&self, path: &str) -> bool {
        !self.read_starts(&[path.to_owned()])[0]
            .as_ref()
            .is_err_and(|it| it.kind() == ErrorKind::NotFound)
    }

    fn list(&self, dir: &str) -> io::Result<Vec<String>> {
        let key = self.key(dir)?;
        let listed = self.run("list", dir, self.clients.store.list_with_delimiter(Some(&key)))?;
        let keys = listed.objects.into_iter().map(|it| it.location).chain(listed.common_prefixes);
        // A console creates a folder as an object with the prefix's own name.
        Ok(keys.filter(|it| *it != key).filter_map(|it| it.filename().map(str::to_owned)).collect())
    }

    fn open(&self, path: &str) -> io::Result<(Box<dyn Read>, u64)> {
        let result = self.run("read", path, self.clients.bulk.get(&self.key(path)?))?;
        let (len, chunks) = (result.meta.size, result.into_stream());
        let download =
            Download { bucket: self.clone(), path: path.to_owned(), chunks, chunk: Bytes::new() };
        Ok((Box::new(download), len))
    }

    fn read(&self, path: &str) -> io::Result<Bytes> {
        let pending = self.read_ahead.lock().unwrap_or_else(PoisonError::into_inner).remove(path);
        let pending = pending.map_or_else(|| self.fetch(path), Ok)?;
        self.run("read", path, async { pending.await? })
    }

    fn read_starts(&self, paths: &[String]) -> Vec<io::Result<StoredStart>> {
        let reads = stream::iter(paths).map(async |path| {
            self.fault.check()?;
            self.fetch_start(&self.key(path)?).await.map_err(|it| self.explain("read", path, &it))
        });
        self.wait(reads.buffered(CONCURRENT_HEADERS).collect())
    }

    fn read_ahead(&self, paths: &[String]) {
        let mut pending = self.read_ahead.lock().unwrap_or_else(PoisonError::into_inner);
        pending.extract_if(.., |path, _| !paths.contains(path)).for_each(|(_, read)| read.abort());
        for path in paths {
            if !pending.contains_key(path) {
                pending.extend(self.fetch(path).ok().map(|read| (path.clone(), read)));
            }
        }
    }

    fn prepare_file(&self, path: &str) -> io::Result<()> {
        let key = self.key(path)?;
        // Credentials that may not list can still write one object.
        let has_objects =
            || matches!(self.wait(self.clients.store.list(Some(&key)).next()), Some(Ok(_)));
        match path.rsplit_once('/') {
            Some((dir, name)) if !name.is_empty() && !key.is_root() && !has_objects() => {
                self.prepare_dir(dir).map(drop)
            }
            _ => {
                let refusal = Refusal::new(format!(
                    "{path} is a prefix, not the name of a new object"
                ))
                .hint(
                    "add a name after a slash, or name a prefix of scheduled backups with -to-dir",
                );
                Err(self.fault.raise(Fault { refusal, kind: FaultKind::Permanent }))
            }
        }
    }

    fn prepare_dir(&self, dir: &str) -> io::Result<Box<dyn Send>> {
        self.check_prefix(dir)?;
        self.probe(dir)?;
        Ok(Box::new(()))
    }

    fn create(&self, path: &str, len: u64) -> io::Result<Box<dyn NewFile>> {
        Ok(Box::new(Upload::new(self.clone(), path, len)?))
    }

    fn write(&self, dir: &str, name: &str, content: &Bytes, replaces: bool) -> io::Result<()> {
        let (path, content) = (path_of(dir, name), content.clone());
        if replaces { self.replace(&path, content) } else { self.create_small(&path, content) }
    }

    fn remove(&self, paths: &[String]) -> io::Result<()> {
        let Some(first) = paths.first() else { return Ok(()) };
        let keys: Vec<Path> = paths.iter().map(|path| self.key(path)).collect::<io::Result<_>>()?;
        let deleted = self.clients.store.delete_stream(stream::iter(keys).map(Ok).boxed());
        self.fault.check()?;
        // The response refuses each key by itself, so it has no status.
        self.wait(deleted.try_for_each(async |_| Ok(()))).map_err(|error| {
            match errors::fault(&format!("delete {first}"), &error) {
                fault @ Fault { kind: FaultKind::Transient, .. } => self.fault.raise(fault),
                _ => io::Error::other(format!(
                    "the bucket refuses a deletion: {}",
                    errors::root_cause(&error)
                )),
            }
        })
    }
}

/// The body of an object. The library continues it after an interruption.
struct Download {
    bucket: Bucket,
    path: String,
    chunks: BoxStream<'static, object_store::Result<Bytes>>,
    chunk: Bytes,
}

impl Read for Download {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.chunk.is_empty() {
            let Some(chunk) = self.bucket.run("read", &self.path, self.chunks.try_next())? else {
                return Ok(0);
            };
            self.chunk = chunk;
        }
        (&mut self.chunk).reader().read(buffer)
    }
}
