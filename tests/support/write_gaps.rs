//! Measures how long the cluster accepts no writes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant};

use super::client::Client;
use super::wait::wait_for;

/// The timeout of a write. After that, the next member is tried.
const WRITE_TIMEOUT: Duration = Duration::from_millis(300);

/// The delay after each write.
const WRITE_INTERVAL: Duration = Duration::from_millis(5);

/// The default time until a follower campaigns.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(1);

/// Why no write was possible for a while.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum GapCause {
    /// A requested change of the cluster.
    Planned,
    /// A member was killed.
    Sigkill,
    /// A killed member was started again.
    Restart,
    /// A leader exited without a handover, as members of etcd 2.3 do.
    NoHandover,
}

impl GapCause {
    /// The longest time without writes that is allowed, in election timeouts.
    const fn max_timeouts(self) -> u32 {
        match self {
            Self::Planned | Self::Restart => 1,
            Self::Sigkill | Self::NoHandover => 3,
        }
    }

    const fn label(self) -> &'static str {
        match self {
            Self::Planned => "planned steps",
            Self::Sigkill => "after SIGKILL",
            Self::Restart => "after a restart",
            Self::NoHandover => "after a leader exited without a handover",
        }
    }
}

/// The gaps, by cause and kind of step. Other load on the machine may lengthen them, so they are
/// only printed unless the test opts in to checking them.
#[derive(Default)]
pub(crate) struct WriteGaps {
    steps: BTreeMap<(GapCause, &'static str), Vec<Duration>>,
}

impl WriteGaps {
    pub(crate) fn record(&mut self, cause: GapCause, step: &'static str, gap: Duration) {
        self.steps.entry((cause, step)).or_default().push(gap);
    }

    /// Prints the longest gap of each cause, and of each kind of step for that cause.
    pub(crate) fn print(&self) {
        let causes: BTreeSet<GapCause> = self.steps.keys().map(|(cause, _)| *cause).collect();
        for cause in causes {
            let steps = || self.steps.iter().filter(move |((other, _), _)| *other == cause);
            let all = steps().flat_map(|(_, gaps)| gaps);
            println!("longest gap, {}: {}", cause.label(), summary(all, cause));
            for ((_, step), gaps) in steps() {
                println!("  {step}: {}", summary(gaps, cause));
            }
        }
    }

    /// Checks that no gap is longer than its cause allows.
    ///
    /// # Panics
    /// If one is longer.
    pub(crate) fn assert_within_limits(&self) {
        for ((cause, step), gaps) in &self.steps {
            let limit = ELECTION_TIMEOUT * cause.max_timeouts();
            let longest = gaps.iter().max().expect("each recorded step has a gap");
            assert!(
                *longest <= limit,
                "{step}: no write for {longest:?}, and {limit:?} is allowed"
            );
        }
    }
}

/// The longest gap, and how many gaps are longer than their cause allows.
fn summary<'a>(gaps: impl IntoIterator<Item = &'a Duration>, cause: GapCause) -> String {
    let gaps: Vec<Duration> = gaps.into_iter().copied().collect();
    let longest = gaps.iter().max().copied().unwrap_or_default();
    let limit = ELECTION_TIMEOUT * cause.max_timeouts();
    format!(
        "{:.2} election timeouts ({} ms) in {} steps, {} above {}",
        longest.div_duration_f64(ELECTION_TIMEOUT),
        longest.as_millis(),
        gaps.len(),
        gaps.iter().filter(|gap| **gap > limit).count(),
        cause.max_timeouts(),
    )
}

/// A client that writes to any available member, and records when it last succeeded.
pub(crate) struct WriteProbe {
    stop: Arc<AtomicBool>,
    state: Arc<Mutex<ProbeState>>,
    thread: thread::JoinHandle<()>,
}

struct ProbeState {
    last: Instant,
    longest: Duration,
}

impl WriteProbe {
    pub(crate) fn start(urls: Vec<String>) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let state =
            Arc::new(Mutex::new(ProbeState { last: Instant::now(), longest: Duration::ZERO }));
        let stopped = Arc::clone(&stop);
        let shared = Arc::clone(&state);
        let thread = thread::spawn(move || {
            let client = Client::with_timeout(WRITE_TIMEOUT);
            let mut at = 0;
            while !stopped.load(Ordering::Relaxed) {
                let url = format!("{}/v2/keys/pulse", urls[at % urls.len()]);
                match client.put(&url, "value=1") {
                    Ok(response) if response.status < 500 => {
                        let mut state = shared.lock().expect("the lock is poisoned");
                        state.longest = state.longest.max(state.last.elapsed());
                        state.last = Instant::now();
                        drop(state);
                        thread::sleep(WRITE_INTERVAL);
                    }
                    _ => at += 1,
                }
            }
        });
        Self { stop, state, thread }
    }

    /// The longest gap since the last call. Waits for the end of a current gap, so that it counts
    /// for the step in which it began.
    pub(crate) fn take_longest_gap(&self) -> Duration {
        let called_at = Instant::now();
        wait_for("a write succeeds", || {
            let mut state = self.state.lock().expect("the lock is poisoned");
            (state.last > called_at).then(|| std::mem::take(&mut state.longest))
        })
    }

    pub(crate) fn stop(self) {
        self.stop.store(true, Ordering::Relaxed);
        self.thread.join().expect("the probe thread panicked");
    }
}
