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

impl Operator<'_> {
    pub(super) fn lose_snapshots(&mut self) -> Result<(), Failure> {
        let host = self.any_voter();
        if self.world.files(host).has_damage()
            || !delete_files(self.world, host, FileKind::Snapshot)
        {
            return Ok(());
        }
        let mut waited_s = 0;
        while let Some(file) = self.world.files(host).needed_damaged_file(false) {
            if waited_s == REPAIR_TIMEOUT_S {
                let detail = format!("n{host} has not replaced {file} within {waited_s} s");
                return Err(Failure::Wrong(detail));
            }
            self.sleep(1000 * MS)?;
            waited_s += 1;
        }
        Ok(())
    }
}
