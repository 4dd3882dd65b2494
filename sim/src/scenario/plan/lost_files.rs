//! Draws the faults in which an operator deletes or truncates files.

use super::{Fault, Plan, TimedFault};
use crate::environment::disk::FileKind;
use crate::environment::disk::loss::FileLoss;
use crate::options::Options;
use crate::rng::{RngStream, SimRng};

const SECOND_US: u64 = 1_000_000;

impl Plan {
    pub(crate) fn add_file_losses(&mut self, options: &Options, seed: u64) {
        let rng = &mut SimRng::new(seed, RngStream::FileLosses);
        let safety_us = options.safety_ms * 1000;
        for _ in 0..options.file_losses {
            let at_us = rng.between(safety_us / 5, safety_us * 9 / 10);
            let host = rng.index(options.members as usize);
            if rng.below(4) > 0 {
                let fault =
                    Fault::LoseFiles { host, loss: draw_loss(rng), length_us: SECOND_US / 2 };
                self.faults.push(TimedFault { at_us, fault });
                continue;
            }
            let length_us = rng.between(3 * SECOND_US, 5 * SECOND_US);
            self.faults.push(TimedFault { at_us, fault: Fault::LoseDirectory { host, length_us } });
            // The directory was not moved, but deleted.
            let at_us = at_us + length_us;
            if options.wipe_mean_ms > 0 && at_us < safety_us && rng.coin() {
                self.faults.push(TimedFault { at_us, fault: Fault::Wipe { host, down_us: 0 } });
            }
        }
        self.faults.sort_by_key(|timed| timed.at_us);
    }
}

fn draw_loss(rng: &mut SimRng) -> FileLoss {
    let kept_ppm = rng.coin().then(|| rng.below(1_000_000) >> rng.below(8));
    match rng.below(3) {
        0 => FileLoss { file: FileKind::Log, age: None, kept_ppm: kept_ppm.filter(|_| rng.coin()) },
        1 => FileLoss { file: FileKind::Log, age: Some(0), kept_ppm },
        _ => {
            let kinds = [FileKind::Log, FileKind::Snapshot, FileKind::Segment, FileKind::Identity];
            FileLoss { file: kinds[rng.index(4)], age: Some(rng.index(12)), kept_ppm }
        }
    }
}
