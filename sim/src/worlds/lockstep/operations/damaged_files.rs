//! Damage to the files of all members of a converged cluster, which must repair itself.
//!
//! Each record keeps an intact copy, and a quorum keeps its logs. No member may serve a wrong value
//! or refuse to start. Afterwards, each must be able to start without its peers.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

use bytes::Bytes;
use quorate_core::api::health::HealthVerdict;
use quorate_core::interface::v3::{NodeRequest, NodeResponse, WriteRequest};
use quorate_core::interface::{Request, Response, View};
use quorate_core::internal::{DamagedValue, Input};
use quorate_core::proto::kv::{PutRequest, RangeRequest};
use quorate_core::proto::log::Proposal;

use super::{Failure, Operator, expect};
use crate::environment::disk::loss::FileLoss;
use crate::environment::disk::{Corruption, FileKind, Rot};
use crate::oracles::Violation;
use crate::scenario::plan::{Crash, Fault};
use crate::worlds::hosts::Hosts as _;
use crate::worlds::lockstep::{MS, World};

const KEYS: usize = 30;
const TICK: u64 = 100 * MS;

/// Longer than the interval at which the scrubber lists the files.
const LISTING_TIME: u64 = 12_000 * MS;

/// A pass of the scrubber pauses after each file, and there may be hundreds.
const REPAIR_TIMEOUT: u64 = 600_000 * MS;

type Values = BTreeMap<Bytes, Bytes>;

fn key(number: usize) -> String {
    format!("repair/{number:02}")
}

fn value(number: usize) -> String {
    format!("{:.<200}", format!("intact {number:02}"))
}

/// The keys that no lease can take away.
fn values(view: &View) -> Values {
    let all = RangeRequest { key: "\0".into(), range_end: "\0".into(), ..RangeRequest::default() };
    let kvs = view.keys.range(&all).unwrap_or_default().kvs.into_iter();
    kvs.filter(|kv| kv.lease == 0).map(|kv| (kv.key, kv.value)).collect()
}

impl World {
    /// Whether a watcher must wait. The daemon would close its connection at a damaged value.
    pub(in crate::worlds::lockstep) fn may_have_damaged_values(&self, view: &View) -> bool {
        self.stats.all_damaged > 0 && view.activity().has_damaged_files
    }

    /// Passes a view to the oracles. They keep earlier views, which share the values that the operator
    /// has damaged in a member's memory. Such a value cannot be compared, but the operator compares
    /// all values after the repair.
    pub(in crate::worlds::lockstep) fn check_view(
        &mut self,
        host: usize,
        view: &View,
    ) -> Result<(), Violation> {
        match catch_unwind(AssertUnwindSafe(|| self.oracles.on_publish(host, view))) {
            Ok(verdict) => verdict,
            Err(panic) if self.stats.all_damaged > 0 && panic.is::<DamagedValue>() => Ok(()),
            Err(panic) => resume_unwind(panic),
        }
    }
}

