//! Serves the continuous backup from the core's feed, as the driver's routes do.

use std::collections::BTreeMap;

use bytes::Bytes;
use quorate_core::api::v2::read::admit;
use quorate_core::base::http::Call;
use quorate_core::base::id::ClientId;
use quorate_core::base::time::WallTime;
use quorate_core::interface::v3::{NodeRequest, NodeResponse};
use quorate_core::interface::{Input, Request, Response, View};
use quorate_core::state::cluster::record::MEMBERS_DIR;
use quorate_core::state::v2::store::{Command, Verb};
use quorate_core::tools::backup::continuous::{ChangeFeed, ChangesRequest, PollResponse};
use quorate_core::tools::backup::{self, BackupHeader, BackupWriter};

use super::http::request_head;
use super::{Event, MS, Process, World};
use crate::options::Options;
use crate::report::Violation;
use crate::workloads::backup::{BackupAction, BackupClient, BackupContext, Connection};

/// How long a member waits for a quorum, before it sends the changes that it has.
const CONFIRM_TIMEOUT: u64 = 2000 * MS;
/// How often a paused backup looks whether the clients have resumed.
const PAUSE_POLL: u64 = 100 * MS;

/// The follower, and the members' side of its requests.
#[derive(Debug, Default)]
pub(super) struct Backups {
    client: Option<BackupClient>,
    /// By host: the feed of its latest process.
    feeds: BTreeMap<usize, (Process, ChangeFeed)>,
    /// The calls that wait for a quorum.
    pending: BTreeMap<ClientId, PendingCall>,
}

#[derive(Debug)]
struct PendingCall {
    connection: Connection,
    process: Process,
    /// `None` for a base.
    changes: Option<ChangesRequest>,
    started: WallTime,
}

/// A scheduled event of the backup.
#[derive(Debug)]
pub(super) enum BackupEvent {
    /// A connection is idle.
    Next(Connection),
    /// A member stops waiting for a quorum.
    Timeout(ClientId),
    /// The follower gets the result of a call.
    Response(Connection, Box<PollResponse>),
}

impl Backups {
    pub(super) fn new(options: &Options, seed: u64) -> Self {
        Self { client: BackupClient::new(options, seed), ..Self::default() }
    }
}

impl World {
    pub(super) fn begin_backup(&mut self) {
        if self.backups.client.is_some() {
            self.schedule_backup(0, BackupEvent::Next(Connection::Changes));
            self.schedule_backup(0, BackupEvent::Next(Connection::Base));
        }
    }

    fn schedule_backup(&mut self, after: u64, event: BackupEvent) {
        self.queue.push(self.time + after, Event::Backup(event));
    }

    /// Adds the entries of a view to the feed of its process.
    pub(super) fn record_changes(&mut self, process: Process, view: &View) {
        let Some(limits) = self.options.feed_limits() else { return };
        let new = || (process, ChangeFeed::with_limits(limits));
        let feed = self.backups.feeds.entry(process.host).or_insert_with(new);
        if feed.0 != process {
            *feed = new();
        }
        feed.1.record(view, self.hosts[process.host].clock.now(self.time));
    }

    pub(super) fn dispatch_backup(&mut self, event: BackupEvent) {
        match event {
            // A base takes an entry, and the leader must first commit without any request.
            BackupEvent::Next(_) if self.clients_paused => self.schedule_backup(PAUSE_POLL, event),
            BackupEvent::Next(connection) => {
                match self.with_backup(|client, cx| client.next(connection, cx)) {
                    Some(BackupAction::Sleep(nanos)) => self.schedule_backup(nanos, event),
                    Some(BackupAction::Call(host, call)) => {
                        self.call_member(connection, host, &call);
                    }
                    Some(BackupAction::Stop) | None => {}
                }
            }
            BackupEvent::Timeout(id) => _ = self.serve_backup(id, None),
            BackupEvent::Response(connection, response) => {
                self.with_backup(|client, cx| client.finish(connection, *response, cx));
                self.schedule_backup(0, BackupEvent::Next(connection));
            }
        }
    }

    /// Returns `None` after a violation.
    fn with_backup<T>(
        &mut self,
        work: impl FnOnce(&mut BackupClient, &mut BackupContext<'_>) -> Result<T, Violation>,
    ) -> Option<T> {
        let (now, has_faults) = (self.time, self.healthy.is_none());
        let Self { backups, oracles, stats, recorder, .. } = self;
        let cx = &mut BackupContext { now, has_faults, oracles, stats, recorder };
        work(backups.client.as_mut()?, cx).map_err(|violation| self.check(Err(violation))).ok()
    }

    /// Lets a member confirm that its state is current.
    fn call_member(&mut self, connection: Connection, host: usize, call: &Call) {
        let view = self.hosts[host].view().filter(|view| admit(view));
        let (Some(process), Some(view)) = (self.process_on(host), view) else {
            return self.respond_to_backup(connection, None);
        };
        let changes = ChangesRequest::parse(&request_head(call));
        let request = match changes {
            Some(_) if view.has_v3 => Request::V3(Box::new(NodeRequest::Latest)),
            _ => Request::Keys(Command::new(Verb::Get, MEMBERS_DIR)),
        };
        let (id, started) = (self.next_request_id(), self.hosts[host].clock.now(self.time).wall);
        self.backups.pending.insert(id, PendingCall { connection, process, changes, started });
        self.schedule_backup(CONFIRM_TIMEOUT, BackupEvent::Timeout(id));
        self.deliver_input(process, Input::Client { id, request });
    }

    /// Responds to the call that waits for the request `id`, which has got this response of the
    /// node, or has timed out. Returns false if no call waits for it.
    pub(super) fn serve_backup(&mut self, id: ClientId, response: Option<&Response>) -> bool {
        let Some(call) = self.backups.pending.remove(&id) else { return false };
        let is_confirmed =
            matches!(response, Some(Response::V3(NodeResponse::Latest) | Response::Keys { .. }));
        let body = self.backup_body(&call, is_confirmed);
        self.respond_to_backup(call.connection, body);
        true
    }

    fn backup_body(&mut self, call: &PendingCall, is_confirmed: bool) -> Option<Bytes> {
        let host = &mut self.hosts[call.process.host];
        let now = host.clock.now(self.time);
        let running = host.process(call.process).filter(|running| running.paused.is_none())?;
        let view = running.view.as_deref().filter(|view| admit(view))?;
        if let Some(request) = call.changes {
            let (_, feed) = self.backups.feeds.get_mut(&call.process.host)?;
            let confirmed = is_confirmed.then_some(call.started);
            return Some(feed.read(request, view, confirmed, now.mono).encode());
        }
        if !is_confirmed {
            return None;
        }
        let header = BackupHeader::of(view, 0, self.rngs.clients.seed(), now.wall)?;
        let state = backup::state(view);
        let write = |_: &mut _| Vec::from_iter(BackupWriter::streaming(header, state)).concat();
        self.read_values(call.process.host, write).map(Bytes::from)
    }

    fn respond_to_backup(&mut self, connection: Connection, body: Option<Bytes>) {
        let failure = || PollResponse::Broken("the member is unavailable".to_owned());
        let response = Box::new(body.map_or_else(failure, PollResponse::Body));
        let delay = self.client_delay();
        self.schedule_backup(delay, BackupEvent::Response(connection, response));
    }
}
