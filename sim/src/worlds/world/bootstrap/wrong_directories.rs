//! Processes start on directories that must not become members: a copy, or the remains of a refused start.

use std::mem;

use super::super::MS;
use super::{Operator, Verdict};
use crate::oracles::guide::Outcome;
use crate::scenario::deployment::{Source, Spare};

/// Longer than founders need to form a cluster.
const FORMING_TIME: u64 = 3000 * MS;

impl Operator {
    /// Starts a copy of a running member on another machine, with the member's name and advertised URLs.
    /// The copy must be refused, and the original must keep serving.
    pub(super) async fn start_clone(&mut self) -> Verdict {
        // The copy of a single member disturbs no cluster, so it starts.
        if self.members().len() < 2 {
            return Ok(());
        }
        let (original, host) =
            (self.rng.pick(&self.members()), self.deployment.host(Spare::Stranger));
        self.wait(|state| {
            let roster = state.hosts[original].files.durable_copy().peek("quorate/roster");
            roster.is_none().then(|| (original, "does not record its peers".to_owned()))
        })
        .await?;
        self.record(|| format!("clone n{original} to n{host}"));
        let machines = &self.deployment.machines;
        let flags = (machines[host].flags.clone())
            .with("name", &machines[original].name)
            .with("initial-advertise-peer-urls", machines[original].peer_urls.join(","))
            .with("advertise-client-urls", &machines[original].client_url);
        {
            let state = &mut *self.world.lock();
            state.hosts[host].files = state.hosts[original].files.durable_copy();
            state.stats.guide_clones += 1;
        }
        self.start(host, flags, Outcome::Refused(1, "is already running at".to_owned()));
        self.check_cluster().await?;
        self.wipe(host);
        Ok(())
    }

    /// Starts each founder once without its volume, and the cluster refuses it. Later all machines boot without
    /// their volumes, with the state `existing`. They must not form an empty cluster.
    pub(super) async fn miss_volumes(&mut self) -> Verdict {
        let (founders, deployment) = (self.members(), self.deployment.clone());
        if founders.len() < 3
            || deployment.source != Source::List
            || deployment.options.auto_join > 0
        {
            return Ok(());
        }
        self.record(|| "start the founders without their volumes".to_owned());
        let mut hidden = Vec::new();
        for &host in &founders {
            let (id, flags) = (self.id(host), self.stop(host).await?);
            let mut files = mem::take(&mut self.world.lock().hosts[host].files);
            self.start(host, deployment.founder_flags(host), self.guide(|it| it.wiped_outcome(id)));
            self.await_refusal(host).await?;
            mem::swap(&mut files, &mut self.world.lock().hosts[host].files);
            self.start(host, flags.clone(), Outcome::Member(id));
            self.await_outcomes().await?;
            hidden.push((host, id, flags, files));
        }
        for (host, _, _, files) in &mut hidden {
            self.stop(*host).await?;
            mem::swap(files, &mut self.world.lock().hosts[*host].files);
        }
        for &host in &founders {
            let flags = deployment.founder_flags(host).with("initial-cluster-state", "existing");
            self.start(host, flags, Outcome::Excluded);
        }
        self.sleep(FORMING_TIME).await;
        for &host in &founders {
            if self.world.lock().supervised().contains(&host) {
                self.stop(host).await?;
            }
        }
        for (host, id, flags, files) in hidden {
            self.world.lock().hosts[host].files = files;
            self.start(host, flags, Outcome::Member(id));
        }
        self.world.lock().stats.guide_missing_volumes += 1;
        self.check_cluster().await
    }
}
