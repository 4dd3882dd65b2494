//! The protocol by which a member with a damaged segment fetches records from any peer.
//!
//! `GET /quorate/checkpoint/records?first=R.S&last=R.S&history=R.S` returns a page of the peer's
//! intact records, by revision and sub-revision. A header says where the next page begins. etcd and
//! earlier releases respond with 404.
//!
//! The peers may have compacted the records, or not applied them yet. If they have no quorum,
//! `?state` returns a snapshot file of the peer's applied state. Its segments do not exist, so the
//! member rebuilds them from the peer's records.
//!
//! `?entries=FIRST-LAST` returns a page of the peer's intact log entries, the newest first. Only a peer
//! without a leader has any, because a leader restores a log by itself. Entries of two clusters can have
//! the same index and term, so these responses carry the nonce.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::ops::RangeInclusive;

use bytes::Bytes;
use prost::Message as _;

use crate::base::http::{CallResponse, Reply};
use crate::base::repair::EntryCopies;
use crate::base::thresholds::{Threshold, Thresholds};
use crate::state::v3::keyspace::RecordId;
use crate::state::v3::keyspace::copies::{RecordCopy, RecordQuery};
use crate::storage::checkpoint::records::{CopyPage, encode_page};

/// The path of the requests. A driver should serve it where blocking on the disk does no harm.
pub const RECORDS_PATH: &str = "/quorate/checkpoint/records";

/// The first record of the next page, or `none`.
pub(crate) const NEXT_RECORD_HEADER: &str = "x-quorate-next-record";

/// The value of `X-Quorate-State` while a member waits for its repair.
pub(crate) const STATE_REPAIRING: &str = "repairing";

pub(crate) const STATE_QUERY: &str = "state";

/// The size of the segments in that state.
pub(crate) const STATE_SEGMENT_BYTES: usize = 8 << 20;

pub(crate) fn request_url(peer: &str, query: RecordQuery) -> String {
    let [first, last, history] = [query.first, query.last, query.history].map(format_id);
    format!("{peer}{RECORDS_PATH}?first={first}&last={last}&history={history}")
}

pub(crate) fn parse_query(query: &str) -> Option<RecordQuery> {
    let params = || form_urlencoded::parse(query.as_bytes());
    let id = |wanted: &str| parse_id(&params().find(|(name, _)| name == wanted)?.1);
    Some(RecordQuery { first: id("first")?, last: id("last")?, history: id("history")? })
}

pub(crate) fn reply(copies: impl Iterator<Item = RecordCopy>, thresholds: &Thresholds) -> Reply {
    let mut copies = copies.peekable();
    let mut page = Vec::new();
    let mut bytes = 0;
    let fits = |bytes| !thresholds.is_exceeded(Threshold::RecordPageBytes, bytes);
    while let Some(copy) = copies.next_if(|it| bytes == 0 || fits(bytes + it.encoded_len())) {
        bytes += copy.encoded_len();
        page.push(copy);
    }
    let next = copies.peek().map(RecordCopy::id);
    data_reply(encode_page(page), next)
}

pub(crate) fn data_reply(body: Bytes, next: Option<RecordId>) -> Reply {
    let next = next.map_or_else(|| "none".into(), format_id);
    let headers = [("Content-Type", "application/octet-stream".into()), (NEXT_RECORD_HEADER, next)];
    Reply { status: 200, headers: headers.into(), body }
}

pub(crate) fn entries_query(indexes: &RangeInclusive<u64>) -> String {
    format!("entries={}-{}", indexes.start(), indexes.end())
}

pub(crate) fn parse_entries_query(query: &str) -> Option<RangeInclusive<u64>> {
    let (first, last) = query.strip_prefix("entries=")?.split_once('-')?;
    Some(first.parse().ok()?..=last.parse().ok()?)
}

pub(crate) fn entries_reply(
    copies: &EntryCopies,
    indexes: &RangeInclusive<u64>,
    thresholds: &Thresholds,
) -> Reply {
    let mut bytes = 0;
    let page = copies.down_from(*indexes.end()).take_while(|copy| {
        bytes += copy.encoded_len();
        // The member may have the last entry, and need only its link to the one before.
        let is_needed = indexes.end() - copy.index <= 1;
        indexes.contains(&copy.index)
            && (is_needed || !thresholds.is_exceeded(Threshold::RecordPageBytes, bytes))
    });
    data_reply(CopyPage { records: Vec::new(), entries: page.cloned().collect() }.to_bytes(), None)
}

pub(crate) fn next_record(response: &CallResponse) -> Option<RecordId> {
    parse_id(response.header(NEXT_RECORD_HEADER)?)
}

fn format_id(id: RecordId) -> String {
    format!("{}.{}", id.revision, id.sub)
}

fn parse_id(text: &str) -> Option<RecordId> {
    let (revision, sub) = text.split_once('.')?;
    Some(RecordId { revision: revision.parse().ok()?, sub: sub.parse().ok()? })
}
