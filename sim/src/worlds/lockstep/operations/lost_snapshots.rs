//! A running member of an idle cluster loses its snapshots, and must replace them by itself.
//!
//! Among faults, a restart or the next snapshot usually ends such damage, and so hides a member that
//! never notices it.

use super::{Failure, Operator};
use crate::environment::disk::FileKind;
use crate::worlds::hosts::{Hosts as _, delete_files};
use crate::worlds::lockstep::MS;

/// A member lists its files every 10 seconds. The rest is for writing the new ones.
const REPAIR_TIMEOUT_S: u64 = 20;

/// With lowered thresholds, a snapshot has thousands of chunks, and each is synced. So the seconds in
/// which its file grows are counted apart.
const WRITE_TIMEOUT_S: u64 = 200;

impl Operator<'_> {
    pub(super) fn lose_snapshots(&mut self) -> Result<(), Failure> {
        let host = self.any_voter();
        if self.world.files(host).has_damage()
            || !delete_files(self.world, host, FileKind::Snapshot)
        {
            return Ok(());
        }
        let (mut waited_s, mut writing_s) = (0, 0);
        while let Some(file) = self.world.files(host).needed_damaged_file(false) {
            if waited_s == REPAIR_TIMEOUT_S || writing_s == WRITE_TIMEOUT_S {
                let waited_s = waited_s + writing_s;
                let detail = format!("n{host} has not replaced {file} within {waited_s} s");
                return Err(Failure::Wrong(detail));
            }
            let before = self.unfinished_snapshot_bytes(host);
            self.sleep(1000 * MS)?;
            match self.unfinished_snapshot_bytes(host) > before {
                true => writing_s += 1,
                false => waited_s += 1,
            }
        }
        Ok(())
    }

    fn unfinished_snapshot_bytes(&mut self, host: usize) -> u64 {
        let files = self.world.files(host).list("quorate/snap");
        files.iter().filter(|file| file.name.ends_with(".tmp")).map(|file| file.len).sum()
    }
}
