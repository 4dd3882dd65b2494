//! Lasting disk faults in a converged cluster, while one client writes and another renews a lease.
//!
//! If a minority of the disks hangs, is slow or is full, the other members must serve. If all disks
//! are equally slow, writes must still be applied, and elections must end. In both cases the lease must survive. A
//! renewal that waits for the slow disks must not lose that time from its TTL.

use quorate_core::interface::v3::{NodeRequest, NodeResponse, WriteRequest};
use quorate_core::interface::{Input, Request, RequestFailure, Response};
use quorate_core::proto::lease::LeaseGrantRequest;
use quorate_core::proto::log::Proposal;
use quorate_core::state::v2::store::Verb;

use super::{Failure, Operator};
use crate::report::excuses::Excuse;
use crate::workloads::request;
use crate::workloads::v3::V3Op;
use crate::worlds::hosts::Hosts as _;
use crate::worlds::lockstep::{MS, World};

/// No other client uses this lease ID.
const LEASE: i64 = 0x51c4_d15c;
const TTL_S: i64 = 3;

/// A lease that stays idle until it has a checkpoint, so that its renewal needs a log entry.
const IDLE_LEASE: i64 = LEASE + 1;
const IDLE_TTL_S: i64 = 600;

/// On slow disks, that entry and the one before it may each outlast a request.
const LEASE_ATTEMPTS: u32 = 4;

/// How long before the lease would expire the fault begins. The first renewal follows a tick later.
const MARGIN: u64 = 450 * MS;
const TICK: u64 = 100 * MS;
const TICKS_PER_RENEWAL: u64 = 5;

/// The duration of the fault, in election timeouts.
const FAULT_TIMEOUTS: u64 = 20;

/// The longest outage, in election timeouts.
const OUTAGE_TIMEOUTS: u64 = 3;

/// If all disks become slow, the leader cannot know that its first slow operation is slow everywhere, and
/// may resign. The votes then wait for the disks too, so the election that follows may be split.
const SLOW_ELECTIONS: u64 = 2;

/// The round trips that should fit into an election timeout, by etcd's tuning guide.
const MIN_ROUND_TRIPS: u64 = 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum DiskFault {
    Hung,
    Slow,
    Full,
    AllSlow,
}

