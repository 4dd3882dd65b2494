//! Carries Raft messages between the hosts of the `migration` world.

use bytes::Bytes;
use quorate_core::base::id::MemberId;
use quorate_core::interface::{Input, LinkEvent, Peer};
use quorate_core::raft::{Body, Message};
use quorate_core::state::cluster::Cluster;
use quorate_core::state::cluster::identity::Introduction;
use quorate_core::state::cluster::version::Version;

use super::driver::Arrival;
use super::host::{Implementation, Process, Server};
use super::world::{Event, MS, World};
use crate::etcd::EtcdInput;
use crate::plan::Crash;
use crate::record::{Actor, Traced};
use crate::rng::Traffic;

/// `X-Min-Cluster-Version` of etcd 3.5 and 3.6.
const MIN_CLUSTER_VERSION: Version = Version::new(3, 0, 0);

/// A connection to a peer.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Link {
    is_up: bool,
    /// When the last message arrives, if the link keeps the order.
    last_at: u64,
}

/// A message and its attachments.
#[derive(Clone, Debug)]
pub(super) struct Envelope {
    pub(super) message: Message,
    /// The database after a snapshot; otherwise empty.
    pub(super) database: Bytes,
    /// The ID under which a Quorate node streams this snapshot to etcd.
    pub(super) transfer: Option<u64>,
}

/// A message on its way.
#[derive(Clone, Debug)]
pub(super) struct Packet {
    from: Process,
    sent: u64,
    intro: Introduction,
    envelope: Envelope,
}

impl World {
    /// Applies a node's new list of peers.
    pub(super) fn set_peers(&mut self, process: Process, peers: &[Peer]) {
        let Some(running) = self.live(process) else { return };
        running.links.retain(|id, _| peers.iter().any(|peer| peer.id == *id));
        for peer in peers {
            running.links.entry(peer.id).or_default();
        }
    }

    /// Connects the Quorate nodes to their peers. The model of etcd needs no connections.
    pub(super) fn dial_peers(&mut self) {
        for host in 0..self.hosts.len() {
            let (Some(running), Some(own_id)) =
                (&self.hosts[host].running, self.hosts[host].view().and_then(|view| view.member))
            else {
                continue;
            };
            let down = running.links.iter().filter(|(_, link)| !link.is_up).map(|(peer, _)| *peer);
            for peer in down.collect::<Vec<_>>() {
                self.dial(self.process_on(host), own_id, peer);
            }
        }
    }

    fn dial(&mut self, process: Process, own_id: MemberId, peer: MemberId) {
        let Some(to) = self.reachable_host(process.host, peer) else { return };
        if self.network.is_cut(to, process.host) {
            return;
        }
        if self.knows_removed(to, own_id) {
            return self.report_link(process, peer, LinkEvent::SaysRemoved);
        }
        self.link(process, peer).into_iter().for_each(|link| link.is_up = true);
        self.report_link(process, peer, LinkEvent::Connected);
        let met = Input::Met { peer, said: self.introduction(to, own_id) };
        self.schedule_arrival(MS, process, Arrival::Node(met));
    }

    fn link(&mut self, process: Process, peer: MemberId) -> Option<&mut Link> {
        self.live(process)?.links.get_mut(&peer)
    }

    /// The host of a member, if the member accepts a connection from the host `from`.
    fn reachable_host(&self, from: usize, member: MemberId) -> Option<usize> {
        let to = self.host_of(member).filter(|to| !self.network.is_cut(from, *to))?;
        let has_id = self.hosts[to].view().is_none_or(|view| view.member == Some(member));
        (has_id && self.hosts[to].is_listening()).then_some(to)
    }

    /// The members according to the process on a host.
    fn cluster_at(&self, host: usize) -> Option<&Cluster> {
        match &self.hosts[host].running.as_ref()?.server {
            Server::Etcd(member) => Some(member.state().cluster()),
            Server::Quorate(server) => Some(&server.view.as_ref()?.cluster),
        }
    }

    fn knows_removed(&self, host: usize, member: MemberId) -> bool {
        self.cluster_at(host).is_some_and(|cluster| cluster.removed.contains(&member))
    }

    /// What the headers of a host's requests to `to` say about their sender.
    fn introduction(&self, host: usize, to: MemberId) -> Introduction {
        match self.hosts[host].view() {
            Some(view) => {
                Introduction { server: Some(view.personality.server), ..view.intro_for(to) }
            }
            None => {
                let server = Some(self.options.etcd_release().server());
                Introduction { server, ..Introduction::default() }
            }
        }
    }

