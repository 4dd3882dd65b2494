//! The steps of shrinking a scenario, ordered so that those that remove the most come first.

use super::Shrinker;
use crate::options::Options;
use crate::scenario::plan::{Fault, TriggeredFault};

/// Faults shorter than this stay as they are.
const MIN_LENGTH_US: u64 = 100_000;

/// The options that count clients, or let other parties call the members. They cause most events.
const CLIENTS: &str = "flood_puts v3_bulk v3_streams v3_watchers v3_historians v3_candidates v3_lockers \
    v3_leases v3_counters v3_registers v3_wide v3_tenants watchers ttl_writers counters registers \
    inserters backup_feed_bytes corrupt_check_ms status_interval_ms";

/// The longest pause between two requests of a client that is tried.
const MAX_THINK_MS: u64 = 1000;

/// Options with their simpler values, the simplest first. Options that only affect the generation
/// of the plan are omitted.
const SIMPLER_VALUES: &[(&str, &[u64])] = &[
    ("error_cases", &[0]),
    ("overlap", &[0]),
    ("second_routine", &[0]),
    ("first_routine", &[0]),
    ("start_script", &[0]),
    ("last_founder", &[0]),
    ("proxy", &[0]),
    ("proxy_traffic", &[0]),
    ("shape_seed", &[0]),
    ("dead_addresses", &[0]),
    ("dead_url", &[0]),
    ("reused_address", &[0]),
    ("lone_members", &[0]),
    ("extra", &[0]),
    ("real_service", &[0]),
    ("discovery_errors", &[0]),
    ("discovery_login_calls", &[0]),
    ("discovery_v3", &[0]),
    ("discovery", &[0]),
    ("srv", &[0]),
    ("state_existing", &[0]),
    ("lists_all_pods", &[0]),
    ("addresses", &[0]),
    ("tls", &[0]),
    ("wal_dir", &[0]),
    ("legacy_percent", &[0]),
    ("wipe_most", &[0]),
    ("outage", &[0]),
    ("spares", &[0, 1]),
    // The greatest values that are drawn: no snapshot, all entries kept, a single segment.
    ("snapshot_count", &[10_000]),
    ("catch_up_entries", &[1000]),
    ("segment_bytes", &[262_144]),
    ("append_bytes", &[0]),
    ("keys", &[1, 2]),
    ("batch_us", &[0]),
    ("timer_late_us", &[0]),
    ("delay_mean_us", &[0, 100]),
    ("disk_sync_us", &[100, 1000]),
    ("disk_op_us", &[5]),
    ("stall_ms", &[0]),
    ("drift_ppm", &[0]),
    ("skew_ms", &[0]),
];

