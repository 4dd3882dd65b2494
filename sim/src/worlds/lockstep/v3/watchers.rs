//! The v3 watchers of the `lockstep` world. Each follows the views of one member at a random pace.
//! When that process exits, or at random, it resumes at another member from its next revision.
//!
//! Each stream also has a watch on all keys, and sometimes requests a progress notification.

use bytes::Bytes;
use quorate_core::proto::ResponseHeader;
use quorate_core::proto::watch::{WatchCreateRequest, WatchProgressRequest, WatchRequestUnion};
use quorate_core::state::v3::keyspace::watch::WatchStream;

use super::{Event, MS, V3Event, World};
use crate::oracles::v3::StreamOracle;
use crate::workloads::v3::WATCH_RANGES;
use crate::worlds::lockstep::Process;

#[derive(Debug, Default)]
pub(super) struct Watcher {
    request: WatchCreateRequest,
    stream: Option<Stream>,
}

#[derive(Debug)]
struct Stream {
    process: Process,
    watches: WatchStream,
    oracle: StreamOracle,
}

impl World {
    /// Delivers some messages to a watcher, or attaches it to a process if it has none.
    pub(super) fn poll_watcher(&mut self, number: usize) {
        let delay = self.v3.rng.exp_delay(self.options.think_mean_ms * MS);
        self.queue.push(self.time + delay, Event::V3(V3Event::PollWatcher(number)));
        let limit = [1, 5, 1000][self.v3.rng.index(3)];
        let switches_member = self.v3.rng.below(100) == 0;
        let Some(mut stream) = self.v3.watchers[number].stream.take() else {
            return self.begin_watch(number);
        };
        if switches_member || self.hosts[stream.process.host].process(stream.process).is_none() {
            self.stats.watches_moved += 1;
            return;
        }
        if self.drain_watch(number, &mut stream, limit) {
            self.v3.watchers[number].stream = Some(stream);
        }
    }

    fn begin_watch(&mut self, number: usize) {
        let host = self.choose_host_v3();
        let Some(process) = self.process_on(host) else { return };
        let running = self.hosts[host].running.as_ref();
        let running = running.filter(|running| running.listening && running.paused.is_none());
        let view = running.and_then(|running| running.view.clone());
        let Some(view) = view.filter(|view| view.ready && view.has_v3) else { return };
        let rng = &mut self.v3.rng;
        let request = &mut self.v3.watchers[number].request;
        if request.key.is_empty() || rng.below(4) == 0 {
            let (key, range_end) = WATCH_RANGES[rng.index(WATCH_RANGES.len())];
            let rewind = [0, 1, 50, 1000][rng.index(4)];
            *request = WatchCreateRequest {
                key: Bytes::from(key),
                range_end: Bytes::from(range_end),
                start_revision: (request.start_revision - rewind).max(0),
                prev_kv: rng.coin(),
                // Filter out nothing, puts, or deletes.
                filters: [vec![], vec![], vec![0], vec![1]][rng.index(4)].clone(),
                ..WatchCreateRequest::default()
            };
        }
        let (mut watches, mut oracle) =
            (WatchStream::new(), StreamOracle::local(host, &self.options));
        oracle.on_view(&view.keys);
        let all = Bytes::from("\0");
        let all = WatchCreateRequest { key: all.clone(), range_end: all, ..Default::default() };
        for request in [request.clone(), all] {
            watches.create(&view.keys, &request);
            oracle.on_request(&WatchRequestUnion::CreateRequest(request), view.keys.revision());
        }
        if request.start_revision == 0 {
            request.start_revision = view.keys.revision() + 1;
        }
        self.v3.watchers[number].stream = Some(Stream { process, watches, oracle });
    }

    /// Delivers at most `limit` messages to a watcher. Returns whether the watch continues.
    fn drain_watch(&mut self, number: usize, stream: &mut Stream, limit: usize) -> bool {
        let Stream { process, watches, oracle } = stream;
        let running = self.hosts[process.host].process(*process);
        let running = running.filter(|running| running.paused.is_none());
        let Some(view) = running.and_then(|running| running.view.clone()) else { return true };
        oracle.on_view(&view.keys);
        if limit == 1 && self.v3.rng.coin() {
            watches.request_progress(&view.keys);
            let request = WatchRequestUnion::ProgressRequest(WatchProgressRequest {});
            oracle.on_request(&request, view.keys.revision());
        }
        for _ in 0..limit {
            let next = |_: &mut _| watches.next(&view.keys, ResponseHeader::default());
            // A watcher loses its connection at a damaged value, and resumes at any member.
            let Some(next) = self.read_values(process.host, next) else { return false };
            let Some(message) = next else {
                let verdict = oracle.on_idle(true, self.oracles.v3().changes());
                self.check(verdict);
                return true;
            };
            let verdict = oracle.on_response(&message, self.oracles.v3().changes());
            self.check(verdict);
            if message.watch_id > 0 {
                continue;
            }
            let request = &mut self.v3.watchers[number].request;
            if message.canceled {
                self.stats.watches_compacted += 1;
                request.start_revision = message.compact_revision;
                return false;
            }
            if !message.created {
                self.stats.watched_v3 += message.events.len() as u64;
                let revision = message.header.map_or(0, |header| header.revision);
                request.start_revision = request.start_revision.max(revision + 1);
            }
        }
        true
    }

    /// Delivers all outstanding messages to all watchers.
    pub(super) fn drain_all_watches(&mut self) {
        for number in 0..self.v3.watchers.len() {
            if let Some(mut stream) = self.v3.watchers[number].stream.take() {
                self.drain_watch(number, &mut stream, usize::MAX);
            }
        }
    }
}
