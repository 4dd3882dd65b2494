//! The protocol by which a follower fetches a checkpoint from its leader. etcd does not have it.
//!
//! 1. The leader requests `/quorate/transfer` from the follower. etcd and earlier releases respond with
//!    404, and get the whole state in one message.
//! 2. The leader sends a snapshot message whose data is only an offer: the byte 3, followed by a
//!    list of files in protobuf.
//! 3. The follower requests the files that it lacks, chunk by chunk, with
//!    `GET /quorate/checkpoint/NAME?offset=N&length=N`. A 404 means that the offer was withdrawn.
//! 4. The leader polls the status until the follower acknowledges the snapshot.

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;
use core::num::NonZeroU64;
use core::ops::Range;

use bytes::Bytes;
use prost::Message as _;
use serde::{Deserialize, Serialize};

use super::headers::{CLUSTER_ID, SERVER_FROM};
use super::intro::INCARNATION;
use crate::base::http::Call;
use crate::base::id::{LogOwner, MemberId};
use crate::base::time::Duration;
use crate::base::tls::TlsRole;
use crate::base::transfer::TransferStatus;
use crate::state::cluster::identity::Incarnation;
use crate::state::v3::keyspace::segment::SegmentId;
use crate::storage::snap::SnapshotDataInfo;

/// The path at which a member reports on its last transfer, in JSON.
pub(crate) const STATUS_PATH: &str = "/quorate/transfer";

/// The prefix of the paths of offered files.
pub const FILE_PREFIX: &str = "/quorate/checkpoint/";

/// A header on each chunk with the bytes that the leader has applied since it started. The follower
/// derives the cluster's write rate from it.
pub(crate) const APPLIED_BYTES_HEADER: &str = "x-quorate-applied-bytes";

/// The first byte of an offer. No state snapshot starts with it.
const OFFER_TAG: u8 = 3;

/// The files of a checkpoint, and where to get them.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct CheckpointOffer {
    /// The leader's peer URLs. A follower that lags may not know them.
    #[prost(string, repeated, tag = "1")]
    pub(crate) urls: Vec<String>,
    /// The length and checksum of the snapshot file's data.
    #[prost(message, required, tag = "2")]
    pub(crate) data: SnapshotDataInfo,
    #[prost(message, repeated, tag = "3")]
    segments: Vec<OfferedSegment>,
}

#[derive(Clone, Copy, PartialEq, prost::Message)]
struct OfferedSegment {
    #[prost(fixed64, tag = "1")]
    id: u64,
    #[prost(uint64, tag = "2")]
    len: u64,
}

impl CheckpointOffer {
    pub(crate) fn new(
        urls: Vec<String>,
        data: SnapshotDataInfo,
        segments: impl Iterator<Item = (SegmentId, u64)>,
    ) -> Self {
        let segments = segments.map(|(id, len)| OfferedSegment { id: id.0.get(), len }).collect();
        Self { urls, data, segments }
    }

    /// Whether the data of a snapshot message is tagged as an offer.
    pub(crate) fn is_offer(data: &[u8]) -> bool {
        data.first() == Some(&OFFER_TAG)
    }

    /// Encodes the offer as the data of a snapshot message.
    pub(crate) fn to_data(&self) -> Bytes {
        [&[OFFER_TAG][..], &self.encode_to_vec()].concat().into()
    }

    /// Decodes the data of a snapshot message. Returns `None` if it is malformed.
    pub(crate) fn from_data(data: &[u8]) -> Option<Self> {
        let offer = Self::decode(data.strip_prefix(&[OFFER_TAG])?).ok()?;
        let mut lengths = offer.segments.iter().map(|segment| segment.len).chain([offer.data.len]);
        // No file is empty, and the sum of all lengths must not overflow.
        let is_valid = lengths.all(|len| (1..1 << 38).contains(&len)) && !offer.urls.is_empty();
        is_valid.then_some(offer)
    }

    /// Each segment with its length in bytes.
    pub(crate) fn segments(&self) -> impl Iterator<Item = (SegmentId, u64)> {
        let known = |segment: &OfferedSegment| Some((NonZeroU64::new(segment.id)?, segment.len));
        self.segments.iter().filter_map(known).map(|(id, len)| (SegmentId(id), len))
    }

    /// The total size of all files in bytes.
    pub(crate) fn total(&self) -> u64 {
        self.segments().map(|(_, len)| len).sum::<u64>() + self.data.len
    }

    /// The name under which the data of the snapshot file at `index` is requested.
    pub(crate) fn data_name(&self, index: u64) -> String {
        format!("{index:016x}-{:08x}.snap", self.data.crc)
    }
}

/// The body of the response at [`STATUS_PATH`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct TransferReport {
    pub(crate) member: MemberId,
    pub(crate) status: TransferStatus,
    /// The name of an offered file that arrived corrupt. The leader then verifies its own copy.
    pub(crate) damaged: Option<String>,
}

/// Builds the request for a chunk of an offered file, to the leader at `url`. `incarnation` is the
/// random ID of this member's data directory.
pub(crate) fn chunk_request(
    url: &str,
    name: &str,
    range: Range<u64>,
    owner: LogOwner,
    incarnation: Incarnation,
    timeout: Duration,
) -> Call {
    let Range { start, end } = range;
    let url = format!("{url}{FILE_PREFIX}{name}?offset={start}&length={}", end - start);
    download(url, owner, incarnation, timeout)
}

/// Builds a request for a URL below [`FILE_PREFIX`].
pub(crate) fn download(
    url: String,
    owner: LogOwner,
    incarnation: Incarnation,
    timeout: Duration,
) -> Call {
    let headers = Vec::from([
        (SERVER_FROM.into(), owner.member.to_string()),
        (CLUSTER_ID.into(), owner.cluster.to_string()),
        (INCARNATION.into(), incarnation.to_string()),
        // A new connection for each chunk would need a handshake, and start slowly.
        ("Connection".into(), "keep-alive".into()),
    ]);
    Call { headers, ..Call::get(url, TlsRole::Peer, timeout) }
}

/// Parses the byte range in the query of a [`chunk_request`]. Returns `None` if it is malformed.
pub(crate) fn requested_range(query: &str) -> Option<Range<usize>> {
    let params = || form_urlencoded::parse(query.as_bytes());
    let number = |wanted: &str| params().find(|(name, _)| name == wanted)?.1.parse().ok();
    let offset: usize = number("offset")?;
    Some(offset..offset.checked_add(number("length")?)?)
}
