use alloc::vec::Vec;

use super::super::archive::RestorePoint;
use super::super::batch::ChangeBatch;
use super::super::catalog::FILES_PER_STEP;
use super::super::directory::{read_changes, scan};
use super::super::fixture::{Files, MemoryDir, base, base_header, batch, changes, position};
use super::super::lineages::LineageDir;
use super::*;
use crate::base::id::ClusterId;
use crate::base::time::WallTime;

/// The last index of an aged backup, which has a file for each entry.
const END: u64 = 5 * FILES_PER_STEP as u64;
/// A review is then due at every tenth poll.
const KEEP_FOR: Duration = Duration::from_secs(40);
/// The most operations that a poll needs for other files than those of changes.
const OTHER_OPERATIONS: usize = 20;

struct Backup {
    run: FollowRun,
    dir: MemoryDir,
    now: Now,
}

/// An aged backup, with the index of each base and the second in which it was taken.
fn aged(bases: &[(u64, i64)]) -> Files {
    let bases = bases.iter().map(|&(index, taken)| base(base_header(index, taken)));
    let files = (1..END).map(|after| changes(after, after + 1));
    files.chain(bases).chain([changes(1, 1), position(END)]).collect()
}

impl Backup {
    /// Starts a backup at index 1, which is downloading its first base.
    fn start() -> Self {
        let mut backup = Self::resume(Files::new(), Duration::MAX);
        assert!(backup.poll(1));
        backup
    }

    fn resume(files: Files, keep_for: Duration) -> Self {
        Self::resume_with(MemoryDir::new(files), keep_for, FollowerLimits::default())
    }

    fn resume_with(dir: MemoryDir, keep_for: Duration, limits: FollowerLimits) -> Self {
        let now = Now { mono: Instant::default(), wall: WallTime::from_unix_nanos(0) };
        let sources = BackupSources::parse("http://a:1", false).unwrap();
        let run = FollowRun::start(&mut &dir, sources, keep_for, limits, now);
        Self { run: run.unwrap(), dir, now }
    }

    /// Polls a member that is at `index`, and has kept no changes. Returns whether a download begins.
    fn poll(&mut self, index: u64) -> bool {
        self.try_poll(index).unwrap()
    }

    fn try_poll(&mut self, index: u64) -> Result<bool, Refusal> {
        self.now.mono = self.now.mono + POLL_INTERVAL;
        self.dir.operations.set(0);
        let body = PollResponse::Body(batch(index, index).encode());
        let next = self.run.handle_response(&mut &self.dir, body, self.now)?;
        // A file that expires is read, and then deleted.
        assert!(self.dir.operations.get() <= 2 * FILES_PER_STEP + OTHER_OPERATIONS);
        Ok(next.download.is_some())
    }

    /// Lets a base that was taken at second 0 become older than [`KEEP_FOR`].
    fn let_time_pass(&mut self) {
        self.now.wall = WallTime::from_unix_nanos(41_000_000_000);
    }

    fn respond(&mut self, batch: &ChangeBatch) -> NextPoll {
        let body = PollResponse::Body(batch.encode());
        self.run.handle_response(&mut &self.dir, body, self.now).unwrap()
    }

    /// Completes the download, with a base at the end of the changes.
    fn store_base(&mut self, index: u64) {
        let header = base_header(index, 0);
        self.run.handle_base_header(header);
        let name = self.respond(&batch(index, index)).base_name.unwrap().unwrap();
        (&self.dir).write(&name, &base(header).1).unwrap();
        self.run.handle_download(&mut &self.dir, Ok(()), self.now.mono).unwrap();
    }

    /// Fails the download, and counts the polls until the next one begins.
    fn fail_download(&mut self, index: u64) -> usize {
        self.run
            .handle_download(&mut &self.dir, Err(Refusal::new("broken")), self.now.mono)
            .unwrap();
        (1..1000).find(|_| self.poll(index)).expect("the base is retried")
    }
}

#[test]
fn backoff_of_the_base_starts_over_after_a_gap() {
    let mut backup = Backup::start();
    assert_eq!([(); 5].map(|()| backup.fail_download(1)), [1, 2, 4, 8, 16]);
    assert!(!backup.poll(100), "a base from before the gap is still being downloaded");
    assert_eq!([(); 2].map(|()| backup.fail_download(100)), [1, 2]);
}

