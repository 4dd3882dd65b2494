//! Writes a bbolt file sequentially, as a stream of chunks.
//!
//! The meta pages come first and name the root page, but a root is written after its children. So
//! there are two passes over the rows: one to assign page numbers, and one to write the pages. Each
//! pass keeps only one page per tree level in memory.

use alloc::collections::VecDeque;
use alloc::vec;
use alloc::vec::Vec;
use core::iter::Peekable;
use core::mem;

use bytes::{BufMut as _, Bytes};

use super::page::{
    BRANCH, BUCKET, ELEMENT_LEN, FREELIST, HEADER_LEN, LEAF, META, Meta, PageHeader,
};

/// Bytes of a page.
pub(crate) const PAGE_SIZE: usize = 4096;

/// The maximum size of an inline bucket, as in bbolt.
const MAX_INLINE_SIZE: usize = PAGE_SIZE / 4;

/// A leaf grows until it has this many bytes of rows for each byte of padding.
const ROWS_PER_PADDING: usize = 8;

/// The freelist, which is always empty.
const FREELIST_PAGE: u64 = 2;
/// The first page after the meta pages and the freelist.
const FIRST_PAGE: u64 = 3;

/// A key and its value.
pub trait BucketRow {
    /// The key.
    fn key(&self) -> &[u8];

    /// The length of the value in bytes.
    fn value_len(&self) -> usize;

    /// Appends the value to `out`.
    fn write_value(&self, out: &mut Vec<u8>);
}

/// A bucket to write.
#[derive(Clone, Debug)]
pub struct BucketSource<R> {
    /// The name of the bucket.
    pub name: &'static str,
    /// An iterator over the rows, in strictly ascending order of their keys.
    pub rows: R,
}

/// A file whose page numbers and size are computed, but whose bytes are not written yet.
#[derive(Clone, Debug)]
pub struct FileLayout<R> {
    buckets: Vec<BucketSource<R>>,
    root: u64,
    pages: u64,
}

impl<R: Iterator<Item: BucketRow> + Clone> FileLayout<R> {
    /// Computes the layout for these buckets, which must be sorted by name. This is the first pass.
    pub fn new(buckets: Vec<BucketSource<R>>) -> Self {
        let mut body = PageStream::new(buckets.clone());
        let root = body.by_ref().last().map_or(FIRST_PAGE, |page| page.id);
        Self { buckets, root, pages: body.queue.next }
    }

    /// The size of the file in bytes.
    pub fn size(&self) -> u64 {
        self.pages * PAGE_SIZE as u64
    }

    /// Returns an iterator over the bytes of the file. This is the second pass.
    pub fn write(self) -> FileChunks<R> {
        let mut head = Vec::with_capacity(PAGE_SIZE * FIRST_PAGE as usize);
        for transaction in 0..FREELIST_PAGE {
            PageHeader { id: transaction, flags: META, ..PageHeader::default() }.write(&mut head);
            let Self { root, pages, .. } = self;
            Meta { page_size: PAGE_SIZE as u32, root, freelist: FREELIST_PAGE, pages, transaction }
                .write(&mut head);
            pad_page(&mut head);
        }
        PageHeader { id: FREELIST_PAGE, flags: FREELIST, ..PageHeader::default() }.write(&mut head);
        pad_page(&mut head);
        FileChunks { head: Some(head.into()), body: PageStream::new(self.buckets) }
    }
}

/// The bytes of a file, in chunks of a few pages.
pub struct FileChunks<R: Iterator> {
    /// The pages before [`FIRST_PAGE`].
    head: Option<Bytes>,
    body: PageStream<R>,
}

impl<R: Iterator<Item: BucketRow>> Iterator for FileChunks<R> {
    type Item = Bytes;

    fn next(&mut self) -> Option<Bytes> {
        self.head.take().or_else(|| self.body.next().map(|page| page.write()))
    }
}

/// The pages of all buckets. The last one is the root of the file.
struct PageStream<R: Iterator> {
    buckets: vec::IntoIter<BucketSource<R>>,
    /// The bucket that is being built.
    tree: Option<BucketBuilder<R>>,
    /// The finished buckets.
    entries: Vec<BucketEntry>,
    queue: PageQueue<R::Item>,
    has_root: bool,
}

