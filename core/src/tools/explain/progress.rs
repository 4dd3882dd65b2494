//! Tells a start that waits from one that is only slow.
//!
//! A start that waits repeats its questions to peers and name servers. So the dry run continues while
//! the disk works, and while a question is asked for the first time. Only the time after that counts.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::sync::Arc;

use bytes::Bytes;

use crate::base::decision_event::DecisionEvent;
use crate::base::dns::DnsQuery;
use crate::base::http::call_error::CallErrorKind;
use crate::base::id::CallId;
use crate::base::note::Note;
use crate::base::time::{Duration, Instant};
use crate::interface::{Input, Output};

/// How long a start must only repeat its questions to count as waiting. That covers an election
/// among its peers, and the time in which a founder with `-auto-join` tries to start late.
pub(super) const SETTLE_TIME: Duration = Duration::from_secs(3);

/// How long a server must be silent to count as down. A start has shorter timeouts, but retries.
pub(super) const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Question {
    Call { url: String, body: Bytes },
    Addresses(Arc<str>),
    Services(Arc<str>),
}

/// The work and the questions of a dry run.
#[derive(Debug)]
pub(super) struct DryRunProgress {
    settle_time: Duration,
    last_progress: Instant,
    /// The number of reads, tasks and port checks in flight.
    local_work: usize,
    asked: BTreeSet<Question>,
    /// The questions whose first call has timed out. Their later calls get [`RESPONSE_TIMEOUT`].
    timed_out: BTreeSet<Question>,
    /// The calls that the verdict needs, each with its start.
    awaited: BTreeMap<CallId, (Question, Instant)>,
}

impl DryRunProgress {
    /// `slack` is [`Config::peer_slack`](crate::Config::peer_slack).
    pub(super) fn new(now: Instant, slack: Duration) -> Self {
        let (asked, timed_out, awaited) = Default::default();
        let settle_time = SETTLE_TIME + slack;
        Self { settle_time, last_progress: now, local_work: 0, asked, timed_out, awaited }
    }

    /// Records an output for the driver, and extends the timeout of a second attempt.
    pub(super) fn record_output(&mut self, now: Instant, output: &mut Output) {
        let (call, question) = match output {
            Output::Disk(_) | Output::Compute { .. } | Output::Listen { .. } => {
                self.local_work += 1;
                return;
            }
            Output::Note(Note::Decision(DecisionEvent::Start(_))) => return self.begin_stage(now),
            Output::Http { call, request } => {
                let question =
                    Question::Call { url: request.url.clone(), body: request.body.clone() };
                if self.timed_out.contains(&question) {
                    request.timeout = request.timeout.max(RESPONSE_TIMEOUT);
                }
                (*call, question)
            }
            Output::Dns { call, query: DnsQuery::Addresses(name) } => {
                (*call, Question::Addresses(name.clone()))
            }
            Output::Dns { call, query: DnsQuery::Services(name) } => {
                (*call, Question::Services(name.clone()))
            }
            _ => return,
        };
        if self.asked.insert(question.clone()) {
            self.awaited.insert(call, (question, now));
        }
    }

    pub(super) fn record_input(&mut self, now: Instant, input: &Input) {
        match input {
            Input::Disk(_) | Input::Computed { .. } | Input::Listening { .. } => {
                self.local_work = self.local_work.saturating_sub(1);
                self.begin_stage(now);
            }
            Input::Http { call, result: Err(error) } if error.kind == CallErrorKind::TimedOut => {
                if let Some((question, _)) = self.awaited.remove(call)
                    && self.timed_out.insert(question.clone())
                {
                    self.asked.remove(&question);
                    self.last_progress = now;
                }
            }
            Input::Http { call, .. } | Input::Dns { call, .. } => {
                self.last_progress = self.awaited.remove(call).map_or(self.last_progress, |_| now);
            }
            _ => {}
        }
    }

    /// A later stage of the start may need its own responses to the same questions.
    fn begin_stage(&mut self, now: Instant) {
        self.asked.clear();
        self.last_progress = now;
    }

    /// When the start counts as waiting, unless it makes progress. `None` while this machine works.
    pub(super) fn waiting_at(&self) -> Option<Instant> {
        // A watch at a discovery service has no response until another member registers.
        let calls = self.awaited.values().map(|(_, sent)| *sent + RESPONSE_TIMEOUT);
        let last = calls.fold(self.last_progress, Instant::max);
        (self.local_work == 0).then_some(last + self.settle_time)
    }
}
