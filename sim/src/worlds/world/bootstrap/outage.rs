//! The last step: one member fails for good, and the others and the proxies must serve.

use super::super::MS;
use super::client::TIMEOUT;
use super::{Operator, Verdict};
use crate::oracles::service::Reply;
use crate::worlds::hosts::service;

const REQUEST_INTERVAL: u64 = 200 * MS;

impl Operator {
    /// Does that step, if the options ask for it and the cluster can spare a member.
    pub(super) async fn serve_beside_a_fault(&mut self) -> Verdict {
        let (members, mut hosts) = (self.members(), self.servers());
        if self.deployment.options.service_fault == 0 || members.len() < 3 {
            return Ok(());
        }
        // A member that was added last may not vote yet.
        self.wait(|state| {
            let has_learner = |host: &&usize| {
                state.hosts[**host].view().is_none_or(|it| it.cluster.iter().any(|it| it.learner))
            };
            members.iter().find(has_learner).map(|host| (*host, "lists a learner".to_owned()))
        })
        .await?;
        // Proxies may have another route to a member than its peers have.
        let spared = if self.rng.coin() { hosts[members.len()..].to_vec() } else { Vec::new() };
        {
            let state = &mut *self.world.lock();
            let victim = service::choose_victim(state, &members).unwrap_or(members[0]);
            hosts.retain(|host| *host != victim);
            state.sync_time();
            state.tcp.cancel_resets();
            service::demand(state, hosts.clone(), Some(victim), &spared);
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
}
