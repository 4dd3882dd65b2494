//! Two machines are started before they are configured, as by a package, and then get one list.

use super::{Operator, Verdict};
use crate::oracles::guide::{NAME, Outcome};
use crate::report::Violation;
use crate::scenario::deployment::Spare;

impl Operator {
    /// Restarts both with that list, at once or in turn, and leaves their hosts empty.
    pub(super) async fn list_lone_members(&mut self) -> Verdict {
        let first = self.deployment.host(Spare::Newcomer);
        let hosts = [first, first + 1];
        let has_keys = hosts.map(|_| self.rng.coin());
        self.record(|| format!("start n{first} and the next host alone, with keys: {has_keys:?}"));
        for (host, has_keys) in hosts.into_iter().zip(has_keys) {
            self.start(host, self.deployment.machines[host].flags.clone(), Outcome::Service);
            self.await_outcomes().await?;
            if has_keys {
                self.request(host, "PUT /v2/keys/lone", "value=1", &[201, 200]).await?;
            }
            self.stop(host).await?;
        }

        let (list, is_in_turn) = (self.deployment.list(hosts), self.rng.coin());
        for host in hosts {
            let flags = self.deployment.machines[host].flags.clone();
            self.start(host, flags.with("initial-cluster", &list), Outcome::Alone);
            if is_in_turn {
                self.await_outcomes().await?;
            }
        }
        self.await_outcomes().await?;

        let running = self.world.lock().supervised();
        let serves = hosts.map(|host| running.contains(&host));
        let is_right = match (has_keys, is_in_turn) {
            ([false, true], true) => serves == [true, true],
            (_, true) => serves == [true, false],
            ([true, false], false) => serves[0],
            ([false, true], false) => serves[1],
            (_, false) => serves != [true, true],
        };
        if !is_right {
            let detail =
                format!("of two lone members with keys {has_keys:?}, these serve: {serves:?}");
            return Err(Violation::safety(NAME, first, detail));
        }
        for (host, serves) in hosts.into_iter().zip(serves) {
            if serves {
                self.stop(host).await?;
            }
            self.wipe(host);
            self.guide(|guide| guide.outcomes[host] = Outcome::Waiting);
        }
        Ok(())
    }
}
