//! The replicated state as bytes: the data of a snapshot, and of a backup.
//!
//! Until the cluster has switched to the v3 API, this is the dump of the v2 store in JSON, which
//! members of etcd and earlier releases read too. After the switch, it is a byte 1, and then sections:
//! the length of the name (1 byte), the name, the length of the content (8 bytes, little-endian), and
//! the content. The data of a [checkpoint](super::checkpoint) begins with a byte 2 instead, and has the
//! section `manifest` in place of `keys`.

mod chunks;
mod section;

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;
use core::ops::RangeInclusive;

use bytes::Bytes;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::wal::cursor::Cursor;
use crate::base::redact::Redact;
pub use crate::compat::storage::dump::*;
use crate::state::entry::redactor::Redactor;
use crate::state::v2::store;
use crate::state::v3::alarms::Alarms;
use crate::state::v3::auth;
use crate::state::v3::keyspace;
pub(crate) use chunks::StateChunks;
pub(super) use section::SectionEncoder;

/// The first byte of a dump with sections. That of JSON is a brace.
const SECTIONS_TAG: u8 = 1;

/// The first byte of a dump whose v3 records are in segments.
const SEGMENTED_TAG: u8 = 2;

/// Bytes of the keys' section up to which values are copied even if they could be shared. A few values
/// must not keep a large file alive, and only larger stores move theirs into segments.
const MAX_COPIED_BYTES: usize = 1 << 20;

/// Stands for a snapshot of etcd that has v3 data. It is no dump: [`StateSnapshot::decode`] refuses it.
pub(crate) const ETCD_V3: &[u8] = b"\xffetcd v3";

/// The versions of the format.
pub(super) const VERSIONS: RangeInclusive<u32> = 1..=3;

/// The version of a dump: 1 for the v2 store alone, 2 with sections, 3 with a manifest.
pub(super) fn version(dump: &[u8]) -> u32 {
    match dump.first() {
        Some(&SEGMENTED_TAG) => 3,
        Some(&SECTIONS_TAG) => 2,
        _ => 1,
    }
}

/// The manifest in a dump, if it has one.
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

/// The replicated state of a member.
#[derive(Clone, Debug)]
pub struct StateSnapshot {
    /// The store of the v2 API, with the members and users of the cluster.
    pub store: store::StoreImage,
    /// What the v3 API has, once the cluster has switched to it.
    pub v3: Option<V3State>,
}

/// The state that only the v3 API has.
#[derive(Clone, Debug)]
pub struct V3State {
    /// The keys and leases.
    pub keys: keyspace::KeyspaceImage,
    /// The users, roles and logins.
    pub users: auth::UsersImage,
    /// The alarms.
    pub alarms: Alarms,
}

impl Default for StateSnapshot {
    /// The state of a new cluster.
    fn default() -> Self {
        Self { store: store::Store::new().image(), v3: None }
    }
}

impl StateSnapshot {
    /// The dump as bytes. They depend only on the replicated state.
    pub fn encode(&self) -> Bytes {
        self.encode_with(None)
    }

