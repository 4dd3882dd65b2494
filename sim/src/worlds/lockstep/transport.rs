//! The peer transport of the `lockstep` world: message delivery, loss and link events.
//!
//! Peers use streams. A broken stream loses the messages in flight, but never duplicates one.
//! Duplication is simulated anyway, because Raft allows it and a driver may retry. Proposals and
//! snapshots are not duplicated: Raft would apply both copies of a proposal, and the delivery of a
//! snapshot is confirmed.

use quorate_core::api::peer::refusal::{refusal_event, refusal_inputs};
use quorate_core::api::peer::secret;
use quorate_core::base::http::{Method, RequestHead};
use quorate_core::base::id::MemberId;
use quorate_core::base::peer_secret::PeerSecret;
use quorate_core::base::url::Url;
use quorate_core::interface::{Input, LinkEvent, Peer};
use quorate_core::peer::headers::StreamKind;
use quorate_core::peer::message::{PeerFrame, decode_message, encode_message};
use quorate_core::raft::{Body, Message};
use quorate_core::state::cluster::identity::Introduction;
use quorate_core::state::cluster::version::Version;

use super::host::Link;
use super::mixed::Attachment;
use super::peer_secret::head_with;
use super::{Event, MS, Packet, PeerAddr, Process, World};
use crate::environment::etcd::Implementation;
use crate::environment::machine::Machine as _;
use crate::environment::members::{
    has_host_name, host_address, host_number, peer_url, peer_url_at,
};
use crate::report::Violation;
use crate::report::record::{Actor, Traced};
use crate::rng::{MessageRng, Traffic};

/// One in this many messages passes through the wire encoding.
const RECODE_ONE_IN: u64 = 4;

/// The maximum delay until the sender of a lost snapshot learns of the loss.
const MAX_FAILURE_DELAY: u64 = 10_000 * MS;

/// The delay before a member reconnects after its connection was closed.
const REDIAL_DELAY: u64 = 100 * MS;
/// The delay before a member reconnects after a peer reported that it was removed.
const REMOVED_REDIAL_DELAY: u64 = 10_000 * MS;

/// `X-Min-Cluster-Version` of etcd 3.5 and 3.6.
const ETCD_MIN_CLUSTER_VERSION: Version = Version::new(3, 0, 0);

/// Encodes and decodes a message, as the wire does.
fn recode(message: &Message) -> Message {
    match decode_message(encode_message(message)) {
        Ok(PeerFrame::Message(decoded)) => decoded,
        other => panic!("the wire format turns {message:?} into {other:?}"),
    }
}

impl World {
    /// Applies the node's new list of peers.
    pub(super) fn set_peers(&mut self, process: Process, peers: &[Peer]) {
        let host_count = self.hosts.len();
        let time = self.time;
        let Some(running) = self.hosts[process.host].process(process) else { return };
        let old = std::mem::take(&mut running.peers);
        for peer in peers {
            let host = peer.urls.iter().find_map(|url| host_number(url.host(), host_count));
            let existing = old.iter().find(|link| link.peer == peer.id && link.host == host);
            let by_name = peer.urls.iter().any(has_host_name);
            let new = Link { peer: peer.id, host, by_name, up: false, last_at: 0, echo: None };
            running.peers.push(Link { by_name, ..existing.copied().unwrap_or(new) });
            if let Some(host) = host
                && existing.is_none()
            {
                let to = PeerAddr { peer: peer.id, host };
                self.queue.push(time + MS, Event::Connect { process, to });
            }
        }
        // A member that reconnects loses its streams, even if the next update finds them open again.
        if peers.is_empty() {
            for (peer, direction) in std::mem::take(&mut running.streams) {
                let input = Box::new(Input::Stream { peer, direction, is_open: false });
                self.queue.push(time + MS, Event::Input(process, input));
            }
        }
        let is_peer = |link: &Link| peers.iter().any(|peer| peer.id == link.peer);
        for host in old.iter().filter(|link| !is_peer(link)).filter_map(|link| link.host) {
            self.disconnect(process, host);
        }
    }

    /// Closes the connection of a host that is no longer a peer, so that the host reconnects. In
    /// the safety phase, the host must instead notice that its messages fail, which is harder.
    fn disconnect(&mut self, process: Process, host: usize) {
        let Some(own_id) = self.host_states[process.host].member else { return };
        let Some(other) = self.process_on(host) else { return };
        let to = PeerAddr { peer: own_id, host: process.host };
        let link = self.hosts[host].process(other).and_then(|running| running.link(to));
        if self.healthy.is_some()
            && let Some(link) = link
        {
            link.up = false;
            self.queue.push(self.time + REDIAL_DELAY, Event::Connect { process: other, to });
        }
    }

