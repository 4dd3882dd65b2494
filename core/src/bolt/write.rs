//! Writes a file, from the first byte to the last.
//!
//! A file begins with where its root is and how many pages it has. But the pages of a bucket end with
//! its root, because each page names those below it. So the rows are passed over twice: first to lay
//! the pages out, then to write them. Both times, only one page of each level of the tree is in memory.

use alloc::collections::VecDeque;
use alloc::vec;
use alloc::vec::Vec;
use core::iter::Peekable;
use core::mem;

use bytes::{BufMut as _, Bytes};

use super::page::{BRANCH, BUCKET, ELEMENT, FREELIST, HEAD, Head, LEAF, META, Meta};

/// Bytes of a page.
pub const PAGE: usize = 4096;

/// The most bytes of a bucket without a page of its own, as in bbolt.
const INLINE_MAX: usize = PAGE / 4;

/// A leaf grows until it has this many bytes of rows for each byte of padding.
const ROWS_PER_PADDING: usize = 8;

/// The page that lists unused pages. There are none.
const FREELIST_AT: u64 = 2;
/// The first page of a bucket.
const FIRST: u64 = 3;

/// A key and its value.
pub trait Row {
    /// The key.
    fn key(&self) -> &[u8];

    /// How many bytes the value has.
    fn value_len(&self) -> usize;

    /// Appends the value to `out`.
    fn write_value(&self, out: &mut Vec<u8>);
}

/// A bucket to write.
#[derive(Clone, Debug)]
pub struct Bucket<R> {
    /// Its name.
    pub name: &'static str,
    /// An iterator over its rows. Their keys are in order, and no two are equal.
    pub rows: R,
}

/// A file that is laid out, but not written.
#[derive(Clone, Debug)]
pub struct File<R> {
    buckets: Vec<Bucket<R>>,
    root: u64,
    pages: u64,
}

impl<R: Iterator<Item: Row> + Clone> File<R> {
    /// Lays out a file with these buckets, which are ordered by name. Passes over all rows.
    pub fn new(buckets: Vec<Bucket<R>>) -> Self {
        let mut body = Body::new(buckets.clone());
        let root = body.by_ref().last().map_or(FIRST, |page| page.id);
        Self { buckets, root, pages: body.complete.next }
    }

    /// How many bytes the file has.
    pub fn size(&self) -> u64 {
        self.pages * PAGE as u64
    }

    /// The bytes of the file.
    pub fn write(self) -> Pieces<R> {
        let mut head = Vec::with_capacity(PAGE * FIRST as usize);
        for transaction in 0..FREELIST_AT {
            Head { id: transaction, flags: META, ..Head::default() }.write(&mut head);
            let (page_size, freelist) = (PAGE as u32, FREELIST_AT);
            Meta { page_size, root: self.root, freelist, pages: self.pages, transaction }
                .write(&mut head);
            fill_page(&mut head);
        }
        Head { id: FREELIST_AT, flags: FREELIST, ..Head::default() }.write(&mut head);
        fill_page(&mut head);
        Pieces { head: Some(head.into()), body: Body::new(self.buckets) }
    }
}

/// The bytes of a file, in pieces of a few pages.
pub struct Pieces<R: Iterator> {
    /// The pages before [`FIRST`].
    head: Option<Bytes>,
    body: Body<R>,
}

impl<R: Iterator<Item: Row>> Iterator for Pieces<R> {
    type Item = Bytes;

    fn next(&mut self) -> Option<Bytes> {
        self.head.take().or_else(|| self.body.next().map(|page| page.write()))
    }
}

/// The pages of all buckets. The last one is the root of the file.
struct Body<R: Iterator> {
    buckets: vec::IntoIter<Bucket<R>>,
    /// The bucket whose pages are due.
    tree: Option<Tree<R>>,
    /// The buckets before it.
    entries: Vec<Entry>,
    complete: Complete<R::Item>,
    has_root: bool,
}