impl Operator<'_> {
    pub(super) fn survive_damaged_files(&mut self) -> Result<(), Failure> {
        if self.voters().len() < self.hosts.len().max(2) || !self.view(self.hosts[0])?.has_v3 {
            return Ok(());
        }
        self.sleep(LISTING_TIME)?;
        if self.was_disturbed() || self.world.has_pending_change() {
            return Err(Failure::Inconclusive);
        }
        // The oracles assume that they know all v3 clients, and which members have lost data.
        self.world.oracles_ended = true;
        let expected = self.write_values()?;
        self.await_repair(None)?;
        self.expects_restarts = true;
        self.world.stats.all_damaged = 1;
        self.damage_mapped_values(&expected, key)?;
        self.rng.shuffle(&mut self.hosts);
        let is_stopped = self.rng.coin();
        if is_stopped {
            self.restart_all();
        }
        // Without checks, the scrubber reads the files only once an hour.
        let finds_rot = is_stopped || self.world.options.corrupt_check_ms > 0;
        if finds_rot && self.rng.below(3) == 0 {
            self.damage_distinct_values();
        } else {
            self.damage_all_but_first(finds_rot, is_stopped)?;
        }
        if is_stopped {
            self.interrupt_repair()?;
        }
        // At a running member, reads from a truncated segment fail until the repair.
        self.await_repair(is_stopped.then_some(&expected))?;
        self.sleep(LISTING_TIME)?;
        self.await_repair(None)?;
        self.await_repair(Some(&expected))?;
        self.start_apart()?;
        self.await_repair(Some(&expected))?;
        if self.world.stats.values_damaged == 0 {
            return Ok(());
        }
        // With corruption checks, each member regularly runs a task that reads every value.
        let drawn = std::mem::replace(&mut self.world.options.corrupt_check_ms, 1000);
        let survived = self.survive_failed_tasks(&expected);
        self.world.options.corrupt_check_ms = drawn;
        survived
    }

    fn survive_failed_tasks(&mut self, expected: &Values) -> Result<(), Failure> {
        // The members must restart for the new flag. Few runs have their values in segments, so
        // each of them also lets that start rebuild one.
        self.restart_all();
        self.damage_distinct_values();
        self.await_repair(Some(expected))?;
        self.survive_bug_in_task()?;
        // No peer can supply a value that all members have lost. Their files are still intact, so
        // the failed task must restart a member, which can then repair the others.
        self.damage_mapped_values(expected, |_| key(0))
    }

    fn write_values(&mut self) -> Result<Values, Failure> {
        let leader = self.hosts.iter().copied().find(|host| self.world.is_leader(*host));
        let leader = leader.ok_or(Failure::Inconclusive)?;
        for number in 0..KEYS {
            let (key, value) = (key(number).into(), value(number).into());
            let put = Proposal::Put(PutRequest { key, value, ..PutRequest::default() });
            let put = Request::V3(Box::new(NodeRequest::Write(WriteRequest::internal(put))));
            let Response::V3(NodeResponse::Written { .. }) = self.request(leader, put)? else {
                return Err(Failure::Inconclusive);
            };
        }
        self.await_replication(leader)?;
        self.sleep(10 * TICK)?;
        Ok(values(&*self.view(leader)?))
    }

    /// Lets a client of each member meet a damaged value. The task of a corruption check may meet
    /// it too, and must then wait for the repair.
    fn damage_mapped_values(
        &mut self,
        expected: &Values,
        key_at: fn(usize) -> String,
    ) -> Result<(), Failure> {
        for host in self.hosts.clone() {
            let key = key_at(host);
            let value = self.view(host)?.keys.damage_value(key.as_bytes());
            if let (Some(process), Some(value)) = (self.world.process_on(host), value) {
                self.world.stats.values_damaged += 1;
                self.world.deliver_input(process, Input::DamagedValue(value));
            }
        }
        self.await_repair(None)?;
        self.await_repair(Some(expected))
    }

    /// Lets the next task of one member panic. The oracle `fault_halts` demands that the member
    /// exits, and its supervisor starts it again.
    fn survive_bug_in_task(&mut self) -> Result<(), Failure> {
        let host = self.hosts[self.rng.index(self.hosts.len())];
        let process = self.world.process_on(host).ok_or(Failure::Inconclusive)?;
        let running = self.world.hosts[host].process(process).ok_or(Failure::Inconclusive)?;
        running.has_bug_in_next_task = true;
        self.wait_until("a member with a bug to exit", |it| it.process_on(host) != Some(process))?;
        self.await_repair(None)
    }

    /// Damages another value on each member, with or without its checksum.
    fn damage_distinct_values(&mut self) {
        for host in self.hosts.clone() {
            let len = self.pick(&[1, value(host).len() + 1]);
            let is_hit = self.world.files(host).corrupt_value(value(host).as_bytes(), len);
            self.world.stats.rotten += u64::from(is_hit);
        }
    }

    fn damage_all_but_first(&mut self, finds_rot: bool, is_stopped: bool) -> Result<(), Failure> {
        let voters = self.world.oracles.committed_log().configurations().latest();
        let majority = voters.ok_or(Failure::Inconclusive)?.voters.len() / 2 + 1;
        for (at, host) in self.hosts.clone().into_iter().enumerate().skip(1) {
            for _ in 0..=self.rng.below(3) {
                let file = match self.pick(&[FileKind::Log, FileKind::Snapshot, FileKind::Segment])
                {
                    file if at >= majority => file,
                    // A running member has the content of a snapshot in memory.
                    FileKind::Snapshot if !is_stopped => FileKind::Snapshot,
                    _ => FileKind::Segment,
                };
                self.damage_file(host, file, finds_rot);
            }
        }
        Ok(())
    }

    /// Flips a bit, loses or misdirects a write, or truncates or deletes files.
    fn damage_file(&mut self, host: usize, file: FileKind, finds_rot: bool) {
        let (age, place_ppm) = (self.rng.index(4), self.rng.below(1_000_000));
        let is_hit = if finds_rot && self.rng.coin() {
            let damage = self.pick(&[Corruption::Flip, Corruption::Zero, Corruption::Misplaced]);
            self.world.files(host).corrupt(&Rot { file, age, place_ppm, damage })
        } else {
            let age = (self.rng.below(4) > 0).then_some(age);
            let kept_ppm = self.rng.coin().then_some(place_ppm);
            self.world.files(host).lose_files(FileLoss { file, age, kept_ppm })
        };
        self.world.stats.rotten += u64::from(is_hit);
    }

    /// Cuts the power of the last member a few times, while it may be repairing itself.
    fn interrupt_repair(&mut self) -> Result<(), Failure> {
        let host = self.hosts[self.hosts.len() - 1];
        for _ in 0..self.rng.below(3) {
            let progress = |world: &World| world.stats.log_resets + world.stats.records_fetched;
            let (before, until) = (progress(self.world), self.world.time + 30 * TICK);
            self.wait_until("a repair", |it| progress(it) > before || it.time >= until)?;
            let delay = self.rng.exp_delay(10_000 * self.world.options.disk_sync_us);
            self.sleep(delay.min(10 * TICK))?;
            self.restart(host);
            if self.hosts.len() > 2 {
                self.damage_file(host, FileKind::Segment, true);
            }
        }
        Ok(())
    }

    fn restart(&mut self, host: usize) {
        self.world.kill_process(host, Crash::Power);
        self.world.host_states[host].has_force_flag = false;
        self.world.schedule_start(host, self.rng.below(500_000));
    }

    fn restart_all(&mut self) {
        self.hosts.clone().into_iter().for_each(|host| self.restart(host));
    }

    fn start_apart(&mut self) -> Result<(), Failure> {
        let hosts = self.hosts.clone();
        for &host in &hosts {
            let isolation = Fault::Isolate { host, length_us: 0 };
            self.world.network.cut(isolation.directions(self.world.hosts.len()));
        }
        self.restart_all();
        self.wait_until("each member to start without its peers", |world| {
            hosts.iter().all(|it| world.hosts[*it].view().is_some_and(|view| view.applied > 0))
        })?;
        for other in (0..self.world.hosts.len()).filter(|host| !hosts.contains(host)) {
            self.world.kill_process(other, Crash::Power);
            // This cancels a start that is scheduled.
            self.world.hosts[other].boot += 1;
        }
        self.world.network.heal_all();
        Ok(())
    }

    /// Waits until all members are healthy. Each that serves meanwhile must have the `expected` keys.
    fn await_repair(&mut self, expected: Option<&Values>) -> Result<(), Failure> {
        let deadline = self.world.time + REPAIR_TIMEOUT;
        loop {
            self.sleep(5 * TICK)?;
            if self.was_disturbed() {
                return Err(Failure::Inconclusive);
            }
            let mut unhealthy = Vec::new();
            for host in self.hosts.clone() {
                let view = self.view(host).ok().filter(|view| view.ready);
                if let (Some(view), Some(expected)) = (&view, expected) {
                    expect(("has all values", host), &(values(view) == *expected), &true)?;
                }
                let scrubs = self.world.options.corrupt_check_ms > 0;
                let verdict = view.map(|view| HealthVerdict::of(&view));
                if verdict != Some(HealthVerdict::default())
                    || scrubs && self.world.files(host).needs_corrupt_file()
                {
                    unhealthy.push((host, verdict.map(Vec::from)));
                }
            }
            if unhealthy.is_empty() {
                return Ok(());
            } else if self.world.time >= deadline {
                return Err(Failure::Wrong(format!("these are not repaired: {unhealthy:?}")));
            }
        }
    }
}