    /// Connects to a peer, and retries until that succeeds.
    pub(super) fn connect(&mut self, process: Process, to: PeerAddr) {
        let reachable = self.is_reachable(process.host, to.host);
        let Some(running) = self.hosts[process.host].process(process) else { return };
        if running.link(to).is_none_or(|link| link.up) {
            return;
        }
        // A process holds a request for a stream until it has its ID, and only then checks the sender.
        let is_loading = self.hosts[to.host].view().is_none_or(|view| view.member.is_none())
            && !self.runs(to.host, Implementation::Etcd);
        if reachable && is_loading {
            return self.queue.push(self.time + REDIAL_DELAY, Event::Connect { process, to });
        }
        let reached = reachable && self.handshake(process.host, to.host).is_ok();
        let member = self.host_states[process.host].member;
        let removed = member.is_some_and(|member| self.knows_removed(to.host, member))
            && !self.has_other_nonce(to.host, self.intro_of(process, to.peer));
        if let Some(event) = self.proxy_refusal(process.host, to.host) {
            self.link_event(process, to, event, MS);
        }
        let Some(running) = self.hosts[process.host].process(process) else { return };
        let Some(link) = running.link(to) else { return };
        if reached && removed {
            self.link_event(process, to, LinkEvent::SaysRemoved, MS);
            self.queue.push(self.time + REMOVED_REDIAL_DELAY, Event::Connect { process, to });
        } else if reached {
            link.up = true;
            self.link_event(process, to, LinkEvent::Connected, MS);
        } else {
            self.queue.push(self.time + 500 * MS, Event::Connect { process, to });
        }
    }

    /// What a member concludes from the response of a proxy in front of a closed port.
    fn proxy_refusal(&self, from: usize, to: usize) -> Option<LinkEvent> {
        let view = self.hosts[from].view()?;
        let responds = self.options.forbidding_proxies > 0
            && !self.network.is_cut(from, to)
            && !self.hosts[to].is_listening();
        refusal_event(view, 403, |_| None).filter(|_| responds)
    }

    /// Whether a host can tell from an introduction that its sender is in another cluster.
    pub(super) fn has_other_nonce(&self, host: usize, intro: Introduction) -> bool {
        let own = self.hosts[host].view().and_then(|view| view.said.nonce);
        own.zip(intro.nonce).is_some_and(|(own, remote)| own != remote)
    }

    fn is_reachable(&self, from: usize, to: usize) -> bool {
        !self.network.is_cut(from, to)
            && self.hosts[to].running.as_ref().is_some_and(|running| running.listening)
            // Each side dials the other, and either connection carries messages both ways.
            && !(self.has_retired_url(from, to) && self.has_retired_url(to, from))
    }

    fn has_retired_url(&self, from: usize, to: usize) -> bool {
        let state = &self.host_states[to];
        let links = self.hosts[from].running.iter().flat_map(|running| &running.peers);
        // Another member may have been added at this host's old URL by mistake.
        let mut links = links.filter(|link| state.member.is_none_or(|it| it == link.peer));
        links.any(|link| link.host == Some(to) && !state.is_addressable(link.by_name))
    }

    /// Opens a new connection, with a handshake if members use TLS.
    ///
    /// # Errors
    /// A description of the failed certificate check.
    pub(super) fn handshake(&mut self, from: usize, to: usize) -> Result<(), String> {
        if self.options.tls == 0 {
            return Ok(());
        }
        let result = self.certificates.verify_both(from, to);
        self.stats.handshakes_failed += u64::from(result.is_err());
        result
    }

    /// Closes the connections of a terminated process, as its operating system does. Only reachable
    /// peers notice that.
    pub(super) fn close_connections(&mut self, host: usize) {
        let Some(member) = self.host_states[host].member else { return };
        let to = PeerAddr { peer: member, host };
        for other in 0..self.hosts.len() {
            if other == host || self.network.is_cut(host, other) {
                continue;
            }
            let Some(process) = self.process_on(other) else { continue };
            let running = self.hosts[other].process(process);
            if running.and_then(|running| running.link(to)).is_some_and(|link| link.up) {
                let rng = &mut self.rngs.network.next(host, other, Traffic::Failure);
                let (after, _) = self.network.delay(rng);
                self.link_event(process, to, LinkEvent::Closed, after);
            }
        }
    }

