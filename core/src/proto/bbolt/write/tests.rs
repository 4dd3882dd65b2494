use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;

use proptest::prelude::*;

use super::*;

type Rows = BTreeMap<Vec<u8>, Vec<u8>>;

/// Reads the buckets of a file, and checks that each page is used exactly once.
pub(crate) fn read(file: &[u8]) -> BTreeMap<String, Rows> {
    let [first, second] =
        [0, 1].map(|page| Meta::read(&file[page * PAGE_SIZE + HEADER_LEN..]).unwrap());
    assert_eq!((first.transaction, second.transaction), (0, 1));
    assert_eq!(Meta { transaction: 1, ..first }, second);
    assert_eq!(first.pages * PAGE_SIZE as u64, file.len() as u64);
    let mut used = BTreeSet::from([0, 1, 2]);
    let mut buckets = BTreeMap::new();
    for (name, value) in rows(file, first.root, BUCKET, &mut used) {
        let root = u64::from_le_bytes(value[..8].try_into().unwrap());
        let inside = match root {
            0 => leaf(&value[16..], 0).collect(),
            root => rows(file, root, 0, &mut used),
        };
        assert!(inside.is_sorted_by(|one, other| one.0 < other.0));
        buckets.insert(String::from_utf8(name).unwrap(), inside.into_iter().collect());
    }
    assert!(used.into_iter().eq(0..first.pages));
    buckets
}

fn rows(file: &[u8], id: u64, flags: u32, used: &mut BTreeSet<u64>) -> Vec<(Vec<u8>, Vec<u8>)> {
    let page = &file[id as usize * PAGE_SIZE..];
    let header = PageHeader::read(page).unwrap();
    assert_eq!(header.id, id);
    assert!((id..=id + u64::from(header.overflow)).all(|page| used.insert(page)));
    if header.flags == LEAF {
        return leaf(page, flags).collect();
    }
    assert_eq!(header.flags, BRANCH);
    let mut all = Vec::new();
    for index in 0..usize::from(header.count) {
        let element = &page[HEADER_LEN + index * ELEMENT_LEN..];
        let [at, len] = [0, 4].map(|at| number(element, at));
        let child = u64::from_le_bytes(element[8..16].try_into().unwrap());
        let rows = rows(file, child, flags, used);
        assert_eq!(rows[0].0, element[at..at + len]);
        all.extend(rows);
    }
    all
}

fn leaf(page: &[u8], flags: u32) -> impl Iterator<Item = (Vec<u8>, Vec<u8>)> {
    (0..usize::from(PageHeader::read(page).unwrap().count)).map(move |index| {
        let element = &page[HEADER_LEN + index * ELEMENT_LEN..];
        let [found, at, key, value] = [0, 4, 8, 12].map(|at| number(element, at));
        assert_eq!(found, flags as usize);
        let end = at + key + value;
        (element[at..at + key].to_vec(), element[at + key..end].to_vec())
    })
}

fn number(bytes: &[u8], at: usize) -> usize {
    u32::from_le_bytes(bytes[at..at + 4].try_into().unwrap()) as usize
}

impl BucketRow for (Vec<u8>, Vec<u8>) {
    fn key(&self) -> &[u8] {
        &self.0
    }

    fn value_len(&self) -> usize {
        self.1.len()
    }

    fn write_value(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.1);
    }
}

fn assert_round_trip(buckets: [Rows; 3]) {
    let names = ["a", "b", "c"];
    let to_write = names.iter().zip(&buckets);
    let to_write = to_write.map(|(name, rows)| {
        let rows: Vec<_> = rows.clone().into_iter().collect();
        BucketSource { name, rows: rows.into_iter() }
    });
    let file = FileLayout::new(to_write.collect());
    let size = file.size();
    let written: Vec<Bytes> = file.write().collect();
    let written = written.concat();
    assert_eq!(written.len() as u64, size);
    assert!(read(&written).into_iter().eq(names.map(String::from).into_iter().zip(buckets)));
}

#[test]
fn multi_level_trees_round_trip() {
    let keys = |len: usize, count: u32| -> Rows {
        let key = |number: u32| [&number.to_be_bytes()[..], &vec![7; len]].concat();
        (0..count).map(|number| (key(number), vec![1; 50])).collect()
    };
    assert_round_trip([keys(9, 20_000), keys(1000, 100), keys(5000, 20)]);
}

#[test]
fn file_without_buckets_round_trips() {
    let file = FileLayout::<vec::IntoIter<(Vec<u8>, Vec<u8>)>>::new(Vec::new());
    let written: Vec<Bytes> = file.write().collect();
    assert!(read(&written.concat()).is_empty());
}

proptest! {
    #[test]
    #[ignore = "slow"]
    fn buckets_round_trip(buckets: [BTreeMap<Vec<u8>, u16>; 3]) {
        let value = |len: u16| vec![3; usize::from(len) % 9000 / (1 + usize::from(len % 9) * 20)];
        let rows = |lens: BTreeMap<_, _>| lens.into_iter().map(|(key, len)| (key, value(len)));
        assert_round_trip(buckets.map(|lens| rows(lens).collect()));
    }
}