impl<R: Iterator> Body<R> {
    fn new(buckets: Vec<Bucket<R>>) -> Self {
        let complete = Complete { pages: VecDeque::new(), next: FIRST };
        let (buckets, entries) = (buckets.into_iter(), Vec::new());
        Self { buckets, tree: None, entries, complete, has_root: false }
    }
}

impl<R: Iterator<Item: Row>> Iterator for Body<R> {
    type Item = Page<R::Item>;

    fn next(&mut self) -> Option<Page<R::Item>> {
        loop {
            if let Some(page) = self.complete.pages.pop_front() {
                return Some(page);
            }
            if let Some(tree) = &mut self.tree {
                if let Some(value) = tree.complete_leaf(&mut self.complete) {
                    self.entries.push(Entry { name: tree.name, value });
                    self.tree = None;
                }
            } else if let Some(Bucket { name, rows }) = self.buckets.next() {
                self.tree = Some(Tree { name, rows: rows.peekable(), branches: Vec::new() });
            } else if mem::replace(&mut self.has_root, true) {
                return None;
            } else {
                let entries = mem::take(&mut self.entries);
                let size = HEAD + entries.iter().map(size_of_row).sum::<usize>();
                self.complete.add(size, Content::Root(entries));
            }
        }
    }
}

/// The rows of a bucket, as they become a tree.
struct Tree<R: Iterator> {
    name: &'static str,
    rows: Peekable<R>,
    /// For each level above the leaves, the pages whose parent is not complete.
    branches: Vec<Vec<Child>>,
}

impl<R: Iterator<Item: Row>> Tree<R> {
    /// Completes the next leaf. After the last one, returns the value of the bucket.
    fn complete_leaf(&mut self, complete: &mut Complete<R::Item>) -> Option<Vec<u8>> {
        let (mut rows, mut size) = (Vec::new(), HEAD);
        while let Some(row) = self.rows.peek() {
            let more = size_of_row(row);
            // A leaf may span several pages. With one row of 4 KiB each, half the file would be padding.
            let room = size.next_multiple_of(PAGE) - size;
            if more > room && room <= size / ROWS_PER_PADDING {
                break;
            }
            size += more;
            rows.extend(self.rows.next());
        }
        let is_last = self.rows.peek().is_none();
        if is_last && self.branches.is_empty() && size <= INLINE_MAX {
            let mut value = value_of_bucket(0);
            Head { flags: LEAF, count: rows.len() as u16, ..Head::default() }.write(&mut value);
            write_leaf(&rows, 0, &mut value);
            return Some(value);
        }
        let first = rows.first().map(|row| row.key().to_vec()).unwrap_or_default();
        let page = complete.add(size, Content::Leaf(rows));
        self.add(0, Child { first, page }, complete);
        is_last.then(|| value_of_bucket(self.complete_branches(complete)))
    }

    /// Adds a page to its parent. If that is full, it is completed, and another one begins.
    fn add(&mut self, mut level: usize, mut child: Child, complete: &mut Complete<R::Item>) {
        while let Some(branch) = self.branches.get_mut(level) {
            // With a single page below each, branches would go on for ever.
            if branch.len() < 2 || size_of_branch(branch) + child.size() <= PAGE {
                branch.push(child);
                return;
            }
            child = complete.add_branch(mem::replace(branch, vec![child]));
            level += 1;
        }
        self.branches.push(vec![child]);
    }

    /// Returns the root of the bucket.
    fn complete_branches(&mut self, complete: &mut Complete<R::Item>) -> u64 {
        let mut level = 0;
        loop {
            let branch = mem::take(&mut self.branches[level]);
            level += 1;
            match &branch[..] {
                [root] if level == self.branches.len() => return root.page,
                _ => {
                    let child = complete.add_branch(branch);
                    self.add(level, child, complete);
                }
            }
        }
    }
}

