//! Tests a download that fetches a suspect segment of the follower's own checkpoint again.

use alloc::vec;
use alloc::vec::Vec;
use core::mem;

use super::*;
use crate::base::disk::DiskOps;
use crate::base::disk::mock::MockDisk;
use crate::base::id::{ClusterId, LogId};
use crate::interface::{Output, TaskResult};
use crate::proto::kv::PutRequest;
use crate::raft::ConfState;
use crate::state::v3::keyspace::Keyspace;
use crate::state::v3::keyspace::segment::{self, EncodedSegment};
use crate::storage::checkpoint::SEGMENT_DIR;
use crate::storage::snap::SnapshotDataInfo;

fn segment() -> EncodedSegment {
    let mut keys = Keyspace::new();
    let (key, value) = ("key".into(), vec![7; 500].into());
    keys.put(&PutRequest { key, value, ..PutRequest::default() }).unwrap();
    segment::encode(&mut keys.image().rows_after(0), usize::MAX).unwrap()
}

fn damaged(bytes: &Bytes) -> Bytes {
    let mut bytes = bytes.to_vec();
    bytes[100] ^= 1;
    bytes.into()
}

/// Fetches `served` on a follower whose file has the content `stored`. Returns the content
/// afterwards, and the file that the follower reports as damaged.
fn fetch_again(stored: &Bytes, served: &Bytes) -> (Bytes, Option<String>) {
    let (id, now) = (segment().id, Instant::from_nanos(1));
    let (mut disk, mut ops) = (MockDisk::default(), DiskOps::default());
    disk.add_durable(&id.path(), stored);
    let mut files = SegmentFiles::new(&disk.list(SEGMENT_DIR), None, &mut ops);
    files.keep_all([].into());
    files.mark_suspect(id, &mut ops);

    let (mut last_call, mut out) = (0, Vec::new());
    let fx = &mut Effects::new(&mut ops, &mut last_call, &mut out);
    let mut download = begin(now, id, served.len() as u64, &mut files, fx);
    download.advance(now, &UrlChoice::default(), fx);
    let call = download.request.unwrap().call;
    let response = CallResponse { status: 200, headers: vec![], body: served.clone() };
    download.handle_response(now, call, &Ok(response), fx).unwrap();
    download.advance(now, &UrlChoice::default(), fx);

    let error = settle(&mut download, &mut disk, &mut files, fx).err();
    assert_eq!(files.is_reusable(id), error.is_none());
    let report = error.and_then(|error| download.abandon(&error, &mut files, fx).damaged);
    fx.ops.push(Op::Read { path: id.path().into(), ticket: Ticket(0) });
    disk.submit(fx.ops);
    let Ok(OpOutput::Bytes(content)) = disk.run_all().pop().unwrap().result else {
        panic!("the segment is gone")
    };
    assert_eq!(disk.list(SEGMENT_DIR).len(), 1, "no temporary file is left");
    (content, report)
}

fn begin(
    now: Instant,
    id: SegmentId,
    len: u64,
    files: &mut SegmentFiles,
    fx: &mut Effects<'_>,
) -> Download {
    let last = LogId { term: 1, index: 10 };
    let snapshot = Snapshot { last, conf: ConfState::default(), data: Bytes::new() };
    let data = SnapshotDataInfo { version: 0, len: 1, crc: 0 };
    let offer = CheckpointOffer::new(vec!["http://leader".into()], data, [(id, len)].into_iter());
    let source = DownloadSource {
        leader: MemberId(1),
        term: 1,
        owner: LogOwner { member: MemberId(2), cluster: ClusterId(3) },
        incarnation: Incarnation::new(&[0; 32]),
        timeout: Duration::from_secs(1),
        min_chunk: len,
        has_room: true,
    };
    Download::begin(now, snapshot, offer, source, files, fx)
}

/// Runs disk operations and tasks until none is left.
fn settle(
    download: &mut Download,
    disk: &mut MockDisk,
    files: &mut SegmentFiles,
    fx: &mut Effects<'_>,
) -> Result<(), DownloadError> {
    disk.submit(fx.ops);
    while disk.is_busy() {
        for done in disk.run_all() {
            download.handle(Completion::Disk(&done), files, fx)?;
        }
        for output in mem::take(fx.out) {
            if let Output::Compute { call, task } = output
                && let TaskResult::Storage(result) = task.run()
            {
                download.handle(Completion::Work(call, &result.0), files, fx)?;
            }
        }
        disk.submit(fx.ops);
    }
    Ok(())
}

#[test]
fn damaged_copy_does_not_replace_an_intact_segment() {
    let EncodedSegment { id, bytes, .. } = segment();
    assert_eq!(fetch_again(&bytes, &damaged(&bytes)), (bytes, Some(id.name())));
}

#[test]
fn intact_copy_replaces_a_damaged_segment() {
    let bytes = segment().bytes;
    assert_eq!(fetch_again(&damaged(&bytes), &bytes), (bytes, None));
}
