//! The bbolt file format, shared by the reader and the writer.
//!
//! A file is a tree of buckets in pages. Integers are little-endian. `overflow` counts the extra
//! pages that a large page occupies. Positions are relative to the start of their element.
//!
//! ```text
//! file   = meta meta page*
//! page   = id:8 flags:2 count:2 overflow:4 content
//! meta   = a page with:  magic:4 version:4 page_size:4 0:4 root:8 sequence:8 freelist:8 pages:8
//!                        transaction:8 checksum:8
//! leaf   = a page with:  { flags:4 position:4 key_len:4 value_len:4 }*count { key value }*count
//! branch = a page with:  { position:4 key_len:4 page:8 }*count { key }*count
//! bucket = root:8 sequence:8          the value of a leaf element with the flag BUCKET
//!        | 0:8 sequence:8 leaf        an inline bucket, which has no page of its own
//! ```
//!
//! Both meta pages describe the whole file; the valid one with the higher transaction wins. The key
//! of a branch element is the first key in its subtree.

use alloc::vec::Vec;
use core::hash::Hasher as _;

use bytes::{Buf as _, BufMut as _};
use fnv::FnvHasher;

/// The flags of a branch page, which points to child pages.
pub(crate) const BRANCH: u16 = 1;
/// The flags of a leaf page, which holds keys and values.
pub(crate) const LEAF: u16 = 2;
/// The flags of a meta page, which describes the file.
pub(crate) const META: u16 = 4;
/// The flags of the page that lists unused pages.
pub(crate) const FREELIST: u16 = 0x10;

/// The flag of an element whose value is a bucket.
pub(crate) const BUCKET: u32 = 1;

/// The size of a page header in bytes.
pub const HEADER_LEN: usize = 16;
/// The size of a leaf or branch element in bytes, without its key and value.
pub(crate) const ELEMENT_LEN: usize = 16;

const MAGIC: u32 = 0xed0c_daed;
const VERSION: u32 = 2;
/// The length of the part of a meta page's content that the checksum covers.
const CHECKSUMMED_LEN: usize = 56;

/// The header of a page.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct PageHeader {
    /// The page number; 0 in an inline bucket.
    pub id: u64,
    /// The kind of page.
    pub flags: u16,
    /// The number of elements.
    pub count: u16,
    /// The number of extra pages that this page occupies.
    pub overflow: u32,
}

impl PageHeader {
    /// Appends the header to `out`.
    pub(crate) fn write(self, out: &mut Vec<u8>) {
        out.put_u64_le(self.id);
        out.put_u16_le(self.flags);
        out.put_u16_le(self.count);
        out.put_u32_le(self.overflow);
    }

    /// Reads the header at the start of a page. Returns `None` if the page is too short.
    pub(crate) fn read(mut page: &[u8]) -> Option<Self> {
        Some(Self {
            id: page.try_get_u64_le().ok()?,
            flags: page.try_get_u16_le().ok()?,
            count: page.try_get_u16_le().ok()?,
            overflow: page.try_get_u32_le().ok()?,
        })
    }
}

/// The content of a meta page.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Meta {
    /// The page size in bytes.
    pub page_size: u32,
    /// The root page of the top-level bucket.
    pub root: u64,
    /// The page that lists unused pages.
    pub freelist: u64,
    /// How many pages the file has.
    pub pages: u64,
    /// The ID of the transaction that wrote this meta page.
    pub transaction: u64,
}

impl Meta {
    /// Appends the content of a meta page to `out`.
    pub fn write(self, out: &mut Vec<u8>) {
        let start = out.len();
        for number in [MAGIC, VERSION, self.page_size, 0] {
            out.put_u32_le(number);
        }
        for number in [self.root, 0, self.freelist, self.pages, self.transaction] {
            out.put_u64_le(number);
        }
        let checksum = checksum(&out[start..]);
        out.put_u64_le(checksum);
    }

    /// Reads the content after the page header; `None` if it is corrupt or of another version.
    pub fn read(content: &[u8]) -> Option<Self> {
        let (mut checked, mut after) = content.split_at_checked(CHECKSUMMED_LEN)?;
        let valid = after.try_get_u64_le().ok()? == checksum(checked);
        let known = checked.get_u32_le() == MAGIC && checked.get_u32_le() == VERSION;
        let page_size = checked.get_u32_le();
        let _flags = checked.get_u32_le();
        let root = checked.get_u64_le();
        let _sequence = checked.get_u64_le();
        let freelist = checked.get_u64_le();
        let pages = checked.get_u64_le();
        let transaction = checked.get_u64_le();
        (valid && known).then_some(Self { page_size, root, freelist, pages, transaction })
    }
}

fn checksum(bytes: &[u8]) -> u64 {
    let mut hasher = FnvHasher::default();
    hasher.write(bytes);
    hasher.finish()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn page_header_and_meta_round_trip(numbers: [u64; 5], at in 0..64_usize, damage in 1..=u8::MAX) {
            let [id, root, freelist, pages, transaction] = numbers;
            let page_size = id as u32;
            let header = PageHeader { id, flags: root as u16, count: pages as u16, overflow: page_size };
            let meta = Meta { page_size, root, freelist, pages, transaction };
            let mut page = Vec::new();
            let mut content = Vec::new();
            header.write(&mut page);
            meta.write(&mut content);
            prop_assert_eq!((page.len(), content.len()), (HEADER_LEN, 64));
            prop_assert_eq!(PageHeader::read(&page), Some(header));
            prop_assert_eq!(PageHeader::read(&page[1..]), None);
            prop_assert_eq!(Meta::read(&content), Some(meta));
            prop_assert_eq!(Meta::read(&content[..at]), None);
            content[at] ^= damage;
            prop_assert_eq!(Meta::read(&content), None);
        }
    }
}
