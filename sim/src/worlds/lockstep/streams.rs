//! The streams between the members of the `lockstep` world, the firewalls that admit only one
//! direction, and the `links` oracle.
//!
//! Messages do not depend on these streams, because either direction carries them. The world only
//! reports to each member which streams it would have, as often as the driver redials.

use std::collections::BTreeSet;

use quorate_core::base::id::MemberId;
use quorate_core::base::links::StreamDirection;
use quorate_core::base::url::Url;
use quorate_core::interface::{Input, LinkEvent};

use super::peer_secret::head_with;
use super::{Event, MS, PeerAddr, Process, World};
use crate::environment::members::DEAD_PORT;
use crate::options::Firewall;
use crate::report::Violation;
use crate::scenario::plan::{AddUrl, Change, Fault};
use crate::worlds::hosts::{FaultEvent, Hosts as _};

const NAME: &str = "links";

const UPDATE_INTERVAL: u64 = 100 * MS;

/// The interval at which a driver probes its peers.
const PROBE_INTERVAL: u64 = 5000 * MS;

/// The streams that a process knows to be open.
pub(super) type OpenStreams = BTreeSet<(MemberId, StreamDirection)>;

/// The dials that a firewall drops until the faults end.
#[derive(Debug, Default)]
pub(super) struct BlockedDials {
    /// The host whose peer URL has led nowhere since before its member started.
    joiner: Option<usize>,
    /// Two voters, of which the first cannot dial the second.
    pair: Option<[(usize, MemberId); 2]>,
    is_installed: bool,
}

impl World {
    pub(super) fn is_dial_blocked(&self, from: usize, to: usize) -> bool {
        let BlockedDials { joiner, pair, .. } = &self.blocked_dials;
        self.healthy.is_none()
            && (*joiner == Some(to)
                || pair.is_some_and(|[(one, _), (other, _)]| (one, other) == (from, to)))
    }

    /// Whether a host can connect to the peer port of another, by its name or by its address.
    pub(super) fn can_dial(&self, from: usize, to: usize, by_name: bool) -> bool {
        self.hosts[to].is_listening()
            && self.host_states[to].is_addressable(by_name)
            && !self.network.is_cut(from, to)
            && !self.network.is_cut(to, from)
            && !self.is_dial_blocked(from, to)
    }

    /// Whether this is the URL of the option `dead_url`, and refuses or is silent by now.
    pub(super) fn is_dead(&self, url: &Url) -> bool {
        url.port() == DEAD_PORT
            && (self.options.dead_url == 1 || self.network.is_silent(DEAD_PORT, self.time))
    }

    pub(super) fn schedule_stream_update(&mut self) {
        self.queue.push(self.time + UPDATE_INTERVAL, Event::UpdateStreams);
    }

    pub(super) fn update_streams(&mut self) {
        if self.healthy.is_none() {
            self.install_firewall();
            self.check(self.check_links());
        } else {
            self.refuse_removed_members();
        }
        self.lend_by_dials(UPDATE_INTERVAL);
        for (host, open) in self.open_streams().into_iter().enumerate() {
            let Some(process) = self.process_on(host) else { continue };
            let Some(running) = self.hosts[host].process(process) else { continue };
            if running.streams == open {
                continue;
            }
            let before = std::mem::replace(&mut running.streams, open.clone());
            for stream @ &(peer, direction) in before.symmetric_difference(&open) {
                if direction == StreamDirection::Outgoing && open.contains(stream) {
                    self.report_dials(process, peer);
                }
                self.deliver_input(
                    process,
                    Input::Stream { peer, direction, is_open: open.contains(stream) },
                );
            }
        }
        if self.options.dead_url > 0 && self.time % PROBE_INTERVAL < UPDATE_INTERVAL {
            self.report_probes();
        }
        self.schedule_stream_update();
    }

    /// A driver probes the URL of each open stream, which undoes the late failure of a call there. If that
    /// URL has fallen silent, the stream has failed there, and has moved to the next.
    fn report_probes(&mut self) {
        for host in 0..self.hosts.len() {
            let Some(process) = self.process_on(host) else { continue };
            let streams = self.hosts[host].process(process).map(|it| it.streams.clone());
            for (peer, direction) in streams.into_iter().flatten() {
                if direction == StreamDirection::Outgoing {
                    self.report_dials(process, peer);
                }
            }
        }
    }

    fn listed_urls(&self, process: Process, peer: MemberId) -> Vec<Url> {
        let member =
            self.hosts[process.host].view().and_then(|view| view.cluster.members.get(&peer));
        member.map(|it| it.peer_urls.clone()).unwrap_or_default()
    }

    /// Reports the URLs that a driver has tried until its stream has opened.
    fn report_dials(&mut self, process: Process, peer: MemberId) {
        for url in self.listed_urls(process, peer) {
            let works = !self.is_dead(&url);
            self.deliver_input(process, Input::UrlTried { url, works });
        }
    }

