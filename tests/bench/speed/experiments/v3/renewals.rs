//! Measures the throughput of lease renewals, on streams that are spread over three members.

use std::io;
use std::time::{Duration, Instant};

use quorate_core::api::v3::{RpcMethod, RpcRequest};
use quorate_core::proto::lease::{LeaseGrantRequest, LeaseKeepAliveRequest};

use crate::connection::{Endpoint, Multiplexer};
use crate::contender::Contender;
use crate::experiments::throughput::{WARMUP, with_usage};
use crate::experiments::{Experiment, MeasureResult};
use crate::metric::{Comparison, MetricSpec, MetricUnit};
use crate::request::framed;
use crate::settings::BenchSettings;
use crate::wire::{self, field};

const MEMBERS: usize = 3;
/// Each stream has a lease of its own, and one renewal in flight.
const STREAMS: usize = 64;
const CONNECTIONS: usize = 2 * MEMBERS;
const TTL_SECONDS: i64 = 600;

pub(super) fn experiment() -> Experiment {
    let title = format!("v3, lease renewals/s, {MEMBERS} members, {STREAMS} streams");
    let rows = vec![MetricSpec::new(title, MetricUnit::Number, Comparison::HigherIsBetter)];
    Experiment::new("v3-renewals", rows, measure).for_all()
}

fn measure(contender: &Contender, settings: &BenchSettings) -> MeasureResult {
    let servers = super::start(contender, MEMBERS)?;
    let endpoints = servers.endpoints();
    grant(&endpoints[0])?;
    renew(&endpoints, WARMUP.min(settings.duration))?;
    let run = || Ok(renew(&endpoints, settings.duration)?);
    let (renewals, _) = with_usage(&servers, run, |renewals| *renewals)?;
    Ok(vec![renewals / settings.duration.as_secs_f64()])
}

const fn lease_id(stream: usize) -> i64 {
    stream as i64 + 1
}

fn check_ttl(response: &[u8]) -> io::Result<()> {
    wire::ensure(wire::integer(response, field::LEASE_TTL) > 0, "a lease was not found")
}

fn grant(endpoint: &Endpoint) -> io::Result<()> {
    let mut client = Multiplexer::new();
    let channel = client.connect(endpoint, RpcMethod::LeaseGrant)?;
    for id in (0..STREAMS).map(lease_id) {
        let request = RpcRequest::LeaseGrant(LeaseGrantRequest { ttl: TTL_SECONDS, id });
        client.call(channel, (), &framed(&request));
    }
    client.await_messages(STREAMS, |(), response| check_ttl(response))
}

/// Renews in a closed loop, and returns the number of renewals.
fn renew(endpoints: &[Endpoint], duration: Duration) -> io::Result<f64> {
    let mut client = Multiplexer::new();
    let channels = client.connect_all(endpoints, RpcMethod::LeaseKeepAlive, CONNECTIONS)?;
    let open = |stream| {
        let request = RpcRequest::LeaseKeepAlive(LeaseKeepAliveRequest { id: lease_id(stream) });
        (client.open_stream(channels[stream % CONNECTIONS], stream), framed(&request))
    };
    let streams: Vec<_> = (0..STREAMS).map(open).collect();
    let mut idle: Vec<usize> = (0..STREAMS).collect();
    let mut renewals = 0;
    let end = Instant::now() + duration;
    while Instant::now() < end {
        for (stream, request) in idle.drain(..).map(|stream| &streams[stream]) {
            client.send(*stream, request);
        }
        client.exchange(None, |stream, response| {
            idle.push(stream);
            check_ttl(response)
        })?;
        renewals += idle.len();
    }
    Ok(renewals as f64)
}
