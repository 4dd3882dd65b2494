//! Tests that no batch counts as durable before the log has an end marker.

use alloc::vec::Vec;

use super::harness::WalHarness;
use crate::base::disk::{DiskError, DiskErrorKind};
use crate::storage::disk_state::ROOT;
use crate::storage::wal::WalEvent;
use crate::storage::wal::end_marker::EndMarker;

/// Runs the disk until it is idle, and returns whether a batch was reported as durable. With
/// `lacks_files`, each operation fails once the WAL has begun to create its marker.
fn reports_durable(harness: &mut WalHarness, lacks_files: bool) -> bool {
    let WalHarness { disk, ops, wal, .. } = harness;
    let mut events = Vec::new();
    disk.submit(ops);
    while disk.is_busy() {
        for mut done in disk.step(false) {
            if lacks_files && EndMarker::find(&disk.list(ROOT)).next().is_some() {
                let message = "too many open files".into();
                done.result = Err(DiskError { kind: DiskErrorKind::NoFiles, message });
            }
            events.push(wal.handle(&done, ops));
            disk.submit(ops);
        }
    }
    events.iter().any(|event| matches!(event, WalEvent::Durable(_)))
}

#[test]
fn first_vote_is_withheld_until_the_marker_exists() {
    let mut harness = WalHarness::new(1);
    harness.wal = harness.wal.clone().with_end_markers();
    harness.append_vote();
    assert!(!reports_durable(&mut harness, true));
    assert_eq!(harness.wal.space_error().map(|it| it.kind), Some(DiskErrorKind::NoFiles));
    assert_eq!(harness.wal.end_marker(), None, "the directory check must not create it meanwhile");

    harness.wal.retry(&mut harness.ops);
    assert!(reports_durable(&mut harness, false));
    assert!(harness.wal.space_error().is_none());
    assert!(EndMarker::find(&harness.disk.list(ROOT)).eq(harness.wal.end_marker()));
}
