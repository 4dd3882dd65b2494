//! Quorum arithmetic for fault injection: which hosts the cluster can spare, and which hosts stay
//! healthy in the liveness phase.

use std::collections::BTreeSet;

use quorate_core::base::id::MemberId;

use super::{HostState, HostStates};
use crate::oracles::Oracles;
use crate::oracles::configurations::{ConfigHistory, Configuration};
use crate::scenario::plan::LivenessPlan;

impl HostStates {
    /// Chooses the hosts that stay healthy: the plan's quorum, if it is a quorum in the
    /// configuration of each of its members; otherwise all members. If a member has not formed the
    /// cluster yet, all must stay, because it waits for a response from every voter. Members that
    /// are about to join stay healthy too, unless their removal was requested.
    ///
    /// Returns `None` if no quorum is left. Either one of two members was removed, and exited
    /// before the other learned that the removal is committed. Or the quorum needs a member that
    /// has not formed the cluster, and that waits for a voter which is gone.
    pub(crate) fn choose_quorum(
        &mut self,
        plan: &LivenessPlan,
        oracles: &Oracles,
    ) -> Option<Vec<usize>> {
        let configs = oracles.committed_log().configurations();
        self.learn_ids(configs);
        if oracles.committed_log().last_index() == 0 {
            let founders = (0..self.count()).filter(|host| self[*host].is_initial()).collect();
            return Some(self.with_joiners(founders, oracles));
        }
        let config = self.latest_config(configs);
        let members = self.hosts_of(&config.voters);
        // Any member may have the last copy of a record.
        if self.shares_damage {
            return Some(members);
        }
        let lost = |host: usize| self[host].permanent_loss.is_some();
        let intact: Vec<usize> = members.iter().copied().filter(|host| !lost(*host)).collect();
        let (leaving, learners): (Vec<usize>, Vec<usize>) = self
            .hosts_of(&config.learners)
            .into_iter()
            .partition(|host| lost(*host) || self[*host].removal_requested);
        // The configuration of a lagging member may include voters that were removed since.
        let is_intact = |id: &MemberId| intact.iter().any(|host| self[*host].assigned == Some(*id));
        let applied_config = |host: &usize| configs.at(oracles.committed_log().max_applied(*host));
        let applied_configs = intact.iter().filter_map(applied_config);
        let all_known_voters_stay = applied_configs.flat_map(|seen| &seen.voters).all(is_intact);
        // A learner that has taken part may be promoted at any moment. A member that has not formed
        // the cluster then waits for its response too.
        let all_stay = intact.len() == config.voters.len()
            && all_known_voters_stay
            && leaving.iter().all(|host| !self[*host].formed)
            && (0..self.count()).all(|host| !self[host].is_initial() || intact.contains(&host));
        // A quorum lets lagging peers learn of removals, so only the current voters must respond.
        let running = self.healthy_voters(None, oracles);
        let voters_stay = intact.len() == config.voters.len()
            && leaving.iter().all(|host| !self[*host].formed)
            && self.is_quorum(&running, oracles);
        let mut intact = intact;
        // A pending addition may add a voter that stays down, and such a member waits for it too.
        if !all_stay && !voters_stay || self.pending_voters(configs) > 0 {
            intact.retain(|host| self[*host].formed);
        }
        let formed = intact.iter().all(|host| self[*host].formed);
        let absent = |host: usize| !intact.contains(&host);
        // A member that lost data cannot help its peers before they have helped it recover.
        let data_lost = |host: &usize| self[*host].needs_peers();
        let chosen =
            formed.then(|| plan.quorum_of(&members, |host| absent(host) || data_lost(&host)));
        let recovering = intact.iter().copied().filter(data_lost).collect::<Vec<_>>();
        let intact: Vec<usize> = intact.into_iter().filter(|host| !data_lost(host)).collect();
        let all: Vec<usize> = intact.iter().chain(&learners).copied().collect();
        let mut candidates = chosen.into_iter().chain([intact, all.clone()]);
        // The members must refuse the pending removals that would leave no quorum.
        let all = || Some(all).filter(|all| self.is_current_quorum(all, oracles));
        let mut healthy = candidates.find(|chosen| self.is_quorum(chosen, oracles)).or_else(all)?;
        let others = learners.into_iter().chain(recovering);
        healthy.extend(others.filter(|host| !formed || !plan.down.contains(host)));
        healthy.sort_unstable();
        healthy.dedup();
        Some(self.with_joiners(healthy, oracles))
    }

    /// Drops the hosts that have no vote in the cluster that has formed.
    pub(crate) fn retain_members(&self, hosts: &mut Vec<usize>, oracles: &Oracles) {
        let Some(config) = oracles.committed_log().configurations().latest() else { return };
        hosts.retain(|host| self[*host].assigned.is_some_and(|id| config.voters.contains(&id)));
    }

    /// The configuration of the committed log; before the log has one, the initial members.
    fn latest_config(&self, configs: &ConfigHistory) -> Configuration {
        configs.latest().cloned().unwrap_or_else(|| {
            let first = self.all.iter().filter(|host_state| host_state.is_initial());
            let voters = first.filter_map(|host_state| host_state.assigned).collect();
            Configuration { voters, learners: BTreeSet::new() }
        })
    }

