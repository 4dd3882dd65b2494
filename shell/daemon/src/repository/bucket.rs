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

use bytes::{Buf as _, Bytes};
use futures_util::stream::{self, BoxStream, StreamExt as _, TryStreamExt as _};
use object_store::path::Path;
use object_store::{Error, GetOptions, ObjectStore as _, ObjectStoreExt as _, PutMode};
use quorate_core::base::error::Refusal;
use quorate_core::tools::backup::Location;
use quorate_core::tools::backup::continuous::path_of;
use tokio::runtime::Runtime;
use tokio::task::{JoinHandle, block_in_place};

use super::fault::{Fault, FirstFault};
use super::storage::{NewFile, START_BYTES, Storage, StoredStart};
use crate::threads;
use client::Clients;
use upload::Upload;

/// An empty object that a second write must not replace. It stays, so a job need not delete.
const PROBE: &str = ".quorate-probe";

const CONCURRENT_HEADERS: usize = 32;

type PendingRead = JoinHandle<object_store::Result<Bytes>>;

#[derive(Clone)]
pub(super) struct Bucket {
    clients: Arc<Clients>,
    runtime: Arc<Runtime>,
    fault: FirstFault,
    read_ahead: Arc<Mutex<BTreeMap<String, PendingRead>>>,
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
        })
    }

    fn key(&self, path: &str) -> io::Result<Path> {
        let Ok(Location::Bucket { key, .. }) = Location::of_source("", path) else {
            unreachable!("each path continues that of the bucket")
        };
        Path::parse(key).map_err(|_| {
            let refusal = Refusal::new(format!("{path:?} is not a valid path in a bucket"))
                .hint("remove control characters, doubled slashes, and the parts . and ..");
            self.fault.raise(Fault { refusal, is_transient: false })
        })
    }

    /// The caller may be receiving a backup, on another runtime.
    fn wait<T>(&self, work: impl Future<Output = T>) -> T {
        block_in_place(|| self.runtime.handle().block_on(work))
    }

    /// Runs one operation. All errors but a missing object are faults.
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
        if errors::is_absent(error) {
            return io::Error::new(ErrorKind::NotFound, "the bucket has no such object");
        }
        let mut fault = errors::fault(&format!("{verb} {path}"), error);
        if matches!(error, Error::AlreadyExists { .. } | Error::Precondition { .. })
            && verb == "write"
        {
            fault.refusal = quorate_core::tools::backup::exists(path);
        }
        self.fault.raise(fault)
    }

    fn put(&self, path: &str, content: Bytes, mode: PutMode) -> io::Result<()> {
        let key = self.key(path)?;
        self.run("write", path, self.clients.store.put_opts(&key, content.into(), mode.into()))
            .map(drop)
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
        Err(self.fault.raise(Fault { refusal, is_transient: false }))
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
    /// Credentials that may not list can still read one object. Any other error is then met again.
    fn is_dir(&self, path: &str) -> bool {
        let Ok(key) = self.key(path) else { return false };
        let first = || self.wait(self.clients.store.list(Some(&key)).next());
        key.is_root() || path.ends_with('/') || matches!(first(), Some(Ok(_)))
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
        let result = self.run("read", path, self.clients.store.get(&self.key(path)?))?;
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
        match path.rsplit_once('/') {
            Some((dir, name)) if !name.is_empty() && !self.key(path)?.is_root() => self.probe(dir),
            _ => Err(io::Error::other("it is a prefix, so name it with -to-dir")),
        }
    }

    fn prepare_dir(&self, dir: &str) -> io::Result<Box<dyn Send>> {
        self.probe(dir)?;
        Ok(Box::new(()))
    }

    fn create(&self, path: &str, len: u64) -> io::Result<Box<dyn NewFile>> {
        Ok(Box::new(Upload::new(self.clone(), path, len)?))
    }

    fn write(&self, dir: &str, name: &str, content: &Bytes, replaces: bool) -> io::Result<()> {
        let mode = if replaces { PutMode::Overwrite } else { PutMode::Create };
        self.put(&path_of(dir, name), content.clone(), mode)
    }

    fn remove(&self, paths: &[String]) -> io::Result<()> {
        let Some(first) = paths.first() else { return Ok(()) };
        let keys: Vec<Path> = paths.iter().map(|path| self.key(path)).collect::<io::Result<_>>()?;
        let deleted = self.clients.store.delete_stream(stream::iter(keys).map(Ok).boxed());
        self.run("delete", first, deleted.try_for_each(async |_| Ok(())))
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
