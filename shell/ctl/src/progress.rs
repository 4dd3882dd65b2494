//! Reports the progress of long operations: a bar on a terminal, periodic lines otherwise.

use std::fmt::Display;
use std::io::{IsTerminal as _, Write as _, stderr};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use indicatif::{HumanBytes, ProgressBar, ProgressDrawTarget, ProgressStyle};

/// Operations that finish within this time show no progress.
const INITIAL_DELAY: Duration = Duration::from_secs(2);
/// The time between two lines.
const LOG_INTERVAL: Duration = Duration::from_secs(10);

/// What is counted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unit {
    /// Bytes.
    Bytes,
    /// Keys.
    Keys,
}

/// The progress of one operation.
#[derive(Debug)]
pub struct Progress {
    label: &'static str,
    unit: Unit,
    bar: ProgressBar,
    on_terminal: bool,
    /// When the bar appears or the next line is printed.
    due: Mutex<Instant>,
}

impl Progress {
    /// Starts tracking. `label` names the operation, such as `reading`. `total` is 0 if unknown.
    ///
    /// # Panics
    /// Never: the templates are part of this file.
    pub fn new(label: &'static str, unit: Unit, total: u64) -> Self {
        let style = match unit {
            Unit::Bytes => "{prefix} {wide_bar} {bytes}/{total_bytes}, {eta} left",
            Unit::Keys => "{prefix} {wide_bar} {pos}/{len} keys, {eta} left",
        };
        let style = ProgressStyle::with_template(style).expect("the template is valid");
        let bar = ProgressBar::with_draw_target(Some(total), ProgressDrawTarget::hidden());
        let bar = bar.with_style(style).with_prefix(label);
        let due = Mutex::new(Instant::now() + INITIAL_DELAY);
        Self { label, unit, bar, on_terminal: stderr().is_terminal(), due }
    }

    /// Increases the total.
    pub fn inc_length(&self, delta: u64) {
        self.bar.inc_length(delta);
    }

    /// The number of units that are done.
    pub fn position(&self) -> u64 {
        self.bar.position()
    }

    /// Advances the position.
    pub fn inc(&self, delta: u64) {
        self.bar.inc(delta);
        let mut due = self.due.lock().unwrap_or_else(PoisonError::into_inner);
        let now = Instant::now();
        if now < *due {
            return;
        }
        *due = now + LOG_INTERVAL;
        if !self.on_terminal {
            let _ = writeln!(stderr(), "{self}");
        } else if self.bar.is_hidden() {
            self.bar.set_draw_target(ProgressDrawTarget::stderr());
        }
    }

    /// Removes the bar, after success or failure.
    pub fn finish_and_clear(&self) {
        self.bar.finish_and_clear();
    }
}

impl Display for Progress {
    /// Formats a progress line for non-terminal output.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let done = self.bar.position();
        let total = self.bar.length().unwrap_or_default();
        let is_known = total > done;
        write!(f, "{}: ", self.label)?;
        match self.unit {
            Unit::Bytes if is_known => write!(f, "{} of {}", HumanBytes(done), HumanBytes(total)),
            Unit::Bytes => write!(f, "{}", HumanBytes(done)),
            Unit::Keys if is_known => write!(f, "{done} of {total} keys"),
            Unit::Keys => write!(f, "{done} keys"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn log_line_shows_position_and_total() {
        let progress = Progress::new("importing", Unit::Keys, 10);
        progress.inc(4);
        assert_eq!(progress.to_string(), "importing: 4 of 10 keys");
        let progress = Progress::new("receiving", Unit::Bytes, 0);
        progress.inc_length(2048);
        progress.inc(2048);
        assert_eq!(progress.to_string(), "receiving: 2.00 KiB");
    }
}
