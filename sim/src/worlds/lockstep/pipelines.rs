//! A client that pipelines a put and a deletion of one key, and the `pipelines` oracle.
//!
//! A leader keeps the order of these writes, even while it holds puts back for a checkpoint. Otherwise the
//! key would appear after its deletion had succeeded.

use quorate_core::base::id::ClientId;
use quorate_core::interface::v3::{NodeRequest, NodeResponse, WriteRequest};
use quorate_core::interface::{Input, Request, Response};
use quorate_core::proto::kv::{DeleteRangeRequest, PutRequest};
use quorate_core::proto::log::Proposal;

use super::{Event, MS, Process, World};
use crate::report::Violation;

const KEY: &str = "pipeline";
const INTERVAL: u64 = 400 * MS;

/// A put and a deletion that were sent to the leader of `term`.
#[derive(Debug)]
pub(super) struct Pipeline {
    process: Process,
    term: u64,
    ids: [ClientId; 2],
    /// The revisions in the responses.
    revisions: [Option<i64>; 2],
}

impl World {
    pub(super) fn schedule_pipeline(&mut self) {
        if self.options.has_pipelines() && self.healthy.is_none() {
            self.queue.push(self.time + INTERVAL, Event::SendPipeline);
        }
    }

    pub(super) fn send_pipeline(&mut self) {
        self.schedule_pipeline();
        let leader = (0..self.hosts.len()).find_map(|host| {
            let term = self.led_term(host).filter(|_| !self.hosts[host].is_paused())?;
            self.hosts[host].view().filter(|view| view.has_v3)?;
            Some((self.process_on(host)?, term))
        });
        let Some((process, term)) = leader.filter(|_| self.healthy.is_none()) else { return };
        let writes = [
            Proposal::Put(PutRequest { key: KEY.into(), ..PutRequest::default() }),
            Proposal::DeleteRange(DeleteRangeRequest { key: KEY.into(), ..Default::default() }),
        ];
        let ids = [self.next_request_id(), self.next_request_id()];
        self.pipelines.push(Pipeline { process, term, ids, revisions: [None; 2] });
        for (id, proposal) in ids.into_iter().zip(writes) {
            let write = WriteRequest { proposal, user: String::new(), auth_revision: 0 };
            let request = Request::V3(Box::new(NodeRequest::Write(write)));
            self.deliver_input(process, Input::Client { id, request });
        }
    }

    /// Checks any response of a process.
    pub(super) fn check_pipeline(&mut self, process: Process, id: ClientId, response: &Response) {
        let &Response::V3(NodeResponse::Written { revision, .. }) = response else { return };
        let led_term = self.led_term(process.host);
        let is_current = |it: &&mut Pipeline| it.process == process && Some(it.term) == led_term;
        let mut pipelines = self.pipelines.iter_mut().rev().filter(is_current);
        let Some(pipeline) = pipelines.find(|it| it.ids.contains(&id)) else { return };
        pipeline.revisions[usize::from(id == pipeline.ids[1])] = Some(revision);
        let [Some(put), Some(deletion)] = pipeline.revisions else { return };
        self.stats.pipelines += 1;
        if deletion < put {
            let detail = format!("a deletion at revision {deletion} has passed the put at {put}");
            self.check(Err(Violation::safety("pipelines", process.host, detail)));
        }
    }

    fn led_term(&self, host: usize) -> Option<u64> {
        self.hosts[host].running.as_ref()?.leader_term
    }
}
