use super::*;

#[test]
fn suspect_segment_is_scrubbed_until_it_is_replaced_or_removed() {
    let id = SegmentId::parse("0000000000000001.seg").unwrap();
    let (mut files, mut ops) = (SegmentFiles::default(), DiskOps::default());
    for _ in 0..2 {
        files.add(StagedSegment { id, len: 49 }, &mut ops);
        files.keep_all(BTreeSet::new());
        assert!(files.is_reusable(id));
        files.mark_suspect(id, &mut ops);
        assert!(!files.is_reusable(id));
        assert_eq!(Vec::from_iter(files.listed()), [(id, 49)]);
    }
    let removals = [(); 2].map(|()| {
        files.on_mark_durable(None, &mut ops);
        ops.drain().filter(|op| matches!(op, Op::Remove { .. })).count()
    });
    assert_eq!(removals, [0, 1], "the previous checkpoint keeps the file, and no older one does");
}
