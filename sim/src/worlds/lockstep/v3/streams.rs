//! The v3 streams with several watches in the `lockstep` world.
//!
//! As in the driver, a stream is read only after a request, or when the index of watches wakes it.
//! Its client reads at a random pace, and sometimes stalls for longer than the history is kept.

use quorate_core::api::v3::call::header;
use quorate_core::interface::View;
use quorate_core::proto::watch::WatchRequestUnion;
use quorate_core::state::v3::keyspace::KeyspaceImage;
use quorate_core::state::v3::keyspace::watch::WatchStream;
use quorate_core::state::v3::keyspace::watch_index::WatchIndex;

use super::{Event, MS, V3Event, World};
use crate::options::Options;
use crate::oracles::v3::StreamOracle;
use crate::rng::{RngStream, SimRng};
use crate::workloads::v3::StreamClient;
use crate::worlds::lockstep::Process;

/// The mean delay between two reads of a stream, and the mean length of a stall.
const POLL_INTERVAL: u64 = 200 * MS;
const STALL: u64 = 4000 * MS;

#[derive(Debug)]
pub(super) struct Streams {
    client: StreamClient,
    /// The open streams, by number.
    open: Vec<Option<Stream>>,
    rng: SimRng,
}

#[derive(Debug)]
struct Stream {
    process: Process,
    watches: WatchStream,
    index: WatchIndex<()>,
    /// Whether the stream may have a message.
    is_awake: bool,
    oracle: StreamOracle,
}

impl Streams {
    pub(super) fn new(options: &Options, seed: u64) -> Self {
        Self {
            client: StreamClient::new(options),
            open: (0..options.v3_streams).map(|_| None).collect(),
            rng: SimRng::new(seed, RngStream::Streams),
        }
    }
}

impl Stream {
    fn handle_request(&mut self, request: &WatchRequestUnion, keys: &KeyspaceImage) {
        self.oracle.on_request(request, keys.revision());
        self.is_awake = true;
        match request {
            WatchRequestUnion::CreateRequest(request) => {
                if let Some(id) = self.watches.create(keys, request) {
                    self.index.add((), id, request);
                }
            }
            WatchRequestUnion::CancelRequest(request) => {
                self.watches.cancel(keys, request.watch_id);
                self.index.remove((), request.watch_id);
            }
            WatchRequestUnion::ProgressRequest(_) => self.watches.request_progress(keys),
        }
    }
}

impl World {
    pub(super) fn begin_streams(&mut self) {
        for number in 0..self.v3.streams.open.len() {
            self.queue.push(0, Event::V3(V3Event::PollStream(number)));
        }
    }

    /// Sends a request and reads some messages, or opens a stream if the last one has ended.
    pub(super) fn poll_stream(&mut self, number: usize) {
        let candidates = self.candidate_count();
        let Streams { open, rng, .. } = &mut self.v3.streams;
        let mean = if rng.below(40) == 0 { STALL } else { POLL_INTERVAL };
        self.queue.push(self.time + rng.exp_delay(mean), Event::V3(V3Event::PollStream(number)));
        let candidate = rng.index(candidates);
        let stream = open[number].take().filter(|_| rng.below(100) > 0);
        let host = stream.as_ref().map_or_else(|| self.candidate(candidate), |it| it.process.host);
        let Some(process) = self.process_on(host) else { return };
        let stream = stream.filter(|stream| stream.process == process);
        let running = self.hosts[host].running.as_ref().filter(|running| running.paused.is_none());
        let view = running.and_then(|running| running.view.clone());
        let Some(view) = view.filter(|view| view.ready && view.has_v3) else {
            self.v3.streams.open[number] = stream;
            return;
        };
        let mut stream = self.send_watch_requests(stream, process, &view.keys);
        let limit = [1, 3, usize::MAX, usize::MAX][self.v3.streams.rng.index(4)];
        if self.read_stream(&mut stream, &view, limit) {
            self.v3.streams.open[number] = Some(stream);
        }
    }

    fn send_watch_requests(
        &mut self,
        stream: Option<Stream>,
        process: Process,
        keys: &KeyspaceImage,
    ) -> Stream {
        let Streams { client, rng, .. } = &mut self.v3.streams;
        let Some(mut stream) = stream else {
            let mut stream = Stream {
                process,
                watches: WatchStream::new(),
                index: WatchIndex::new(keys),
                is_awake: true,
                oracle: StreamOracle::local(process.host, &self.options),
            };
            stream.oracle.on_view(keys);
            client.open(rng).iter().for_each(|request| stream.handle_request(request, keys));
            return stream;
        };
        stream.oracle.on_view(keys);
        stream.is_awake |= !stream.index.streams_to_wake(keys).is_empty();
        match rng.below(12) {
            0..3 => {
                stream.handle_request(&client.next(&stream.oracle.watch_ids(), rng), keys);
            }
            3 => {
                stream.watches.progress_due();
                stream.oracle.on_progress_interval();
                stream.is_awake = true;
            }
            _ => {}
        }
        stream
    }

    /// Reads at most `limit` messages. Returns false if a damaged value has ended the stream.
    fn read_stream(&mut self, stream: &mut Stream, view: &View, limit: usize) -> bool {
        for _ in 0..limit {
            let Stream { process, watches, is_awake, .. } = stream;
            let next = |_: &mut _| is_awake.then(|| watches.next(&view.keys, header(view, 0)));
            let Some(next) = self.read_values(process.host, next) else { return false };
            let Some(message) = next.flatten() else {
                let has_read = std::mem::take(&mut stream.is_awake);
                let verdict = stream.oracle.on_idle(has_read, self.oracles.v3().changes());
                self.check(verdict);
                break;
            };
            self.stats.streamed_v3 += message.events.len() as u64;
            self.stats.fragments += u64::from(message.fragment);
            self.v3.streams.client.on_message(&message);
            let verdict = stream.oracle.on_response(&message, self.oracles.v3().changes());
            if verdict.is_err() {
                self.check(verdict);
                break;
            }
        }
        true
    }
}
