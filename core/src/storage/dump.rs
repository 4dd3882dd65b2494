//! Encodes and decodes the replicated state, as stored in snapshots and backups.
//!
//! Until the cluster enables v3, the encoding is the JSON dump of the v2 store, which etcd and
//! earlier releases can read too. After that, it is the byte 1 followed by sections. A section is
//! the length of its name (1 byte), the name, the length of its content (8 bytes, little-endian)
//! and the content. A [checkpoint](super::checkpoint) begins with the byte 2 instead, and has a
//! `manifest` section in place of `keys`.

mod chunks;
mod section;

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;
use core::ops::RangeInclusive;

use bytes::Bytes;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::error::{DecodeError, corrupt};
use crate::base::redact::Redact;
use crate::state::entry::redactor::Redactor;
use crate::state::v2::store::{Store, StoreImage};
use crate::state::v3::alarms::Alarms;
use crate::state::v3::auth::{USERS_VERSION, UsersImage};
use crate::state::v3::keyspace::{KEYSPACE_VERSION, KeyspaceDecodeError, KeyspaceImage};
pub(crate) use chunks::StateChunks;
pub(super) use section::SectionEncoder;

/// The first byte of an encoding with sections. JSON begins with a brace.
const SECTIONS_TAG: u8 = 1;

/// The first byte of an encoding whose v3 records are in segments.
const SEGMENTED_TAG: u8 = 2;

/// If the `keys` section is at most this long, its values are copied instead of shared with the
/// file. Otherwise, a few values could keep a large file in memory: only larger keyspaces move
/// their values into segments later.
const MAX_COPIED_BYTES: usize = 1 << 20;

/// A placeholder for an etcd snapshot with v3 data. [`StateSnapshot::decode`] rejects it.
pub(crate) const ETCD_V3: &[u8] = b"\xffetcd v3";

/// A placeholder for an etcd snapshot whose database is in the [spool](super::snap::SPOOL) file.
pub(crate) const ETCD_SPOOLED: &[u8] = b"\xffetcd spooled";

/// The supported format versions.
pub(super) const VERSIONS: RangeInclusive<u32> = 1..=3;

/// Returns the format version: 1 for the v2 store alone, 2 with sections, 3 with a manifest.
pub(super) fn version(dump: &[u8]) -> u32 {
    match dump.first() {
        Some(&SEGMENTED_TAG) => 3,
        Some(&SECTIONS_TAG) => 2,
        _ => 1,
    }
}

/// Returns the `manifest` section of a checkpoint.
pub(super) fn manifest(dump: &[u8]) -> Option<&[u8]> {
    let mut rest = dump.strip_prefix(&[SEGMENTED_TAG])?;
    loop {
        let (name, content, after) = split_section(rest)?;
        if name == b"manifest" {
            return Some(content);
        }
        rest = after;
    }
}

/// Returns the encoded v2 store, if the `start` of an encoding of `len` bytes has all of it.
pub(crate) fn leading_store(start: &[u8], len: u64) -> Option<&[u8]> {
    match start.strip_prefix(&[SECTIONS_TAG]) {
        Some(sections) => split_section(sections).map(|(_, content, _)| content),
        None => (start.len() as u64 == len).then_some(start),
    }
}

/// Classifies the failure to decode a section whose first byte is its format version.
fn section_error(content: &[u8], supported: u8, message: String) -> DecodeError {
    match content.first() {
        Some(version) if *version > supported => DecodeError::LaterFormat(message),
        _ => corrupt(message),
    }
}

/// The replicated state of a member.
#[derive(Clone, Debug)]
pub struct StateSnapshot {
    /// The store of the v2 API, with the members and users of the cluster.
    pub store: StoreImage,
    /// The state of the v3 API, once the cluster has enabled it.
    pub v3: Option<V3State>,
}

/// The replicated state of the v3 API.
#[derive(Clone, Debug)]
pub struct V3State {
    /// The keys and leases.
    pub keys: KeyspaceImage,
    /// The users, roles and logins.
    pub users: UsersImage,
    /// The alarms.
    pub alarms: Alarms,
}

impl Default for StateSnapshot {
    /// The state of a new cluster.
    fn default() -> Self {
        Self { store: Store::new().image(), v3: None }
    }
}