    pub(super) fn report_link(&mut self, process: Process, peer: MemberId, event: LinkEvent) {
        self.schedule_arrival(MS, process, EtcdInput::Link { peer, event }.into());
    }

    /// Closes the connections to a host whose process has ended. Peers notice a kill at once.
    pub(super) fn close_links(&mut self, host: usize, by: Crash) {
        let Some(member) = self.hosts[host].member_id() else { return };
        for other in 0..self.hosts.len() {
            let process = self.process_on(other);
            let was_up = self.link(process, member).is_some_and(|it| std::mem::take(&mut it.is_up));
            if was_up && by == Crash::Kill && !self.network.is_cut(host, other) {
                self.report_link(process, member, LinkEvent::Closed);
            }
            if self.runs(other, Implementation::Etcd) {
                self.report_link(process, member, LinkEvent::SnapshotFailed);
            }
        }
    }

    pub(super) fn send(&mut self, from: Process, envelope: Envelope) {
        let message = &envelope.message;
        let to = self.host_of(message.to);
        let receiver = to.and_then(|to| self.hosts[to].implementation());
        let verdict = self.oracles.on_send(from.host, message, receiver);
        self.check(verdict);
        self.recorder.record(self.time, Actor::Node(from.host), || Traced::Send {
            to,
            message: Box::new(message.clone()),
        });
        // TCP duplicates nothing, and Raft could not detect a copy of these.
        let may_repeat = !matches!(message.body, Body::Propose { .. } | Body::Snapshot(_));
        let peer = message.to;
        let intro = self.introduction(from.host, peer);
        let packet = Box::new(Packet { from, sent: self.time, intro, envelope });
        let model = self.network.link;
        let rng = &mut self.rngs.network.next(from.host, to, Traffic::Message);
        if rng.hit_ppm(model.loss_ppm) {
            self.stats.lost += 1;
            return self.drop_packet(&packet);
        }
        let mut arrival = self.time + self.network.delay(rng).0;
        if let Some(link) = self.link(from, peer).filter(|_| model.in_order) {
            arrival = arrival.max(link.last_at + 1);
            link.last_at = arrival;
        }
        if may_repeat && rng.hit_ppm(model.duplicate_ppm) {
            self.stats.duplicated += 1;
            let (delay, _) = self.network.delay(rng);
            self.queue.push(arrival + delay, Event::Packet(packet.clone()));
        }
        self.queue.push(arrival, Event::Packet(packet));
    }

    fn drop_packet(&mut self, Packet { from, sent, envelope, .. }: &Packet) {
        let message = &envelope.message;
        if let Some(to) = self.host_of(message.to) {
            self.recorder.record(self.time, Actor::Node(from.host), || Traced::Lost {
                to,
                sent: *sent,
                message: Box::new(message.clone()),
            });
        }
        self.report_link(*from, message.to, LinkEvent::Unreachable);
        if matches!(message.body, Body::Snapshot(_)) {
            self.end_snapshot(*from, message.to, envelope.transfer, false);
        }
    }

    /// Delivers a message. It is lost if its link was cut in the meantime.
    pub(super) fn deliver(&mut self, packet: Packet) {
        let Packet { from, sent, intro, .. } = packet;
        let Message { from: sender, to: receiver, .. } = packet.envelope.message;
        let is_from_etcd = intro.incarnation.is_none();
        let accepts_version = |host: &usize| {
            let versions = self.hosts[*host].view().zip(intro.server.filter(|_| is_from_etcd));
            versions.is_none_or(|(view, it)| view.personality.accepts(it, MIN_CLUSTER_VERSION))
        };
        let Some(to) = self.reachable_host(from.host, receiver).filter(accepts_version) else {
            self.stats.unreachable += 1;
            self.link(from, receiver).into_iter().for_each(|link| link.is_up = false);
            return self.drop_packet(&packet);
        };
        if self.knows_removed(to, sender) {
            return self.report_link(from, receiver, LinkEvent::SaysRemoved);
        }
        self.stats.delivered += 1;
        let Envelope { message, database, transfer } = packet.envelope;
        self.recorder.record(self.time, Actor::Node(to), || Traced::Receive {
            from: from.host,
            sent,
            message: Box::new(message.clone()),
        });
        let process = self.process_on(to);
        // The sender may know newer members, and it waits for a response.
        if let Some(running) = self.live(process) {
            running.links.entry(sender).or_default();
        }
        // A Quorate node responds once it has installed the snapshot.
        if matches!(message.body, Body::Snapshot(_)) && self.runs(to, Implementation::Etcd) {
            self.end_snapshot(from, receiver, transfer, true);
        }
        self.arrive(process, Arrival::Common(EtcdInput::Peer { message, database }, intro));
    }
}
