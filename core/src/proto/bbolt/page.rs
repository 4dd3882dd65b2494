//! The form of a file: what is read and written alike.
//!
//! A file is a tree of buckets in pages. Integers are little-endian. `overflow` counts the further
//! pages that a long one takes up. Positions count from the start of their element.
//!
//! ```text
//! file   = meta meta page*
//! page   = id:8 flags:2 count:2 overflow:4 content
//! meta   = a page with:  magic:4 version:4 page_size:4 0:4 root:8 sequence:8 freelist:8 pages:8
//!                        transaction:8 checksum:8
//! leaf   = a page with:  { flags:4 position:4 key_length:4 value_length:4 }*count { key value }*count
//! branch = a page with:  { position:4 key_length:4 page:8 }*count { key }*count
//! bucket = root:8 sequence:8          the value of an element of a leaf with the flag BUCKET
//!        | 0:8 sequence:8 leaf        the same for a small bucket, which has no page of its own
//! ```
//!
//! Both meta pages describe the whole file. The valid one with the higher transaction counts. The key
//! of an element of a branch is the first key below that page.

use alloc::vec::Vec;
use core::hash::Hasher as _;

use bytes::{Buf as _, BufMut as _};
use fnv::FnvHasher;

/// The flags of a page with the parts of a bucket.
pub const BRANCH: u16 = 1;
/// The flags of a page with keys and values.
pub const LEAF: u16 = 2;
/// The flags of a page that describes the file.
pub const META: u16 = 4;
/// The flags of the page that lists unused pages.
pub const FREELIST: u16 = 0x10;

/// The flag of an element whose value is a bucket.
pub const BUCKET: u32 = 1;

/// Bytes before the content of a page.
pub const HEADER_LEN: usize = 16;
/// Bytes of an element of a leaf or a branch, without its key and value.
pub const ELEMENT_LEN: usize = 16;

const MAGIC: u32 = 0xed0c_daed;
const VERSION: u32 = 2;
/// Bytes of the content of a meta page before the checksum.
const CHECKSUMMED_LEN: usize = 56;

/// What a page begins with.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PageHeader {
    /// Its place in the file, counted in pages. 0 within a bucket that has no page of its own.
    pub id: u64,
    /// The kind of page.
    pub flags: u16,
    /// How many elements it has.
    pub count: u16,
    /// How many further pages it takes up.
    pub overflow: u32,
}

impl PageHeader {
    /// Appends it to `out`.
    pub fn write(self, out: &mut Vec<u8>) {
        out.put_u64_le(self.id);
        out.put_u16_le(self.flags);
        out.put_u16_le(self.count);
        out.put_u32_le(self.overflow);
    }

    /// Reads it from the start of a page. `None` if the page is too short.
    pub fn read(mut page: &[u8]) -> Option<Self> {
        Some(Self {
            id: page.try_get_u64_le().ok()?,
            flags: page.try_get_u16_le().ok()?,
            count: page.try_get_u16_le().ok()?,
            overflow: page.try_get_u32_le().ok()?,
        })
    }
}

/// The description of a file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Meta {
    /// Bytes of a page.
    pub page_size: u32,
    /// The first page of the bucket that has all others.
    pub root: u64,
    /// The page that lists unused pages.
    pub freelist: u64,
    /// How many pages the file has.
    pub pages: u64,
    /// The number of the transaction that wrote this.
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

    /// Reads the content of a meta page: what follows its [`PageHeader`]. `None` if it is damaged or has
    /// another version.
    pub fn read(content: &[u8]) -> Option<Self> {
        let (mut checked, mut after) = content.split_at_checked(CHECKSUMMED_LEN)?;
        let valid = after.try_get_u64_le().ok()? == checksum(checked);
        let known = checked.get_u32_le() == MAGIC && checked.get_u32_le() == VERSION;
        let page_size = checked.get_u32_le();
        let _flags = checked.get_u32_le();
        let root = checked.get_u64_le();
        let _sequence = checked.get_u64_le();
        let freelist = checked.get_u64_le();
        let (pages, transaction) = (checked.get_u64_le(), checked.get_u64_le());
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
            let (page_size, flags, count) = (id as u32, root as u16, pages as u16);
            let header = PageHeader { id, flags, count, overflow: page_size };
            let meta = Meta { page_size, root, freelist, pages, transaction };
            let (mut page, mut content) = (Vec::new(), Vec::new());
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
