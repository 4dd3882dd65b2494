//! Writes the sections of a dump, at once or in pieces.

use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::BufMut as _;

use super::{Dump, SECTIONS, SEGMENTED};
use crate::base::hide::Hide;
use crate::keyspace;
use crate::storage::checkpoint::{Catalog, encode_manifest};
use crate::store;

/// A section that is being written. The default is the first one.
#[derive(Clone)]
pub(in crate::storage) enum Section {
    /// With a catalog, the manifest follows instead of the keys.
    Store(store::Encoder, Option<Arc<Catalog>>),
    Manifest(Arc<Catalog>),
    Keys(keyspace::Encoder),
    Users,
    Alarms,
}

impl Default for Section {
    fn default() -> Self {
        Self::first(None)
    }
}

impl Section {
    /// The first section of a dump, whose v3 records may be in the segments of a catalog.
    pub(in crate::storage) fn first(catalog: Option<Arc<Catalog>>) -> Self {
        Self::Store(store::Encoder::default(), catalog)
    }

    /// The bytes before a content of `len` bytes. Their number does not depend on `len`.
    pub(in crate::storage) fn head(&self, dump: &Dump, len: u64) -> Vec<u8> {
        let (mut head, name) = match self {
            Self::Store(..) if dump.v3.is_none() => return Vec::new(),
            Self::Store(_, None) => (Vec::from([SECTIONS]), "store"),
            Self::Store(_, Some(_)) => (Vec::from([SEGMENTED]), "store"),
            Self::Manifest(_) => (Vec::new(), "manifest"),
            Self::Keys(_) => (Vec::new(), "keys"),
            Self::Users => (Vec::new(), "users"),
            Self::Alarms => (Vec::new(), "alarms"),
        };
        head.put_u8(name.len() as u8);
        head.put_slice(name.as_bytes());
        head.put_u64_le(len);
        head
    }

    /// Appends content to `out`, until that has `enough` bytes. Returns true at the end of the section.
    pub(in crate::storage) fn write(
        &mut self,
        dump: &Dump,
        hide: Option<&dyn Hide>,
        enough: usize,
        out: &mut Vec<u8>,
    ) -> bool {
        match (self, &dump.v3) {
            (Self::Store(store, _), _) => return store.write(&dump.store, hide, enough, out),
            (Self::Keys(keys), Some(v3)) => return keys.write(&v3.keys, hide, enough, out),
            (Self::Manifest(catalog), Some(v3)) => out.extend(encode_manifest(&v3.keys, catalog)),
            (Self::Users, Some(v3)) => out.put_slice(&v3.users.encode_with(hide)),
            (Self::Alarms, Some(v3)) => out.put_slice(&v3.alarms.encode()),
            (_, None) => {}
        }
        true
    }

    /// The section after this one.
    pub(in crate::storage) fn next(&self, dump: &Dump) -> Option<Self> {
        match self {
            Self::Store(..) if dump.v3.is_none() => None,
            Self::Store(_, None) => Some(Self::Keys(keyspace::Encoder::default())),
            Self::Store(_, Some(catalog)) => Some(Self::Manifest(catalog.clone())),
            Self::Keys(_) | Self::Manifest(_) => Some(Self::Users),
            Self::Users => Some(Self::Alarms),
            Self::Alarms => None,
        }
    }
}