#[test]
fn start_and_reviews_read_no_old_changes() {
    let mut backup = Backup::resume(aged(&[(1, 0), (END - 3, 0)]), KEEP_FOR);
    assert!(backup.dir.operations.get() <= FILES_PER_STEP + OTHER_OPERATIONS);
    for _ in 0..25 {
        assert!(!backup.poll(END));
        assert!(backup.dir.operations.get() <= OTHER_OPERATIONS);
    }
}

#[test]
fn start_prints_the_gaps_and_missing_files_among_old_changes() {
    let mut files = aged(&[(1, 0), (201, 1), (300, 2)]);
    for after in [100, 200] {
        files.remove(&changes(after, after + 1).0);
    }
    files.extend([changes(201, 201), changes(400, 410)]);
    let backup = Backup::resume(files, KEEP_FOR);
    let archive = scan(&&backup.dir).unwrap();
    assert_eq!((archive.problems().len(), archive.spans().len()), (1, 2));
    assert_eq!(backup.dir.printed.take(), [archive.problems(), archive.spans()].concat());
}

#[test]
fn base_is_taken_once_a_needed_file_is_deleted() {
    for (name, _) in [changes(5, 6), base(base_header(1, 0))] {
        let mut backup = Backup::resume(aged(&[(1, 0)]), KEEP_FOR);
        assert!(!(0..10).any(|_| backup.poll(END)));
        backup.dir.files.borrow_mut().remove(&name);
        assert!((0..10).any(|_| backup.poll(END)), "{name}");
        backup.store_base(END);
        assert!(!(0..20).any(|_| backup.poll(END)), "{name}");
    }
}

#[test]
fn base_is_taken_if_the_latest_state_needs_another_key() {
    let bases = [(1, 0), (END - 3, 0)];
    for (name, is_due) in [
        (base(base_header(END - 3, 0)).0, true),
        (changes(END - 2, END - 1).0, true),
        (changes(END - 4, END - 3).0, false),
        (base(base_header(1, 0)).0, false),
    ] {
        let dir =
            MemoryDir { encrypted: [(name.clone(), true)].into(), ..MemoryDir::new(aged(&bases)) };
        let mut backup = Backup::resume_with(dir, Duration::MAX, FollowerLimits::default());
        assert_eq!(backup.poll(END), is_due, "{name}");
    }
}

#[test]
fn base_of_an_idle_cluster_replaces_one_with_other_keys_under_another_name() {
    let old = base(base_header(END, 0)).0;
    let dir =
        MemoryDir { encrypted: [(old.clone(), true)].into(), ..MemoryDir::new(aged(&[(END, 0)])) };
    let mut backup = Backup::resume_with(dir, Duration::MAX, FollowerLimits::default());
    assert!(backup.poll(END));
    backup.store_base(END);
    assert!(!backup.dir.files.borrow().contains_key(&old));
    assert!(!(0..20).any(|_| backup.poll(END)));
}

#[test]
fn directory_with_a_file_without_a_label_is_not_continued() {
    for has_label in [false, true] {
        let encrypted = [(changes(END - 1, END).0, has_label)].into();
        let dir = MemoryDir { encrypted, ..MemoryDir::new(aged(&[(1, 0)])) };
        let current = LineageDir::current("backup", |_| &dir).unwrap();
        assert_eq!(current == LineageDir::FIRST, has_label);
    }
}

#[test]
fn base_is_named_once_the_changes_have_reached_it_and_refused_after_a_gap() {
    let mut backup = Backup::start();
    backup.respond(&batch(1, 4));
    backup.run.handle_base_header(base_header(6, 0));
    assert_eq!(backup.respond(&batch(4, 5)).base_name, None);
    assert_eq!(backup.respond(&batch(5, 9)).base_name, Some(Ok(base(base_header(6, 0)).0)));
    // That member has failed, and the next one is behind the follower.
    backup.run.handle_base_header(base_header(7, 0));
    assert_eq!(backup.respond(&batch(9, 9)).base_name, Some(Ok(base(base_header(7, 0)).0)));
    backup.run.handle_base_header(base_header(12, 0));
    assert!(backup.respond(&batch(20, 20)).base_name.unwrap().is_err());
}