impl<R: Iterator> PageStream<R> {
    fn new(buckets: Vec<BucketSource<R>>) -> Self {
        let queue = PageQueue { pages: VecDeque::new(), next: FIRST_PAGE };
        Self {
            buckets: buckets.into_iter(),
            tree: None,
            entries: Vec::new(),
            queue,
            has_root: false,
        }
    }
}

impl<R: Iterator<Item: BucketRow>> Iterator for PageStream<R> {
    type Item = Page<R::Item>;

    fn next(&mut self) -> Option<Page<R::Item>> {
        loop {
            if let Some(page) = self.queue.pages.pop_front() {
                return Some(page);
            }
            if let Some(tree) = &mut self.tree {
                if let Some(value) = tree.finish_leaf(&mut self.queue) {
                    self.entries.push(BucketEntry { name: tree.name, value });
                    self.tree = None;
                }
            } else if let Some(BucketSource { name, rows }) = self.buckets.next() {
                self.tree =
                    Some(BucketBuilder { name, rows: rows.peekable(), branches: Vec::new() });
            } else if mem::replace(&mut self.has_root, true) {
                return None;
            } else {
                let entries = mem::take(&mut self.entries);
                let size = HEADER_LEN + entries.iter().map(size_of_row).sum::<usize>();
                self.queue.add(size, PageContent::Root(entries));
            }
        }
    }
}

/// Builds the B+tree of one bucket from the bottom up.
struct BucketBuilder<R: Iterator> {
    name: &'static str,
    rows: Peekable<R>,
    /// For each level above the leaves, the pages whose parent is not complete.
    branches: Vec<Vec<BranchElement>>,
}

impl<R: Iterator<Item: BucketRow>> BucketBuilder<R> {
    /// Completes the next leaf. After the last one, returns the value of the bucket.
    fn finish_leaf(&mut self, queue: &mut PageQueue<R::Item>) -> Option<Vec<u8>> {
        let mut rows = Vec::new();
        let mut size = HEADER_LEN;
        while let Some(row) = self.rows.peek() {
            let row_size = size_of_row(row);
            // A leaf may overflow its page. Otherwise rows of 4 KiB would waste half of the file.
            let free = size.next_multiple_of(PAGE_SIZE) - size;
            if row_size > free && free <= size / ROWS_PER_PADDING {
                break;
            }
            size += row_size;
            rows.extend(self.rows.next());
        }
        let is_last = self.rows.peek().is_none();
        if is_last && self.branches.is_empty() && size <= MAX_INLINE_SIZE {
            let mut value = encode_bucket_header(0);
            PageHeader { flags: LEAF, count: rows.len() as u16, ..PageHeader::default() }
                .write(&mut value);
            write_leaf(&rows, 0, &mut value);
            return Some(value);
        }
        let first_key = rows.first().map(|row| row.key().to_vec()).unwrap_or_default();
        let page = queue.add(size, PageContent::Leaf(rows));
        self.add(0, BranchElement { first_key, page }, queue);
        is_last.then(|| encode_bucket_header(self.finish_branches(queue)))
    }

    /// Adds a page to its parent. A full parent is completed, and a new one is started.
    fn add(&mut self, mut level: usize, mut child: BranchElement, queue: &mut PageQueue<R::Item>) {
        while let Some(branch) = self.branches.get_mut(level) {
            // A branch needs at least two children, or the tree would grow levels forever.
            if branch.len() < 2 || size_of_branch(branch) + child.size() <= PAGE_SIZE {
                branch.push(child);
                return;
            }
            child = queue.add_branch(mem::replace(branch, vec![child]));
            level += 1;
        }
        self.branches.push(vec![child]);
    }

    /// Completes the remaining branches, and returns the root page of the bucket.
    fn finish_branches(&mut self, queue: &mut PageQueue<R::Item>) -> u64 {
        let mut level = 0;
        loop {
            let branch = mem::take(&mut self.branches[level]);
            level += 1;
            match &branch[..] {
                [root] if level == self.branches.len() => return root.page,
                _ => {
                    let child = queue.add_branch(branch);
                    self.add(level, child, queue);
                }
            }
        }
    }
}

/// Pages that are complete, but not written.
struct PageQueue<T> {
    pages: VecDeque<Page<T>>,
    /// The number of the next page.
    next: u64,
}