    pub(super) fn link_event(
        &mut self,
        process: Process,
        to: PeerAddr,
        event: LinkEvent,
        after: u64,
    ) {
        self.queue.push(self.time + after, Event::Link { process, to, event });
    }

    /// Reports a link event to the node, if it still has that peer.
    pub(super) fn report_link_event(&mut self, process: Process, to: PeerAddr, event: LinkEvent) {
        let running = self.hosts[process.host].process(process);
        if running.and_then(|running| running.link(to)).is_none() {
            return;
        }
        // The driver neither dials nor accepts before its first view, which has its records of the peers.
        let awaits_view = |host: usize| {
            let host = &self.hosts[host];
            host.node().is_some_and(|node| node.raft_status().is_some())
                && host.view().is_none_or(|view| view.member.is_none())
        };
        if event == LinkEvent::Connected && (awaits_view(process.host) || awaits_view(to.host)) {
            return self.link_event(process, to, event, 10 * MS);
        }
        self.deliver_input(process, Input::Link { peer: to.peer, event });
        // The peers identify themselves only if the connection has reached the intended member.
        if event == LinkEvent::Connected
            && self.host_states[to.host].member == Some(to.peer)
            && let Some(acceptor) = self.process_on(to.host)
        {
            self.introduce(acceptor, process);
            self.introduce(process, acceptor);
        }
    }

    /// Passes the introduction of the process `from` (the IDs of its data directory and cluster) to
    /// the process `to`.
    fn introduce(&mut self, from: Process, to: Process) {
        let Some(peer) = self.host_states[from.host].member else { return };
        let Some(receiver) = self.host_states[to.host].member else { return };
        let intro = self.intro_of(from, receiver);
        self.deliver_input(to, Input::Met { peer, said: intro });
    }

    /// Sends a node's message.
    pub(super) fn send(
        &mut self,
        process: Process,
        message: Message,
        attachment: Option<Attachment>,
    ) {
        let Some(running) = self.hosts[process.host].process(process) else { return };
        let Some(at) = running.peers.iter().position(|link| link.peer == message.to) else {
            let view = running.view.as_ref().filter(|view| view.ready);
            if matches!(message.body, Body::Propose { .. })
                && running.peers.is_empty()
                && view.is_some_and(|view| view.cluster.members.contains_key(&message.to))
            {
                let detail = "forwards a proposal while it has closed its connections";
                self.check(Err(Violation::safety("responses", process.host, detail.into())));
            }
            return;
        };
        let Some(to) = running.peers[at].host else { return };
        let is_up = running.peers[at].up;
        let to = self.stream_host(message.to).unwrap_or(to);
        let intro = self.intro_of(process, message.to);
        // A snapshot is posted to the listed URL, so the stream that the receiver has dialled is of no use.
        // An existing connection has already passed its handshake.
        let reached = self.is_reachable(process.host, to)
            && !(matches!(message.body, Body::Snapshot(_))
                && self.has_retired_url(process.host, to))
            && (is_up || self.handshake(process.host, to).is_ok());
        let rng = &mut self.rngs.network.next(process.host, to, Traffic::Message);
        let lost = rng.hit_ppm(self.network.link.loss_ppm);
        let (delay, slow) = self.network.delay(rng);
        let sent = self.time;
        let mut arrival = sent + delay;
        let in_order = self.network.link.in_order;
        let Some(running) = self.hosts[process.host].process(process) else { return };
        let link = &mut running.peers[at];
        if in_order {
            arrival = arrival.max(link.last_at + 1);
            link.last_at = arrival;
        }
        let was_up = std::mem::replace(&mut link.up, reached);
        if reached && !was_up {
            let peer = PeerAddr { peer: message.to, host: to };
            self.link_event(process, peer, LinkEvent::Connected, MS);
        }
        // etcd relies on TCP to deliver a request for the read index at most once.
        let never_duplicated = matches!(message.body, Body::Propose { .. } | Body::Snapshot(_))
            || matches!(message.body, Body::ReadIndex { .. })
                && self.runs(to, Implementation::Etcd);
        let secret = self.secret_header(process.host, message.to);
        let packet =
            Box::new(Packet { from: process, to, sent, message, intro, secret, attachment });
        if !reached || lost {
            self.stats.lost += u64::from(reached);
            return self.drop_packet(&packet, !reached || sent.is_multiple_of(2));
        }
        self.stats.slow += u64::from(slow);
        if !never_duplicated && rng.hit_ppm(self.network.link.duplicate_ppm) {
            self.stats.duplicated += 1;
            let (extra_delay, _) = self.network.delay(rng);
            self.queue.push(arrival + extra_delay, Event::Deliver(packet.clone()));
        }
        self.queue.push(arrival, Event::Deliver(packet));
    }