/// Pages that are complete, but not written.
struct Complete<T> {
    pages: VecDeque<Page<T>>,
    /// The place of the next page.
    next: u64,
}

impl<T> Complete<T> {
    /// Returns the place of the page.
    fn add(&mut self, size: usize, content: Content<T>) -> u64 {
        let id = self.next;
        self.next += size.div_ceil(PAGE) as u64;
        self.pages.push_back(Page { id, size, content });
        id
    }

    fn add_branch(&mut self, children: Vec<Child>) -> Child {
        let first = children.first().map(|child| child.first.clone()).unwrap_or_default();
        let page = self.add(size_of_branch(&children), Content::Branch(children));
        Child { first, page }
    }
}

struct Page<T> {
    id: u64,
    /// Bytes that are used.
    size: usize,
    content: Content<T>,
}

enum Content<T> {
    Leaf(Vec<T>),
    Branch(Vec<Child>),
    /// The leaf with the buckets.
    Root(Vec<Entry>),
}

/// A page below a branch.
struct Child {
    /// The first key in it.
    first: Vec<u8>,
    page: u64,
}

/// A bucket as a row of the root.
struct Entry {
    name: &'static str,
    value: Vec<u8>,
}

impl Row for Entry {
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

impl Child {
    fn size(&self) -> usize {
        ELEMENT + self.first.len()
    }
}

impl<T: Row> Page<T> {
    fn write(&self) -> Bytes {
        let mut out = Vec::with_capacity(self.size.next_multiple_of(PAGE));
        let (flags, count) = match &self.content {
            Content::Leaf(rows) => (LEAF, rows.len()),
            Content::Branch(children) => (BRANCH, children.len()),
            Content::Root(entries) => (LEAF, entries.len()),
        };
        let overflow = (self.size.div_ceil(PAGE) - 1) as u32;
        Head { id: self.id, flags, count: count as u16, overflow }.write(&mut out);
        match &self.content {
            Content::Leaf(rows) => write_leaf(rows, 0, &mut out),
            Content::Branch(children) => write_branch(children, &mut out),
            Content::Root(entries) => write_leaf(entries, BUCKET, &mut out),
        }
        fill_page(&mut out);
        out.into()
    }
}

fn size_of_row(row: &impl Row) -> usize {
    ELEMENT + row.key().len() + row.value_len()
}

fn size_of_branch(children: &[Child]) -> usize {
    HEAD + children.iter().map(Child::size).sum::<usize>()
}

/// The value of a bucket with this root; 0 if a leaf follows instead.
fn value_of_bucket(root: u64) -> Vec<u8> {
    let mut value = Vec::new();
    value.put_u64_le(root);
    value.put_u64_le(0);
    value
}

fn write_leaf(rows: &[impl Row], flags: u32, out: &mut Vec<u8>) {
    let mut content = rows.len() * ELEMENT;
    for (place, row) in rows.iter().enumerate() {
        out.put_u32_le(flags);
        out.put_u32_le((content - place * ELEMENT) as u32);
        out.put_u32_le(row.key().len() as u32);
        out.put_u32_le(row.value_len() as u32);
        content += row.key().len() + row.value_len();
    }
    for row in rows {
        out.put_slice(row.key());
        row.write_value(out);
    }
}

fn write_branch(children: &[Child], out: &mut Vec<u8>) {
    let mut content = children.len() * ELEMENT;
    for (place, child) in children.iter().enumerate() {
        out.put_u32_le((content - place * ELEMENT) as u32);
        out.put_u32_le(child.first.len() as u32);
        out.put_u64_le(child.page);
        content += child.first.len();
    }
    for child in children {
        out.put_slice(&child.first);
    }
}

/// Adds zeros up to the end of the page.
fn fill_page(out: &mut Vec<u8>) {
    out.resize(out.len().next_multiple_of(PAGE), 0);
}

#[cfg(test)]
pub(crate) mod tests;