impl Operator<'_> {
    pub(super) fn survive_sick_disks(&mut self) -> Result<(), Failure> {
        let (fault, sick) = self.choose_fault()?;
        let is_usable = |host: &usize| fault == DiskFault::AllSlow || !sick.contains(host);
        let via = self.pick(&self.voters().into_iter().filter(is_usable).collect::<Vec<_>>());
        let has_idle_lease =
            fault == DiskFault::AllSlow && self.grant(via, IDLE_LEASE, IDLE_TTL_S)?;
        let has_lease = self.grant_lease(via)?;
        if self.was_disturbed() {
            self.world.stats.excuse(Excuse::OperationsDisturbed);
            return Err(Failure::Ended);
        }
        self.expects_elections = true;
        self.world.stats.lasting_faults = 1;
        self.set_fault(&sick, Some(fault));
        self.run_clients(via, has_lease, fault, &sick)?;
        if has_idle_lease {
            self.renew_idle_lease()?;
        }
        self.set_fault(&sick, None);
        self.await_replication(via)
    }

    /// Draws a fault, and as many hosts as the cluster can spare. Most include the leader.
    fn choose_fault(&mut self) -> Result<(DiskFault, Vec<usize>), Failure> {
        let majority =
            self.view(self.hosts[0])?.cluster.iter().filter(|it| !it.learner).count() / 2 + 1;
        let mut sick = self.voters();
        self.rng.shuffle(&mut sick);
        if self.rng.below(4) > 0 {
            sick.sort_by_key(|host| !self.world.is_leader(*host));
        }
        sick.truncate(sick.len().saturating_sub(majority));
        use DiskFault::{AllSlow, Full, Hung, Slow};
        Ok(match self.pick(&[Hung, Hung, Slow, Full, AllSlow]) {
            fault if fault != AllSlow && !sick.is_empty() => (fault, sick),
            _ => (AllSlow, self.hosts.clone()),
        })
    }

    /// Grants a lease if the cluster serves v3. Returns whether it has.
    fn grant(&mut self, via: usize, id: i64, ttl: i64) -> Result<bool, Failure> {
        if !self.view(via)?.has_v3 {
            return Ok(false);
        }
        let grant = Proposal::LeaseGrant(LeaseGrantRequest { id, ttl });
        let grant = Request::V3(Box::new(NodeRequest::Write(WriteRequest::internal(grant))));
        let response = self.request(via, grant)?;
        self.world.oracles.v3().on_request(&V3Op::KeepAlive(id));
        Ok(matches!(response, Response::V3(NodeResponse::Written { .. })))
    }

    /// Grants the short lease, and waits until it has nearly expired.
    fn grant_lease(&mut self, via: usize) -> Result<bool, Failure> {
        let until = self.world.time + TTL_S.unsigned_abs() * 1000 * MS - MARGIN;
        if !self.grant(via, LEASE, TTL_S)? {
            return Ok(false);
        }
        let Some(remaining) = until.checked_sub(self.world.time) else {
            return Err(Failure::Wrong("a lease grant took nearly the whole TTL".to_owned()));
        };
        self.sleep(remaining)?;
        Ok(true)
    }

    /// Renews the idle lease at the leader. A client counts the TTL from the response.
    fn renew_idle_lease(&mut self) -> Result<(), Failure> {
        let hosts = self.hosts.clone();
        let leader_with_checkpoint = |world: &World| {
            let leader = hosts.iter().copied().find(|host| world.is_leader(*host))?;
            let lease = world.hosts[leader].view()?.keys.lease(IDLE_LEASE)?;
            (lease.remaining_ttl() > 0).then_some(leader)
        };
        self.wait_until("a lease checkpoint", |world| leader_with_checkpoint(world).is_some())?;
        let leader = leader_with_checkpoint(self.world).expect("the wait has ended");
        let term = self.view(leader)?.term;
        if self.remaining_ttl(leader, &NodeRequest::KeepAlive(IDLE_LEASE))?.is_none() {
            return Ok(());
        }
        let renewed_at = self.now(leader).mono;
        let Some(left) = self.remaining_ttl(leader, &NodeRequest::TimeToLive(IDLE_LEASE))? else {
            return Ok(());
        };
        let elapsed = self.now(leader).mono.since(renewed_at).as_secs().cast_signed();
        // The response and `elapsed` are both truncated. Another leader has another clock.
        if left + elapsed + 1 < IDLE_TTL_S && self.view(leader)?.term == term {
            return Err(Failure::Wrong(format!(
                "a lease of {IDLE_TTL_S} s has {left} s left, {elapsed} s after its renewal"
            )));
        }
        Ok(())
    }

    /// Sends a request for a live lease, and returns the remaining TTL in the response.
    ///
    /// Returns `None` if no attempt succeeds. While all disks are slow, entries may queue for longer
    /// than any request waits, and fill a low limit of waiting requests.
    fn remaining_ttl(
        &mut self,
        host: usize,
        request: &NodeRequest,
    ) -> Result<Option<i64>, Failure> {
        for _ in 0..LEASE_ATTEMPTS {
            match self.request(host, Request::V3(Box::new(request.clone())))? {
                Response::V3(NodeResponse::Lease(Some(ttl))) => return Ok(Some(ttl.left)),
                Response::Failed(RequestFailure::TimedOut) => {}
                Response::Failed(RequestFailure::TooManyRequests)
                    if self.world.options.waiting_requests > 0 => {}
                other => return Err(Failure::Wrong(format!("{request:?} got {other:?}"))),
            }
        }
        self.world.stats.excuse(Excuse::RenewalsTimedOut);
        Ok(None)
    }

    fn set_fault(&mut self, hosts: &[usize], fault: Option<DiskFault>) {
        let timeout = self.world.options.election_ms * MS;
        for &host in hosts {
            let is_slow = matches!(fault, Some(DiskFault::Slow | DiskFault::AllSlow));
            self.world.hosts[host].slow_sync = is_slow.then_some(timeout * 3 / 2);
            self.world.set_full(host, fault == Some(DiskFault::Full));
            if fault == Some(DiskFault::Hung) {
                self.world.stall(host, timeout * FAULT_TIMEOUTS / 1000);
            }
        }
    }

    fn run_clients(
        &mut self,
        via: usize,
        has_lease: bool,
        fault: DiskFault,
        sick: &[usize],
    ) -> Result<(), Failure> {
        let timeout = self.world.options.election_ms * MS;
        let round_trip = 2 * self.world.options.delay_mean_us * 1000;
        let (start, term) = (self.world.time, self.view(via)?.term);
        let first_index = self.view(via)?.store.index();
        let options = &self.world.options;
        let may_refuse_renewals = options.waiting_requests > 0 && options.dead_url > 0;
        // A leader may try each full member before it finds a successor.
        let (value_bytes, attempts) =
            if fault == DiskFault::Full { (2000, sick.len()) } else { (1, 0) };
        // As in production, a leader retains many such entries. Otherwise snapshots would overtake
        // the writes, which then time out.
        let value_bytes = if self.has_low_retention() { value_bytes.min(50) } else { value_bytes };
        let max_outage = timeout * (OUTAGE_TIMEOUTS + attempts as u64);
        let write = Request::Keys(request(Verb::Put, "/1/ops/sick", &"x".repeat(value_bytes)));
        let (mut sent_at, mut written_at) = (start, start);
        self.submit(via, write.clone());
        for tick in 0..timeout * FAULT_TIMEOUTS / TICK {
            self.sleep(TICK)?;
            let (now, view) = (self.world.time, self.view(via)?);
            if has_lease && tick % TICKS_PER_RENEWAL == 0 {
                self.renew_lease(via);
            }
            let response = self.world.operator_request.as_mut().and_then(|(_, it)| it.take());
            if matches!(response, Some(Response::Keys { result: Ok(_), .. })) {
                written_at = now;
            }
            if response.is_some() || now >= sent_at + timeout {
                sent_at = now;
                self.submit(via, write.clone());
            }
            let has_sick_leader = sick.iter().any(|host| self.world.is_leader(*host));
            let has_expired = has_lease && view.keys.lease(LEASE).is_none();
            let problem = match fault {
                // A slow renewal times out, and is repeated at the leader's next URL. If that is dead,
                // the repetitions fill a low limit of waiting requests, which then refuses new renewals.
                DiskFault::AllSlow if has_expired && may_refuse_renewals => {
                    self.world.stats.excuse(Excuse::RenewalsTimedOut);
                    continue;
                }
                _ if has_expired => "a renewed lease has expired",
                DiskFault::AllSlow if view.term > term + SLOW_ELECTIONS => "leadership circles",
                DiskFault::AllSlow => continue,
                _ if now > written_at + max_outage => "the majority acknowledges no writes",
                _ if fault == DiskFault::Full || !has_sick_leader || now <= start + max_outage => {
                    continue;
                }
                // The leader compares its disk with its commits, and these include a round trip.
                DiskFault::Slow if round_trip * MIN_ROUND_TRIPS > timeout => continue,
                _ => "one of them leads",
            };
            let elapsed = (now - start) / MS;
            return Err(Failure::Wrong(format!(
                "{problem}, {elapsed} ms after the fault {fault:?} of the disks {sick:?}"
            )));
        }
        if self.view(via)?.store.index() == first_index {
            return Err(Failure::Wrong(format!("no write is applied beside the fault {fault:?}")));
        }
        Ok(())
    }

    /// Like etcd's client, this one does not wait for the previous response.
    fn renew_lease(&mut self, via: usize) {
        let id = self.world.next_request_id();
        let request = Request::V3(Box::new(NodeRequest::KeepAlive(LEASE)));
        if let Some(process) = self.world.process_on(via) {
            self.world.deliver_input(process, Input::Client { id, request });
        }
    }
}
