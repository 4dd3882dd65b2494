//! Reports a node's readiness to the application, and to a service manager such as systemd.

use quorate_core::api::not_serving::not_serving_cause;
use quorate_core::api::readiness::{LastReport, has_started};
use quorate_core::base::note::{Note, Readiness};
use quorate_core::base::phase::Phase;
use quorate_core::interface::View;

use crate::channels::published::PublishedView;
use crate::log;

/// A callback that gets the node's readiness and a status text whenever a note (a log event)
/// reports them. It runs in the driver loop, so it must not block.
pub type ReadinessListener = Box<dyn Fn(Readiness, &str) + Send + Sync>;

/// The status text of a member that is ready.
pub(crate) const SERVING_STATUS: &str = "serving clients";

/// A callback that gets each new [`ServiceStatus`]. It runs in the driver loop, so it must not block.
pub type ServiceListener = Box<dyn Fn(ServiceStatus) + Send + Sync>;

/// What a service manager shows about a process.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServiceStatus {
    /// Whether the start is complete, so that a rollout may continue.
    pub has_started: bool,
    /// What the process waits for, or that it serves clients.
    pub text: String,
}

#[derive(Default)]
pub(crate) struct ReadinessReporter {
    pub(crate) application: Option<ReadinessListener>,
    pub(crate) manager: Option<ServiceListener>,
    /// The last note that has reported a readiness, and its text.
    last_note: Option<(Readiness, String)>,
    /// The phase, and whether there was a leader and a current state, at the last report.
    reported: Option<(Phase, bool, bool)>,
}

impl ReadinessReporter {
    pub(crate) fn record_note(&mut self, note: &Note) {
        if let Some(readiness) = note.readiness() {
            let text = log::describe_wait(note).unwrap_or_else(|| SERVING_STATUS.to_owned());
            self.record(readiness, text);
        }
    }

    fn record(&mut self, readiness: Readiness, text: String) {
        if let Some(listener) = &self.application {
            listener(readiness, &text);
        }
        (self.last_note, self.reported) = (Some((readiness, text)), None);
    }

    /// Tells the service manager of a new note or phase. A note may precede its view, so this follows
    /// all outputs of an iteration.
    pub(crate) fn report(&mut self, published: &PublishedView) {
        let Some(manager) = &self.manager else { return };
        let state = |view: &View| Some((view.phase(), view.leader.is_some(), view.ready));
        let Some(view) = published.view_if(|view| state(view) != self.reported) else { return };
        self.reported = state(&view);
        let report = match self.last_note {
            None => LastReport::None,
            Some(_) if published.routes().is_some() => LastReport::Proxy,
            Some(_) => LastReport::Member,
        };
        let text = match (&self.last_note, view.phase()) {
            (Some((_, text)), _) if report == LastReport::Proxy => text.clone(),
            (_, Phase::Draining { .. }) => not_serving_cause(&view),
            // The log names each missing peer, with the cause.
            (Some((Readiness::Waits, text)), _) if view.leader.is_none() => text.clone(),
            (_, Phase::Serving) if view.ready => SERVING_STATUS.to_owned(),
            _ => not_serving_cause(&view),
        };
        manager(ServiceStatus { has_started: has_started(&view, report), text });
    }
}
