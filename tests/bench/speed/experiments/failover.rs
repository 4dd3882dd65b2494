//! Measures how long writes fail after the leader is killed.

use std::net::SocketAddr;
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

use super::{Experiment, MeasureResult};
use crate::client::send_request;
use crate::contender::Contender;
use crate::metric::{Comparison, MetricSpec, MetricUnit};
use crate::request::RequestKind;
use crate::servers::BenchCluster;
use crate::settings::BenchSettings;

/// The interval between writes. Each has its own connection, so none waits for an earlier one.
const WRITE_INTERVAL: Duration = Duration::from_millis(10);
/// How long writes run before the leader is killed.
const WARMUP: Duration = Duration::from_secs(1);
/// This many writes after the kill show that the cluster has recovered.
const RECOVERY_WRITES: usize = 200;
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(60);

pub(super) fn experiment() -> Experiment {
    let title = "longest gap of writes after SIGKILL of the leader, 3 members";
    let rows = vec![MetricSpec::new(title, MetricUnit::Seconds, Comparison::LowerIsBetter)];
    Experiment::new("leader", rows, measure)
}

fn measure(contender: &Contender, _: &BenchSettings) -> MeasureResult {
    let (mut servers, _) = BenchCluster::start(contender, 3, &[])?;
    let (leaders, followers): (Vec<_>, Vec<_>) =
        servers.addresses().into_iter().partition(is_leader);
    let [leader] = leaders[..] else { return Err("the members do not agree on a leader".into()) };
    let (sender, acks) = mpsc::channel();
    let started = Instant::now();
    let mut acks_before_kill = None;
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
        match acks_before_kill {
            None if started.elapsed() > WARMUP => {
                servers.kill(leader);
                acks_before_kill = Some(acked_at.len());
            }
            Some(before) if acked_at.len() > before + RECOVERY_WRITES => break,
            _ if started.elapsed() > RECOVERY_TIMEOUT => {
                return Err("writes do not succeed again".into());
            }
            _ => {}
        }
    }
    let before = acks_before_kill.unwrap_or_default().saturating_sub(1);
    let gaps = acked_at[before..].windows(2).map(|pair| pair[1] - pair[0]);
    Ok(vec![gaps.max().unwrap_or_default().as_secs_f64()])
}

fn is_leader(address: &SocketAddr) -> bool {
    let request = b"GET /v2/stats/self HTTP/1.1\r\nHost: bench\r\n\r\n";
    let stats = send_request(*address, request).unwrap_or_default();
    String::from_utf8_lossy(&stats).contains("StateLeader")
}
