//! A dry run of a start (`quorate explain`): reports what it would do, and changes nothing.
//!
//! A real [`Node`] boots, so the same code decides. Outputs that only read are passed to the
//! driver; all others are completed as if they had succeeded. Once the node has decided, its peers
//! are surveyed for their identity and version.
//!
//! ```text
//!   Input ──▶ Node ──▶ reads ───────────────────▶ Outputs
//!              ▲  └──▶ all else ──▶ decision         ▲
//!              └─ success ┘             └──▶ Survey ─┘──▶ Findings
//! ```
//!
//! The driver must not open a port for [`Output::Listen`], or take the lock for [`Op::Lock`]. It
//! only reports whether it could.
//!
//! Before an upgrade, the dry run works beside the running member, and predicts its next start. It
//! also lists the [rules](StricterRule) that may lock out clients which that member serves.

mod findings;
mod progress;
mod stricter;
mod survey;
#[cfg(test)]
mod tests;
mod text;

use alloc::collections::{BTreeMap, VecDeque};
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::api::peer::access::PeerAccess;
use crate::base::decision_event::DecisionEvent;
use crate::base::disk::{DiskErrorKind, Op, OpOutput, OpResult, Ticket};
use crate::base::dns::DnsQuery;
use crate::base::error::Refusal;
use crate::base::http::Call;
use crate::base::id::{CallId, LogOwner};
use crate::base::note::Note;
use crate::base::time::{Instant, Now};
use crate::base::timer::Timer;
use crate::base::url::Url;
use crate::config::Config;
use crate::interface::{Exit, Input, ListenError, Output, StopCause, View};
use crate::node::Node;
use crate::node::replica::AuthSetup;
use crate::node::succession::successor_config;
use crate::peer::headers::STREAM_PREFIX;
use crate::peer::members::OWN_URL_QUERY;
use crate::proto::call::GrpcCall;
use crate::state::cluster::Cluster;
use crate::storage::{disk_state, etcd_files};
use findings::{BootState, ObservedStart};
use progress::DryRunProgress;
use survey::DryRunSurvey;

pub use findings::{DnsLookup, Findings, PeerReport, StartDecision};
pub use stricter::StricterRule;

/// A dry run of a start. It is driven like a [`Node`], and halts once its findings are complete.
#[derive(Debug)]
pub struct Explainer {
    node: Node,
    findings: Findings,
    config: Config,
    access: PeerAccess,
    progress: DryRunProgress,
    listings: Listings,
    lookups: BTreeMap<CallId, DnsQuery>,
    view: Option<Arc<View>>,
    /// The member and the cluster that a takeover would write. The node cannot load them, because
    /// a dry run writes nothing.
    restored: Option<(LogOwner, Cluster)>,
    survey: Option<DryRunSurvey>,
    is_done: bool,
}

/// The listings of the data directory.
#[derive(Debug, Default)]
struct Listings {
    pending: BTreeMap<Ticket, Arc<str>>,
    found: etcd_files::Listings,
}

impl Explainer {
    /// Creates a dry run with this configuration. `seed` is used for retry jitter.
    pub fn new(config: Config, seed: [u8; 32], now: Now) -> Self {
        let mut findings = Findings::empty(config.name.clone(), config.data_dir.clone());
        findings.observed.migrates = config.role.migrates_from_etcd;
        findings.observed.has_endpoints = !config.endpoints.is_empty();
        Self {
            node: Node::new(config.clone(), seed, now),
            progress: DryRunProgress::new(now.mono, config.peer_slack()),
            access: PeerAccess::of(&config),
            config,
            findings,
            listings: Listings::default(),
            lookups: BTreeMap::new(),
            view: None,
            restored: None,
            survey: None,
            is_done: false,
        }
    }

    /// Explains a takeover as if the etcd that still runs on the directory had released its ports.
    /// The driver must read a consistent copy of its database, or report it as locked.
    pub const fn assume_etcd_stops(&mut self) {
        self.findings.observed.is_beside_etcd = self.findings.observed.migrates;
    }

