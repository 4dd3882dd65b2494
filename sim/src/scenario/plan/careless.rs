//! Plans a cluster that grows from a list of one, and starts with `-force-new-cluster`.

use super::{AddUrl, Change, Fault, Plan, TimedFault};
use crate::options::Options;
use crate::rng::{RngStream, SimRng};

impl Plan {
    pub(crate) fn add_careless(&mut self, options: &Options, seed: u64) {
        let rng = &mut SimRng::new(seed, RngStream::CarelessFaults);
        let mut add = |percent: u64, fault| {
            self.faults.push(TimedFault { at_us: options.safety_ms * 10 * percent, fault });
        };
        let down_us = rng.exp_delay(200_000);
        if options.grows > 0 {
            // The founder is still alone, so this start succeeds, and the flag stays.
            if rng.coin() {
                add(8, Fault::Force { host: 0, down_us });
                add(rng.between(40, 60), Fault::Stop { host: 0, down_us });
            }
            // The later additions repeat those that have failed.
            for (percent, host) in [(15, 1), (22, 2), (35, 1), (42, 2)] {
                let changes = vec![Change::Add { host, at: AddUrl::Home, auto: rng.coin() }];
                add(percent, Fault::Change { changes });
            }
            add(rng.between(65, 90), Fault::Wipe { host: 0, down_us });
        }
        for _ in 0..options.forced_starts {
            let host = rng.index(options.members as usize);
            add(rng.between(20, 95), Fault::Force { host, down_us });
        }
        self.faults.sort_by_key(|timed| timed.at_us);
    }
}
