//! Tests that a refused start changes nothing in the data directory, and names the remedy.

use std::collections::BTreeMap;

use quorate_core::base::disk::{DiskError, DiskErrorKind, Op, OpOutput};
use quorate_core::base::error::Refusal;
use quorate_core::interface::{Exit, Output};

use crate::support::disk::Disk;
use crate::support::member::{self, Member};

const IDENTITY: &str = "quorate/identity";

/// What a read returns instead of the content of the file.
type ReadOverride = Option<Result<OpOutput, DiskError>>;

/// Runs a single member until it leads or its start is refused. `inject` may replace the result of
/// a read, given the path and how often it has been read.
fn start(disk: &mut Disk, inject: impl Fn(&str, u32) -> ReadOverride) -> Option<Refusal> {
    let mut now = member::clocks(0, 1_000_000_000);
    let mut member = Member::start(core::mem::take(disk), now, |config| {
        config.storage.wal_segment_bytes = 1 << 16;
    });
    let mut reads = BTreeMap::new();
    let mut refusal = None;
    while refusal.is_none() && member.view.as_ref().is_none_or(|view| view.leader.is_none()) {
        let outputs = member.wake(now, |disk, op| {
            let read = if let Op::Read { path, .. } = &op { Some(path.clone()) } else { None };
            let replacement = read.and_then(|path| {
                let times = reads.entry(path.clone()).or_insert(0);
                *times += 1;
                inject(&path, *times)
            });
            let mut done = disk.execute(op);
            if let (Some(done), Some(replacement)) = (&mut done, replacement) {
                done.result = replacement;
            }
            done
        });
        for output in outputs {
            let Output::Halt(Exit::Refused(cause, _)) = output else { panic!("{output:?}") };
            refusal = Some(cause);
        }
        now.mono = member.deadline().map_or(now.mono, |due| now.mono.max(due));
    }
    *disk = member.disk;
    refusal
}

fn no_fault(_: &str, _: u32) -> ReadOverride {
    None
}

/// An earlier start was interrupted at any point of its first WAL write. If the next start finds no
/// entry, it starts over, and reads the identity again before it writes anything.
#[test]
fn empty_log_is_untouched_if_identity_is_corrupt() {
    let mut first = Disk::default();
    assert_eq!(start(&mut first, no_fault), None);
    let log = first.files.keys().find(|path| path.ends_with(".wal")).expect("a log").clone();
    // The other files are written only after the first entries are durable.
    first.files.retain(|path, _| [&*log, IDENTITY, "quorate/bootstrap-alone"].contains(&&**path));
    let mut refused = 0;
    for written in 0..600 {
        let mut disk = first.clone();
        disk.files.get_mut(&log).expect("the WAL exists")[written..].fill(0);
        let before = disk.files.clone();
        let damaged = |path: &str, times: u32| {
            (path == IDENTITY && times > 1).then(|| Ok(OpOutput::Bytes(b"damaged"[..].into())))
        };
        if start(&mut disk, damaged).is_some() {
            refused += 1;
            assert!(disk.files == before, "a start was refused and changed the directory");
        }
    }
    assert!(refused > 0, "no start found a log without entries");
}

#[test]
fn flags_are_not_saved_if_identity_is_corrupt() {
    let mut disk = Disk::default();
    assert_eq!(start(&mut disk, no_fault), None);
    disk.files.retain(|path, _| [IDENTITY, "quorate/bootstrap-alone"].contains(&&**path));
    disk.files.get_mut(IDENTITY).expect("the identity exists")[0] ^= 1;
    // A start that saves its flags again replaces this file with an empty one.
    disk.files.get_mut("quorate/bootstrap-alone").expect("the first start has left it").push(1);
    let before = disk.files.clone();
    let refusal = start(&mut disk, no_fault).expect("the start is refused");
    assert!(refusal.message.contains("identity"), "{refusal:?}");
    assert!(refusal.hints[0].contains("away, and start again"), "{refusal:?}");
    assert!(disk.files == before, "a start was refused and changed the directory");
}

/// The data may be intact, so no hint may suggest replacing it.
#[test]
fn start_without_file_descriptors_hints_at_ulimit() {
    let mut disk = Disk::default();
    assert_eq!(start(&mut disk, no_fault), None);
    let no_files = |path: &str, _: u32| {
        let error =
            DiskError { kind: DiskErrorKind::NoFiles, message: "too many open files".into() };
        path.ends_with(".wal").then_some(Err(error))
    };
    let refusal = start(&mut disk, no_files).expect("the log cannot be read");
    assert!(refusal.message.contains("too many open files"), "{refusal:?}");
    let hints = refusal.hints.join("\n");
    assert!(hints.contains("ulimit") && !hints.contains("replace"), "{refusal:?}");
}
