//! Reads and writes the files of backups: on a disk, in a bucket or through a pipe, and encrypted or not.
//!
//! The commands see only clear text and paths. `storage` has the operations that each place provides.

mod bucket;
mod claim;
mod dir;
mod disk;
mod encryption;
mod fault;
pub(crate) mod partial;
mod pipe;
mod storage;

use std::io::{self, BufRead as _, BufReader, Cursor, ErrorKind, Read, Write};
use std::path::Path;

use age::stream::StreamWriter;
use bytes::Bytes;
use quorate_core::base::error::Refusal;
use quorate_core::tools::backup::continuous::{Archive, FileLabel, FileStart};
use quorate_core::tools::backup::{BackupHeader, Lineage, Location};

pub(crate) use claim::Claim;
pub(crate) use dir::RepositoryDir;
pub(crate) use encryption::{Identities, Recipients};
use fault::FirstFault;
pub(crate) use fault::{Fault, FaultKind};
use storage::{NewFile, START_BYTES, Storage, StoredStart};

const BUFFER_BYTES: usize = 256 << 10;

/// What a command has for encryption.
pub(crate) enum Keys {
    /// It reads and writes only clear text.
    None,
    /// It encrypts each new file.
    Public(Recipients),
    /// It decrypts the files that are encrypted.
    Private(Identities),
}

/// The place that a command's path names.
pub(crate) struct Repository {
    storage: Box<dyn Storage>,
    keys: Keys,
    fault: FirstFault,
    pub(crate) is_bucket: bool,
    pub(crate) is_pipe: bool,
}

/// The clear text of a file.
pub(crate) struct OpenFile {
    pub(crate) reader: Box<dyn Read>,
    /// About its length in bytes, or 0 if that is unknown.
    pub(crate) len: u64,
    /// Whether the path leads to a local file with exactly these bytes.
    pub(crate) is_mappable: bool,
}

impl Repository {
    /// # Errors
    /// A bucket's settings are invalid, or lead to no credentials.
    pub(crate) fn new(location: Location<'_>, keys: Keys) -> Result<Self, Refusal> {
        let fault = FirstFault::default();
        let storage: Box<dyn Storage> = match location {
            Location::Local => Box::new(disk::Disk),
            Location::Pipe => Box::new(pipe::Pipe),
            Location::Bucket { name, .. } => {
                Box::new(bucket::Bucket::connect(name, fault.clone())?)
            }
        };
        let is_bucket = matches!(location, Location::Bucket { .. });
        Ok(Self { storage, keys, fault, is_bucket, is_pipe: location == Location::Pipe })
    }

    /// Runs `read` on the repository of `path`, with the private keys in `identities`, which are files.
    ///
    /// # Errors
    /// Those of `read`, unless a fault explains them.
    pub(crate) fn read_from<T>(
        path: &str,
        identities: &[&str],
        read: impl FnOnce(&Self) -> Result<T, Refusal>,
    ) -> Result<T, Refusal> {
        let location = Location::of_source("-from", path)?;
        let files = Vec::from_iter(identities.iter().copied().filter(|file| !file.is_empty()));
        let identities = (!files.is_empty()).then(|| Identities::read(&files)).transpose()?;
        // The client calls this on its runtime, and a bucket has one of its own.
        tokio::task::block_in_place(|| {
            let repository = Self::new(location, identities.map_or(Keys::None, Keys::Private))?;
            repository.conclude(read(&repository))
        })
    }

    /// Replaces the result of a command if it has met a fault.
    ///
    /// # Errors
    /// The fault, or else the error in `result`.
    pub(crate) fn conclude<T>(&self, result: Result<T, Refusal>) -> Result<T, Refusal> {
        self.take_fault().map_or(result, |fault| Err(fault.refusal))
    }

    /// Returns the fault that fails all operations, and lets them begin again.
    pub(crate) fn take_fault(&self) -> Option<Fault> {
        self.fault.take()
    }

    pub(crate) fn has_fault(&self) -> bool {
        self.fault.check().is_err()
    }

    pub(crate) const fn encrypts(&self) -> bool {
        matches!(self.keys, Keys::Public(_))
    }

    /// Whether a committed file is known to be durable.
    pub(crate) fn is_durable(&self) -> bool {
        !self.is_pipe || pipe::is_output_a_file()
    }

