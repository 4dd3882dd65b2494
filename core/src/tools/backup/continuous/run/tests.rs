use super::super::fixture::{MemoryDir, batch};
use super::*;
use crate::base::time::WallTime;

struct Backup {
    run: FollowRun<Bytes>,
    dir: MemoryDir,
    now: Now,
}

impl Backup {
    /// Starts a backup at index 1, which is downloading its first base.
    fn start() -> Self {
        let dir = MemoryDir::default();
        let now = Now { mono: Instant::default(), wall: WallTime::from_unix_nanos(0) };
        let sources = BackupSources::parse("http://a:1", false).unwrap();
        let run =
            FollowRun::start(&mut &dir, sources, Duration::MAX, FollowerLimits::default(), now);
        let mut backup = Self { run: run.unwrap(), dir, now };
        assert!(backup.poll(1));
        backup
    }

    /// Polls a member that is at `index`, and has kept no changes. Returns whether a download begins.
    fn poll(&mut self, index: u64) -> bool {
        self.now.mono = self.now.mono + POLL_INTERVAL;
        let body = PollResponse::Body(batch(index, index).encode());
        self.run.handle_response(&mut &self.dir, body, self.now).unwrap().download.is_some()
    }

    /// Fails the download, and counts the polls until the next one begins.
    fn fail_download(&mut self, index: u64) -> usize {
        self.run.handle_download(&mut &self.dir, Err(Refusal::new("broken")), self.now.mono);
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
