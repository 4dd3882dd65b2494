//! Measures how long writes fail after the leader is killed, or falls silent.

use std::net::SocketAddr;
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};

use super::{Experiment, MeasureResult};
use crate::client::send_request;
use crate::contender::Contender;
use crate::metric::{Comparison, MetricSpec, MetricUnit};
use crate::request::RequestKind;
use crate::servers::BenchCluster;

/// The interval between writes. Each has its own connection, so none waits for an earlier one.
const WRITE_INTERVAL: Duration = Duration::from_millis(10);
/// How long writes run before the signal.
const WARMUP: Duration = Duration::from_secs(1);
/// This many writes after the signal show that the cluster has recovered.
const RECOVERY_WRITES: usize = 200;
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(60);

/// The kernel closes the connections of a killed process. A stopped one falls silent, like a machine
/// that has lost its power.
pub(super) fn all() -> [Experiment; 2] {
    [("leader-killed", "SIGKILL", Signal::KILL), ("leader-silent", "SIGSTOP", Signal::STOP)].map(
        |(name, signal_name, signal)| {
            let title =
                format!("longest gap of writes after {signal_name} of the leader, 3 members");
            let rows = vec![MetricSpec::new(title, MetricUnit::Seconds, Comparison::LowerIsBetter)];
            Experiment::new(name, rows, move |contender, _| measure(contender, signal))
        },
    )
}

fn measure(contender: &Contender, signal: Signal) -> MeasureResult {
    let (servers, _) = BenchCluster::start(contender, 3, &[])?;
    let mut followers = servers.addresses();
    let leader = followers.iter().position(is_leader).ok_or("no member leads")?;
    followers.remove(leader);
    let leader = Pid::from_raw(servers.pid(leader)?.try_into()?).ok_or("the leader has no ID")?;
    let (sender, acks) = mpsc::channel();
    let started = Instant::now();
    let mut acks_before_signal = None;
    let mut acked_at = Vec::new();
    for (number, address) in (0..).zip(followers.into_iter().cycle()) {
        let sender = sender.clone();
        thread::spawn(move || {
            if send_request(address, RequestKind::Put.request().for_key(number)).is_ok() {
                // The receiver is dropped once the measurement is over.
                let _ = sender.send(Instant::now());
            }
        });
        thread::sleep(WRITE_INTERVAL);
        acked_at.extend(acks.try_iter());
        match acks_before_signal {
            None if started.elapsed() > WARMUP => {
                kill_process(leader, signal)?;
                acks_before_signal = Some(acked_at.len());
            }
            Some(before) if acked_at.len() > before + RECOVERY_WRITES => break,
            _ if started.elapsed() > RECOVERY_TIMEOUT => {
                return Err("writes do not succeed again".into());
            }
            _ => {}
        }
    }
    acked_at.sort();
    let before = acks_before_signal.unwrap_or_default().saturating_sub(1);
    let gaps = acked_at[before..].windows(2).map(|pair| pair[1] - pair[0]);
    Ok(vec![gaps.max().unwrap_or_default().as_secs_f64()])
}

fn is_leader(address: &SocketAddr) -> bool {
    let request = b"GET /v2/stats/self HTTP/1.1\r\nHost: bench\r\n\r\n";
    let stats = send_request(*address, request).unwrap_or_default();
    String::from_utf8_lossy(&stats).contains("StateLeader")
}