    /// Explains the next start of the member that holds the lock of the directory.
    pub fn assume_member_stops(&mut self) {
        self.findings.is_running = true;
        self.findings.status_url = self.status_url();
    }

    /// Records whether the CA files of the two ports have a CA in common, once the driver has loaded them.
    pub const fn set_shared_ca(&mut self, is_shared: bool) {
        self.access = self.access.with_shared_ca(is_shared);
    }

    /// Whether the driver must report an address that is in use as free.
    pub const fn ignores_busy_ports(&self) -> bool {
        self.findings.observed.is_beside_etcd || self.findings.is_running
    }

    fn status_url(&self) -> Option<String> {
        self.config.advertise_client_urls.first().map(Url::without_userinfo)
    }

    /// The findings so far. They are complete after [`Output::Halt`].
    pub const fn findings(&self) -> &Findings {
        &self.findings
    }

    /// The URLs of the peers whose calls have timed out.
    pub fn silent_peers(&self) -> Vec<String> {
        self.survey.iter().flat_map(|survey| survey.silent.clone()).collect()
    }

    /// As [`Node::handle`].
    pub fn handle(&mut self, now: Now, mut input: Input, out: &mut Vec<Output>) {
        if self.is_done {
            return;
        }
        if let Some(survey) = &mut self.survey {
            survey.handle(input, &mut self.findings.peers);
        } else {
            self.observe(&input);
            self.disregard_lock(&mut input);
            self.progress.record_input(now.mono, &input);
            let before = out.len();
            self.step_node(now, input, out);
            for output in &mut out[before..] {
                self.progress.record_output(now.mono, output);
            }
            // The node decides only at the wake that follows its inputs.
            if !matches!(self.node.deadline(), Some((_, Timer::Flush)))
                && self.findings.decision.is_none()
                && self.waiting_at().is_some_and(|at| at <= now.mono)
            {
                self.findings.conclude(BootState::Waiting);
                if let Some(wait) = self.node.boot_wait() {
                    self.findings.record_wait(wait);
                }
            }
            if self.findings.decision.is_some() {
                self.judge_data();
                self.survey = Some(self.start_survey(now.mono, out));
            }
        }
        if let Some(survey) = &self.survey
            && survey.is_done(now.mono)
        {
            if survey.is_removed() {
                self.findings.mark_removed();
            }
            if let Some(cause) = &survey.refused_release
                && self.findings.refusal.is_empty()
            {
                let hint =
                    "beside that member, the process would start, but take no part in the cluster";
                self.findings.refuse(Refusal::new(cause).hint(hint));
            }
            self.is_done = true;
            out.push(Output::Halt(Exit::Stopped(StopCause::Requested)));
        }
    }

    /// As [`Node::deadline`].
    pub fn deadline(&self) -> Option<(Instant, Timer)> {
        match &self.survey {
            _ if self.is_done => None,
            Some(survey) => Some((survey.deadline(), Timer::Boot)),
            None => {
                let timeout = self.waiting_at().map(|at| (at, Timer::Boot));
                self.node.deadline().into_iter().chain(timeout).min_by_key(|(at, _)| *at)
            }
        }
    }

    /// When the decision becomes "wait". A takeover asks its peers only once, so it never waits.
    fn waiting_at(&self) -> Option<Instant> {
        if self.findings.observed.has_etcd_data || self.node.is_wait_bounded() {
            return None;
        }
        self.progress.waiting_at()
    }

    /// Handles a lock of the process that will have stopped before the start.
    fn disregard_lock(&mut self, input: &mut Input) {
        let Input::Disk(OpResult { result, .. }) = input else { return };
        if !result.as_ref().is_err_and(|error| error.kind == DiskErrorKind::Locked) {
            return;
        }
        if self.findings.is_running {
            *result = Ok(OpOutput::Nothing);
        } else if self.findings.observed.is_beside_etcd {
            self.findings.mark_takeover(
                "its settings are valid, and its data directory is etcd's. The data is too large \
                 or too busy to be checked while etcd runs: use quorate migrate check"
                    .into(),
            );
        }
    }