impl<T> PageQueue<T> {
    /// Queues a page, and returns its number.
    fn add(&mut self, size: usize, content: PageContent<T>) -> u64 {
        let id = self.next;
        self.next += size.div_ceil(PAGE_SIZE) as u64;
        self.pages.push_back(Page { id, size, content });
        id
    }

    fn add_branch(&mut self, children: Vec<BranchElement>) -> BranchElement {
        let first_key = children.first().map(|child| child.first_key.clone()).unwrap_or_default();
        let page = self.add(size_of_branch(&children), PageContent::Branch(children));
        BranchElement { first_key, page }
    }
}

struct Page<T> {
    id: u64,
    /// The size in bytes, without padding.
    size: usize,
    content: PageContent<T>,
}

enum PageContent<T> {
    Leaf(Vec<T>),
    Branch(Vec<BranchElement>),
    /// The leaf with the buckets.
    Root(Vec<BucketEntry>),
}

struct BranchElement {
    first_key: Vec<u8>,
    page: u64,
}

/// A bucket as a row of the root.
struct BucketEntry {
    name: &'static str,
    value: Vec<u8>,
}

impl BucketRow for BucketEntry {
    fn key(&self) -> &[u8] {
        self.name.as_bytes()
    }

    fn value_len(&self) -> usize {
        self.value.len()
    }

    fn write_value(&self, out: &mut Vec<u8>) {
        out.put_slice(&self.value);
    }
}

impl BranchElement {
    fn size(&self) -> usize {
        ELEMENT_LEN + self.first_key.len()
    }
}

impl<T: BucketRow> Page<T> {
    fn write(&self) -> Bytes {
        let mut out = Vec::with_capacity(self.size.next_multiple_of(PAGE_SIZE));
        let (flags, count) = match &self.content {
            PageContent::Leaf(rows) => (LEAF, rows.len()),
            PageContent::Branch(children) => (BRANCH, children.len()),
            PageContent::Root(entries) => (LEAF, entries.len()),
        };
        let overflow = (self.size.div_ceil(PAGE_SIZE) - 1) as u32;
        PageHeader { id: self.id, flags, count: count as u16, overflow }.write(&mut out);
        match &self.content {
            PageContent::Leaf(rows) => write_leaf(rows, 0, &mut out),
            PageContent::Branch(children) => write_branch(children, &mut out),
            PageContent::Root(entries) => write_leaf(entries, BUCKET, &mut out),
        }
        pad_page(&mut out);
        out.into()
    }
}

fn size_of_row(row: &impl BucketRow) -> usize {
    ELEMENT_LEN + row.key().len() + row.value_len()
}

fn size_of_branch(children: &[BranchElement]) -> usize {
    HEADER_LEN + children.iter().map(BranchElement::size).sum::<usize>()
}

/// Encodes a bucket header. `root` is 0 for an inline bucket, whose leaf follows.
fn encode_bucket_header(root: u64) -> Vec<u8> {
    [root.to_le_bytes(), [0; 8]].concat()
}

fn write_leaf(rows: &[impl BucketRow], flags: u32, out: &mut Vec<u8>) {
    let mut content = rows.len() * ELEMENT_LEN;
    for (index, row) in rows.iter().enumerate() {
        out.put_u32_le(flags);
        out.put_u32_le((content - index * ELEMENT_LEN) as u32);
        out.put_u32_le(row.key().len() as u32);
        out.put_u32_le(row.value_len() as u32);
        content += row.key().len() + row.value_len();
    }
    for row in rows {
        out.put_slice(row.key());
        row.write_value(out);
    }
}

fn write_branch(children: &[BranchElement], out: &mut Vec<u8>) {
    let mut content = children.len() * ELEMENT_LEN;
    for (index, child) in children.iter().enumerate() {
        out.put_u32_le((content - index * ELEMENT_LEN) as u32);
        out.put_u32_le(child.first_key.len() as u32);
        out.put_u64_le(child.page);
        content += child.first_key.len();
    }
    for child in children {
        out.put_slice(&child.first_key);
    }
}

fn pad_page(out: &mut Vec<u8>) {
    out.resize(out.len().next_multiple_of(PAGE_SIZE), 0);
}

#[cfg(test)]
pub(crate) mod tests;
