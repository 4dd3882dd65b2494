//! The last step: one member fails for good, and the others and the proxies must serve.

use std::time::Duration;

use super::super::MS;
use super::client::{TIMEOUT, at};
use super::{Operator, Verdict};
use crate::options::ServiceFault;
use crate::oracles::service::Reply;
use crate::worlds::hosts::service;

const REQUEST_INTERVAL: u64 = 200 * MS;

/// The reads that a proxy gets at once after the fault, and their timeout. That exceeds its dial timeout.
const FIRST_READS: usize = 4;
const FIRST_READ_TIMEOUT: Duration = Duration::from_secs(2);

/// Half of a proxy's dial timeout.
const MIN_DELAY: u64 = 500 * MS;

impl Operator {
    /// Does that step, if the options ask for it and the cluster can spare a member.
    pub(super) async fn serve_beside_a_fault(&mut self) -> Verdict {
        let (members, mut hosts) = (self.members(), self.servers());
        if self.deployment.options.service_fault == 0 || members.len() < 3 {
            return Ok(());
        }
        // A member that was added last may not vote yet.
        self.await_no_learner().await?;
        // Proxies may have another route to a member than its peers have.
        let spared = if self.rng.coin() { hosts[members.len()..].to_vec() } else { Vec::new() };
        let proxies = hosts[members.len()..].to_vec();
        let victim = {
            let state = &mut *self.world.lock();
            let victim = service::choose_victim(state, &members).unwrap_or(members[0]);
            hosts.retain(|host| *host != victim);
            state.sync_time();
            state.tcp.cancel_resets();
            service::demand(state, hosts.clone(), Some(victim), &spared);
            victim
        };
        // A member cannot notice a hung disk before it has to write.
        if ServiceFault::of(&self.deployment.options) == Some(ServiceFault::HungDisk) {
            self.try_write(hosts[0], TIMEOUT).await;
            let now = self.now();
            self.world.lock().oracles.service.postpone(now);
        }
        for proxy in proxies {
            self.check_failover(proxy, victim).await?;
        }
        loop {
            let called = self.now();
            if !self.world.lock().oracles.service.needs_requests(called) {
                return Ok(());
            }
            // The last one may be a proxy.
            let any = self.rng.pick(&hosts);
            let host = self.rng.pick(&[any, hosts[hosts.len() - 1]]);
            let (is_served, request) = match self.rng.below(3) {
                0 => (self.read_v3(host).await.is_some(), "a v3 read"),
                1 if !self.is_readonly(host) => {
                    (matches!(self.try_write(host, TIMEOUT).await, Some((201, _))), "a v2 write")
                }
                _ => {
                    let read = self.send(host, "GET /v2/keys/log?quorum=true", "", TIMEOUT).await;
                    (matches!(read, Some((200, _))), "a v2 read")
                }
            };
            let reply = Some(if is_served { Reply::Served } else { Reply::Failed });
            let now = self.now();
            {
                let service = &mut self.world.lock().oracles.service;
                // An early request of the only client may hang for longer than requests are checked.
                if !service.is_due(host, called) {
                    service.postpone(now);
                }
                service.on_reply(host, (called, now), reply, || request.to_owned())?;
            }
            self.sleep(REQUEST_INTERVAL).await;
        }
    }

    /// Checks that only one request waits for a proxy to fail at the victim, however soon the next follows.
    async fn check_failover(&self, proxy: usize, victim: usize) -> Verdict {
        let failovers = || self.guide(|guide| guide.failovers(proxy, victim));
        let mut delayed = 0;
        for _ in 0..FIRST_READS {
            let (before, sent_at) = (failovers(), self.now());
            if self.send(proxy, "GET /v2/keys/log", "", FIRST_READ_TIMEOUT).await.is_none() {
                // The proxy reports this failure only once it has noticed that its client is gone.
                self.sleep(REQUEST_INTERVAL).await;
            }
            // The request of another client may fail while this one is served at once.
            delayed += usize::from(failovers() > before && self.now() > sent_at + MIN_DELAY);
        }
        if delayed > 1 {
            return Err(at(proxy)(format!("tries the failed n{victim} for {delayed} requests")));
        }
        // These reads may have outlasted the time in which requests are checked.
        let now = self.now();
        self.world.lock().oracles.service.postpone(now);
        Ok(())
    }
}