    /// Adds the findings that depend on the data, once the node has decided.
    fn judge_data(&mut self) {
        let Self { findings, config, access, node, .. } = self;
        let observed = findings.observed;
        if findings.is_running && observed.has_unusable_file {
            findings.mark_data_unknown();
        }
        let state = node.state_at_log_end().filter(|_| !observed.has_unusable_file);
        let password = config.host.root_password.as_ref();
        if let Some(refusal) =
            password.zip(state.as_ref()).and_then(|(it, state)| AuthSetup::predict(it, state))
        {
            findings.refuse(refusal);
            findings.reason = "auth is off as of the last entry in this member's log".into();
        }
        let ObservedStart { earlier_role: role, member, .. } = observed;
        findings.stricter = stricter::rules(config, *access, role, member, state.as_ref());
    }

    /// Passes an input to the node, followed by the faked results of the outputs that it causes.
    fn step_node(&mut self, now: Now, input: Input, out: &mut Vec<Output>) {
        let mut inputs = VecDeque::from([input]);
        while let Some(input) = inputs.pop_front() {
            let mut outputs = Vec::new();
            self.node.handle(now, input, &mut outputs);
            inputs.extend(outputs.into_iter().filter_map(|output| self.intercept(output, out)));
            let has_started = self.node.has_started() && self.findings.is_conclusive();
            if has_started && self.findings.decision.is_none() {
                self.findings.conclude(BootState::Started);
                // The wake makes the node publish its member list.
                inputs.push_back(Input::Wake);
            }
        }
    }

    /// Forwards an output that only reads. For any other, returns its faked result, if any.
    fn intercept(&mut self, output: Output, out: &mut Vec<Output>) -> Option<Input> {
        if self.findings.decision.is_some() && !matches!(output, Output::Publish(_)) {
            return None;
        }
        match output {
            Output::Disk(op) => return self.intercept_op(op, out),
            Output::Http { ref request, .. } if is_write(request) => {
                self.findings.conclude(BootState::Writing);
            }
            // An empty founder remembers a dial, and then forms no cluster. No decision needs the response.
            Output::Http { ref request, .. } if request.url.contains(STREAM_PREFIX) => {}
            // The running member would respond there, and so look like the original of a clone.
            Output::Http { call, ref request }
                if self.findings.is_running && request.url.ends_with(OWN_URL_QUERY) =>
            {
                return Some(Input::Http { call, result: Err("the member has stopped".into()) });
            }
            Output::Note(Note::Decision(event)) => {
                let observed = &mut self.findings.observed;
                match event {
                    DecisionEvent::Start(decision) => observed.decision = Some(decision),
                    DecisionEvent::SkipConfirmations => observed.asks_no_peer = true,
                    _ => {}
                }
                out.push(output);
            }
            Output::Dns { call, ref query } => {
                self.lookups.insert(call, query.clone());
                out.push(output);
            }
            Output::Http { .. } | Output::Compute { .. } | Output::Listen { .. } => {
                out.push(output);
            }
            Output::Publish(view) => {
                // The log needs the view for member names.
                out.push(Output::Publish(Arc::clone(&view)));
                self.view = Some(view);
            }
            Output::Note(Note::Restart(_)) => {}
            Output::Note(note) => {
                self.findings.observe_note(&note);
                if let Note::TakingOver { member, cluster, members, .. } = &note {
                    let owner = LogOwner { member: *member, cluster: *cluster };
                    self.restored = Some((owner, members.iter().cloned().collect()));
                }
                out.push(Output::Note(note));
            }
            Output::Halt(ref exit @ Exit::Refused(ref refusal, _))
                if successor_config(&self.config, exit, [0; 32]).is_some() =>
            {
                self.findings.mark_damaged(refusal);
            }
            Output::Halt(Exit::Refused(refusal, cause)) => {
                self.findings.observed.has_unusable_file |= cause.needs_replacement;
                self.findings.refuse(refusal);
            }
            Output::Halt(Exit::Fault(refusal)) => self.findings.refuse(refusal),
            Output::Halt(Exit::Stopped(cause)) => {
                self.findings.refuse(Refusal::new(cause.log_lines().join("; ")));
            }
            Output::Route(_) => self.findings.mark_proxy(),
            Output::Send(_) | Output::Reply { .. } | Output::Peers(_) => {}
        }
        None
    }

