//! What the operator does with a running cluster. It must work alike after each kind of bootstrap.

use serde_json::json;

use super::{Operator, Verdict};
use crate::oracles::guide::Outcome;
use crate::oracles::open_peer_port;
use crate::scenario::deployment::{Flags, Source, Spare};

impl Operator {
    /// Does the routine with this number, as the option `first_routine` lists them.
    pub(super) async fn do_routine(&mut self, number: u64) -> Verdict {
        let members = self.members();
        let host = self.rng.pick(&members);
        match (number, members.len()) {
            (0, _) => return Ok(()),
            (1, _) => self.restart_all().await?,
            (3, 2..) => self.remove(host).await?,
            (4, 3..) => self.replace(host).await?,
            (5, 2..) => self.move_leader(host).await?,
            (6, _) => self.force(host).await?,
            (7, ..=3) => self.relocate().await?,
            // A cluster whose size does not suit the routine grows instead.
            _ => self.grow().await?,
        }
        self.world.lock().stats.routines += 1;
        self.check_cluster().await?;
        self.await_closed_ports().await
    }

    /// Enables v2 auth. Guests keep all keys, but the peer ports must close.
    pub(super) async fn enable_auth(&mut self) -> Verdict {
        let members = self.members();
        let via = self.rng.pick(&members);
        // As in etcd, auth needs the cluster version.
        self.wait(|state| {
            let version = state.hosts[via].view().and_then(|view| view.cluster.version.as_ref());
            version.is_none().then(|| (via, "has no cluster version".to_owned()))
        })
        .await?;
        let all = json!({ "kv": { "read": ["/*"], "write": ["/*"] } });
        let guest = json!({ "role": "guest", "permissions": all }).to_string();
        self.request(via, "PUT /v2/auth/roles/guest", &guest, &[201, 400, 409]).await?;
        let root = json!({ "user": "root", "password": "root" }).to_string();
        self.request(via, "PUT /v2/auth/users/root", &root, &[201, 200, 409]).await?;
        self.request(via, "PUT /v2/auth/enable", "", &[200, 409]).await?;
        self.await_closed_ports().await
    }

    /// Waits until all members require the peer secret, unless their certificates make it needless.
    async fn await_closed_ports(&self) -> Verdict {
        let members = self.members();
        self.wait(|state| {
            let open_port = |host: &usize| {
                let view =
                    state.hosts[*host].view().filter(|_| self.deployment.options.tls == 0)?;
                Some((*host, open_peer_port(view, members.len())?))
            };
            members.iter().find_map(open_port)
        })
        .await
    }

    async fn restart_all(&mut self) -> Verdict {
        self.record(|| "restart all processes".to_owned());
        for host in self.servers() {
            let flags = self.stop(host).await?;
            // A proxy, if there is one, must avoid the stopped member.
            if let Some(other) = self.servers().into_iter().rfind(|other| *other != host)
                && self.members().len() > 2
            {
                self.write(other).await?;
            }
            let flags = self.later_flags(flags);
            self.world.lock().supervise(host, flags);
            self.await_outcomes().await?;
        }
        Ok(())
    }

    /// A process with data ignores the bootstrap flags, so they may stay, go, or be wrong.
    pub(super) fn later_flags(&mut self, flags: Flags) -> Flags {
        if flags.has("auto-join") || self.rng.below(3) == 0 {
            return flags;
        }
        let flags = flags.without("initial-cluster").without("discovery");
        match self.rng.below(4) {
            0 => flags.with("initial-cluster", "malformed"),
            1 => flags.with("discovery", "http://gone.local/token"),
            2 => flags.with("discovery-srv", "empty.test"),
            _ => flags,
        }
    }

    /// Adds a new machine, or turns the proxy into a member if no client depends on it.
    async fn grow(&mut self) -> Verdict {
        let (options, proxy) = (&self.deployment.options, self.deployment.host(Spare::Proxy));
        // A proxy joins only with the state `existing` and a list.
        let may_promote = options.proxy_traffic == 0
            && options.auto_join == 0
            && self.deployment.source != Source::Srv
            && self.guide(|guide| guide.outcomes[proxy] == Outcome::Proxy);
        if !may_promote || self.rng.coin() {
            return self.add(self.newcomer()).await;
        }
        self.stop(proxy).await?;
        self.add_with_directory(proxy).await
    }