    /// The host from which a member has dialed its streams, if those are simulated.
    fn stream_host(&self, member: MemberId) -> Option<usize> {
        let hosts = if self.options.dialed_streams > 0 { self.hosts.len() } else { 0 };
        (0..hosts).find(|host| self.host_states[*host].member == Some(member))
    }

    /// The introduction that a process attaches to every message for a member.
    fn intro_of(&self, process: Process, to: MemberId) -> Introduction {
        let host = &self.hosts[process.host];
        let intro = host.view().map(|view| view.intro_for(to)).unwrap_or_default();
        let server = match host.implementation() {
            Some(Implementation::Etcd) => Some(self.options.etcd_release().server()),
            Some(Implementation::Quorate) => host.view().map(|view| view.personality.server),
            None => intro.server,
        };
        Introduction { server, ..intro }
    }

    /// Drops a message. If `noticed`, the sender's connection reports the failure.
    fn drop_packet(&mut self, packet: &Packet, noticed: bool) {
        let Packet { from: process, to, sent, ref message, ref attachment, .. } = *packet;
        self.recorder.record(self.time, Actor::Node(process.host), || Traced::Lost {
            to,
            sent,
            message: Box::new(message.clone()),
        });
        let peer = PeerAddr { peer: message.to, host: to };
        let rng = &mut self.rngs.network.next(to, process.host, Traffic::Failure);
        if let Some(Attachment { transfer, .. }) = attachment {
            self.end_snapshot(process, peer, *transfer, false);
        } else if matches!(message.body, Body::Snapshot(_))
            && let Some(delay) = self.snapshot_failure_delay(rng)
        {
            self.link_event(process, peer, LinkEvent::SnapshotFailed, delay);
        }
        if noticed {
            self.stats.unreachable += 1;
            let (delay, _) = self.network.delay(rng);
            self.link_event(process, peer, LinkEvent::Unreachable, delay);
        }
    }

    /// The delay until the sender of a lost snapshot learns of the loss; `None` if it never does.
    fn snapshot_failure_delay(&mut self, rng: &mut MessageRng) -> Option<u64> {
        let mean = self.options.snapshot_news_ms;
        if mean == 0 || self.healthy.is_some() {
            return Some(200 * MS);
        }
        self.stats.late_news += 1;
        let never = self.options.snapshot_checks > 0 && rng.coin();
        (!never).then(|| rng.exp_delay(mean * MS).min(MAX_FAILURE_DELAY))
    }

