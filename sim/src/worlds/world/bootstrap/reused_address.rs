//! Another cluster gets the address of a removed founder, which the flags of the proxies still lead to.

use super::super::MS;
use super::{Operator, Verdict};
use crate::oracles::guide::Outcome;

/// Long enough for a proxy to ask all members, search its source, and ask what that lists.
const OUTAGE: u64 = 4000 * MS;

impl Operator {
    /// Retires an address, and then restarts the proxies while no member runs.
    pub(super) async fn reuse_address(&mut self) -> Verdict {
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
}