impl StateSnapshot {
    /// Encodes the state. The result depends only on the replicated state.
    pub fn encode(&self) -> Bytes {
        self.encode_with(None)
    }

    /// Encodes the state, redacted for a recording of the node's inputs.
    pub(crate) fn encode_redacted(&self, redactor: &Redactor) -> Bytes {
        let mut bytes = Vec::from(self.encode_with(Some(redactor)));
        redactor.scrub(&mut bytes);
        bytes.into()
    }

    fn encode_with(&self, redactor: Option<&Redactor>) -> Bytes {
        let redact = redactor.map(|redactor| redactor as &dyn Redact);
        let mut out = Vec::with_capacity(usize::try_from(self.bytes()).unwrap_or(0));
        let mut next = Some(SectionEncoder::default());
        while let Some(mut section) = next {
            let start = out.len();
            out.extend(section.header(self, 0));
            let content = out.len();
            section.write(self, redact, usize::MAX, &mut out);
            let header = section.header(self, (out.len() - content) as u64);
            out[start..content].copy_from_slice(&header);
            next = section.next(self);
        }
        out.into()
    }

    /// Returns the approximate size of the keys and values of both APIs.
    pub(crate) fn bytes(&self) -> u64 {
        self.store.bytes() + self.v3.as_ref().map_or(0, |v3| v3.keys.bytes())
    }

    /// Decodes a state that Quorate or etcd has encoded.
    ///
    /// # Errors
    /// The data is damaged, or was written by a later release.
    pub fn decode(dump: &[u8]) -> Result<Self, DecodeError> {
        Self::decode_in(dump, None)
    }

    /// Like [`decode`](Self::decode), but long v3 values stay in `dump`, which may be mapped.
    pub(crate) fn decode_shared(dump: &Bytes) -> Result<Self, DecodeError> {
        Self::decode_in(dump, Some(dump))
    }

    /// Long v3 values stay in `file`, which contains `dump`.
    fn decode_in(dump: &[u8], file: Option<&Bytes>) -> Result<Self, DecodeError> {
        match dump.split_first() {
            Some((&SECTIONS_TAG, sections)) => {
                Self::decode_sections(sections, b"keys", |section| {
                    KeyspaceImage::decode_in(
                        file.filter(|_| section.len() > MAX_COPIED_BYTES),
                        section,
                    )
                })
            }
            Some((&SEGMENTED_TAG, _)) => {
                Err(corrupt("the v3 keys are in segments, not in the dump"))
            }
            _ => Ok(Self { store: StoreImage::decode(dump).map_err(corrupt)?, v3: None }),
        }
    }

    /// Decodes a checkpoint whose `keys` were already loaded from its segments.
    pub(super) fn decode_with_keys(dump: &[u8], keys: &KeyspaceImage) -> Result<Self, DecodeError> {
        let sections = dump.strip_prefix(&[SEGMENTED_TAG]).unwrap_or_default();
        Self::decode_sections(sections, b"manifest", |_| Ok(keys.clone()))
    }

    fn decode_sections(
        mut rest: &[u8],
        keys_name: &[u8],
        decode_keys: impl Fn(&[u8]) -> Result<KeyspaceImage, KeyspaceDecodeError>,
    ) -> Result<Self, DecodeError> {
        let mut store = None;
        let mut keys = None;
        let mut users = None;
        let mut alarms = None;
        while !rest.is_empty() {
            let (name, content, after) =
                split_section(rest).ok_or_else(|| corrupt("a section of the dump is truncated"))?;
            rest = after;
            let invalid = |version, message| section_error(content, version, message);
            match name {
                b"store" => store = Some(StoreImage::decode(content).map_err(corrupt)?),
                name if name == keys_name => {
                    let read = decode_keys(content);
                    keys =
                        Some(read.map_err(|error| invalid(KEYSPACE_VERSION, error.to_string()))?);
                }
                b"users" => {
                    let read = UsersImage::decode(content);
                    users = Some(read.map_err(|error| invalid(USERS_VERSION, error.to_string()))?);
                }
                b"alarms" => {
                    let read = Alarms::decode(content);
                    alarms = Some(read.map_err(|_| corrupt("the alarms in the dump are damaged"))?);
                }
                name => {
                    let name = String::from_utf8_lossy(name);
                    let message = format!("a later release has written the dump: it has {name:?}");
                    return Err(DecodeError::LaterFormat(message));
                }
            }
        }
        let missing = |name: &str| corrupt(format!("the dump lacks {name:?}"));
        let keys = keys.ok_or_else(|| missing("keys"))?;
        let users = users.ok_or_else(|| missing("users"))?;
        let v3 = V3State { keys, users, alarms: alarms.ok_or_else(|| missing("alarms"))? };
        Ok(Self { store: store.ok_or_else(|| missing("store"))?, v3: Some(v3) })
    }
}

