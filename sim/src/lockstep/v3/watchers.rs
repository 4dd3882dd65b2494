//! Watchers of the v3 API. Each follows the views of one member, as fast as it likes. When the process
//! ends, or at will, it goes on at another member, from the revision after the last that it has.
//!
//! Each stream has a second watch, of all keys, and is asked for its progress now and then.

use bytes::Bytes;
use quorate_core::keyspace::watch::Stream;
use quorate_core::messages::ResponseHeader;
use quorate_core::messages::watch::WatchCreateRequest;

use super::{Event, Happening, MS, Machine, World};
use crate::lockstep::event::Process;
use crate::workload::v3::WATCHED;

/// One watcher.
#[derive(Debug, Default)]
pub(super) struct Watcher {
    request: WatchCreateRequest,
    /// The process that it follows, and the state of its stream there.
    follows: Option<(Process, Stream)>,
}

impl<M: Machine> World<M> {
    /// Gives a watcher some messages. If it follows no process, it chooses one.
    pub(super) fn look(&mut self, number: usize) {
        let wait = self.v3.chance.wait(self.options.think_mean_ms * MS);
        self.queue.push(self.time + wait, Event::V3(Happening::Look(number)));
        let most = [1, 5, 1000][self.v3.chance.index(3)];
        let leaves = self.v3.chance.below(100) == 0;
        let Some((process, mut stream)) = self.v3.watchers[number].follows.take() else {
            return self.begin_watch(number);
        };
        if leaves || self.hosts[process.host].process(process).is_none() {
            self.stats.watches_moved += 1;
            return;
        }
        if self.follow(number, process, &mut stream, most) {
            self.v3.watchers[number].follows = Some((process, stream));
        }
    }

    fn begin_watch(&mut self, number: usize) {
        let host = self.host_for_v3();
        let Some(process) = self.current(host) else { return };
        let running = self.hosts[host].running.as_ref();
        let running = running.filter(|running| running.listening && running.paused.is_none());
        let view = running.and_then(|running| running.view.clone());
        let Some(view) = view.filter(|view| view.ready && view.has_v3) else { return };
        let chance = &mut self.v3.chance;
        let request = &mut self.v3.watchers[number].request;
        if request.key.is_empty() || chance.below(4) == 0 {
            let (key, range_end) = WATCHED[chance.index(WATCHED.len())];
            let back = [0, 1, 50, 1000][chance.index(4)];
            *request = WatchCreateRequest {
                key: Bytes::from(key),
                range_end: Bytes::from(range_end),
                start_revision: (request.start_revision - back).max(0),
                prev_kv: chance.coin(),
                // Writes, or deletions.
                filters: [vec![], vec![], vec![0], vec![1]][chance.index(4)].clone(),
                ..WatchCreateRequest::default()
            };
        }
        self.oracles.keyspaces().watch_began(number, request, &view.keys);
        let mut stream = Stream::new();
        stream.create(&view.keys, request);
        let (key, range_end) = (Bytes::from("\0"), Bytes::from("\0"));
        stream.create(&view.keys, &WatchCreateRequest { key, range_end, ..Default::default() });
        if request.start_revision == 0 {
            request.start_revision = view.keys.revision() + 1;
        }
        self.v3.watchers[number].follows = Some((process, stream));
    }

    /// Gives a watcher at most so many messages. Returns whether the watch goes on.
    fn follow(
        &mut self,
        number: usize,
        process: Process,
        stream: &mut Stream,
        most: usize,
    ) -> bool {
        let running = self.hosts[process.host].process(process);
        let running = running.filter(|running| running.paused.is_none());
        let Some(view) = running.and_then(|running| running.view.clone()) else { return true };
        if most == 1 && self.v3.chance.coin() {
            stream.request_progress(&view.keys);
        }
        for _ in 0..most {
            let Some(message) = stream.next(&view.keys, ResponseHeader::default()) else {
                let revision = view.keys.revision();
                let verdict = self.oracles.keyspaces().watch_complete(number, revision);
                self.check(verdict);
                return true;
            };
            let verdict = self.oracles.keyspaces().watch_told(number, &message, &view.keys);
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

    /// Gives all watchers everything that they lack.
    pub(super) fn follow_all(&mut self) {
        for number in 0..self.v3.watchers.len() {
            if let Some((process, mut stream)) = self.v3.watchers[number].follows.take() {
                self.follow(number, process, &mut stream, usize::MAX);
            }
        }
    }
}