    pub(super) async fn add(&mut self, host: usize) -> Verdict {
        self.wipe(host);
        self.add_with_directory(host).await
    }

    async fn add_with_directory(&mut self, host: usize) -> Verdict {
        self.record(|| format!("add n{host}"));
        self.has_founders = false;
        let mut members = self.members();
        let via = self.rng.pick(&members);
        members.push(host);
        let deployment = &self.deployment;
        deployment.list_members(&mut self.world.lock().dns, members.clone());
        if deployment.options.auto_join == 0 {
            let body = |host: usize| {
                json!({ "peerURLs": deployment.machines[host].peer_urls }).to_string()
            };
            let is_careless = deployment.options.error_cases > 0;
            if is_careless {
                self.request(via, "POST /v2/members", &body(via), &[409]).await?;
            }
            self.request(via, "POST /v2/members", &body(host), &[201, 409]).await?;
            if is_careless && deployment.source != Source::Srv {
                let too_many = [&members[..], &[deployment.host(Spare::Stranger)]].concat();
                let outcome = Outcome::Refused(1, "member count is unequal".to_owned());
                self.start(host, deployment.joiner_flags(host, &too_many), outcome);
                self.await_outcomes().await?;
            }
        }
        let flags = self.draw_joiner_flags(host, via, &members);
        self.start(host, flags, Outcome::Added);
        Ok(())
    }

    /// The list from `member add` lacks the members that are added later, and has no names for those
    /// that have not started. `via` is a running member.
    fn draw_joiner_flags(&mut self, host: usize, via: usize, members: &[usize]) -> Flags {
        let deployment = &self.deployment;
        let flags = deployment.joiner_flags(host, members);
        if deployment.options.auto_join > 0 || deployment.source == Source::Srv {
            return flags;
        }
        match self.rng.below(3) {
            0 => deployment.joiner_flags(host, &[via, host]),
            1 => {
                let others = members.iter().filter(|other| **other != host);
                let urls = others.flat_map(|other| &deployment.machines[*other].peer_urls);
                let pairs = urls.map(|url| format!("={url}")).chain([deployment.list([host])]);
                let list = Vec::from_iter(pairs).join(",");
                flags.with("initial-cluster", list)
            }
            _ => flags,
        }
    }

    /// Replaces all members with a new one. A proxy must follow, although its flags name only the old ones.
    async fn relocate(&mut self) -> Verdict {
        let old = self.members();
        self.add(self.newcomer()).await?;
        for host in old {
            self.await_outcomes().await?;
            self.remove(host).await?;
        }
        Ok(())
    }

    /// Removes a running member, which must exit, and again at its next start.
    pub(super) async fn remove(&mut self, host: usize) -> Verdict {
        self.record(|| format!("remove n{host}"));
        let flags = self.world.lock().supervisor().flags(host).expect("a member runs");
        let id = self.id(host);
        self.guide(|guide| guide.outcomes[host] = Outcome::Removed);
        self.delete_member(id).await?;
        self.await_outcomes().await?;
        if self.deployment.options.error_cases > 0 {
            self.start(host, flags, Outcome::Removed);
        }
        Ok(())
    }

    pub(super) async fn delete_member(&mut self, id: u64) -> Verdict {
        self.has_founders = false;
        let (members, line) = (self.members(), format!("DELETE /v2/members/{id:x}"));
        let via = self.rng.pick(&members);
        self.request(via, &line, "", &[204, 410]).await?;
        self.request(via, &line, "", &[410]).await.map(drop)
    }

    async fn move_leader(&self, target: usize) -> Verdict {
        let leader = self.world.lock().hosts[target].view().and_then(|view| view.leader);
        let is_leader = |host: &usize| leader.is_some_and(|leader| leader.0 == self.id(*host));
        let via = self.members().into_iter().find(is_leader).unwrap_or(target);
        let body = json!({ "targetID": self.id(target).to_string() }).to_string();
        // A member that no longer leads responds with 412.
        self.request(via, "POST /v3/maintenance/transfer-leadership", &body, &[200, 412])
            .await
            .map(drop)
    }

    pub(super) fn id(&self, host: usize) -> u64 {
        self.guide(|guide| guide.members().find(|member| member.0 == host)).expect("a member").1
    }

    pub(super) fn newcomer(&self) -> usize {
        let first = self.deployment.host(Spare::Newcomer);
        first + usize::from(self.members().contains(&first))
    }
}