    /// The driver keeps dialing its streams, and so learns of a removal. This world relies on refused
    /// messages for that, but a learner sends them only to the last leader that it knows. So does a new
    /// member that has not yet applied its own addition. A voter without a leader sends none while it
    /// may not campaign, as after a loss of data.
    fn refuse_removed_members(&mut self) {
        for host in 0..self.hosts.len() {
            let Some((process, view)) = self.process_on(host).zip(self.hosts[host].view()) else {
                continue;
            };
            let is_learner = |id: &MemberId| match view.cluster.members.get(id) {
                Some(member) => member.learner,
                None => !view.cluster.removed.contains(id),
            };
            let Some(own) = view.member.filter(|id| is_learner(id) || view.leader.is_none()) else {
                continue;
            };
            let mut links = self.hosts[host].running.iter().flat_map(|it| &it.peers);
            let refusing = links.find_map(|link| {
                let to = link.host.filter(|to| self.can_dial(host, *to, link.by_name))?;
                let refuses = self.knows_removed(to, own) && !self.has_other_nonce(to, view.said);
                refuses.then_some(PeerAddr { peer: link.peer, host: to })
            });
            if let Some(peer) = refusing {
                self.link_event(process, peer, LinkEvent::SaysRemoved, MS);
            }
        }
    }

    /// The streams of each host. A member accepts a stream only from a peer that it knows, and that
    /// has the peer secret.
    fn open_streams(&self) -> Vec<OpenStreams> {
        let links = |host: usize| self.hosts[host].running.iter().flat_map(|it| &it.peers);
        let member =
            |host: usize| self.hosts[host].view().filter(|it| it.said.boots.is_some())?.member;
        let mut streams = vec![OpenStreams::new(); self.hosts.len()];
        for from in 0..self.hosts.len() {
            let Some(caller) = member(from) else { continue };
            for link in links(from) {
                if let Some(to) = link.host
                    && member(to) == Some(link.peer)
                    && links(to).any(|back| back.peer == caller)
                    && self.can_dial(from, to, link.by_name)
                    && (self.hosts[from]
                        .running
                        .as_ref()
                        .is_some_and(|it| it.has_dialed(link.peer))
                        || self
                            .check_secret(to, &head_with(self.secret_header(from, link.peer)))
                            .is_ok())
                {
                    streams[from].insert((link.peer, StreamDirection::Outgoing));
                    streams[to].insert((caller, StreamDirection::Incoming));
                }
            }
        }
        streams
    }

    /// Waits until all founders know that they run Quorate, because etcd's rules apply before that.
    fn install_firewall(&mut self) {
        let Some(firewall) = Firewall::of(&self.options) else { return };
        let founders = 0..self.options.members as usize;
        let is_ready = |host: usize| {
            self.hosts[host].view().is_some_and(|it| it.ready && it.said.nonce.is_some())
        };
        if self.blocked_dials.is_installed || !founders.clone().all(is_ready) {
            return;
        }
        self.blocked_dials.is_installed = true;
        let spare = (founders.end..self.hosts.len()).find(|it| self.host_states[*it].is_unused());
        let voter = |host: usize| Some((host, self.host_states[host].assigned?));
        let change = match (firewall, spare) {
            (Firewall::BeforeJoiner, Some(host)) => {
                self.blocked_dials.joiner = Some(host);
                Change::Add { host, at: AddUrl::Home, auto: false }
            }
            (Firewall::BetweenVoters, _)
                if founders.end == 3 && !self.host_states.has_requested_changes() =>
            {
                self.blocked_dials.pair = voter(0).zip(voter(1)).map(Into::into);
                Change::Remove { host: 2 }
            }
            _ => return,
        };
        let fault = Fault::Change { changes: vec![change] };
        self.schedule_fault(UPDATE_INTERVAL / 1000, FaultEvent::Fire(Box::new(fault)));
    }

    /// No unreachable joiner becomes a voter, and no removal leaves only the two unlinked voters.
    fn check_links(&self) -> Result<(), Violation> {
        let Some(config) = self.oracles.committed_log().configurations().latest() else {
            return Ok(());
        };
        let is_voter = |host: &&usize| {
            self.host_states[**host].assigned.is_some_and(|id| config.voters.contains(&id))
        };
        if let Some(host) = self.blocked_dials.joiner.iter().find(is_voter) {
            let detail = "is a voter, but no member has ever reached its peer URL".to_owned();
            return Err(Violation::safety(NAME, *host, detail));
        }
        match self.blocked_dials.pair {
            Some([(from, one), (to, other)]) if config.voters == [one, other].into() => {
                let detail = format!("is left alone with the voter n{to}, which it cannot reach");
                Err(Violation::safety(NAME, from, detail))
            }
            _ => Ok(()),
        }
    }
}
