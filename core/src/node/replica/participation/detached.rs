//! A member that has lost its data directory: it is *detached* until it is stopped.
//!
//! Its memory and its mapped files may be the last copy of the data. If it exited, a supervisor
//! would restart it on an empty directory. So it keeps its last view, from which the driver serves
//! backups. It writes nothing, and its peers see it as down. If only the log is gone, they can
//! [repair](crate::node::replica::disk::repair::restart) it.

use alloc::vec::Vec;

use crate::base::disk::{DiskErrorKind, OpResult};
use crate::base::error::Refusal;
use crate::base::failure::Remedy;
use crate::base::owner::Owner;
use crate::interface::v3::{NodeRequest, NodeResponse};
use crate::interface::{Effects, Exit, Input, Output, Request, RequestFailure, Response};
use crate::node::replica::Replica;
use crate::state::v2::store::Verb;

impl Replica {
    pub(crate) const fn is_detached(&self) -> bool {
        self.directory.is_lost() || self.deferred_exit.is_some()
    }

    /// Handles a listing of a directory check.
    pub(crate) fn handle_listing(&mut self, done: &OpResult, fx: &mut Effects<'_>) {
        self.repair.scrubber.observe_listing(done);
        let is_lost = self.directory.handle_listing(&mut self.cx, done, fx.ops);
        if is_lost && self.may_publish_view() {
            self.directory.mark_lost();
            self.deferred_exit = None;
            self.detach(fx);
        } else if is_lost {
            let dir = &self.cx.config.data_dir;
            let cause = alloc::format!("the data in {dir} was deleted or moved during the start");
            self.cx.exit =
                Some(Exit::Fault(Refusal::new(cause).hint(Remedy::ReplaceMember.text())));
        } else if self.directory.is_idle() && self.deferred_exit.is_some() {
            self.cx.exit = self.deferred_exit.take();
        }
    }

    /// Defers the exit for a missing file, until a check has shown that the directory still exists.
    pub(crate) fn defer_exit(&mut self, done: &OpResult, fx: &mut Effects<'_>) {
        let is_missing =
            matches!(&done.result, Err(error) if error.kind == DiskErrorKind::NotFound);
        if is_missing && self.cx.exit.is_some() {
            self.deferred_exit = self.cx.exit.take();
            self.directory.begin(self.cx.now, self.log.wal(), fx.ops);
        }
    }

    fn detach(&mut self, fx: &mut Effects<'_>) {
        self.enforce_fitness();
        let cx = &mut self.cx;
        fx.log_all(cx.raft.take_notes());
        self.clients.reject_all(cx, self.leases.take_clients());
        // A backup is taken from the last view, so that must have all committed entries.
        // But an entry that reads a damaged value would end the process, and with it the last copy.
        let is_intact = self.cx.damage.suspects.is_empty();
        while is_intact && self.cx.exit.is_none() && self.apply_batch(None, fx) {}
        // Followers campaign at once if their leader closes its connections, so that spares them
        // an election timeout.
        fx.out.push(Output::Peers(Vec::new()));
    }

    pub(crate) fn handle_detached(
        &mut self,
        input: Input,
        owner: Option<Owner>,
        fx: &mut Effects<'_>,
    ) {
        match input {
            Input::Wake => {
                self.repair.restart.advance(&self.cx, self.directory.is_lost(), fx);
                self.publish_view(fx);
                fx.out.append(&mut self.cx.replies);
                // An operator may have asked for a stop before the loss was noticed.
                if self.lifecycle.stop.is_stopping() {
                    self.handle_detached(Input::Stop, None, fx);
                }
            }
            Input::Client { id, request } => {
                let response = self.respond_detached(&request);
                // Later non-quorum reads must not report older indexes than this response.
                self.cx.view_dirty = true;
                self.cx.reply(id, response);
            }
            Input::Disk(done)
                if owner == Some(Owner::DirectoryCheck) && !self.directory.is_lost() =>
            {
                self.handle_listing(&done, fx);
            }
            Input::Disk(done) if owner == Some(Owner::RestartCheck) => {
                self.repair.restart.handle_listing(&self.cx, &done);
            }
            Input::Http { call, result } if owner == Some(Owner::RestartCheck) => {
                self.repair.restart.handle_response(call, &result, fx);
            }
            Input::Stream { peer, direction, is_open } => {
                self.cx.links.record(self.cx.now, peer, direction, is_open);
            }
            Input::UrlTried { url, works } => self.cx.record_url_attempt(&url, works),
            Input::Stop => self.cx.exit = Some(self.lifecycle.stop.exit()),
            _ => {}
        }
    }

    /// A backup begins with a linearizable read. No other member can change the state of the only
    /// member, so that one still serves such reads.
    fn respond_detached(&self, request: &Request) -> Response {
        let cx = &self.cx;
        let is_current = cx.ready && self.may_publish_view() && cx.other_members().next().is_none();
        match request {
            Request::Keys(command) if is_current && command.verb == Verb::Get => {
                let result = cx.state.store.as_image().read(&command.path, command.recursive);
                Response::Keys { result, stamp: cx.index_stamp() }
            }
            Request::V3(request) if is_current && **request == NodeRequest::Latest => {
                Response::V3(NodeResponse::Latest)
            }
            Request::Progress => Response::Progress(None),
            Request::Transfer(_) => {
                Response::Transfer(Err("this member has lost its data directory".into()))
            }
            _ => Response::Failed(RequestFailure::Stopping),
        }
    }
}
