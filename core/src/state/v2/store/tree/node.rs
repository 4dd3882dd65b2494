//! The in-memory representation of a file or directory in the v2 store.

use alloc::borrow::Cow;
use core::hint::black_box;
use core::ops::Deref;

use bytes::Bytes;
use triomphe::ThinArc;

use super::DirectoryId;
use crate::state::tree::TreeEntry;

const MAX_COPIED_BYTES: usize = 2048;

/// A file or directory, with its name and value in one allocation that clones share.
#[derive(Clone)]
pub(crate) struct TreeNode(ThinArc<NodeHeader, u8>);

#[derive(Clone, Copy, Debug)]
pub(crate) struct NodeHeader {
    /// Store index of its creation.
    pub(crate) created: u64,
    /// Store index of the last change of its value.
    pub(crate) modified: u64,
    /// The expiry time, in Unix nanoseconds.
    pub(crate) expires: Option<i64>,
    /// The length of the name, which comes before the value.
    name_len: u32,
    is_directory: bool,
}

/// The fields for building a [`TreeNode`]. See [`NodeHeader`].
#[derive(Clone, Debug)]
pub(crate) struct NodeDraft<'a> {
    pub(crate) created: u64,
    pub(crate) modified: u64,
    pub(crate) expires: Option<i64>,
    pub(crate) content: NodeContent<'a>,
}

#[derive(Clone, Debug)]
pub(crate) enum NodeContent<'a> {
    File(Cow<'a, [u8]>),
    Directory(DirectoryId),
}

impl NodeDraft<'_> {
    pub(crate) fn build(&self, name: &str) -> TreeNode {
        let id;
        let (is_directory, content) = match &self.content {
            NodeContent::File(value) => (false, &**value),
            NodeContent::Directory(DirectoryId(number)) => {
                id = number.to_le_bytes();
                (true, &id[..])
            }
        };
        let Self { created, modified, expires, .. } = *self;
        let name_len = u32::try_from(name.len()).expect("a name is shorter than 4 GiB");
        let header = NodeHeader { created, modified, expires, name_len, is_directory };
        TreeNode(ThinArc::from_header_and_slice(header, &[name.as_bytes(), content].concat()))
    }
}

impl TreeNode {
    pub(crate) fn name(&self) -> &str {
        str::from_utf8(self.split().0).expect("a name is UTF-8")
    }

    pub(crate) fn is_directory(&self) -> bool {
        self.is_directory
    }

    pub(crate) fn directory(&self) -> Option<DirectoryId> {
        let id = self.split().1.first_chunk().filter(|_| self.is_directory)?;
        Some(DirectoryId(u64::from_le_bytes(*id)))
    }

    /// Returns the value, or `None` for a directory.
    pub(crate) fn value(&self) -> Option<&[u8]> {
        (!self.is_directory).then(|| self.split().1)
    }

    /// Returns the value without copying it. It keeps the node's allocation alive.
    pub(crate) fn shared_value(&self) -> Option<Bytes> {
        (!self.is_directory).then(|| Bytes::from_owner(NodeValue(self.clone())))
    }

    pub(crate) fn shares_memory_with(&self, other: &Self) -> bool {
        core::ptr::eq(&raw const **self, &raw const **other)
    }

    /// Returns an equal node in a new allocation, unless this one is too large to waste much of a page.
    pub(super) fn copy_if_small(&self) -> Option<Self> {
        let is_small = self.0.slice.len() <= MAX_COPIED_BYTES;
        is_small.then(|| Self(ThinArc::from_header_and_slice(**self, &self.0.slice)))
    }

    /// Returns the name, and the value or directory ID.
    fn split(&self) -> (&[u8], &[u8]) {
        self.0.slice.split_at(self.name_len as usize)
    }
}

impl Deref for TreeNode {
    type Target = NodeHeader;

    fn deref(&self) -> &NodeHeader {
        &self.0.header.header
    }
}

impl TreeEntry for TreeNode {
    fn key(&self) -> &[u8] {
        self.split().0
    }

    fn warm(&self) {
        black_box((ThinArc::strong_count(&self.0), self.name_len));
    }
}

struct NodeValue(TreeNode);

impl AsRef<[u8]> for NodeValue {
    fn as_ref(&self) -> &[u8] {
        self.0.split().1
    }
}
