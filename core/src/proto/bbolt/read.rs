//! Reads a bbolt file without copying it.
//!
//! Each transaction writes its new pages first, and then one of the two meta pages in turn. So the
//! newest intact meta page points to a complete tree, even after a crash.
//!
//! The file is untrusted. Every offset, count and size is checked, keys must ascend, and no more
//! pages are visited than exist. So a corrupt file causes an error, never an endless loop.

use alloc::vec::Vec;
use core::ops::RangeInclusive;

use bytes::Buf as _;
use thiserror::Error;

use super::page::{BRANCH, BUCKET, ELEMENT_LEN, HEADER_LEN, LEAF, Meta, PageHeader};

/// The valid page sizes, as powers of two.
const PAGE_SIZE_BITS: RangeInclusive<u32> = 10..=24;
/// Even a tree with only two elements per page is no deeper than this.
const MAX_DEPTH: usize = 64;
/// A bucket's root page number and sequence, which precede an inline page.
const BUCKET_HEADER_LEN: usize = 16;

/// Why a file cannot be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum BoltError {
    /// No meta page is valid.
    #[error("no valid meta page: the file is not a bbolt database, or its start is damaged")]
    NoMeta,
    /// A page is corrupt.
    #[error("page {page}: {what}")]
    Page {
        /// The number of the page.
        page: u64,
        /// A description of the corruption.
        what: &'static str,
    },
}

/// A read-only bbolt database.
#[derive(Clone, Copy, Debug)]
pub struct Database<'a> {
    file: &'a [u8],
    page_size: usize,
    /// The root page of the top-level bucket.
    root: u64,
    /// The number of pages.
    pages: u64,
    transaction: u64,
}

/// A bucket: keys with values, in order.
#[derive(Clone, Copy, Debug)]
pub struct Bucket<'a> {
    database: Database<'a>,
    root: BucketRoot<'a>,
}

#[derive(Clone, Copy, Debug)]
enum BucketRoot<'a> {
    Page(u64),
    /// A small bucket is inside the page of its parent.
    Inline(Page<'a>),
}

/// A leaf or branch. Its `count` elements lie within `bytes`; the data they point to may not.
#[derive(Clone, Copy, Debug)]
struct Page<'a> {
    id: u64,
    bytes: &'a [u8],
    is_leaf: bool,
    count: usize,
}

struct LeafElement<'a> {
    key: &'a [u8],
    value: &'a [u8],
    is_bucket: bool,
}

impl<'a> Database<'a> {
    /// Opens a database as of its last complete transaction.
    ///
    /// # Errors
    /// The file has no intact meta page.
    pub fn open(file: &'a [u8]) -> Result<Self, BoltError> {
        let first = read_meta(file, 0);
        // The second meta page starts one page into the file. Without the first, guess the size.
        let second = match first {
            Some(first) => read_meta(file, first.page_size),
            None => PAGE_SIZE_BITS
                .map(|bits| 1 << bits)
                .find_map(|size| read_meta(file, size).filter(|found| found.page_size == size)),
        };
        let newest = first.into_iter().chain(second).max_by_key(|found| found.transaction);
        newest.ok_or(BoltError::NoMeta)
    }

    /// The ID of the last complete transaction.
    pub fn transaction(&self) -> u64 {
        self.transaction
    }

