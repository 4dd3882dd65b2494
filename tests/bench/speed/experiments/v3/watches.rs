//! Measures how fast one member delivers the events of a writer to many watches.

use std::io;
use std::time::Instant;

use quorate_core::api::v3::RpcMethod;
use quorate_core::proto::watch::WatchCreateRequest;

use crate::connection::{ChannelId, Endpoint, Multiplexer};
use crate::contender::Contender;
use crate::experiments::throughput::{KEYS, with_usage};
use crate::experiments::watch::median;
use crate::experiments::{Experiment, MeasureResult};
use crate::metric::{Comparison, MetricSpec, MetricUnit, format_number};
use crate::request::{RequestKind, RequestTemplate, V3CallKind, framed_watch};
use crate::settings::BenchSettings;
use crate::wire::{self, field};

/// The streams are spread over at most this many connections.
const MAX_CONNECTIONS: usize = 16;
/// Writes in the measurement of latency.
const LATENCY_SAMPLES: usize = 20;
/// In the measurement of throughput, the writer waits for the watches after this many writes.
const BURST_WRITES: usize = 200;

pub(super) fn all(settings: &BenchSettings) -> [Experiment; 3] {
    let count = format_number(settings.watchers as f64);
    let latency = MetricSpec::new(
        format!("v3, {count} watches on one stream: all have the event"),
        MetricUnit::Seconds,
        Comparison::LowerIsBetter,
    );
    let events = |name, title: &str, streams| {
        let title = format!("v3, {count} watches on {title}: events/s");
        let row = MetricSpec::new(title, MetricUnit::Number, Comparison::HigherIsBetter);
        Experiment::new(name, vec![row], move |contender, settings| {
            measure_throughput(contender, settings, streams)
        })
    };
    [
        Experiment::new("v3-watch", vec![latency], measure_latency),
        events("v3-events-one-stream", "one stream", 1),
        events("v3-events-many-streams", &format!("{count} streams"), settings.watchers),
    ]
    .map(Experiment::for_all)
}

fn measure_latency(contender: &Contender, settings: &BenchSettings) -> MeasureResult {
    let servers = super::start(contender, 1)?;
    let mut fan_out = FanOut::open(&servers.endpoints(), settings.watchers, 1)?;
    let mut latencies = Vec::new();
    for _ in 0..LATENCY_SAMPLES {
        let started = Instant::now();
        fan_out.write(1)?;
        latencies.push(started.elapsed());
    }
    Ok(vec![median(latencies)])
}

fn measure_throughput(
    contender: &Contender,
    settings: &BenchSettings,
    streams: usize,
) -> MeasureResult {
    let servers = super::start(contender, 1)?;
    let mut fan_out = FanOut::open(&servers.endpoints(), settings.watchers, streams)?;
    fan_out.write(BURST_WRITES / 4)?;
    let started = Instant::now();
    let run = || {
        let mut events = 0;
        while started.elapsed() < settings.duration {
            fan_out.write(BURST_WRITES)?;
            events += BURST_WRITES * settings.watchers;
        }
        Ok((events as f64, started.elapsed()))
    };
    let ((events, elapsed), _) = with_usage(&servers, run, |(events, _)| *events)?;
    Ok(vec![events / elapsed.as_secs_f64()])
}

/// A writer, and watches that each cover all its keys.
struct FanOut {
    client: Multiplexer<Call>,
    writer: ChannelId,
    put: RequestTemplate,
    watches: usize,
    writes: u64,
}

#[derive(Clone, Copy)]
enum Call {
    Put,
    Watch,
}

impl FanOut {
    /// Creates the watches, and waits until the server has confirmed each.
    fn open(endpoints: &[Endpoint], watches: usize, streams: usize) -> io::Result<Self> {
        let mut client = Multiplexer::new();
        let writer = client.connect(&endpoints[0], RpcMethod::Put)?;
        let connections = streams.min(MAX_CONNECTIONS);
        let channels = client.connect_all(endpoints, RpcMethod::Watch, connections)?;
        let channels = channels.into_iter().cycle().take(streams);
        let streams: Vec<_> = channels.map(|it| client.open_stream(it, Call::Watch)).collect();
        let create = framed_watch(WatchCreateRequest {
            key: "bench/".into(),
            range_end: "bench0".into(),
            ..WatchCreateRequest::default()
        });
        for stream in streams.iter().cycle().take(watches) {
            client.send(*stream, &create);
        }
        client.await_messages(watches, |_, response| wire::check_watch_created(response))?;
        let put = RequestKind::V3(V3CallKind::Put).request();
        Ok(Self { client, writer, put, watches, writes: 0 })
    }

    /// Makes `count` writes, one at a time, and waits until the watches have all their events.
    fn write(&mut self, count: usize) -> io::Result<()> {
        let expected = count * self.watches;
        let (mut sent, mut acknowledged, mut events) = (0, 0, 0);
        while acknowledged < count || events < expected {
            if sent == acknowledged && sent < count {
                self.client.call(self.writer, Call::Put, self.put.for_key(self.writes % KEYS));
                self.writes += 1;
                sent += 1;
            }
            self.client.exchange(None, |call, response| {
                match call {
                    Call::Put => acknowledged += 1,
                    Call::Watch => events += wire::repeated(response, field::WATCH_EVENTS).count(),
                }
                Ok(())
            })?;
        }
        wire::ensure(events == expected, "the watches got more events than there were writes")
    }
}