    fn intercept_op(&mut self, op: Op, out: &mut Vec<Output>) -> Option<Input> {
        let ticket = match op {
            Op::List { ref path, ticket } => {
                self.listings.pending.insert(ticket, path.clone());
                out.push(Output::Disk(op));
                return None;
            }
            Op::Read { .. } | Op::Lock { .. } => {
                out.push(Output::Disk(op));
                return None;
            }
            Op::Preallocate { ticket, .. }
            | Op::Sync { ticket, .. }
            | Op::SyncDir { ticket, .. } => ticket,
            Op::MakeDir { .. }
            | Op::Create { .. }
            | Op::Open { .. }
            | Op::Write { .. }
            | Op::Truncate { .. }
            | Op::Close { .. }
            | Op::Rename { .. }
            | Op::Remove { .. } => return None,
        };
        Some(Input::Disk(OpResult { ticket, result: Ok(OpOutput::Nothing) }))
    }

    /// Records the directory listings, DNS results and unavailable ports that the driver returns.
    fn observe(&mut self, input: &Input) {
        match input {
            Input::Disk(OpResult { ticket, result }) => {
                let Some(path) = self.listings.pending.remove(ticket) else { return };
                let found = &mut self.listings.found;
                match result {
                    Ok(OpOutput::Entries(entries)) => found.insert(path, entries.clone()),
                    _ if ["", disk_state::WAL].contains(&&*path) => return,
                    // A foreign file may have the name of one of etcd's directories.
                    _ => found.insert(path, Vec::new()),
                };
                if found.contains_key("") && found.contains_key(disk_state::WAL) {
                    self.findings.set_disk_state(&disk_state::classify_listings(found).0);
                }
            }
            Input::Listening { result: Err(ListenError::Address(_)) }
                if !self.ignores_busy_ports() =>
            {
                self.findings.status_url = self.status_url();
            }
            Input::Dns { call, answer } => {
                if let Some(query) = self.lookups.remove(call) {
                    self.findings.record_lookup(&query, answer);
                }
            }
            _ => {}
        }
    }

    fn start_survey(&mut self, now: Instant, out: &mut Vec<Output>) -> DryRunSurvey {
        // A restarted member publishes its IDs only after it has read more files.
        let view = self.view.as_ref();
        let published = view
            .and_then(|view| Some(LogOwner { member: view.member?, cluster: view.cluster_id? }));
        let owner = self.node.local_ids().or(published);
        let restored = self.restored.as_ref();
        let owner = restored.map(|(owner, _)| *owner).or(owner);
        if let Some(LogOwner { member, cluster }) = owner {
            self.findings.set_identity(member, cluster);
        }
        let known = self.node.inspect().map(|inspection| inspection.cluster);
        let known = restored.map(|(_, cluster)| cluster).or(known);
        let cluster = known.or_else(|| view.map(|view| &*view.cluster));
        let local = owner.map(|owner| owner.member);
        let others = cluster.into_iter().flat_map(Cluster::iter);
        let others = others.filter(|member| Some(member.id) != local);
        let timeout = match self.findings.decision {
            Some(StartDecision::Wait) => survey::TIMEOUT_AFTER_WAIT,
            _ => progress::RESPONSE_TIMEOUT,
        };
        let (survey, peers) = DryRunSurvey::begin(others, owner, now, timeout, out);
        self.findings.peers = peers;
        survey
    }
}

/// Whether a call would change the data of its server. Every gRPC call is a POST.
fn is_write(call: &Call) -> bool {
    GrpcCall::from_call(call).map_or_else(|| !call.method.is_safe(), |call| call.is_write())
}
