//! Injects the faults of the plan at their scheduled times, in both worlds.

use quorate_core::interface::{Input, Output};

use super::interface::{FaultEvent, Hosts, PendingCrash, WorldParts};
use super::membership::{self, ChangeResult};
use super::triggers::{Firing, HostEvent};
use super::{
    admissions, damage, data, lost_files, orchestrator, repairs, splits, successors, volumes,
};
use crate::environment::disk::FdExhaustion;
use crate::environment::disk::damage::Damage;
use crate::report::record::Traced;
use crate::scenario::plan::{Change, Crash, Fault, Moment};

/// Fault injection, shared by both worlds.
pub(crate) trait Injector: Hosts + Sized {
    fn schedule_faults(&mut self) {
        let faults = &self.parts().plan.faults;
        let times: Vec<u64> = faults.iter().map(|planned| planned.at_us).collect();
        for (number, at_us) in times.into_iter().enumerate() {
            self.schedule_fault(at_us, FaultEvent::Inject(number));
        }
        volumes::schedule_snapshots(self);
    }

    fn handle_fault_event(&mut self, event: FaultEvent) {
        match event {
            FaultEvent::Inject(number) => self.inject(number),
            FaultEvent::Fire(fault) => self.apply_fault(*fault),
            FaultEvent::Heal(number) => self.parts().network.heal(number),
            FaultEvent::FreeSpace(host) => {
                self.set_full(host, false);
            }
            FaultEvent::FreeFds(host) => self.files(host).set_fd_exhaustion(FdExhaustion::None),
            FaultEvent::FixList(host) => data::fix_list(self, host),
            FaultEvent::FixDns(host) => self.parts().dns.set_fault(host, None),
            FaultEvent::FixCertificate(host) => self.parts().certificates.set_fault(host, None),
            FaultEvent::RetryChange(number) => membership::send_change(self, number),
            FaultEvent::PutBack(host) => lost_files::put_back(self, host),
            FaultEvent::SwapBack => data::swap_back(self),
            FaultEvent::SnapshotVolume(host) => volumes::take_snapshot(self, host),
            FaultEvent::CheckForce(host) => splits::check_force(self, host),
            FaultEvent::InterruptForming(host) => splits::interrupt_forming(self, host),
            FaultEvent::StopImpostor(host) => membership::stop_impostor(self, host),
            FaultEvent::ScaleDown => orchestrator::scale_down(self),
            FaultEvent::FixDiscovery => self.set_discovery_fault(None),
        }
    }

    /// Injects the fault with this index in the plan.
    fn inject(&mut self, number: usize) {
        let fault = self.parts().plan.faults[number].fault.clone();
        self.apply_fault(fault);
    }

    /// Injects a fault now, unless it cannot apply.
    fn apply_fault(&mut self, fault: Fault) {
        let parts = self.parts();
        let unknown_host = fault.host().is_some_and(|host| host >= parts.host_states.count());
        if parts.in_liveness || unknown_host {
            return;
        }
        damage::forget_repaired(self);
        if self.parts().host_states.endangers_copies(&fault) {
            return;
        }
        self.record_fault(|| Traced::Fault(fault.clone()));
        if orchestrator::intercept(self, &fault) {
            return;
        }
        match fault {
            Fault::Partition { length_us, .. }
            | Fault::OneWay { length_us, .. }
            | Fault::Isolate { length_us, .. } => self.cut(&fault, length_us),
            Fault::Crash { host, by, moment, down_us } => {
                let crash = PendingCrash { by, down_us };
                if moment == Moment::Now || !self.arm_crash(host, moment, crash) {
                    self.crash(host, crash);
                }
            }
            Fault::CrashAll { by, down_us } => self.crash_all(by, &down_us),
            Fault::Stop { host, down_us } => self.stop(host, down_us),
            Fault::Pause { host, length_us } => self.pause(host, length_us),
            Fault::Jump { host, by_ms } => {
                self.jump_clock(host, by_ms);
                self.parts().oracles.ttl.add_wall_error(by_ms.unsigned_abs());
                self.parts().stats.jumps += 1;
            }
            Fault::Change { changes } => membership::request_changes(self, &changes),
            Fault::Full { host, length_us } => {
                if self.set_full(host, true) {
                    self.parts().stats.disks_full += 1;
                    self.schedule_fault(length_us, FaultEvent::FreeSpace(host));
                }
            }
            Fault::Stall { host, length_us } => self.stall(host, length_us),
            Fault::FailSync { host } => self.files(host).fail_next_sync(),
            Fault::Triggered(fault) => {
                self.parts().stats.triggers.count(&fault.on, |count| count.armed += 1);
                self.parts().host_states.triggers.arm(fault);
            }
            Fault::NoFiles { host, length_us } => {
                let anywhere = self.parts().options.no_files_anywhere > 0;
                if anywhere || self.is_running(host) {
                    let exhaustion =
                        if anywhere { FdExhaustion::System } else { FdExhaustion::Process };
                    self.files(host).set_fd_exhaustion(exhaustion);
                    self.parts().stats.out_of_files += 1;
                    self.schedule_fault(length_us, FaultEvent::FreeFds(host));
                }
            }
            Fault::Damage { host, damage } => damage::inject(self, host, damage),
            Fault::TaskBug { host } => {
                self.parts().host_states[host].repair.has_bug_in_next_task = true;
            }
            Fault::Rot { host, rot } => damage::inject(self, host, Damage::Rot(rot)),
            Fault::Misread { host, rot } => {
                self.files(host).misread_next(rot);
                self.parts().host_states[host].repair.on_misread();
                self.on_corruption(host);
            }
            Fault::WrongList { host, list, down_us, length_us } => {
                data::break_list(self, host, list, down_us);
                self.schedule_fault(length_us, FaultEvent::FixList(host));
            }
            Fault::Names { host, trouble, length_us } => {
                self.parts().dns.set_fault(host, Some(trouble));
                self.schedule_fault(length_us, FaultEvent::FixDns(host));
            }
            Fault::Certificate { host, trouble, length_us } => {
                let WorldParts { certificates, stats, .. } = self.parts();
                certificates.set_fault(host, Some(trouble));
                stats.certificate_troubles += 1;
                self.schedule_fault(length_us, FaultEvent::FixCertificate(host));
            }
            Fault::Service { trouble, length_us } => {
                self.set_discovery_fault(Some(trouble));
                self.schedule_fault(length_us, FaultEvent::FixDiscovery);
            }
            Fault::Wipe { host, down_us } => data::wipe(self, host, down_us),
            Fault::Swap { hosts: (a, b), down_us, length_us } => {
                data::swap(self, a, b, down_us, length_us);
            }
            Fault::Force { host, down_us } => splits::force(self, host, down_us),
            Fault::Twin { host, of, length_us } => {
                membership::start_impostor(self, host, of, length_us);
            }
            // Only a run with an orchestrator has these.
            Fault::Scale { .. } | Fault::Stranger { .. } => {}
            Fault::LoseFiles { host, loss, length_us } => {
                lost_files::lose_files(self, host, loss, length_us);
            }
            Fault::LoseDirectory { host, length_us } => {
                lost_files::lose_directory(self, host, length_us);
            }
            Fault::Copy { host } => data::back_up(self, host),
            Fault::Restore { host, down_us } => data::restore(self, host, down_us),
        }
    }

