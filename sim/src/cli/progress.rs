//! The progress bar and the totals of `sim run`. The bar is drawn only on a terminal.

use std::time::Instant;

use indicatif::{ProgressBar, ProgressStyle};
use quorate_core::base::thresholds::Threshold;
use sim::report::branches::{Branch, BranchCounts};
use sim::report::stats::Stats;
use sim::report::triggers::TriggerCount;

use super::output::print_line;

const STYLE: &str = "{prefix} {wide_bar} {pos}/{len} runs, {msg} simulated s/s, {eta} left";

/// The progress bar, with the totals that it shows.
pub(super) struct RunProgress {
    bar: ProgressBar,
    started_at: Instant,
    pub(super) done: u64,
    pub(super) stats: Stats,
    /// For each counter, the number of runs in which it is above 0.
    pub(super) runs_with: Stats,
}

impl RunProgress {
    pub(super) fn new(world: &str, runs: u64) -> Self {
        let style = ProgressStyle::with_template(STYLE).expect("the template is valid");
        let bar = ProgressBar::new(runs).with_style(style).with_prefix(world.to_owned());
        Self {
            bar,
            started_at: Instant::now(),
            done: 0,
            stats: Stats::default(),
            runs_with: Stats::default(),
        }
    }

    pub(super) fn add(&mut self, stats: &Stats) {
        self.done += 1;
        self.stats.add(stats);
        self.runs_with.add(&stats.seen());
        self.bar.set_message(self.rate().to_string());
        self.bar.inc(1);
    }

    /// Prints to standard output without breaking the bar.
    pub(super) fn print(&self, text: &str) {
        self.bar.suspend(|| print_line(text));
    }

    /// Simulated time per real time.
    fn rate(&self) -> u128 {
        u128::from(self.stats.simulated_ms) / self.started_at.elapsed().as_millis().max(1)
    }

    /// Removes the bar and prints the totals, with `all` counters or only the excuses.
    pub(super) fn finish(&self, world: &str, all: bool) {
        self.bar.finish_and_clear();
        let runs = self.done;
        let seconds = self.stats.simulated_ms / 1000;
        let wall = self.started_at.elapsed().as_secs();
        let rate = self.rate();
        print_line(format_args!(
            "{world}: {runs} runs, {seconds} s simulated in {wall} s, {rate} simulated s/s"
        ));
        for (excuse, count) in &self.stats.excuses {
            let (name, ceiling) = (format!("{excuse:?}"), excuse.ceiling());
            let percent = *count as f64 * 100.0 / runs as f64;
            print_line(format_args!(
                "  excused: {name:<20} in {percent:>4.1} % of the runs; ceiling {ceiling} %"
            ));
        }
        if !all {
            return;
        }
        for ((name, sum), (_, run_count)) in self.stats.values().zip(self.runs_with.values()) {
            let percent = run_count * 100 / runs.max(1);
            print_line(format_args!("  {name:<20} {sum:>14}   in {percent:>3} % of the runs"));
        }
        print_line("named triggers:");
        for (name, TriggerCount { armed, fired }) in &self.stats.triggers.0 {
            print_line(format_args!("  {name:<45} fired {fired:>5} of {armed:>5} times"));
        }
        print_line("paths beyond thresholds:");
        for threshold in Threshold::ALL {
            let percent = self.runs_with.paths.get(*threshold) * 100 / runs.max(1);
            let name = format!("{threshold:?}");
            print_line(format_args!("  {name:<35}   in {percent:>3} % of the runs"));
        }
        if self.stats.branches == BranchCounts::default() {
            return;
        }
        print_line("branches of boot and recovery:");
        for branch in Branch::ALL {
            let permille = self.runs_with.branches.get(*branch) * 1000 / runs.max(1);
            let remark = match branch.exemption() {
                Some(reason) => format!(": {reason}"),
                None if permille < 10 => ": untested".to_owned(),
                None => String::new(),
            };
            let name = format!("{branch:?}");
            let (percent, tenth) = (permille / 10, permille % 10);
            print_line(format_args!(
                "  {name:<33}   in {percent:>3}.{tenth} % of the runs{remark}"
            ));
        }
    }
}
