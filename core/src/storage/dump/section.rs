//! Encodes the sections of a state snapshot, at once or in chunks.

use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::BufMut as _;

use super::{SECTIONS_TAG, SEGMENTED_TAG, StateSnapshot};
use crate::base::redact::Redact;
use crate::state::v2::store;
use crate::state::v3::keyspace;
use crate::storage::catalog::Catalog;

/// The encoder of one section. The default is the first section.
#[derive(Clone)]
pub(in crate::storage) enum SectionEncoder {
    /// With a catalog, the manifest follows instead of the keys.
    Store(store::StoreEncoder, Option<Arc<Catalog>>),
    Manifest(Arc<Catalog>),
    Keys(keyspace::KeyspaceEncoder),
    Users,
    Alarms,
}

impl Default for SectionEncoder {
    fn default() -> Self {
        Self::first(None)
    }
}

impl SectionEncoder {
    /// Returns the first section. With a catalog, the v3 records are in its segments.
    pub(in crate::storage) fn first(catalog: Option<Arc<Catalog>>) -> Self {
        Self::Store(store::StoreEncoder::default(), catalog)
    }

    /// Returns the header for `len` bytes of content. Its length does not depend on `len`.
    pub(in crate::storage) fn header(&self, state: &StateSnapshot, len: u64) -> Vec<u8> {
        let (mut header, name) = match self {
            Self::Store(..) if state.v3.is_none() => return Vec::new(),
            Self::Store(_, None) => (Vec::from([SECTIONS_TAG]), "store"),
            Self::Store(_, Some(_)) => (Vec::from([SEGMENTED_TAG]), "store"),
            Self::Manifest(_) => (Vec::new(), "manifest"),
            Self::Keys(_) => (Vec::new(), "keys"),
            Self::Users => (Vec::new(), "users"),
            Self::Alarms => (Vec::new(), "alarms"),
        };
        header.put_u8(name.len() as u8);
        header.put_slice(name.as_bytes());
        header.put_u64_le(len);
        header
    }

    /// Appends content until `out` has `limit` bytes. Returns true at the end of the section.
    pub(in crate::storage) fn write(
        &mut self,
        state: &StateSnapshot,
        redact: Option<&dyn Redact>,
        limit: usize,
        out: &mut Vec<u8>,
    ) -> bool {
        match (self, &state.v3) {
            (Self::Store(store, _), _) => return store.write(&state.store, redact, limit, out),
            (Self::Keys(keys), Some(v3)) => return keys.write(&v3.keys, redact, limit, out),
            (Self::Manifest(catalog), Some(v3)) => out.extend(catalog.encode_manifest(&v3.keys)),
            (Self::Users, Some(v3)) => out.put_slice(&v3.users.encode_with(redact)),
            (Self::Alarms, Some(v3)) => out.put_slice(&v3.alarms.encode()),
            (_, None) => {}
        }
        true
    }

    pub(in crate::storage) fn next(&self, state: &StateSnapshot) -> Option<Self> {
        match self {
            Self::Store(..) if state.v3.is_none() => None,
            Self::Store(_, None) => Some(Self::Keys(keyspace::KeyspaceEncoder::default())),
            Self::Store(_, Some(catalog)) => Some(Self::Manifest(catalog.clone())),
            Self::Keys(_) | Self::Manifest(_) => Some(Self::Users),
            Self::Users => Some(Self::Alarms),
            Self::Alarms => None,
        }
    }
}