    /// Passes an input of a host's node to the triggers, and to the count of branches.
    fn observe_input(&mut self, host: usize, input: &Input) {
        let WorldParts { host_states, stats, .. } = self.parts();
        host_states[host].boot.on_input(input, &mut stats.branches);
        host_states[host].repair.on_input(input);
        splits::on_input(&mut host_states[host], input);
        admissions::on_input(self, host, input);
        fire_triggers(self, host, || HostEvent::of_input(input));
    }

    /// Passes an output of a host's node to the triggers.
    fn observe_output(&mut self, host: usize, output: &Output) {
        splits::on_output(self, host, output);
        volumes::on_output(self, host, output);
        if let Output::Publish(view) = output {
            self.parts().host_states.on_publish(host, view);
        }
        repairs::on_output(self, host, output);
        successors::on_output(self, host, output);
        admissions::on_output(self, host, output);
        orchestrator::on_output(self, host, output);
        fire_triggers(self, host, || HostEvent::of_output(output));
    }

    /// Requests a membership change from the member on `via`. Returns false if it cannot apply.
    fn change_via(&mut self, change: Change, via: usize) -> bool {
        membership::request_change(self, change, Some(via))
    }

    /// Swaps two directories. Returns false if that cannot apply.
    fn swap_directories(&mut self, a: usize, b: usize, length_us: u64) -> bool {
        data::swap(self, a, b, 0, length_us)
    }

    /// Records the result of the membership change with this number.
    fn on_change_result(&mut self, number: usize, result: ChangeResult) {
        membership::on_result(self, number, result);
    }

    /// Cuts links for some time.
    fn cut(&mut self, fault: &Fault, length_us: u64) {
        let WorldParts { host_states, network, stats, .. } = self.parts();
        let directions = fault.directions(host_states.count());
        stats.count_cut(fault, directions.len());
        let number = network.cut(directions);
        self.schedule_fault(length_us, FaultEvent::Heal(number));
    }

    /// Crashes a process by a kill or a power loss, and schedules its next start.
    fn crash(&mut self, host: usize, PendingCrash { by, down_us }: PendingCrash) {
        if self.is_running(host) {
            match by {
                Crash::Power => self.parts().stats.power_losses += 1,
                Crash::Kill => self.parts().stats.kills += 1,
            }
            self.kill_process(host, by);
            self.schedule_start(host, down_us);
        } else if by == Crash::Power {
            // The process is already down, and now its machine loses power.
            self.lose_power(host);
        }
    }

    /// Crashes all processes at once.
    fn crash_all(&mut self, by: Crash, down_us: &[u64]) {
        self.parts().stats.all_down += 1;
        for host in 0..self.parts().host_states.count() {
            // A plan drawn for fewer hosts has no times for the others.
            let down_us = down_us.get(host).copied().unwrap_or(0);
            self.crash(host, PendingCrash { by, down_us });
        }
    }
}

impl<W: Hosts> Injector for W {}

/// Schedules the faults that an event of a host triggers.
pub(crate) fn fire_triggers<'a>(
    world: &mut impl Hosts,
    host: usize,
    event: impl FnOnce() -> Option<HostEvent<'a>>,
) {
    let WorldParts { host_states, in_liveness, .. } = world.parts();
    if in_liveness || !host_states.triggers.is_active() {
        return;
    }
    let Some(event) = event() else { return };
    let hosts = host_states.count();
    for Firing { fault, cause, .. } in host_states.triggers.on_event(host, &event) {
        world.parts().stats.triggered += 1;
        world.parts().stats.triggers.count(&fault.on, |count| count.fired += 1);
        world.record_fault(|| Traced::Trigger(format!("n{host} {cause}")));
        let leader = (0..hosts).find(|host| fault.hits_leader && world.is_leader(*host));
        let event = FaultEvent::Fire(Box::new(fault.fault_at(leader.unwrap_or(host))));
        world.schedule_fault(fault.delay_us, event);
    }
}
