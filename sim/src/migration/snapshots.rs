//! Passes snapshots to and from Quorate nodes as the driver does: as the bodies of HTTP requests.

use std::collections::VecDeque;

use bytes::{Buf as _, Bytes};
use quorate_core::base::id::MemberId;
use quorate_core::interface::{Input, LinkEvent, Request, Response, View};
use quorate_core::peer::etcd_transfer::TransferRequest;
use quorate_core::peer::message::{PeerFrame, decode_message, encode_message};
use quorate_core::peer::snapshot::{SnapshotDecoder, encode_snapshot_body};
use quorate_core::raft::{Body, Message};
use quorate_core::state::cluster::identity::Introduction;

use super::driver::Pending;
use super::host::Implementation::Quorate;
use super::host::Process;
use super::transport::Envelope;
use super::world::World;
use crate::rng::Traffic;

/// A snapshot that is being streamed to a node.
pub(super) struct Download {
    sender: Process,
    receiver: MemberId,
    /// The requests that the node has not got yet.
    steps: VecDeque<TransferRequest>,
    is_aborted: bool,
}

/// Splits the body of a snapshot request into the message and the database.
fn open_body(mut body: Bytes, transfer: Option<u64>) -> Envelope {
    let len = body.get_u64() as usize;
    match decode_message(body.split_to(len)) {
        Ok(PeerFrame::Message(message)) => Envelope { message, database: body, transfer },
        other => panic!("a snapshot request begins with {other:?}"),
    }
}

impl World {
    pub(super) fn send_from_node(&mut self, process: Process, message: Message) {
        let envelope = match message.body {
            Body::Snapshot(_) => open_body(encode_snapshot_body(&message), None),
            _ => Envelope { message, database: Bytes::new(), transfer: None },
        };
        self.send(process, envelope);
    }

    /// Sends the snapshots for etcd that a published view orders.
    pub(super) fn send_etcd_snapshots(&mut self, process: Process, view: &View) {
        for snapshot in view.etcd_snapshots() {
            let id = snapshot.id();
            let body: Vec<Bytes> = snapshot.into_body().collect();
            self.send(process, open_body(body.concat().into(), Some(id)));
        }
    }

    /// Tells the sender of a snapshot whether it has arrived.
    pub(super) fn end_snapshot(
        &mut self,
        sender: Process,
        receiver: MemberId,
        transfer: Option<u64>,
        has_arrived: bool,
    ) {
        match (transfer, has_arrived) {
            (Some(id), _) => {
                let result = has_arrived.then_some(()).ok_or_else(|| "connection reset".to_owned());
                let request = Request::Transfer(Box::new(TransferRequest::Sent { id, result }));
                self.ask_node(sender, request, Pending::Background);
            }
            (None, true) => self.report_link(sender, receiver, LinkEvent::SnapshotDelivered),
            (None, false) => self.report_link(sender, receiver, LinkEvent::SnapshotFailed),
        }
    }

    /// Fails the request of a snapshot between two Quorate nodes, because the paused process on
    /// `host` has ended without reading it. With etcd at either end, the request has ended already.
    pub(super) fn fail_unread_snapshot(&mut self, host: usize, message: &Message) {
        if matches!(message.body, Body::Snapshot(_))
            && self.runs(host, Quorate)
            && let Some(sender) = self.host_of(message.from).filter(|it| self.runs(*it, Quorate))
        {
            self.end_snapshot(self.process_on(sender), message.to, None, false);
        }
    }

    /// Passes a peer's message to a node.
    pub(super) fn receive_in_node(
        &mut self,
        process: Process,
        message: Message,
        database: &[u8],
        intro: Introduction,
    ) {
        if !matches!(message.body, Body::Snapshot(_)) {
            return self.handle_in_node(process, Input::Peer { message, said: intro });
        }
        let Some(sender) = self.host_of(message.from).map(|host| self.process_on(host)) else {
            return;
        };
        let receiver = message.to;
        let encoded = encode_message(&message);
        let rng = &mut self.rngs.network.next(sender.host, process.host, Traffic::Chunk);
        let (start, rest) = database.split_at(rng.index(database.len() + 1));
        let mut decoder = SnapshotDecoder::new();
        decoder.push(&[&(encoded.len() as u64).to_be_bytes()[..], &encoded, start].concat());
        let Some((message, start)) = decoder.take_streamed(intro) else {
            decoder.push(rest);
            let message = decoder.finish().expect("the body is well-formed");
            self.end_snapshot(sender, receiver, None, true);
            return self.handle_in_node(process, Input::Peer { message, said: intro });
        };
        let id = self.next_request_id().0;
        let mut steps = VecDeque::from([
            TransferRequest::Begin { id, message, intro },
            TransferRequest::Chunk { id, bytes: start },
        ]);
        let is_aborted = self.has_faults() && rng.hit_ppm(self.options.http_fail_ppm);
        if is_aborted {
            steps.push_back(TransferRequest::Abort { id, cause: "connection reset".to_owned() });
        } else {
            steps.push_back(TransferRequest::Chunk { id, bytes: Bytes::copy_from_slice(rest) });
            steps.push_back(TransferRequest::End { id });
        }
        let download = Download { sender, receiver, steps, is_aborted };
        self.continue_download(process, download, &Response::Transfer(Ok(())));
    }

    /// Takes the next step of a download, unless the node has refused the last one.
    pub(super) fn continue_download(
        &mut self,
        process: Process,
        mut download: Download,
        response: &Response,
    ) {
        let is_accepted = matches!(response, Response::Transfer(Ok(())));
        match download.steps.pop_front().filter(|_| is_accepted) {
            Some(step) => {
                self.ask_node(
                    process,
                    Request::Transfer(Box::new(step)),
                    Pending::Download(download),
                );
            }
            None => {
                let has_arrived = is_accepted && !download.is_aborted;
                self.end_snapshot(download.sender, download.receiver, None, has_arrived);
            }
        }
    }
}