    /// Delivers a message to a host. It is lost if the link was cut in the meantime. It is refused
    /// if its headers name another member, another cluster or an incompatible version.
    pub(super) fn deliver(&mut self, packet: Packet) {
        let Packet { from, to, sent, intro, .. } = packet;
        let cluster = |host: usize| self.hosts[host].cluster_id();
        let other_cluster = cluster(from.host).is_some()
            && self.process_on(from.host) == Some(from)
            && cluster(from.host) != cluster(to);
        let wrong_member = self.host_states[to].member != Some(packet.message.to);
        let etcd_version = intro.server.filter(|_| self.runs(from.host, Implementation::Etcd));
        let wrong_version = (self.hosts[to].view().zip(etcd_version))
            .is_some_and(|(view, it)| !view.personality.accepts(it, ETCD_MIN_CLUSTER_VERSION));
        if !self.is_reachable(from.host, to) || other_cluster || wrong_member || wrong_version {
            self.dial_empty_process(from, to, packet.message.to);
            return self.drop_packet(&packet, true);
        }
        let message = &packet.message;
        let peer = PeerAddr { peer: message.to, host: to };
        let is_same_cluster = !self.has_other_nonce(to, intro);
        // A leader keeps the streams of a removed member open while that drains.
        let has_stream = || {
            self.hosts[to].running.as_ref().is_some_and(|it| {
                it.node().is_some()
                    && it
                        .peers
                        .iter()
                        .any(|link| link.peer == message.from && link.host == Some(from.host))
                    && it.streams.iter().any(|(peer, _)| *peer == message.from)
            })
        };
        if is_same_cluster && self.knows_removed(to, message.from) && !has_stream() {
            self.link_event(from, peer, LinkEvent::SaysRemoved, MS);
            return;
        }
        if is_same_cluster && self.knows_other_incarnation(to, message.from, intro) {
            self.link_event(from, peer, LinkEvent::SaysReplaced, MS);
            return;
        }
        let head = head_with(packet.secret.clone());
        // The receiver checks only what does not come on the stream that it has dialled itself.
        let has_dialed =
            self.hosts[to].running.as_ref().is_some_and(|it| it.has_dialed(message.from));
        if !has_dialed || matches!(message.body, Body::Snapshot(_)) {
            let verdict = self.check_secret(to, &head);
            self.lend_secret(to, &head);
            if verdict.is_err() {
                return self.drop_packet(&packet, true);
            }
        }
        let Packet { message, attachment, .. } = packet;
        self.stats.delivered += 1;
        if matches!(message.body, Body::Snapshot(_)) && attachment.is_none() {
            self.link_event(from, peer, LinkEvent::SnapshotDelivered, MS);
        }
        // Encoding costs as much as Raft itself and treats all messages alike, so a sample
        // suffices.
        let recoded = self.stats.delivered.is_multiple_of(RECODE_ONE_IN);
        let message = if recoded { recode(&message) } else { message };
        self.recorder.record(self.time, Actor::Node(to), || Traced::Receive {
            from: from.host,
            sent,
            message: Box::new(message.clone()),
        });
        if let Some(process) = self.process_on(to) {
            // This stands for the sender's streams, which a member refuses from unlisted peers.
            let view = self.hosts[to].view();
            if view.is_some_and(|view| !view.cluster.members.contains_key(&message.from)) {
                let urls = self.peer_urls(from.host);
                self.deliver_input(process, Input::UnlistedAt { from: message.from, urls });
            }
            self.add_unknown_peer(process, message.from, from.host, secret::shown(&head));
            match attachment {
                Some(it) => self.receive_database(from, process, message, intro, it),
                None => self.deliver_input(process, Input::Peer { message, said: intro }),
            }
        }
    }

    /// Tells a process without data of a member that has its address, whichever ID that member expects
    /// there. A refused message stands for the streams that its sender keeps dialling.
    fn dial_empty_process(&mut self, from: Process, to: usize, expected: MemberId) {
        if self.process_on(from.host) != Some(from)
            || !self.is_reachable(from.host, to)
            || self.is_dial_blocked(from.host, to)
        {
            return;
        }
        let sender = self.hosts[from.host].view().and_then(|view| view.local_member());
        let receiver = self.hosts[to].view().filter(|view| !view.formed);
        let (Some(sender), Some(receiver), Some(process)) = (sender, receiver, self.process_on(to))
        else {
            return;
        };
        let headers = sender.stream_headers(expected).into_iter();
        let head = RequestHead {
            method: Method::Get,
            path: StreamKind::Message.path(sender.member),
            query: String::new(),
            headers: headers.map(|(name, value)| (name.to_lowercase(), value)).collect(),
        };
        for input in refusal_inputs(receiver, &head) {
            self.deliver_input(process, input);
        }
    }

    /// The URLs at which the member of a host can be reached.
    fn peer_urls(&self, host: usize) -> Vec<Url> {
        if let Some(installation) = &self.hosts[host].installation {
            return installation.member.peer_urls.clone();
        }
        let address = host_address(host).to_string();
        vec![peer_url(&self.options, host), peer_url_at(&self.options, &address)]
    }

    /// Adds an unknown sender to the peers, at the host that it sends from, until the node has a
    /// new list of peers. The sender may know newer log entries, and it waits for responses.
    fn add_unknown_peer(
        &mut self,
        process: Process,
        sender: MemberId,
        host: usize,
        echo: Option<PeerSecret>,
    ) {
        let Some(running) = self.hosts[process.host].process(process) else { return };
        if running.peers.iter().all(|link| link.peer != sender) {
            let by_name = self.host_states[host].is_addressable(true);
            running.peers.push(Link {
                peer: sender,
                host: Some(host),
                by_name,
                up: true,
                last_at: 0,
                echo,
            });
        }
    }

    pub(super) fn knows_removed(&self, to: usize, member: MemberId) -> bool {
        self.hosts[to].cluster().is_some_and(|cluster| cluster.removed.contains(&member))
    }

    /// Whether a host knows the sender with a different data directory.
    fn knows_other_incarnation(&self, to: usize, from: MemberId, intro: Introduction) -> bool {
        let known = self.hosts[to].view().and_then(|view| view.peers.get(&from));
        intro.incarnation.zip(known).is_some_and(|(sent, known)| sent != known.incarnation)
    }
}