    /// Returns the bucket with this name.
    ///
    /// # Errors
    /// A page on the way to the bucket is corrupt.
    pub fn bucket(&self, name: &[u8]) -> Result<Option<Bucket<'a>>, BoltError> {
        for pair in Cursor::new(*self, BucketRoot::Page(self.root)) {
            let LeafElement { key, value, is_bucket } = pair?;
            if is_bucket && key == name {
                return self.decode_bucket(value).map(Some);
            }
        }
        Ok(None)
    }

    /// Iterates over all buckets with their names, in order.
    pub(crate) fn buckets(self) -> impl Iterator<Item = Result<(&'a [u8], Bucket<'a>), BoltError>> {
        let elements = Cursor::new(self, BucketRoot::Page(self.root));
        let buckets = elements.filter(|element| !element.as_ref().is_ok_and(|it| !it.is_bucket));
        buckets
            .map(move |element| element.and_then(|it| Ok((it.key, self.decode_bucket(it.value)?))))
    }

    /// The size of all pages, in bytes. The file may be longer.
    pub(crate) const fn size(&self) -> u64 {
        self.pages * self.page_size as u64
    }

    fn decode_bucket(&self, value: &'a [u8]) -> Result<Bucket<'a>, BoltError> {
        let truncated = BoltError::Page { page: self.root, what: "truncated bucket" };
        let (mut header, inline) = value.split_at_checked(BUCKET_HEADER_LEN).ok_or(truncated)?;
        let root = match header.get_u64_le() {
            0 => BucketRoot::Inline(Page::read(0, inline)?),
            page => BucketRoot::Page(page),
        };
        Ok(Bucket { database: *self, root })
    }

    /// Reads a page, including its overflow pages.
    fn page(&self, id: u64) -> Result<Page<'a>, BoltError> {
        let damaged = |what| BoltError::Page { page: id, what };
        if id < 2 || id >= self.pages {
            return Err(damaged("page ID out of range"));
        }
        let start = usize::try_from(id).ok().and_then(|id| id.checked_mul(self.page_size));
        let bytes = start.and_then(|start| self.file.get(start..)).unwrap_or_default();
        let header = PageHeader::read(bytes).ok_or_else(|| damaged("unexpected end of file"))?;
        if header.id != id {
            return Err(damaged("page ID mismatch"));
        }
        let overflow_pages = usize::try_from(header.overflow).unwrap_or(usize::MAX);
        let len = overflow_pages.checked_add(1).and_then(|pages| pages.checked_mul(self.page_size));
        let bytes = len.and_then(|len| bytes.get(..len));
        Page::read(
            id,
            bytes.ok_or_else(|| damaged("overflow pages extend past the end of the file"))?,
        )
    }
}

/// Returns the size in bytes that the first page of a file declares. It is exact for a snapshot,
/// whose meta pages are equal.
pub(crate) fn declared_size(start: &[u8]) -> Option<u64> {
    let meta = Meta::read(start.get(HEADER_LEN..)?)?;
    meta.pages.checked_mul(meta.page_size.into())
}

/// Returns the database that the meta page at offset `at` describes, if the page is intact.
fn read_meta(file: &[u8], at: usize) -> Option<Database<'_>> {
    let meta = Meta::read(file.get(at.checked_add(HEADER_LEN)?..)?)?;
    let is_size_in_range = PAGE_SIZE_BITS.contains(&meta.page_size.trailing_zeros());
    let page_size =
        Some(meta.page_size).filter(|size| is_size_in_range && size.is_power_of_two())?;
    // The page count bounds every traversal, so it must not exceed the size of the file.
    let pages = meta.pages.min(file.len() as u64 / u64::from(page_size));
    let page_size = usize::try_from(page_size).ok()?;
    Some(Database { file, page_size, root: meta.root, pages, transaction: meta.transaction })
}

impl<'a> Bucket<'a> {
    /// Iterates over the keys and values in order. The iterator stops after the first error.
    pub fn pairs(&self) -> impl Iterator<Item = Result<(&'a [u8], &'a [u8]), BoltError>> + use<'a> {
        let pairs = Cursor::new(self.database, self.root);
        pairs.map(|pair| pair.map(|pair| (pair.key, pair.value)))
    }

    /// Returns the value of a key.
    ///
    /// # Errors
    /// A page on the way to the key is corrupt.
    pub fn get(&self, key: &[u8]) -> Result<Option<&'a [u8]>, BoltError> {
        for pair in self.pairs() {
            let (found, value) = pair?;
            if found == key {
                return Ok(Some(value));
            }
        }
        Ok(None)
    }
}

