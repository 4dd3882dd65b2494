//! Uploads a large object in parts, with a bounded amount of memory.

use std::io::{self, Write};
use std::mem;

use object_store::multipart::{MultipartStore as _, PartId};
use object_store::path::Path;
use object_store::{MultipartId, PutPayload};
use tokio::task::JoinHandle;

use super::Bucket;
use crate::repository::storage::{NewFile, START_BYTES};

/// S3 takes up to 10,000 parts. All but the last need 5 MiB, and some servers need them equal.
const MIN_PART_BYTES: u64 = 8 << 20;
const PLANNED_PARTS: u64 = 9000;

const CONCURRENT_PARTS: usize = 4;

pub(super) struct Upload {
    bucket: Bucket,
    path: String,
    key: Path,
    part_bytes: usize,
    buffer: Vec<u8>,
    /// The first bytes, and the number of all.
    start: Vec<u8>,
    len: u64,
    /// Set from the first full part until the object is complete. A smaller object needs one request.
    id: Option<MultipartId>,
    stored: Vec<PartId>,
    in_flight: Vec<JoinHandle<object_store::Result<PartId>>>,
}

impl Upload {
    pub(super) fn new(bucket: Bucket, path: &str, len: u64) -> io::Result<Self> {
        let part_bytes = MIN_PART_BYTES.max(len / PLANNED_PARTS);
        Ok(Self {
            key: bucket.key(path)?,
            bucket,
            path: path.to_owned(),
            part_bytes: usize::try_from(part_bytes).map_err(io::Error::other)?,
            buffer: Vec::new(),
            start: Vec::new(),
            len: 0,
            id: None,
            stored: Vec::new(),
            in_flight: Vec::new(),
        })
    }

    fn send_part(&mut self) -> io::Result<()> {
        self.await_parts(CONCURRENT_PARTS - 1)?;
        let (store, key) = (self.bucket.clients.bulk.clone(), self.key.clone());
        let id = match &self.id {
            Some(id) => id.clone(),
            None => self.bucket.run(
                "write",
                &self.path,
                self.bucket.clients.store.create_multipart(&key),
            )?,
        };
        self.id = Some(id.clone());
        let index = self.stored.len() + self.in_flight.len();
        let part =
            PutPayload::from(mem::replace(&mut self.buffer, Vec::with_capacity(self.part_bytes)));
        let sending = async move { store.put_part(&key, &id, index, part).await };
        self.in_flight.push(self.bucket.runtime.spawn(sending));
        Ok(())
    }

    /// Waits until at most `count` parts are in flight.
    fn await_parts(&mut self, count: usize) -> io::Result<()> {
        while self.in_flight.len() > count {
            let oldest = self.in_flight.remove(0);
            self.stored.push(self.bucket.run("write", &self.path, async { oldest.await? })?);
        }
        Ok(())
    }
}

impl Write for Upload {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.buffer.len() == self.part_bytes {
            self.send_part()?;
        }
        let len = bytes.len().min(self.part_bytes - self.buffer.len());
        self.buffer.extend_from_slice(&bytes[..len]);
        self.start.extend(bytes[..len].iter().take(START_BYTES as usize - self.start.len()));
        self.len += len as u64;
        Ok(len)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl NewFile for Upload {
    fn commit(mut self: Box<Self>) -> io::Result<()> {
        let Some(id) = self.id.clone() else {
            let content = mem::take(&mut self.buffer);
            return self.bucket.create_small(&self.path, content.into());
        };
        self.send_part()?;
        self.await_parts(0)?;
        let parts = mem::take(&mut self.stored);
        let start = (mem::take(&mut self.start).into(), self.len);
        let completing = self.bucket.clients.creating.complete_multipart(&self.key, &id, parts);
        self.bucket.finish_creation(&self.path, &start, completing)?;
        self.id = None;
        Ok(())
    }
}

impl Drop for Upload {
    /// The parts cost money until they are aborted. If that fails, a lifecycle rule must delete them.
    fn drop(&mut self) {
        self.in_flight.iter().for_each(JoinHandle::abort);
        if let Some(id) = &self.id {
            let _ = self.bucket.wait(self.bucket.clients.store.abort_multipart(&self.key, id));
        }
    }
}