impl Serialize for StateSnapshot {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        self.encode().serialize(to)
    }
}

impl<'de> Deserialize<'de> for StateSnapshot {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        Self::decode(&Bytes::deserialize(from)?).map_err(serde::de::Error::custom)
    }
}

/// Returns the name and content of the first section, and the bytes after it.
fn split_section(bytes: &[u8]) -> Option<(&[u8], &[u8], &[u8])> {
    let (len, rest) = bytes.split_first()?;
    let (name, rest) = rest.split_at_checked(usize::from(*len))?;
    let (len, rest) = rest.split_first_chunk()?;
    let (content, rest) = rest.split_at_checked(u64::from_le_bytes(*len).try_into().ok()?)?;
    Some((name, content, rest))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::proto::kv::PutRequest;
    use crate::proto::maintenance::{AlarmAction, AlarmRequest, AlarmType};
    use crate::state::v2::store::{Store, Ttl};
    use crate::state::v3::auth::Users;
    use crate::state::v3::keyspace::Keyspace;

    fn dump() -> StateSnapshot {
        let mut store = Store::new();
        let mut keys = Keyspace::new();
        let mut alarms = Alarms::default();
        store.set("/1/a", Some(b"1"), Ttl::default()).unwrap();
        keys.put(&PutRequest { key: "b".into(), ..PutRequest::default() }).unwrap();
        let action = AlarmAction::Activate.into();
        alarms.apply(&AlarmRequest { action, member_id: 1, alarm: AlarmType::Corrupt.into() });
        StateSnapshot {
            store: store.image(),
            v3: Some(V3State { keys: keys.image(), users: Users::new().image(), alarms }),
        }
    }

    #[test]
    fn state_snapshot_round_trips() {
        let dump = dump();
        let read = StateSnapshot::decode(&dump.encode()).unwrap();
        assert_eq!(read.encode(), dump.encode());
        let v3 = read.v3.unwrap();
        assert_eq!((v3.keys.revision(), v3.alarms), (2, dump.v3.clone().unwrap().alarms));
        assert_eq!(read.store.digest(), dump.store.digest());
        let before = StateSnapshot { v3: None, ..dump };
        assert_eq!(before.encode(), before.store.encode(), "etcd can read it");
        assert!(StateSnapshot::decode(&before.encode()).unwrap().v3.is_none());
    }

    #[test]
    fn later_release_is_distinguished_from_damage() {
        let decode = |name: &str, content: &[u8]| {
            let len = (content.len() as u64).to_le_bytes();
            let data = [&dump().encode()[..], &[name.len() as u8], name.as_bytes(), &len, content];
            StateSnapshot::decode(&data.concat()).unwrap_err()
        };
        for name in ["keys", "users", "future"] {
            assert!(matches!(decode(name, &[2]), DecodeError::LaterFormat(_)), "{name}");
        }
        for name in ["store", "keys", "users", "alarms"] {
            for content in [&[0][..], &[1, 0xff]] {
                assert!(matches!(decode(name, content), DecodeError::Corrupt(_)), "{name}");
            }
        }
    }

    proptest! {
        #[test]
        #[ignore = "slow"]
        fn corrupt_input_never_panics(at in 0..1000_usize, byte: u8, len in 0..3000_usize) {
            let mut bytes = dump().encode().to_vec();
            let at = at % bytes.len();
            bytes[at] = byte;
            bytes.truncate(len);
            let _ = StateSnapshot::decode(&bytes);
        }
    }
}
