//! Files and directories.

use alloc::borrow::Cow;
use core::ops::Deref;

use bytes::Bytes;
use triomphe::ThinArc;

use super::DirectoryId;
use crate::state::tree::TreeEntry;

/// A file or a directory, with its name and its value in one piece of memory. A clone shares it.
#[derive(Clone)]
pub(crate) struct TreeNode(ThinArc<NodeHeader, u8>);

/// What a node has besides its name and its value.
#[derive(Clone, Copy, Debug)]
pub(crate) struct NodeHeader {
    /// Store index of its creation.
    pub(crate) created: u64,
    /// Store index of the last change of its value.
    pub(crate) modified: u64,
    /// When it expires, in Unix nanoseconds.
    pub(crate) expires: Option<i64>,
    /// The length of the name, which comes before the value.
    name_len: u32,
    is_directory: bool,
}

/// What a node is made of, besides its name.
#[derive(Clone, Debug)]
pub(crate) struct NodeDraft<'a> {
    /// As in [`NodeHeader`].
    pub(crate) created: u64,
    /// As in [`NodeHeader`].
    pub(crate) modified: u64,
    /// As in [`NodeHeader`].
    pub(crate) expires: Option<i64>,
    /// What it is.
    pub(crate) content: NodeContent<'a>,
}

/// What a node holds.
#[derive(Clone, Debug)]
pub(crate) enum NodeContent<'a> {
    /// A file and its value.
    File(Cow<'a, [u8]>),
    /// A directory.
    Directory(DirectoryId),
}

impl NodeDraft<'_> {
    /// The node of this name.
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
        let length = u32::try_from(name.len()).expect("no request holds such a name");
        let header = NodeHeader { created, modified, expires, name_len: length, is_directory };
        TreeNode(ThinArc::from_header_and_slice(header, &[name.as_bytes(), content].concat()))
    }
}

impl TreeNode {
    pub(crate) fn name(&self) -> &str {
        str::from_utf8(self.split().0).expect("a name is text")
    }

    pub(crate) fn is_directory(&self) -> bool {
        self.is_directory
    }

    pub(crate) fn directory(&self) -> Option<DirectoryId> {
        let id = self.split().1.first_chunk().filter(|_| self.is_directory)?;
        Some(DirectoryId(u64::from_le_bytes(*id)))
    }

    /// The value of a file.
    pub(crate) fn value(&self) -> Option<&[u8]> {
        (!self.is_directory).then(|| self.split().1)
    }

    /// The value of a file, which keeps the memory of the node.
    pub(crate) fn shared_value(&self) -> Option<Bytes> {
        (!self.is_directory).then(|| Bytes::from_owner(NodeValue(self.clone())))
    }

    /// The name, and what comes after it.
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
}

/// The value of a file.
struct NodeValue(TreeNode);

impl AsRef<[u8]> for NodeValue {
    fn as_ref(&self) -> &[u8] {
        self.0.split().1
    }
}
