//! The addresses of members pass to processes without their data: after a lost disk, or because
//! volumes are mounted late.

use quorate_core::Config;
use quorate_core::interface::View;
use quorate_core::state::v2::store::Verb;
use quorate_core::tools::backup::{self, BackupHeader, RevisionBump};

use super::neighbours::{has_member, pod_flags};
use super::{Failure, Operator, TIMEOUT, expect};
use crate::oracles::backups::restored_member::write_directory;
use crate::scenario::plan::{Crash, Fault};
use crate::worlds::hosts::liveness::Liveness as _;
use crate::worlds::hosts::{Hosts as _, Injector as _};
use crate::worlds::lockstep::MS;

const KEY: &str = "/1/ops/real";

/// Longer than a sole founder waits after the last call.
const FOUNDER_TIME: u64 = 8000 * MS;

impl Operator<'_> {
    pub(super) fn move_addresses(&mut self) -> Result<(), Failure> {
        let host = self.any_voter();
        self.send_key(host, Verb::Put, KEY)?;
        self.await_replication(host)?;
        self.restore_and_grow(host)?;
        let has_list = self.world.options.members >= 3;
        if has_list && self.hosts.clone().into_iter().all(|host| self.can_restart(host)) {
            self.mount_late()?;
        }
        if self.voters().len() > 1 { self.start_founders(&[host], false) } else { Ok(()) }
    }

    /// Whether no earlier fault can keep the next process of a host from voting.
    fn can_restart(&mut self, host: usize) -> bool {
        let state = &self.world.host_states[host];
        !(state.needs_peers() || state.has_force_flag || self.world.files(host).may_refuse_start())
    }

    /// Restores a backup of `source` on one member, which gives it another cluster ID than its list
    /// has. That cluster grows to three members, and then its founder loses its disk.
    fn restore_and_grow(&mut self, source: usize) -> Result<(), Failure> {
        let mut other = self.neighbour(0);
        (other.options.wal_dir, other.options.default_token) = (0, self.rng.below(2));
        other.options.tls = u64::from(self.rng.below(4) > 0);
        let flags = pod_flags(&other, 0, &[0]);
        let config = Config::validate(flags, self.rng.seed()).expect("the flags are valid");
        let view = self.view(source)?;
        let header = BackupHeader::of(&view, 0, self.rng.seed(), self.now(source).wall);
        let header = header.expect("the member has its IDs");
        let (restored, state) =
            backup::restore(&header, view.state_snapshot(), &config, RevisionBump::ByClock)
                .map_err(|refusal| Failure::Wrong(refusal.message))?;
        let mut disk =
            write_directory(restored.content, state, &mut self.rng).map_err(Failure::Wrong)?;
        other.files(0).replace(disk.files().durable_copy());
        for host in 0..3 {
            other.hosts[host].flags = Some(pod_flags(&other, host, &[0]));
        }
        self.operate(&mut other, |_, restored| {
            restored.hosts.truncate(3);
            restored.await_voters(3)?;
            restored.send_key(2, Verb::Get, KEY)?;
            restored.refuse_strangers()?;
            let new = restored.world.hosts.len();
            match restored.rng.below(3) {
                0 => restored.start_founders(&[0], false),
                1 => restored.start_founders(&[0], true),
                _ => restored.start_founders(&[0, new, new + 1], true),
            }
        })?;
        self.world.stats.restored_clusters += 1;
        self.world.stats.stale_lists += other.stats.stale_lists;
        self.world.stats.client_joins += other.stats.client_joins;
        Ok(())
    }

    /// Waits until the first `count` hosts serve, and are the voters of their cluster.
    fn await_voters(&mut self, count: usize) -> Result<(), Failure> {
        let is_complete = |view: &View| {
            let voters = view.cluster.iter().filter(|member| !member.learner).count();
            view.ready && view.cluster.nonce.is_some() && voters == count
        };
        self.wait_until("the other cluster to have all its voters", |world| {
            world.hosts[..count].iter().all(|host| host.view().is_some_and(is_complete))
        })
    }

    /// Starts empty founders that list only each other. The first gets the address of a member, and the
    /// other members dial it, so all must wait. If it `auto_joins` with their own token, it must get a
    /// place.
    fn start_founders(&mut self, founders: &[usize], auto_joins: bool) -> Result<(), Failure> {
        let host = founders[0];
        let gets_place = auto_joins && self.world.options.default_token == 0;
        let expected = self.view(host)?.cluster_id.filter(|_| gets_place);
        self.expects_restarts = true;
        self.world.kill_process(host, Crash::Kill);
        self.world.stats.foreign_founders += 1;
        let mut other = self.neighbour(0);
        for &founder in founders {
            let flags =
                pod_flags(&other, founder, founders).flag("auto-join", auto_joins.to_string());
            other.hosts[founder].flags = Some(flags);
        }
        self.operate(&mut other, |this, other| {
            this.run_beside(other, if gets_place { TIMEOUT } else { FOUNDER_TIME }, has_member)?;
            let mut views = founders.iter().filter_map(|it| other.world.hosts[*it].view());
            let view = views.find(|view| view.formed);
            match view.and_then(|view| view.cluster_id) {
                cluster if cluster == expected => Ok(()),
                Some(_) => {
                    Err(this.violation(format!("n{host} forms a cluster while members dial it")))
                }
                None => Err(this.violation(format!("n{host} gets no place from its callers"))),
            }
        })
    }

    /// Restarts all hosts without their volumes, so that the founders form an empty cluster with the
    /// same ID. Then the mounts are repaired one by one, and the real data must serve again.
    fn mount_late(&mut self) -> Result<(), Failure> {
        let nonce = self.view(self.hosts[0])?.cluster.nonce;
        self.expects_restarts = true;
        let mut order = Vec::from_iter(0..self.world.hosts.len());
        self.rng.shuffle(&mut order);
        for &host in &order {
            self.world.kill_process(host, Crash::Power);
            // A host that has been down since the faults would start among the empty founders.
            self.world.cancel_start(host);
        }
        let mut other = self.neighbour(self.world.options.members);
        self.operate(&mut other, |this, empty| {
            empty.replace_founders()?;
            for host in order {
                empty.world.kill_process(host, Crash::Kill);
                this.world.schedule_start(host, 0);
                let pause = this.rng.below(3000 * MS);
                this.run_beside(empty, pause, |_| false)?;
            }
            Ok(())
        })?;
        self.world.stats.late_mounts += 1;
        let hosts = self.hosts.clone();
        self.wait_until("the real data to be served", |world| {
            let serves = |view: &View| view.ready && view.leader.is_some();
            hosts.iter().all(|host| world.hosts[*host].view().is_some_and(serves))
        })?;
        for host in hosts {
            let view = self.view(host)?;
            let state = (view.cluster.nonce, view.store.read(KEY, false).is_ok());
            expect(("the nonce and the last write at", host), &state, &(nonce, true))?;
        }
        Ok(())
    }

    /// Restarts most founders on yet another empty directory, which gives them new member IDs.
    fn replace_founders(&mut self) -> Result<(), Failure> {
        let founders = self.world.options.members as usize;
        for host in 0..founders {
            self.await_voters(founders)?;
            if self.rng.below(4) > 0 {
                self.world.apply_fault(Fault::Wipe { host, down_us: 0 });
            }
        }
        self.await_voters(founders)
    }
}