    pub(crate) fn dir(&self, path: &str) -> RepositoryDir<'_> {
        RepositoryDir::new(self, path)
    }

    pub(crate) fn is_dir(&self, path: &str) -> bool {
        self.storage.is_dir(path)
    }

    /// Whether a file exists, or may exist.
    pub(crate) fn exists(&self, path: &str) -> bool {
        self.storage.exists(path)
    }

    /// Fails early if the file could not be created.
    pub(crate) fn prepare_file(&self, path: &str) -> io::Result<()> {
        self.storage.prepare_file(path)
    }

    /// Makes a directory ready for this job. A local one stays locked until the result is dropped.
    pub(crate) fn prepare_dir(&self, dir: &str) -> io::Result<Box<dyn Send>> {
        self.storage.prepare_dir(dir)
    }

    /// Removes those of the files that exist.
    pub(crate) fn remove(&self, paths: &[String]) -> io::Result<()> {
        self.storage.remove(paths)
    }

    /// Begins the file of a backup. The caller writes all its bytes, also those of the header.
    pub(crate) fn create(&self, path: &str, header: &BackupHeader) -> io::Result<NewBackup> {
        let file = self.storage.create(path, header.len)?;
        Ok(NewBackup(match &self.keys {
            Keys::Public(keys) => {
                Sink::Encrypted(keys.encrypt(&FileLabel::of_backup(header, keys.hash), file)?)
            }
            Keys::None | Keys::Private(_) => Sink::Clear(file),
        }))
    }

    pub(crate) fn open(&self, path: &str) -> io::Result<OpenFile> {
        let (mut stored, len) = self.storage.open(path)?;
        let mut start = Vec::new();
        (&mut stored).take(encryption::MAGIC.len() as u64).read_to_end(&mut start)?;
        let is_encrypted = start == encryption::MAGIC;
        let stored = Cursor::new(start).chain(stored);
        let reader: Box<dyn Read> = match is_encrypted {
            true => Box::new(self.decrypt(path, BufReader::with_capacity(BUFFER_BYTES, stored))?),
            false => Box::new(stored),
        };
        Ok(OpenFile {
            reader,
            len,
            is_mappable: !is_encrypted && !self.is_pipe && Path::new(path).is_file(),
        })
    }

    fn read(&self, path: &str) -> io::Result<Bytes> {
        let stored = self.storage.read(path)?;
        if !stored.starts_with(encryption::MAGIC) {
            return Ok(stored);
        }
        let mut clear = Vec::with_capacity(stored.len());
        self.decrypt(path, &stored[..])?.read_to_end(&mut clear)?;
        Ok(clear.into())
    }

    fn decrypt<R: io::BufRead>(&self, path: &str, stored: R) -> io::Result<impl Read + use<R>> {
        self.fault.check()?;
        let refusal = match &self.keys {
            Keys::Private(keys) => match keys.decrypt(stored)? {
                Some(clear) => return Ok(clear),
                None => {
                    Refusal::new(format!("{path} is not encrypted for any key in {}", keys.files))
                        .hint("add -identity FILE with the private key of one of its recipients; if you have, its header is damaged")
                }
            },
            Keys::None | Keys::Public(_) => Refusal::new(format!("{path} is encrypted"))
                .hint("name the file with the private key: -identity FILE"),
        };
        Err(self.fault.raise(Fault { refusal, kind: FaultKind::Permanent }))
    }

    /// Whether a file exists, and is encrypted.
    pub(crate) fn is_encrypted(&self, path: &str) -> bool {
        let mut starts = self.storage.read_starts(&[path.to_owned()]).into_iter().flatten();
        starts.any(|(bytes, _)| bytes.starts_with(encryption::MAGIC))
    }

    /// The label of an encrypted file, and the length of its clear text.
    fn read_label(
        &self,
        path: &str,
        (start, len): &StoredStart,
    ) -> io::Result<(Option<FileLabel>, u64)> {
        match encryption::read_label(&start[..], *len) {
            Err(error) if error.kind() == ErrorKind::UnexpectedEof && *len > START_BYTES => {
                encryption::read_label(BufReader::new(self.storage.open(path)?.0), *len)
            }
            result => result,
        }
    }

    fn read_starts(&self, paths: &[String]) -> Vec<io::Result<FileStart>> {
        let starts = paths.iter().zip(self.storage.read_starts(paths));
        starts.map(|(path, start)| self.interpret(path, &start?)).collect()
    }

    fn interpret(&self, path: &str, start @ (bytes, len): &StoredStart) -> io::Result<FileStart> {
        if !bytes.starts_with(encryption::MAGIC) {
            let bytes = bytes[..bytes.len().min(Archive::HEADER_BYTES)].to_vec();
            return Ok(FileStart::Readable { bytes, len: *len, has_other_keys: self.encrypts() });
        }
        Ok(match (self.read_label(path, start)?, &self.keys) {
            ((Some(label), len), keys) => {
                let is_own = matches!(keys, Keys::Public(keys) if keys.hash == label.recipients);
                FileStart::Readable { bytes: label.header, len, has_other_keys: !is_own }
            }
            // Another program has encrypted it.
            ((None, len), Keys::Private(_)) => {
                let mut bytes = Vec::new();
                self.open(path)?
                    .reader
                    .take(Archive::HEADER_BYTES as u64)
                    .read_to_end(&mut bytes)?;
                FileStart::Readable { bytes, len, has_other_keys: true }
            }
            ((None, _), _) => FileStart::Opaque,
        })
    }

    /// The header and the lineage of a backup. `None` if the file is damaged, or is no backup.
    pub(crate) fn identify(&self, path: &str) -> Option<(BackupHeader, Lineage)> {
        let FileStart::Readable { bytes, .. } = self.read_starts(&[path.to_owned()]).pop()?.ok()?
        else {
            return None;
        };
        // The header of an early release does not name the lineage.
        let may_open = || matches!(self.keys, Keys::Private(_)) || !self.is_encrypted(path);
        Lineage::read([&bytes]).or_else(|| {
            let mut file = BufReader::new(
                (!bytes.is_empty() && may_open()).then(|| self.open(path))?.ok()?.reader,
            );
            Lineage::read(std::iter::from_fn(|| {
                let chunk = file.fill_buf().ok().filter(|chunk| !chunk.is_empty())?.to_vec();
                file.consume(chunk.len());
                Some(chunk)
            }))
        })
    }
}

/// A backup that is being written. It is discarded unless it is committed.
pub(crate) struct NewBackup(Sink);

enum Sink {
    Clear(Box<dyn NewFile>),
    Encrypted(StreamWriter<Box<dyn NewFile>>),
}

impl NewBackup {
    pub(crate) fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        match &mut self.0 {
            Sink::Clear(file) => file.write_all(bytes),
            Sink::Encrypted(file) => file.write_all(bytes),
        }
    }

    /// Makes the file durable, verifies it, and gives it its name unless another file has that.
    pub(crate) fn commit(self) -> io::Result<()> {
        match self.0 {
            Sink::Clear(file) => file.commit(),
            Sink::Encrypted(file) => file.finish()?.commit(),
        }
    }
}
