//! The driver's part of the peer secret in the `lockstep` world. All peer ports admit strangers, and
//! a stranger keeps offering wrong secrets.

use quorate_core::api::peer::access::PeerAccess;
use quorate_core::api::peer::secret;
use quorate_core::base::http::{Method, Reply, RequestHead};
use quorate_core::base::id::MemberId;
use quorate_core::base::peer_secret::PeerSecret;
use quorate_core::interface::Input;

use super::{Event, MS, Process, World};

/// The interval at which the stranger calls each member, during the faults.
const STRANGER_INTERVAL: u64 = 1700 * MS;

/// The header with the secret, if the caller has one for the receiver.
pub(super) type SecretHeader = Option<(String, String)>;

pub(super) fn head_with(header: SecretHeader) -> RequestHead {
    RequestHead {
        method: Method::Get,
        path: String::new(),
        query: String::new(),
        headers: Vec::from_iter(header),
    }
}

impl World {
    /// A secret that no other process has. It takes no randomness, which would change all other runs.
    fn unique_secret(&self, host: usize) -> PeerSecret {
        let mut bytes = [host as u8; 32];
        bytes[..8].copy_from_slice(&self.time.to_le_bytes());
        PeerSecret::new(bytes)
    }

    /// Describes the peer port to a node that has just published a view, once it runs.
    pub(super) fn report_peer_port(&mut self, process: Process) {
        let spare = self.unique_secret(process.host);
        let Some(running) = self.hosts[process.host].process(process) else { return };
        if running.view.as_ref().is_some_and(|view| view.said.boots.is_some())
            && !std::mem::replace(&mut running.has_reported_port, true)
        {
            let input = Box::new(Input::PeerPort { spare, admits_strangers: true });
            self.queue.push(self.time, Event::Input(process, input));
        }
    }

    /// Lets the stranger call a node as soon as it has published that it holds a secret. The periodic
    /// calls would miss a boot, and the moment before a new secret is saved.
    pub(super) fn lend_wrong_secret_early(&mut self, process: Process) {
        let (loan, has_faults) = (self.unique_secret(process.host), self.healthy.is_none());
        let Some(running) = self.hosts[process.host].process(process) else { return };
        if has_faults
            && running.view.as_ref().is_some_and(|view| secret::held(view).is_some())
            && !std::mem::replace(&mut running.has_met_stranger, true)
        {
            self.queue.push(self.time, Event::Input(process, Box::new(Input::SecretLoan(loan))));
        }
    }

    /// The header of a dial or a message from `host` to the member `to`.
    pub(super) fn secret_header(&self, host: usize, to: MemberId) -> SecretHeader {
        let link = self.hosts[host].running.as_ref()?.peers.iter().find(|link| link.peer == to)?;
        secret::header_for(self.hosts[host].view()?, to, link.echo)
    }

    /// Passes the secret in a request to the node of `host`, if that is a loan.
    pub(super) fn lend_secret(&mut self, host: usize, head: &RequestHead) {
        let loan = self.hosts[host].view().and_then(|view| secret::loan(head, view));
        if let Some((loan, process)) = loan.zip(self.process_on(host)) {
            self.stats.secret_loans += 1;
            self.deliver_input(process, loan);
        }
    }

    /// The last check of a route with data.
    pub(super) fn check_secret(&self, host: usize, head: &RequestHead) -> Result<(), Reply> {
        self.hosts[host]
            .view()
            .map_or(Ok(()), |view| secret::check(PeerAccess::default(), head, None, view))
    }

    /// Lends the secrets of the dials that open no stream yet, and now and then those of the stranger.
    pub(super) fn lend_by_dials(&mut self, interval: u64) {
        for host in 0..self.hosts.len() {
            let Some(running) = self.hosts[host].running.as_ref() else { continue };
            if running.view.as_ref().is_none_or(|view| secret::held(view).is_none()) {
                continue;
            }
            let dials = running.peers.iter().filter(|link| !running.has_dialed(link.peer));
            for link in Vec::from_iter(dials.copied()) {
                if let Some(to) = link.host.filter(|to| self.can_dial(host, *to, link.by_name)) {
                    self.lend_secret(to, &head_with(self.secret_header(host, link.peer)));
                }
            }
            if self.healthy.is_none()
                && self.time % STRANGER_INTERVAL < interval
                && let Some(process) = self.process_on(host)
            {
                self.deliver_input(process, Input::SecretLoan(self.unique_secret(host)));
            }
        }
    }
}
