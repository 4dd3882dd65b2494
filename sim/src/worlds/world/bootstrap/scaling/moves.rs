//! Members keep their data, and get other peer URLs in their flags.

use std::mem;

use quorate_core::api::health::{HealthProblem, HealthVerdict};
use serde_json::json;

use super::super::client::at;
use super::super::{Operator, Verdict};
use crate::oracles::guide::Outcome;
use crate::worlds::world::MS;

/// Long enough for a leader to check a member's URLs, and to publish them.
const CHECK_TIME: u64 = 4000 * MS;

impl Operator {
    /// Attaches a member's disk to a new machine, whose firewall may be closed at first.
    pub(super) async fn move_disk(&mut self, old: usize) -> Verdict {
        let (id, others) = (self.id(old), self.others(old));
        let host = self.new_machine(Some(old));
        let old_flags = if self.rng.coin() { Some(self.stop(old).await?) } else { None };
        self.terminate(old);
        self.record(|| format!("move the disk of n{old} to n{host}"));
        let copy = {
            let state = &mut *self.world.lock();
            state.hosts[host].files = mem::take(&mut state.hosts[old].files);
            state.hosts[host].files.durable_copy()
        };
        let flags = self.render_flags(host, &others);
        self.start(host, flags.clone(), Outcome::Member(id));
        if self.rng.below(3) == 0 {
            self.set_firewall(host, true);
            let urls = self.deployment.machines[host].peer_urls.clone();
            self.places(|places| places.unpublished = urls);
            self.write_until(self.now() + CHECK_TIME).await;
            self.write_until_found((host, "is healthy, although no peer reaches it"), |state| {
                let verdict = HealthVerdict::of(state.hosts[host].view()?);
                verdict.has(HealthProblem::PeerUrlUnlisted).then_some(())
            })
            .await?;
            // The change stays pending.
            self.stop(host).await?;
            self.world.lock().supervise(host, flags);
            self.places(|places| places.unpublished.clear());
            self.set_firewall(host, false);
        }
        self.disturb(&others).await;
        let urls = self.deployment.machines[host].peer_urls.clone();
        self.write_until_found((host, "is not listed at its new URLs"), |state| {
            let member = state.hosts[host].view()?.member?;
            // A copy that asks a peer which has not applied the move yet starts, and stops a little later.
            for peer in others.iter().chain([&host]) {
                let listed = &state.hosts[*peer].view()?.cluster.members.get(&member)?.peer_urls;
                listed.iter().all(|url| urls.iter().any(|it| it == url.as_str())).then_some(())?;
            }
            Some(())
        })
        .await?;
        self.world.lock().stats.guide_moves += 1;
        // The disk was only copied, and the old machine boots. After a failed call, it would run briefly.
        if let Some(flags) = old_flags.filter(|_| !self.has_faults()) {
            self.record(|| format!("boot n{old} on its old copy"));
            self.world.lock().hosts[old].files = copy;
            self.start(old, flags, Outcome::Refused(1, "is already running at".to_owned()));
            self.await_outcomes().await?;
            self.terminate(old);
            self.wipe(old);
        }
        Ok(())
    }

    /// Restarts a member with a flag that the leader must not publish: an unchanged one that `member update`
    /// has outdated, or a second name of a member that is still reached.
    pub(super) async fn outdate_flag(&mut self, host: usize) -> Verdict {
        let deployment = self.deployment.clone();
        let (machine, via) = (&deployment.machines[host], self.others(host)[0]);
        let scheme = if deployment.options.tls > 0 { "https" } else { "http" };
        let (line, usual) =
            (format!("PUT /v2/members/{:x}", self.id(host)), self.stop(host).await?);
        let update = |urls: &[String]| json!({ "peerURLs": urls }).to_string();
        // The flag of 0.4 excludes the other one. After a failed call, a leader has not reached the member.
        let may_add_name = !usual.has("peer-addr") && !self.has_faults();
        let (flags, unpublished) = if !may_add_name || self.rng.below(4) == 0 {
            self.request(via, &line, &update(&[format!("{scheme}://gone.local:2380")]), &[204])
                .await?;
            (usual.clone(), machine.peer_urls.clone())
        } else {
            let alias = format!("{scheme}://{}:{}", machine.dns_names[1], machine.peer_ports[0]);
            (usual.clone().with("initial-advertise-peer-urls", &alias), vec![alias])
        };
        self.world.lock().supervise(host, flags);
        self.write_until(self.now() + CHECK_TIME).await;
        let members = self.request(via, "GET /v2/members", "", &[200]).await?.to_string();
        if let Some(url) = unpublished.iter().find(|url| members.contains(&format!("\"{url}\""))) {
            return Err(at(via)(format!("lists {url}, which must not be published")));
        }
        self.stop(host).await?;
        self.request(via, &line, &update(&machine.peer_urls), &[204]).await?;
        self.world.lock().supervise(host, usual);
        Ok(())
    }
}
