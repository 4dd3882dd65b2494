//! Passes snapshots to and from etcd as the driver does: as the bodies of HTTP requests, with a
//! database after the message.

use std::collections::VecDeque;

use bytes::{Buf as _, Bytes};
use quorate_core::interface::{Input, LinkEvent, Request, Response};
use quorate_core::peer::etcd_transfer::OutgoingSnapshot;
use quorate_core::peer::etcd_transfer::TransferRequest;
use quorate_core::peer::message::{PeerFrame, decode_message, encode_message};
use quorate_core::peer::snapshot::SnapshotDecoder;
use quorate_core::raft::Message;
use quorate_core::state::cluster::identity::Introduction;

use crate::environment::etcd::{EtcdInput, Implementation};
use crate::report::record::{Actor, Traced};
use crate::rng::Traffic;
use crate::worlds::lockstep::host::Download;
use crate::worlds::lockstep::{MS, PeerAddr, Process, World};

/// The database that follows a snapshot message.
#[derive(Clone, Debug)]
pub(in crate::worlds::lockstep) struct Attachment {
    pub(super) database: Bytes,
    /// The ID under which a Quorate node streams the snapshot; `None` if etcd sends it.
    pub(in crate::worlds::lockstep) transfer: Option<u64>,
}

/// Splits the body of a snapshot request into the message and the database.
pub(super) fn open_body(mut body: Bytes) -> (Message, Bytes) {
    let len = body.get_u64() as usize;
    match decode_message(body.split_to(len)) {
        Ok(PeerFrame::Message(message)) => (message, body),
        other => panic!("a snapshot request begins with {other:?}"),
    }
}

impl World {
    /// Sends a snapshot to a member that runs etcd.
    pub(in crate::worlds::lockstep) fn send_etcd_snapshot(
        &mut self,
        process: Process,
        snapshot: OutgoingSnapshot,
    ) {
        let transfer = Some(snapshot.id());
        let body: Vec<Bytes> = snapshot.into_body().collect();
        let (message, database) = open_body(body.concat().into());
        self.send_database(process, message, Attachment { database, transfer });
    }

    pub(super) fn send_database(
        &mut self,
        from: Process,
        message: Message,
        attachment: Attachment,
    ) {
        let to = self.host_of(message.to);
        let receiver = to.and_then(|to| self.hosts[to].implementation());
        self.check_mixed(|oracles| oracles.on_send(from.host, &message, receiver));
        self.recorder.record(self.time, Actor::Node(from.host), || Traced::Send {
            to,
            message: Box::new(message.clone()),
        });
        self.send(from, message, Some(attachment));
    }

    /// Tells the sender of a database whether it has arrived.
    pub(in crate::worlds::lockstep) fn end_snapshot(
        &mut self,
        sender: Process,
        to: PeerAddr,
        transfer: Option<u64>,
        has_arrived: bool,
    ) {
        match (transfer, has_arrived) {
            (Some(id), _) => {
                let result = has_arrived.then_some(()).ok_or_else(|| "connection reset".to_owned());
                let sent = TransferRequest::Sent { id, result };
                self.submit_request(sender, Request::Transfer(Box::new(sent)));
            }
            (None, true) => self.link_event(sender, to, LinkEvent::SnapshotDelivered, MS),
            (None, false) => self.link_event(sender, to, LinkEvent::SnapshotFailed, MS),
        }
    }

    /// Passes a snapshot with a database to a process. A node responds once it has installed it.
    pub(in crate::worlds::lockstep) fn receive_database(
        &mut self,
        sender: Process,
        process: Process,
        message: Message,
        intro: Introduction,
        Attachment { database, transfer }: Attachment,
    ) {
        let to = PeerAddr { peer: message.to, host: process.host };
        if self.runs(process.host, Implementation::Etcd) {
            let reads = !self.hosts[process.host].is_paused();
            self.end_snapshot(sender, to, transfer, reads);
            if reads {
                self.deliver_to_etcd(process, EtcdInput::Peer { message, database });
            }
            return;
        }
        let encoded = encode_message(&message);
        let rng = &mut self.rngs.network.next(sender.host, process.host, Traffic::Chunk);
        let (start, rest) = database.split_at(rng.index(database.len() + 1));
        let mut decoder = SnapshotDecoder::new();
        decoder.push(&[&(encoded.len() as u64).to_be_bytes()[..], &encoded, start].concat());
        let Some((message, start)) = decoder.take_streamed(intro) else {
            decoder.push(rest);
            let message = decoder.finish().expect("the body is well-formed");
            self.end_snapshot(sender, to, transfer, true);
            return self.deliver_input(process, Input::Peer { message, said: intro });
        };
        let id = self.next_request_id().0;
        let mut steps = VecDeque::from([
            TransferRequest::Begin { id, message, intro },
            TransferRequest::Chunk { id, bytes: start },
        ]);
        let is_aborted = self.is_call_lost(rng);
        if is_aborted {
            steps.push_back(TransferRequest::Abort { id, cause: "connection reset".to_owned() });
        } else {
            steps.push_back(TransferRequest::Chunk { id, bytes: Bytes::copy_from_slice(rest) });
            steps.push_back(TransferRequest::End { id });
        }
        let download = Download { sender, receiver: to, transfer, steps, is_aborted };
        self.continue_download(process, download, Some(&Response::Transfer(Ok(()))));
    }

    /// Takes the next step of a download, unless the node has refused the last one, or has ended
    /// without a response.
    pub(in crate::worlds::lockstep) fn continue_download(
        &mut self,
        process: Process,
        mut download: Download,
        response: Option<&Response>,
    ) {
        let is_accepted = matches!(response, Some(Response::Transfer(Ok(()))));
        if let Some(step) = download.steps.pop_front().filter(|_| is_accepted) {
            let id = self.submit_request(process, Request::Transfer(Box::new(step)));
            if let Some(running) = self.hosts[process.host].process(process) {
                running.downloads.insert(id, download);
            }
        } else {
            let Download { sender, receiver, transfer, is_aborted, .. } = download;
            self.end_snapshot(sender, receiver, transfer, is_accepted && !is_aborted);
        }
    }
}