    /// The hosts of these members, except those that are unreachable at their known URL.
    fn hosts_of(&self, members: &BTreeSet<MemberId>) -> Vec<usize> {
        let is_member = |host: &usize| {
            let host_state = &self[*host];
            host_state.has_correct_url()
                && host_state.assigned.is_some_and(|id| members.contains(&id))
        };
        (0..self.count()).filter(is_member).collect()
    }

    /// Whether these hosts are a quorum in the committed configuration, and in the latest one that
    /// each of them has applied.
    pub(super) fn is_current_quorum(&self, chosen: &[usize], oracles: &Oracles) -> bool {
        let log = oracles.committed_log();
        let configs = log.configurations();
        let applied = chosen.iter().filter_map(|host| configs.at(log.max_applied(*host)));
        applied.chain([&self.latest_config(configs)]).all(|Configuration { voters, .. }| {
            let ids = chosen.iter().filter_map(|host| self[*host].assigned);
            ids.filter(|id| voters.contains(id)).count() > voters.len() / 2
        })
    }

    /// How many requested additions may yet add a voter. Until the log says that all members run
    /// Quorate, an added member may be a voter at once.
    fn pending_voters(&self, configs: &ConfigHistory) -> usize {
        let pending = self.all.iter().filter(|it| it.join.is_some() && it.assigned.is_none());
        if configs.all_quorate() { 0 } else { pending.count() }
    }

    /// Whether these hosts are a quorum, and remain one for every outcome of the pending changes.
    pub(super) fn is_quorum(&self, chosen: &[usize], oracles: &Oracles) -> bool {
        let configs = oracles.committed_log().configurations();
        let ids: Vec<MemberId> = chosen.iter().filter_map(|host| self[*host].assigned).collect();
        let count =
            |voters: &BTreeSet<MemberId>| ids.iter().filter(|id| voters.contains(id)).count();
        if !self.is_current_quorum(chosen, oracles) {
            return false;
        }
        let Configuration { voters, learners } = self.latest_config(configs);
        let mut may_change: Vec<MemberId> = Vec::new();
        for host_state in &self.all {
            let Some(id) = host_state.assigned else { continue };
            let may_leave = host_state.removal_requested && voters.contains(&id);
            let may_be_promoted = host_state.formed && learners.contains(&id);
            may_change.extend((may_leave || may_be_promoted).then_some(id));
        }
        let unknown = self.pending_voters(configs);
        (0..1_u32 << may_change.len()).all(|subset| {
            let mut voters = voters.clone();
            for (at, id) in may_change.iter().enumerate().filter(|(at, _)| subset >> at & 1 == 1) {
                assert!(at < 32, "few hosts");
                if !voters.remove(id) {
                    voters.insert(*id);
                }
            }
            count(&voters) > (voters.len() + unknown) / 2
        })
    }

    /// Whether the cluster survives if this host is lost permanently and not replaced. A late
    /// founder needs one founder with data, or it may form a new cluster with the wiped ones.
    pub(crate) fn may_lose_data(&self, host: usize, oracles: &Oracles) -> bool {
        let is_missing = |state: &HostState| {
            state.is_initial() && !state.formed && state.permanent_loss.is_none()
        };
        let left = self.healthy_voters(Some(host), oracles);
        if oracles.committed_log().last_index() == 0
            || !self[host].formed
            || self.is_swapped(host)
            || !self.keeps_a_listed_voter(host, oracles.committed_log().configurations())
            || self.others(host).any(is_missing)
                && !left.iter().any(|left| self[*left].is_initial())
        {
            return false;
        }
        self.is_quorum(&left, oracles)
    }

    /// Whether this host may lose its data in a run that may lose the whole cluster. One voter
    /// must keep its data, to stop the wiped members from forming a new cluster.
    pub(super) fn may_lose_quorum(&self, host: usize, oracles: &Oracles) -> bool {
        self.all.iter().all(|state| !state.is_initial() || state.formed)
            && self[host].formed
            && !self.is_swapped(host)
            && self.keeps_a_listed_voter(host, oracles.committed_log().configurations())
            && !self.healthy_voters(Some(host), oracles).is_empty()
    }

    /// Whether the cluster survives the addition of a voter that never starts.
    pub(super) fn tolerates_absent_voter(&self, oracles: &Oracles) -> bool {
        self.is_quorum(&self.healthy_voters(None, oracles), oracles)
    }

    /// Whether the voters with intact data are a quorum.
    pub(super) fn has_intact_quorum(&self, oracles: &Oracles) -> bool {
        self.is_quorum(&self.healthy_voters(None, oracles), oracles)
    }

    /// The hosts of the voters that have taken part and have intact data, without `except`.
    pub(super) fn healthy_voters(&self, except: Option<usize>, oracles: &Oracles) -> Vec<usize> {
        let config = self.latest_config(oracles.committed_log().configurations());
        let mut hosts = self.hosts_of(&config.voters);
        hosts.retain(|host| {
            let state = &self[*host];
            Some(*host) != except
                && state.formed
                && state.permanent_loss.is_none()
                && !state.needs_peers()
        });
        hosts
    }
}
