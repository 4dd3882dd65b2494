//! Runs the clients during a routine, and judges their failures.

use std::collections::BTreeMap;
use std::sync::mpsc::{self, Receiver};
use std::time::Instant;

use tokio::runtime::{Builder, Runtime};
use tokio::task::JoinHandle;

use super::clients::{Application, Failure, SharedRevision};
use super::deployment::FOUNDERS;
use crate::support::go_client::GoClient;
use crate::support::wait::wait_until;

/// So many writes count as progress. Together, they visit every endpoint.
const PROGRESS_REVISIONS: i64 = 20;

pub(super) struct Workload {
    // Declared first, so the clients stop before the receiver of their failures is dropped.
    _runtime: Runtime,
    tasks: Vec<JoinHandle<()>>,
    progress: Vec<SharedRevision>,
    acknowledged: SharedRevision,
    failures: Receiver<Failure>,
    outages: Vec<Outage>,
}

/// A time in which some members may fail calls.
struct Outage {
    members: Vec<usize>,
    began: Instant,
    ended: Instant,
}

impl Workload {
    /// Starts a client of each kind at each founder, so that every stop interrupts streams.
    pub(super) fn start(endpoints: &[String]) -> Self {
        let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build();
        let runtime = runtime.expect("a runtime starts");
        let (sender, failures) = mpsc::channel();
        let acknowledged = SharedRevision::default();
        let (mut tasks, mut progress) = (Vec::new(), Vec::new());
        let mut application = |first| {
            let revision = SharedRevision::default();
            progress.push(revision.clone());
            Application {
                client: GoClient::new(endpoints, first),
                failures: sender.clone(),
                acknowledged: acknowledged.clone(),
                progress: revision,
            }
        };
        for member in FOUNDERS {
            tasks.extend([
                runtime.spawn(application(member).write()),
                runtime.spawn(application(member).read()),
                runtime.spawn(application(member).watch()),
                runtime.spawn(application(member).renew()),
            ]);
        }
        Self { _runtime: runtime, tasks, progress, acknowledged, failures, outages: Vec::new() }
    }

    /// Waits until every client has succeeded again, and the watchers have all events up to now.
    pub(super) fn await_progress(&self) {
        let goal = self.acknowledged.get() + PROGRESS_REVISIONS;
        wait_until("every client makes progress", || {
            assert!(!self.tasks.iter().any(JoinHandle::is_finished), "a client has panicked");
            self.progress.iter().all(|revision| revision.get() >= goal)
        });
    }

    /// Runs `steps`. Calls that overlap them may fail at these members.
    pub(super) fn excuse(&mut self, members: &[usize], steps: impl FnOnce()) {
        let began = Instant::now();
        steps();
        self.outages.push(Outage { members: members.into(), began, ended: Instant::now() });
    }

    /// Checks that all clients still work, and that none has failed without an excuse.
    pub(super) fn finish(self) {
        self.await_progress();
        let mut counts = BTreeMap::<String, usize>::new();
        for failure in self.failures.try_iter() {
            if !self.outages.iter().any(|outage| outage.excuses(&failure)) {
                *counts.entry(failure.description).or_default() += 1;
            }
        }
        assert!(counts.is_empty(), "calls have failed: {counts:#?}");
    }
}

impl Outage {
    fn excuses(&self, failure: &Failure) -> bool {
        let overlaps = failure.began <= self.ended && self.began <= failure.ended;
        overlaps && self.members.contains(&failure.member)
    }
}
