//! Another cluster gets an address that the proxies still ask: that of a removed founder, or of a member.

use super::super::MS;
use super::{Operator, Verdict};
use crate::oracles::guide::Outcome;

/// Long enough for a proxy to ask all members, search its source, and ask what that lists.
const OUTAGE: u64 = 4000 * MS;

impl Operator {
    /// Retires an address, and then restarts the proxies while no member runs.
    pub(super) async fn reuse_retired_address(&mut self) -> Verdict {
        let retired = self.rng.pick(&self.members());
        self.remove(retired).await?;
        self.await_outcomes().await?;
        self.record(|| format!("start another cluster on n{retired}"));
        self.wipe(retired);
        self.start(retired, self.deployment.machines[retired].flags.clone(), Outcome::Service);
        self.await_outcomes().await?;

        let mut stopped = Vec::new();
        for host in self.servers() {
            stopped.push((host, self.stop(host).await?));
        }
        for (host, flags) in stopped.split_off(self.members().len()) {
            self.world.lock().supervise(host, flags);
        }
        self.sleep(OUTAGE).await;
        for (host, flags) in stopped {
            self.world.lock().supervise(host, flags);
        }
        self.await_outcomes().await?;

        self.stop(retired).await?;
        self.guide(|guide| guide.outcomes[retired] = Outcome::Waiting);
        self.check_cluster().await
    }

    /// Lends the address of a member to another cluster, and restarts the proxies while no member runs.
    pub(super) async fn reuse_member_address(&mut self) -> Verdict {
        let (members, mut stopped) = (self.members(), Vec::new());
        // A proxy that could not save its cluster among the faults does so at its next poll.
        self.sleep(OUTAGE / 4).await;
        for host in self.servers() {
            stopped.push((host, self.stop(host).await?));
        }
        let lent = self.rng.pick(&members);
        self.record(|| format!("start another cluster in place of n{lent}"));
        let files = std::mem::take(&mut self.world.lock().hosts[lent].files);
        let outcome = self.guide(|guide| guide.outcomes[lent].clone());
        self.start(lent, self.deployment.machines[lent].flags.clone(), Outcome::Service);
        self.await_outcomes().await?;

        for (host, flags) in stopped.split_off(members.len()) {
            self.world.lock().supervise(host, flags);
        }
        self.sleep(OUTAGE).await;

        self.stop(lent).await?;
        self.world.lock().hosts[lent].files = files;
        self.guide(|guide| guide.outcomes[lent] = outcome);
        for (host, flags) in stopped {
            self.world.lock().supervise(host, flags);
        }
        self.check_cluster().await
    }
}
