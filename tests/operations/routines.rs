//! Planned operations fail no request, end no watch and let no lease expire.
//!
//! Each routine is a playbook that waits for one readiness signal between its steps, and for nothing
//! else. Meanwhile, clients with all endpoints write, read, watch and renew. The table at the end
//! has a test for each routine and signal, such as `rolling_restart::systemd`.

mod clients;
mod deployment;
mod readiness;
mod workload;

use self::deployment::{Deployment, FOUNDERS, SPARE, Settings};
use self::readiness::ReadinessSignal;
use self::workload::Workload;
use crate::releases::upgrade::previous_binary;

/// The clients start as soon as the last founder has given the signal.
fn form(signal: ReadinessSignal) {
    let mut deployment = Deployment::new(signal, Settings::default());
    deployment.start_all();
    Workload::start(&deployment.endpoints()).finish();
}

/// A handover and a drain end at their timeouts, and `cargo test` runs this on busy machines too.
/// [`new_certificates`] restarts the members with the default timeouts.
fn rolling_restart(signal: ReadinessSignal) {
    let settings = Settings { has_long_timeouts: true, ..Settings::default() };
    let (mut deployment, workload) = in_service(signal, settings);
    deployment.restart_each();
    workload.finish();
}

/// An earlier release may fail calls while a member stops, which this release cannot prevent. So
/// those are excused, but only at the members that still run the earlier release.
fn upgrade(signal: ReadinessSignal) {
    let earlier = Settings { binary: previous_binary(), ..Settings::default() };
    let (mut deployment, mut workload) = in_service(signal, earlier);
    deployment.settings = Settings::default();
    let members = deployment.leader_first();
    for (upgraded, &member) in members.iter().enumerate() {
        workload.excuse(&members[upgraded..], || deployment.stop(member));
        deployment.start(member);
        deployment.await_signal(member);
    }
    workload.finish();
}

/// The peers move to another CA, in three rollouts.
fn new_certificates(signal: ReadinessSignal) {
    let (mut deployment, workload) = in_service(signal, Settings::default());
    deployment.settings.trusted_cas = "both";
    deployment.restart_each();
    deployment.settings.issuer = "new";
    deployment.restart_each();
    deployment.settings.trusted_cas = "new";
    deployment.restart_each();
    workload.finish();
}

fn grow(signal: ReadinessSignal) {
    let (mut deployment, workload) = in_service(signal, Settings::default());
    deployment.add(SPARE);
    deployment.assert_accepts_write(SPARE);
    workload.finish();
}

fn remove_follower(signal: ReadinessSignal) {
    let (mut deployment, workload) = in_service(signal, Settings::default());
    let [_, follower, _] = deployment.leader_first();
    deployment.remove(follower);
    workload.finish();
}

fn remove_leader(signal: ReadinessSignal) {
    let (mut deployment, workload) = in_service(signal, Settings::default());
    let [leader, ..] = deployment.leader_first();
    deployment.remove(leader);
    workload.finish();
}

/// During the final restart, the quorum depends on the new member's vote.
fn replace_member(signal: ReadinessSignal) {
    let (mut deployment, workload) = in_service(signal, Settings::default());
    let [leader, follower, _] = deployment.leader_first();
    deployment.remove(follower);
    deployment.add(SPARE);
    deployment.restart(leader);
    workload.finish();
}

fn move_leader(signal: ReadinessSignal) {
    let (mut deployment, workload) = in_service(signal, Settings::default());
    let [leader, second, third] = deployment.leader_first();
    for member in [second, third, leader] {
        deployment.move_leader(member);
    }
    workload.finish();
}

/// The second stop takes the quorum away. Calls may fail and watches may end from then until the
/// last member's signal. Still, no lease may expire, and a watch that is created again misses nothing.
fn stop_and_start_all(signal: ReadinessSignal) {
    let (mut deployment, mut workload) = in_service(signal, Settings::default());
    let [leader, second, third] = deployment.leader_first();
    deployment.stop(leader);
    workload.excuse(&FOUNDERS, || {
        deployment.stop(second);
        deployment.stop(third);
        deployment.start_all();
    });
    workload.finish();
}

/// The certificates come from a CA that no peer trusts. The playbook must stop at the first member,
/// which it then rolls back.
fn bad_rollout(signal: ReadinessSignal) {
    let (mut deployment, workload) = in_service(signal, Settings::default());
    let [first, ..] = deployment.leader_first();
    deployment.settings.issuer = "new";
    deployment.stop(first);
    deployment.start(first);
    deployment.assert_no_signal(first);
    workload.await_progress();
    deployment.settings = Settings::default();
    deployment.restart(first);
    workload.finish();
}

/// Three members that serve, and their clients at work.
fn in_service(signal: ReadinessSignal, settings: Settings) -> (Deployment, Workload) {
    let deployment = Deployment::new(signal, settings).launch();
    let workload = Workload::start(&deployment.endpoints());
    workload.await_progress();
    (deployment, workload)
}

/// Defines a module for each routine, with a test for each signal.
macro_rules! table {
    ($($routine:ident: $systemd:tt $health:tt $readyz:tt $endpoint_health:tt;)*) => {$(
        mod $routine {
            cell!($systemd, systemd, $routine, Systemd);
            cell!($health, health, $routine, Health);
            cell!($readyz, readyz, $routine, Readyz);
            cell!($endpoint_health, endpoint_health, $routine, EndpointHealth);
        }
    )*};
}

/// Defines one test. The first argument says when it runs.
macro_rules! cell {
    (slow, $($rest:tt)*) => { cell!(always, #[ignore = "slow"] $($rest)*); };
    (release, $($rest:tt)*) => { cell!(always, #[ignore = "needs an earlier release"] $($rest)*); };
    (always, $(#[$ignore:meta])? $name:ident, $routine:ident, $signal:ident) => {
        #[test]
        $(#[$ignore])?
        fn $name() {
            super::$routine(super::ReadinessSignal::$signal);
        }
    };
}

table! {
    //                  systemd  /health  /readyz  endpoint health
    form:               slow     slow     slow     slow;
    rolling_restart:    slow     always   slow     slow;
    upgrade:            release  release  release  release;
    new_certificates:   slow     slow     slow     slow;
    grow:               slow     slow     slow     slow;
    remove_follower:    slow     slow     slow     slow;
    remove_leader:      slow     slow     slow     slow;
    replace_member:     slow     slow     slow     slow;
    move_leader:        slow     slow     slow     slow;
    stop_and_start_all: slow     slow     slow     slow;
    bad_rollout:        slow     slow     slow     slow;
}