#[test]
fn idle_backup_in_a_bucket_writes_twice_a_minute_and_reports_only_that() {
    let dir = MemoryDir::new([changes(1, 1), base(base_header(1, 0)), position(1)]);
    let mut backup = Backup::resume_with(dir, Duration::MAX, FollowerLimits::for_bucket());
    for second in 0..70 {
        backup.now.wall = WallTime::from_unix_nanos(second * 1_000_000_000);
        let mut idle = batch(1, 1);
        idle.header.until = backup.now.wall.unix_nanos();
        backup.respond(&idle);
        let [_, stored] = scan(&&backup.dir).unwrap().span_bounds()[0].times;
        assert_eq!(stored.0 / 1_000_000_000, second / 30 * 30);
        let url = backup.run.begin_poll(backup.now.mono).unwrap().url;
        assert!(url.ends_with(&format!("stored={}", second / 30 * 30)), "{url}");
    }
    backup.respond(&batch(1, 2));
    assert_eq!(backup.dir.files.borrow()["position"].slice(52..60), 2_u64.to_le_bytes()[..]);
}

#[test]
fn expired_files_are_deleted_over_several_polls() {
    let mut backup = Backup::resume(aged(&[(1, 0), (END, 0)]), KEEP_FOR);
    backup.let_time_pass();
    assert!(!(0..6).any(|_| backup.poll(END)));
    let kept = Files::from([changes(END - 1, END), base(base_header(END, 0)), position(END)]);
    assert_eq!(Vec::from_iter(backup.dir.files.take().keys()), Vec::from_iter(kept.keys()));
}

#[test]
fn deleted_or_foreign_base_lets_no_file_expire() {
    let (name, foreign) = base(BackupHeader { cluster: ClusterId(7), ..base_header(50, 0) });
    for content in [None, Some(foreign)] {
        let mut backup = Backup::resume(aged(&[(1, 0), (50, 0), (END, 30)]), KEEP_FOR);
        let is_foreign = content.is_some();
        backup.dir.files.borrow_mut().remove(&name);
        backup.dir.files.borrow_mut().extend(content.map(|content| (name.clone(), content)));
        let count = backup.dir.files.borrow().len();
        backup.let_time_pass();
        assert_eq!(backup.try_poll(END).is_err(), is_foreign);
        assert_eq!(backup.dir.files.borrow().len(), count);
    }
}

#[test]
fn changes_of_another_cluster_do_not_expire() {
    let mut foreign = batch(5, 6);
    foreign.header.lineage.cluster = ClusterId(7);
    let mut files = aged(&[(1, 0), (END, 0)]);
    files.insert(foreign.header.file_name(), foreign.encode());
    let mut backup = Backup::resume(files, KEEP_FOR);
    backup.let_time_pass();
    let refusal = backup.try_poll(END).unwrap_err();
    assert!(refusal.hints[0].starts_with(&foreign.header.file_name()), "{refusal:?}");
    assert!(backup.dir.files.borrow().contains_key(&foreign.header.file_name()));
}

/// The member's clock stands at second 0, and the backup's is later.
#[test]
fn time_before_a_change_is_not_restored_with_it_if_the_members_clock_is_behind() {
    let second = |second: i64| second * 1_000_000_000;
    let mut backup = Backup::resume(Files::new(), Duration::MAX);
    let respond = |backup: &mut Backup, at, after, last| {
        backup.now.wall = WallTime::from_unix_nanos(second(at));
        let body = PollResponse::Body(batch(after, last).encode());
        backup.run.handle_response(&mut &backup.dir, body, backup.now).unwrap();
    };
    respond(&mut backup, 30, 1, 1);
    backup.store_base(1);
    respond(&mut backup, 31, 1, 1);
    respond(&mut backup, 40, 1, 2);
    let archive = scan(&&backup.dir).unwrap();
    assert!(archive.base_for("", RestorePoint::Latest).is_ok());
    assert!(archive.base_for("", RestorePoint::Time(0)).is_err(), "the base is from second 30");
    let entry = read_changes(&&backup.dir, &changes(1, 2).0).unwrap().entries().next().unwrap();
    assert_eq!((entry.earliest, entry.time), (Some(0), second(40)));
}