impl<'a> Page<'a> {
    fn read(id: u64, bytes: &'a [u8]) -> Result<Self, BoltError> {
        let damaged = |what| BoltError::Page { page: id, what };
        let PageHeader { flags, count, .. } =
            PageHeader::read(bytes).ok_or_else(|| damaged("truncated page"))?;
        let is_leaf = match flags {
            LEAF => true,
            BRANCH => false,
            _ => return Err(damaged("unexpected page type")),
        };
        let count = usize::from(count);
        if HEADER_LEN + count * ELEMENT_LEN > bytes.len() {
            return Err(damaged("element count exceeds the page size"));
        }
        if !is_leaf && count == 0 {
            return Err(damaged("empty branch page"));
        }
        Ok(Self { id, bytes, is_leaf, count })
    }

    fn damaged(&self, what: &'static str) -> BoltError {
        BoltError::Page { page: self.id, what }
    }

    /// Returns the bytes from the element with this index to the end of the page.
    fn element(&self, at: usize) -> &'a [u8] {
        self.bytes.get(HEADER_LEN + at * ELEMENT_LEN..).unwrap_or_default()
    }

    fn pair(&self, at: usize) -> Result<LeafElement<'a>, BoltError> {
        let element = self.element(at);
        let parts = || {
            let mut fields = element;
            let flags = fields.try_get_u32_le().ok()?;
            let mut length = || usize::try_from(fields.try_get_u32_le().ok()?).ok();
            let [position, key, value] = [length()?, length()?, length()?];
            let pair = element.get(position..)?.get(..key.checked_add(value)?)?;
            let (key, value) = pair.split_at_checked(key)?;
            Some(LeafElement { key, value, is_bucket: flags & BUCKET != 0 })
        };
        parts().ok_or_else(|| self.damaged("element out of bounds"))
    }

    /// Returns the page that a branch element points to. Its key is redundant, and is ignored.
    fn child(&self, at: usize) -> Result<u64, BoltError> {
        let mut page = self.element(at).get(8..).unwrap_or_default();
        page.try_get_u64_le().map_err(|_| self.damaged("truncated element"))
    }
}

/// Iterates over all leaf elements of a bucket.
struct Cursor<'a> {
    database: Database<'a>,
    /// The pages on the path from the root, each with its next element.
    path: Vec<(Page<'a>, usize)>,
    root: Option<BucketRoot<'a>>,
    /// How many pages may still be visited.
    pages_left: u64,
    last: Option<&'a [u8]>,
}

impl<'a> Cursor<'a> {
    fn new(database: Database<'a>, root: BucketRoot<'a>) -> Self {
        Self {
            database,
            path: Vec::new(),
            root: Some(root),
            pages_left: database.pages,
            last: None,
        }
    }

    fn visit(&mut self, id: u64) -> Result<(), BoltError> {
        let cycle = BoltError::Page { page: id, what: "multiple references to the page" };
        self.pages_left = self.pages_left.checked_sub(1).ok_or(cycle)?;
        if self.path.len() == MAX_DEPTH {
            return Err(cycle);
        }
        self.path.push((self.database.page(id)?, 0));
        Ok(())
    }

    fn step(&mut self) -> Result<Option<LeafElement<'a>>, BoltError> {
        match self.root.take() {
            Some(BucketRoot::Page(id)) => self.visit(id)?,
            Some(BucketRoot::Inline(page)) => self.path.push((page, 0)),
            None => {}
        }
        while let Some((page, next)) = self.path.last_mut() {
            let page = *page;
            let at = *next;
            *next += 1;
            if at >= page.count {
                self.path.pop();
            } else if page.is_leaf {
                let pair = page.pair(at)?;
                if self.last.is_some_and(|last| last >= pair.key) {
                    return Err(page.damaged("keys are out of order"));
                }
                self.last = Some(pair.key);
                return Ok(Some(pair));
            } else {
                self.visit(page.child(at)?)?;
            }
        }
        Ok(None)
    }
}

impl<'a> Iterator for Cursor<'a> {
    type Item = Result<LeafElement<'a>, BoltError>;

    fn next(&mut self) -> Option<Self::Item> {
        let step = self.step();
        if step.is_err() {
            self.path.clear();
        }
        step.transpose()
    }
}

#[cfg(test)]
mod tests;