impl Shrinker<'_> {
    /// Tries every step once. Returns whether any of them helped.
    pub(super) fn round(&mut self) -> bool {
        let before = self.best.clone();
        self.truncate_after_failure();
        self.fewer_clients();
        self.fewer_members();
        self.fewer_faults();
        self.earlier_faults();
        self.fewer_options();
        self.shorter_faults();
        self.best != before
    }

    /// Removes everything after the violation.
    fn truncate_after_failure(&mut self) {
        let safety_us = self.best.options.safety_ms * 1000;
        let last = self.failure_us.min(safety_us);
        self.try_change("no faults after the violation", |s| {
            s.plan.faults.retain(|planned| planned.at_us <= last);
        });
        if self.failure_us < safety_us {
            let ms = self.failure_us / 1000 + 1;
            self.try_change(&format!("safety phase of {ms} ms"), |s| s.options.safety_ms = ms);
            return;
        }
        // The violation is in the liveness phase, or at its end.
        for divisor in [8, 4, 2] {
            let ms = safety_us / 1000 / divisor;
            let cut = self.try_change(&format!("safety phase of {ms} ms"), |s| {
                s.options.safety_ms = ms;
                s.plan.faults.retain(|planned| planned.at_us <= ms * 1000);
            });
            if cut {
                return;
            }
        }
    }

    fn fewer_clients(&mut self) {
        for name in CLIENTS.split_whitespace() {
            let is_count = !name.ends_with("_ms") && !name.ends_with("_bytes");
            self.try_values(name, if is_count { &[0, 1] } else { &[0] });
        }
        while (1..MAX_THINK_MS).contains(&self.best.options.think_mean_ms) {
            let ms = MAX_THINK_MS.min(self.best.options.think_mean_ms * 8);
            if !self.try_change(&format!("think_mean_ms={ms}"), |s| s.options.think_mean_ms = ms) {
                break;
            }
        }
    }

    /// Halves the quiet time before each fault, in which only heartbeats fill the trace.
    fn earlier_faults(&mut self) {
        for at in 0..self.best.plan.faults.len() {
            let faults = &self.best.plan.faults;
            let before = at.checked_sub(1).map_or(0, |before| faults[before].at_us);
            let gain_ms = faults[at].at_us.saturating_sub(before) / 2000;
            if gain_ms * 1000 >= MIN_LENGTH_US && gain_ms < self.best.options.safety_ms {
                self.try_change("one fault earlier", |s| {
                    s.plan.faults[at..].iter_mut().for_each(|it| it.at_us -= gain_ms * 1000);
                    s.options.safety_ms -= gain_ms;
                });
            }
        }
    }

    fn fewer_members(&mut self) {
        for members in [1, 3, 5] {
            if members < self.best.options.members
                && self.try_change(&format!("{members} members"), |s| s.options.members = members)
            {
                return;
            }
        }
    }

    /// Removes chunks of the plan: first halves, finally single faults.
    fn fewer_faults(&mut self) {
        let mut chunk = self.best.plan.faults.len();
        while chunk > 0 {
            let mut at = 0;
            while at < self.best.plan.faults.len() {
                let end = (at + chunk).min(self.best.plan.faults.len());
                let step = if chunk == 1 { "one fault less" } else { "fewer faults" };
                if !self.try_change(step, |s| drop(s.plan.faults.drain(at..end))) {
                    at = end;
                }
            }
            chunk /= 2;
        }
    }

    fn fewer_options(&mut self) {
        // These options only serve to draw the plan, and the plan is already there.
        self.try_change("no mean times", |s| {
            for (name, _) in Options::default().values().filter(|(name, _)| is_mean(name)) {
                set(&mut s.options, name, 0);
            }
        });
        for (name, value) in self.best.options.clone().values() {
            if name.ends_with("_ppm") && value > 0 {
                self.try_change(&format!("{name}=0"), |s| set(&mut s.options, name, 0));
            }
        }
        self.try_change("in_order=1", |s| s.options.in_order = 1);
        for (name, choices) in SIMPLER_VALUES {
            // A bootstrap run does not use the options that it has left at 0.
            if self.value(name) > 0 || self.best.options.bootstrap == 0 {
                self.try_values(name, choices);
            }
        }
    }

    fn value(&self, option: &str) -> u64 {
        self.best.options.values().find(|(name, _)| *name == option).map_or(0, |(_, value)| value)
    }

    /// Keeps the first of the `choices` before the current value with which the run still fails.
    fn try_values(&mut self, name: &str, choices: &[u64]) {
        let current = self.value(name);
        for value in choices.iter().take_while(|value| **value != current) {
            let mut candidate = self.best.clone();
            set(&mut candidate.options, name, *value);
            // Without a client that writes, no write can be acknowledged, and the run would fail for
            // that reason.
            let options = &candidate.options;
            if (options.writes_v2() || options.bootstrap > 0)
                && self.try_candidate(&format!("{name}={value}"), &candidate)
            {
                break;
            }
        }
    }

    /// Halves the lengths of faults.
    fn shorter_faults(&mut self) {
        for at in 0..self.best.plan.faults.len() {
            self.try_change("one fault half as long", |s| halve(&mut s.plan.faults[at].fault));
        }
    }
}

/// Whether an option is a mean time between two faults.
fn is_mean(name: &str) -> bool {
    name.ends_with("_mean_ms") && name != "think_mean_ms"
}

fn halve(fault: &mut Fault) {
    let half = |us: &mut u64| {
        if *us > MIN_LENGTH_US {
            *us /= 2;
        }
    };
    match fault {
        Fault::Partition { length_us, .. }
        | Fault::OneWay { length_us, .. }
        | Fault::Isolate { length_us, .. }
        | Fault::Pause { length_us, .. }
        | Fault::Full { length_us, .. }
        | Fault::Stall { length_us, .. }
        | Fault::Triggered(TriggeredFault { length_us, .. })
        | Fault::Names { length_us, .. }
        | Fault::Certificate { length_us, .. }
        | Fault::Swap { length_us, .. }
        | Fault::Twin { length_us, .. }
        | Fault::Stranger { length_us, .. }
        | Fault::Service { length_us, .. }
        | Fault::LoseFiles { length_us, .. }
        | Fault::LoseDirectory { length_us, .. }
        | Fault::WrongList { length_us, .. } => half(length_us),
        Fault::Crash { down_us, .. }
        | Fault::Force { down_us, .. }
        | Fault::Stop { down_us, .. }
        | Fault::Wipe { down_us, .. }
        | Fault::Restore { down_us, .. } => half(down_us),
        Fault::CrashAll { down_us, .. } => {
            for downtime in down_us {
                half(downtime);
            }
        }
        _ => {}
    }
}

fn set(options: &mut Options, name: &str, value: u64) {
    options.set(name, &value.to_string()).expect("the option exists");
}