    /// The dump as bytes, without what the veil hides.
    pub fn encode_redacted(&self, redactor: &Redactor) -> Bytes {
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

    /// About how many bytes the keys of both APIs take, with their values.
    pub(crate) fn bytes(&self) -> u64 {
        self.store.bytes() + self.v3.as_ref().map_or(0, |v3| v3.keys.bytes())
    }

    /// Reads a dump, of this program or of etcd.
    ///
    /// # Errors
    /// If it is none, or a later release has written it: a description of the problem.
    pub fn decode(dump: &[u8]) -> Result<Self, String> {
        Self::decode_with(dump, keyspace::KeyspaceImage::decode)
    }

    /// As [`decode`](Self::decode), but long v3 values are not copied. If `dump` is a mapped file, they
    /// take no heap.
    ///
    /// # Errors
    /// As for [`decode`](Self::decode).
    pub fn decode_shared(dump: &Bytes) -> Result<Self, String> {
        Self::decode_with(dump, |section| match section.len() {
            ..=MAX_COPIED_BYTES => keyspace::KeyspaceImage::decode(section),
            _ => keyspace::KeyspaceImage::decode_in(dump, section),
        })
    }

    /// Reads a dump with a manifest, from which `keys` were made.
    pub(super) fn decode_with_keys(
        dump: &[u8],
        keys: &keyspace::KeyspaceImage,
    ) -> Result<Self, String> {
        let sections = dump.strip_prefix(&[SEGMENTED_TAG]).unwrap_or_default();
        Self::decode_sections(sections, b"manifest", |_| Ok(keys.clone()))
    }

    fn decode_with(
        dump: &[u8],
        decode_keys: impl Fn(&[u8]) -> Result<keyspace::KeyspaceImage, keyspace::KeyspaceDecodeError>,
    ) -> Result<Self, String> {
        match dump.split_first() {
            Some((&SECTIONS_TAG, sections)) => {
                Self::decode_sections(sections, b"keys", decode_keys)
            }
            Some((&SEGMENTED_TAG, _)) => Err("the v3 keys are in segments, not in the dump".into()),
            _ => Ok(Self { store: store::StoreImage::decode(dump)?, v3: None }),
        }
    }

    fn decode_sections(
        mut rest: &[u8],
        keys_name: &[u8],
        decode_keys: impl Fn(&[u8]) -> Result<keyspace::KeyspaceImage, keyspace::KeyspaceDecodeError>,
    ) -> Result<Self, String> {
        let (mut store, mut keys, mut users, mut alarms) = (None, None, None, None);
        while !rest.is_empty() {
            let (name, content, after) =
                split_section(rest).ok_or("a section of the dump is cut off")?;
            rest = after;
            match name {
                b"store" => store = Some(store::StoreImage::decode(content)?),
                name if name == keys_name => {
                    let read = decode_keys(content);
                    keys = Some(read.map_err(|damaged| damaged.to_string())?);
                }
                b"users" => {
                    let read = auth::UsersImage::decode(content);
                    users = Some(read.map_err(|damaged| damaged.to_string())?);
                }
                b"alarms" => {
                    let read = Alarms::decode(content);
                    alarms = Some(read.map_err(|_| "the alarms in the dump are damaged")?);
                }
                name => {
                    let name = String::from_utf8_lossy(name);
                    return Err(format!("a later release has written the dump: it has {name:?}"));
                }
            }
        }
        let missing = |name: &str| format!("the dump lacks {name:?}");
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

/// The name and the content of the first section, and what follows it.
fn split_section(bytes: &[u8]) -> Option<(&[u8], &[u8], &[u8])> {
    let (len, rest) = bytes.split_first()?;
    let (name, rest) = rest.split_at_checked(usize::from(*len))?;
    let mut cursor = Cursor::new(rest);
    let len = usize::try_from(cursor.u64()?).ok()?;
    let content = cursor.take(len)?;
    Some((name, content, cursor.rest()))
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
        let (mut store, mut keys, mut alarms) = (Store::new(), Keyspace::new(), Alarms::default());
        store.set("/1/a", Some(b"1"), Ttl::default()).unwrap();
        keys.put(&PutRequest { key: "b".into(), ..PutRequest::default() }).unwrap();
        let (action, alarm) = (AlarmAction::Activate.into(), AlarmType::Corrupt.into());
        alarms.apply(&AlarmRequest { action, member_id: 1, alarm });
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

    proptest! {
        #[test]
        fn corrupt_input_never_panics(at in 0..1000_usize, byte: u8, len in 0..3000_usize) {
            let mut bytes = dump().encode().to_vec();
            let at = at % bytes.len();
            bytes[at] = byte;
            bytes.truncate(len);
            let _ = StateSnapshot::decode(&bytes);
        }
    }
}
