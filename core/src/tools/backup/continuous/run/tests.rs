use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use super::super::batch::{BatchHeader, ChangeBatch};
use super::super::directory::ArchiveFiles;
use super::*;
use crate::base::time::WallTime;
use crate::config::host::DiskSpace;

#[derive(Default)]
struct MemoryDir(BTreeMap<String, Bytes>);

impl ArchiveFiles for MemoryDir {
    fn path(&self) -> &'static str {
        "backup"
    }

    fn list(&self) -> Result<Vec<String>, String> {
        Ok(self.0.keys().cloned().collect())
    }

    fn exists(&self, name: &str) -> bool {
        self.0.contains_key(name)
    }

    fn read_start(&self, name: &str) -> Result<(Vec<u8>, u64), String> {
        self.read(name).map(|content| (content.to_vec(), content.len() as u64))
    }

    fn read(&self, name: &str) -> Result<Bytes, String> {
        self.0.get(name).cloned().ok_or_else(|| "no such file".into())
    }
}

impl ArchiveDir for MemoryDir {
    type Base = Bytes;

    fn create(&mut self, name: &str, content: &Bytes) -> Result<(), String> {
        self.0.insert(name.into(), content.clone());
        Ok(())
    }

    fn rename(&mut self, from: &str, to: &str) -> Result<(), String> {
        self.create(to, &self.read(from)?)?;
        self.remove(from)
    }

    fn name_base(&mut self, base: Bytes, name: &str) -> Result<(), String> {
        self.create(name, &base)
    }

    fn remove(&mut self, name: &str) -> Result<(), String> {
        self.0.remove(name);
        Ok(())
    }

    fn sync(&mut self) -> Result<(), String> {
        Ok(())
    }

    fn space(&self) -> Option<DiskSpace> {
        None
    }

    fn print(&mut self, _: &str) {}
}

struct Backup {
    run: FollowRun<Bytes>,
    dir: MemoryDir,
    now: Now,
}

impl Backup {
    /// Starts a backup at index 1, which is downloading its first base.
    fn start() -> Self {
        let mut dir = MemoryDir::default();
        let now = Now { mono: Instant::default(), wall: WallTime::from_unix_nanos(0) };
        let sources = BackupSources::parse("http://a:1", false).unwrap();
        let run =
            FollowRun::start(&mut dir, sources, Duration::MAX, FollowerLimits::default(), now);
        let mut backup = Self { run: run.unwrap(), dir, now };
        assert!(backup.poll(1));
        backup
    }

    /// Polls a member that is at `index`, and has kept no changes. Returns whether a download begins.
    fn poll(&mut self, index: u64) -> bool {
        self.now.mono = self.now.mono + POLL_INTERVAL;
        let mut header = BatchHeader { is_confirmed: true, ..BatchHeader::default() };
        (header.after.index, header.last.index) = (index, index);
        let body = PollResponse::Body(ChangeBatch { header, chunks: Vec::new() }.encode());
        self.run.handle_response(&mut self.dir, body, self.now).unwrap().download.is_some()
    }

    /// Fails the download, and counts the polls until the next one begins.
    fn fail_download(&mut self, index: u64) -> usize {
        self.run.handle_download(&mut self.dir, Err(Refusal::new("broken")), self.now.mono);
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
